//! Accepts TLS and plaintext clients on the same port.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_router_core::client_tls::ClientTls;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::wire::compose::error;
use super::wire::socket::Socket;

/// Timeout for a TLS handshake that the client has begun.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// The first byte of a TLS handshake. No RESP request begins with it.
const HANDSHAKE: u8 = 0x16;

/// Detects TLS from the first byte and completes the handshake. If TLS is required, a plaintext client gets an error
/// reply.
pub(super) async fn negotiate_tls(mut client: TcpStream, tls: Option<&Arc<ClientTls>>) -> io::Result<Socket> {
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
        let refusal = error("ERR this router takes encrypted connections only (`client_tls.required`)");
        client.write_all(&refusal).await?;
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    Ok(Socket::Plain(client))
}
