//! TLS for tunnelled clients. The agent must read the stream, so the router terminates it; the server still checks the
//! login.
//!
//! The server never sees the client's TLS request, so the two sides number the login's packets differently. With a
//! self-signed certificate, the router adds a *certificate proof* to the login's OK: a hash of the account's verifier,
//! the scramble and the certificate's fingerprint, by which the client verifies the certificate.

use std::io;
use std::time::Duration;

use metrics::Counter;
use quorate_api::login::Proof;
use quorate_api::login::ed25519::{self, SCRAMBLE_LEN};
use quorate_router_core::client_tls::ClientTls;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

use super::account::Method;
use super::accounts::{Accounts, Snapshot};
use super::fields::put_bytes;
use super::flags::SSL;
use super::hello::ServerGreeting;
use super::names;
use super::packet::{HANDSHAKE_PACKET_MAX, PacketError, Packets};
use super::pattern::ClientHost;
use super::response::{Response, is_tls_request};
use super::switch::AuthSwitch;
use super::withheld::Verifier;
use crate::wire::ok::{ERR, OK, OkPacket};

const HEADER_LEN: usize = 4;
/// A TLS request is packet 1 and has 32 bytes.
const TLS_REQUEST_HEADER: [u8; HEADER_LEN] = [32, 0, 0, 1];
/// `CLIENT_SSL` in the second byte of the capabilities.
const SSL_BIT: u8 = SSL.to_le_bytes()[1];
/// `caching_sha2_password` sends this before its OK, and expects no reply.
const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];
/// Timeout for looking up a password hash. After it the login completes without a certificate proof, which most clients
/// do not need.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Forwards the greeting with TLS added, and returns it if the client requests TLS. Any other bytes are forwarded unchanged.
pub(crate) async fn offer<C, S>(
    client: &mut C,
    server: &mut S,
    bytes_to_server: &Counter,
    bytes_to_client: &Counter,
) -> io::Result<Option<ServerGreeting>>
where
    C: AsyncRead + AsyncWrite + Unpin,
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut greeting = first_packet(server, client, bytes_to_server, greeting_len).await?;
    let hello = add_tls(&mut greeting);
    send(client, &greeting, bytes_to_client).await?;
    if hello.is_none() {
        return Ok(None);
    }
    let reply = first_packet(client, server, bytes_to_client, tls_request_len).await?;
    if reply.strip_prefix(&TLS_REQUEST_HEADER).is_some_and(is_tls_request) {
        return Ok(hello);
    }
    send(server, &reply, bytes_to_server).await?;
    Ok(None)
}

/// Reads from `from` until there are `len(read so far)` bytes. Stops early if either side closes or `other` sends something.
async fn first_packet(
    from: &mut (impl AsyncRead + AsyncWrite + Unpin),
    other: &mut (impl AsyncRead + Unpin),
    from_other: &Counter,
    len: fn(&[u8]) -> usize,
) -> io::Result<Vec<u8>> {
    let (mut packet, mut unexpected) = (Vec::new(), Vec::new());
    while let missing @ 1.. = len(&packet).saturating_sub(packet.len()) {
        let mut limited = (&mut *from).take(missing as u64);
        let read = tokio::select! {
            biased;
            read = limited.read_buf(&mut packet) => read?,
            read = other.read_buf(&mut unexpected) => read.map(|_| 0)?,
        };
        if read == 0 {
            send(from, &unexpected, from_other).await?;
            break;
        }
    }
    Ok(packet)
}

fn greeting_len(start: &[u8]) -> usize {
    match *start {
        [low, high, 0, 0, ..] => HEADER_LEN + usize::from(u16::from_le_bytes([low, high])),
        [] | [_] | [_, _] | [_, _, 0] => HEADER_LEN,
        _ => 0,
    }
}

fn tls_request_len(start: &[u8]) -> usize {
    let matches = start
        .iter()
        .zip(TLS_REQUEST_HEADER)
        .all(|(byte, expected)| *byte == expected);
    if matches { HEADER_LEN + 32 } else { 0 }
}

fn add_tls(packet: &mut [u8]) -> Option<ServerGreeting> {
    let is_complete = packet.len() == greeting_len(packet);
    let payload = packet.get_mut(HEADER_LEN..).filter(|_| is_complete)?;
    let hello = ServerGreeting::parse(payload)?;
    // The capabilities follow the version's NUL, the connection id, half of the scramble and a filler.
    let capabilities = payload.iter().position(|byte| *byte == 0)? + 1 + 4 + 8 + 1;
    *payload.get_mut(capabilities + 1)? |= SSL_BIT;
    Some(hello)
}

async fn send(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8], counter: &Counter) -> io::Result<()> {
    counter.increment(bytes.len() as u64);
    to.write_all(bytes).await?;
    to.flush().await
}

/// A connection whose client has requested TLS.
pub(crate) struct TlsUpgrade<'a> {
    pub(crate) tls: &'a ClientTls,
    pub(crate) accounts: Option<&'a Accounts>,
    /// The client's host, as the server sees it.
    pub(crate) origin: ClientHost,
    pub(crate) hello: ServerGreeting,
}

impl TlsUpgrade<'_> {
    /// Completes the TLS handshake and forwards the login, up to the server's OK or ERR.
    pub(crate) async fn log_in<C, S>(&self, client: C, server: &mut S) -> io::Result<Box<TlsStream<C>>>
    where
        C: AsyncRead + AsyncWrite + Unpin,
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut client = Box::new(self.tls.acceptor().accept(client).await?);
        let login = self.forward(Packets::new(&mut client, 2), Packets::new(server, 1));
        login.await.map_err(io::Error::other)?;
        Ok(client)
    }

    async fn forward<C, S>(&self, mut client: Packets<'_, C>, mut server: Packets<'_, S>) -> Result<(), PacketError>
    where
        C: AsyncRead + AsyncWrite + Unpin,
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let mut response = client.read(HANDSHAKE_PACKET_MAX).await?;
        if let Some(capabilities) = response.get_mut(1) {
            *capabilities &= !SSL_BIT;
        }
        server.write(&response).await?;
        let (user, auth_response) = Response::parse(&response)
            .map(|it| (names::user(it.user, it.collation), it.auth_response.to_vec()))
            .unwrap_or_default();
        let scramble = self.hello.scramble.to_vec();
        let mut last = Proof {
            scramble,
            response: auth_response,
        };
        loop {
            let packet = server.read(HANDSHAKE_PACKET_MAX).await?;
            match packet.first().copied() {
                Some(OK) => {
                    let proof = timeout(LOOKUP_TIMEOUT, self.certificate_proof(&user, &last)).await;
                    let proven = proof.ok().flatten().and_then(|proof| with_info(&packet, &proof));
                    return client.write(proven.as_ref().unwrap_or(&*packet)).await;
                }
                Some(ERR) => return client.write(&packet).await,
                _ => client.write(&packet).await?,
            }
            if packet.as_slice() == FAST_AUTH_SUCCESS {
                continue;
            }
            let reply = client.read(HANDSHAKE_PACKET_MAX).await?;
            server.write(&reply).await?;
            if let Some(switch) = AuthSwitch::parse(&packet) {
                let len = if switch.plugin == ed25519::PLUGIN {
                    SCRAMBLE_LEN
                } else {
                    self.hello.scramble.len()
                };
                last.scramble = switch.scramble.iter().copied().take(len).collect();
                last.response = reply.to_vec();
            }
        }
    }

    /// `accepted` is the challenge and response with which the server has admitted `user`.
    async fn certificate_proof(&self, user: &str, accepted: &Proof) -> Option<String> {
        let accounts = self
            .accounts
            .filter(|_| self.tls.is_self_signed() && !accepted.response.is_empty())?;
        let known = accounts.latest(LOOKUP_TIMEOUT).await.ok()?;
        let mut verifier = self.verifier(&known, user, accepted).await;
        if verifier.is_none() {
            let fresh = accounts.fresh(LOOKUP_TIMEOUT).await.ok()?;
            verifier = self.verifier(&fresh, user, accepted).await;
        }
        match verifier? {
            Verifier::Native(hash) => self.tls.fingerprint_proof(&hash, &accepted.scramble),
            Verifier::Ed25519(key) => self.tls.fingerprint_proof(&key, &self.hello.scramble),
        }
    }

    async fn verifier(&self, snapshot: &Snapshot, user: &str, accepted: &Proof) -> Option<Verifier> {
        let account = snapshot.find(user, &self.origin)?;
        for method in &account.methods {
            let listed = match method {
                Method::Native(hash) => hash.map(Verifier::Native),
                Method::Ed25519(key) => key.map(Verifier::Ed25519),
                Method::NoPassword | Method::Other(_) => None,
            };
            if listed.is_some_and(|it| it.accepts(accepted)) {
                return listed;
            }
        }
        snapshot.verifier(account, accepted, LOOKUP_TIMEOUT).await.ok()?
    }
}

/// A login's OK packet with another info field.
fn with_info(packet: &[u8], info: &str) -> Option<Vec<u8>> {
    let ok = OkPacket::parse(packet, true).ok()?;
    let mut out = vec![OK, 0, 0];
    out.extend(ok.status.0.to_le_bytes());
    out.extend(ok.warnings.to_le_bytes());
    put_bytes(&mut out, info.as_bytes());
    if !ok.tracked.is_empty() {
        put_bytes(&mut out, ok.tracked);
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_tls_request_is_recognised_bytewise_and_the_handshake_stays_unread() {
        let mut hello = ServerGreeting {
            version: "11.8.3-MariaDB".to_owned(),
            connection_id: 7,
            scramble: [b's'; 20],
            capabilities: 0x8_8200,
            collation: 45,
            status: 2,
            plugin: "mysql_native_password".to_owned(),
        };
        let ((mut client, mut context), (mut back, mut server)) = (tokio::io::duplex(1), tokio::io::duplex(1));
        let (greeting, counter) = (hello.packet(), Counter::noop());
        hello.capabilities |= SSL;
        tokio::join!(
            async { Packets::new(&mut server, 0).write(&greeting).await.unwrap() },
            async {
                let mut packets = Packets::new(&mut client, 0);
                assert_eq!(*packets.read(HANDSHAKE_PACKET_MAX).await.unwrap(), hello.packet());
                packets.write(&[0xff; 32]).await.unwrap();
                client.write_u8(0x16).await.unwrap();
            },
            async {
                assert!(
                    offer(&mut context, &mut back, &counter, &counter)
                        .await
                        .unwrap()
                        .is_some()
                );
                assert_eq!(context.read_u8().await.unwrap(), 0x16);
            }
        );
    }

    #[test]
    fn the_proof_keeps_session_tracking() {
        assert_eq!(with_info(b"\0\0\0\x02\0\0\0", "p").unwrap(), b"\0\0\0\x02\0\0\0\x01p");
        let tracked = with_info(b"\0\0\0\x02\x40\0\0\0\x04\x01\x02\x01d", "p").unwrap();
        assert_eq!(tracked, b"\0\0\0\x02\x40\0\0\x01p\x04\x01\x02\x01d");
    }
}
