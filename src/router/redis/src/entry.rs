//! How a client comes in: encrypted or not, over the same port.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_router_core::client_tls::ClientTls;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::wire::compose::error;
use super::wire::socket::Socket;

/// For a client that has begun to encrypt.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// First byte of whoever encrypts; no request begins so.
const HANDSHAKE: u8 = 0x16;

/// The client's connection as it wants it, or an error that it was told.
pub(super) async fn admit(mut client: TcpStream, tls: Option<&Arc<ClientTls>>) -> io::Result<Socket> {
    let Some(tls) = tls else {
        return Ok(Socket::Plain(client));
    };
    let mut first = [0];
    client.peek(&mut first).await?;
    if first == [HANDSHAKE] {
        let encrypted = timeout(HANDSHAKE_MAX, tls.acceptor().accept(client)).await;
        return encrypted.map_err(io::Error::other)?.map(Socket::encrypted);
    }
    if tls.required() {
        let said = error("ERR this router takes encrypted connections only (`client_tls.required`)");
        client.write_all(&said).await?;
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(Socket::Plain(client))
}
