//! Recognises the handshake that a replica sends before its binlog stream starts.

/// Command byte of the request for the stream.
const COM_BINLOG_DUMP: u8 = 0x12;
const HEADER: usize = 4;

/// Distinguishes a replica's login and setup queries from packets that may be acknowledgements. Acknowledgements wait
/// for the disk. The handshake need not, which shortens a failover.
#[derive(Debug, Default)]
pub(super) struct HandshakeTracker {
    finished: bool,
}

impl HandshakeTracker {
    /// Whether `bytes`, the next bytes from the replica, certainly contains no acknowledgement. During the handshake a
    /// replica sends one packet at a time and waits for the reply, so anything else ends the handshake.
    pub(super) fn is_handshake(&mut self, bytes: &[u8]) -> bool {
        let is_single_packet = matches!(bytes, [a, b, c, _, ..] if usize::from(*a) | usize::from(*b) << 8 | usize::from(*c) << 16 == bytes.len() - HEADER);
        if self.finished || !is_single_packet {
            self.finished = true;
            return false;
        }
        // `COM_BINLOG_DUMP` is the last packet of the handshake. A command has sequence number 0; login packets do not.
        self.finished = bytes.get(3..=HEADER) == Some(&[0, COM_BINLOG_DUMP]);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUESTION: &[u8] = b"\x05\0\0\0\x03SET ";
    const REQUEST: &[u8] = b"\x03\0\0\0\x12ab";
    const ACKNOWLEDGEMENT: &[u8] = b"\x03\0\0\0\xefab";

    #[test]
    fn packets_after_the_binlog_stream_request_wait_for_the_disk() {
        let mut greeting = HandshakeTracker::default();
        // A login whose first byte is that of the request.
        assert!(greeting.is_handshake(b"\x02\0\0\x01\x12a"));
        assert!(greeting.is_handshake(QUESTION));
        assert!(greeting.is_handshake(REQUEST));
        assert!(!greeting.is_handshake(ACKNOWLEDGEMENT));
        assert!(!greeting.is_handshake(QUESTION));
    }

    /// Part of a packet, several of them, or the request with an acknowledgement behind it.
    #[test]
    fn anything_but_one_complete_packet_ends_the_handshake() {
        for bytes in [&QUESTION[..3], &QUESTION[..6], &[REQUEST, ACKNOWLEDGEMENT].concat()] {
            let mut greeting = HandshakeTracker::default();
            assert!(!greeting.is_handshake(bytes), "{bytes:?}");
            assert!(!greeting.is_handshake(ACKNOWLEDGEMENT));
        }
    }
}
