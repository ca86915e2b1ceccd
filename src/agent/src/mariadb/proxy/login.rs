//! Prevents a connection from negotiating compression or MySQL-level TLS. The proxy must be able to read the stream,
//! which mutual TLS already protects.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// `CLIENT_COMPRESS`, `CLIENT_SSL` and `CLIENT_ZSTD_COMPRESSION_ALGORITHM` in the four bytes of the capabilities.
const MASKED_CAPABILITIES: [u8; 4] = [0x20, 0x08, 0, 0x04];
/// The supported handshake version. Other versions and error packets are forwarded unchanged.
const PROTOCOL_VERSION: u8 = 10;
/// Maximum size of the server's handshake packet.
const GREETING_MAX: usize = 4096;

/// Forwards the server's handshake packet without the compression and TLS capabilities.
pub(super) async fn forward_server_handshake(
    from_server: &mut (impl AsyncRead + Unpin),
    to_client: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let mut packet = vec![0; 4];
    from_server.read_exact(&mut packet).await?;
    let len = payload_len(&packet);
    if len > GREETING_MAX {
        return Err(io::Error::other("the server's greeting is too long"));
    }
    packet.resize(4 + len, 0);
    from_server.read_exact(&mut packet[4..]).await?;
    mask_server_capabilities(&mut packet[4..]);
    to_client.write_all(&packet).await?;
    to_client.flush().await
}

/// Payload length in a packet's header.
pub(super) fn payload_len(header: &[u8]) -> usize {
    let low = header.iter().take(3).rev();
    low.fold(0, |len, byte| len << 8 | usize::from(*byte))
}

fn mask_server_capabilities(greeting: &mut [u8]) {
    if greeting.first() != Some(&PROTOCOL_VERSION) {
        return;
    }
    let Some(version) = greeting.iter().position(|byte| *byte == 0) else {
        return;
    };
    // Connection id, half of the scramble, a filler; then the lower capabilities, character set and status, the upper ones.
    let lower = version + 1 + 4 + 8 + 1;
    for (at, bits) in [lower, lower + 1, lower + 5, lower + 6]
        .into_iter()
        .zip(MASKED_CAPABILITIES)
    {
        if let Some(byte) = greeting.get_mut(at) {
            *byte &= !bits;
        }
    }
}

/// Clears the same capabilities in a client's login packet, in case it requests them anyway. `from` is the offset of
/// `part` in the payload.
pub(super) fn mask_client_capabilities(from: usize, part: &mut [u8]) {
    for (byte, bits) in part.iter_mut().zip(MASKED_CAPABILITIES.iter().skip(from)) {
        *byte &= !bits;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_greeting_offers_neither_compression_nor_tls() {
        let mut greeting = b"\x0a11.8.3-MariaDB\0idididid".to_vec();
        greeting.truncate(1 + 14 + 1 + 4);
        greeting.extend(b"scramble\0\xff\xff\x2d\x02\x00\xff\xff\x15");
        let mut packet = vec![u8::try_from(greeting.len()).unwrap(), 0, 0, 0];
        packet.extend(&greeting);
        let mut out = Vec::new();
        forward_server_handshake(&mut packet.as_slice(), &mut out)
            .await
            .unwrap();
        assert!(out.ends_with(b"scramble\0\xdf\xf7\x2d\x02\x00\xff\xfb\x15"), "{out:x?}");
        let error = b"\x05\0\0\0\xff\x10\x04no";
        let mut out = Vec::new();
        forward_server_handshake(&mut error.as_slice(), &mut out).await.unwrap();
        assert_eq!(out, error);
    }

    #[test]
    fn a_login_requests_neither_however_it_is_split() {
        for piece in 1..6 {
            let mut login = [0xff; 8];
            for (i, part) in login.chunks_mut(piece).enumerate() {
                mask_client_capabilities(i * piece, part);
            }
            assert_eq!(login, [0xdf, 0xf7, 0xff, 0xfb, 0xff, 0xff, 0xff, 0xff]);
        }
    }
}
