//! Filters the packets that a replica sends to the primary.
//!
//! Rule: after `COM_BINLOG_DUMP`, packets are forwarded only while the replica is in the ack set. Invariant: no other
//! replica's acknowledgement packet can complete a commit (I3 in docs/protocol.md).

use quorate_mariadb::active_binlog::Position;

use super::login::mask_client_capabilities;

/// Maximum packet size after `COM_BINLOG_DUMP`. An acknowledgement is much smaller.
const ACK_PACKET_MAX: usize = 4096;
/// Command byte of the request for the stream.
const COM_BINLOG_DUMP: u8 = 0x12;
/// First byte of an acknowledgement.
const ACK_MAGIC: u8 = 0xef;

/// A packet after `COM_BINLOG_DUMP` was too large to be an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a packet of {0} bytes where only acknowledgements are expected")]
pub(super) struct Oversized(usize);

/// Splits a replica's bytes into packets. Everything up to `COM_BINLOG_DUMP` is forwarded; later packets only while the
/// replica may acknowledge. The latest withheld acknowledgement is kept, and is forwarded when the replica joins the
/// ack set.
#[derive(Debug, Default)]
pub(super) struct AckFilter {
    header: Vec<u8>,
    /// Remaining bytes of the current packet's payload.
    left: usize,
    streaming: bool,
    buffered: Vec<u8>,
    withheld_ack: Option<Vec<u8>>,
    /// Bytes of the login packet that have been forwarded.
    login_bytes: usize,
    logged_in: bool,
    /// The position in the last forwarded acknowledgement.
    pub(super) acked: Position,
}

impl AckFilter {
    /// Appends the forwardable part of `input` to `out`. `can_ack` is whether the replica may acknowledge.
    pub(super) fn filter_packets(
        &mut self,
        mut input: &[u8],
        can_ack: bool,
        out: &mut Vec<u8>,
    ) -> Result<(), Oversized> {
        while !input.is_empty() {
            if self.header.len() < 4 {
                let (head, rest) = input.split_at(input.len().min(4 - self.header.len()));
                self.header.extend_from_slice(head);
                input = rest;
                if self.header.len() == 4 {
                    self.begin()?;
                    self.finish_if_whole(can_ack, out);
                }
                continue;
            }
            let (payload, rest) = input.split_at(input.len().min(self.left));
            input = rest;
            self.left -= payload.len();
            if self.streaming {
                self.buffered.extend_from_slice(payload);
            } else {
                self.forward_before_dump(payload, out);
            }
            self.finish_if_whole(can_ack, out);
        }
        Ok(())
    }

    /// Takes the withheld acknowledgement, once the replica may acknowledge.
    pub(super) fn release(&mut self) -> Option<Vec<u8>> {
        self.withheld_ack.take().inspect(|packet| self.note_ack(packet))
    }

    fn note_ack(&mut self, packet: &[u8]) {
        if let [_, _, _, _, ACK_MAGIC, rest @ ..] = packet
            && let Some((offset, name)) = rest.split_first_chunk()
            && let Ok(name) = std::str::from_utf8(name)
            && let Some(position) = Position::new(name.trim_end_matches('\0'), u64::from_le_bytes(*offset))
        {
            self.acked = position;
        }
    }

    fn begin(&mut self) -> Result<(), Oversized> {
        let size = self.header[..3]
            .iter()
            .rev()
            .fold(0, |size, byte| size << 8 | usize::from(*byte));
        if self.streaming && size > ACK_PACKET_MAX {
            return Err(Oversized(size));
        }
        self.left = size;
        self.buffered.clear();
        Ok(())
    }

    /// Forwards payload before streaming starts, and remembers its first byte to recognise `COM_BINLOG_DUMP`.
    fn forward_before_dump(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        let Some(first) = payload.first() else { return };
        if self.buffered.is_empty() {
            out.extend_from_slice(&self.header);
            self.buffered.push(*first);
        }
        let at = out.len();
        out.extend_from_slice(payload);
        if !self.logged_in {
            mask_client_capabilities(self.login_bytes, &mut out[at..]);
            self.login_bytes += payload.len();
        }
    }

    fn finish_if_whole(&mut self, can_ack: bool, out: &mut Vec<u8>) {
        if self.left > 0 {
            return;
        }
        if self.streaming {
            let mut packet = std::mem::take(&mut self.header);
            packet.append(&mut self.buffered);
            if can_ack {
                self.withheld_ack = None;
                self.note_ack(&packet);
                out.extend_from_slice(&packet);
            } else if packet.get(4) == Some(&ACK_MAGIC) {
                self.withheld_ack = Some(packet);
            }
        } else {
            // A command has sequence number 0; login packets do not.
            let command = self.header[3] == 0;
            self.logged_in = true;
            if self.buffered.is_empty() {
                out.extend_from_slice(&self.header);
            }
            self.streaming = command && self.buffered.first() == Some(&COM_BINLOG_DUMP);
        }
        self.header.clear();
        self.buffered.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(seq: u8, payload: &[u8]) -> Vec<u8> {
        let mut packet = vec![u8::try_from(payload.len()).unwrap(), 0, 0, seq];
        packet.extend_from_slice(payload);
        packet
    }

    fn ack(n: u8) -> Vec<u8> {
        packet(0, &[ACK_MAGIC, n])
    }

    /// The result must not depend on how the input is split.
    fn run(input: &[u8], piece: usize, can_ack: bool) -> (Vec<u8>, AckFilter) {
        let (mut upstream, mut out) = (AckFilter::default(), Vec::new());
        for piece in input.chunks(piece) {
            upstream.filter_packets(piece, can_ack, &mut out).unwrap();
        }
        (out, upstream)
    }

    #[test]
    fn before_the_request_everything_passes_and_after_it_only_from_the_ack_set() {
        let mut login_bytes = packet(1, b"\x12 a login answer that looks like a request");
        login_bytes.extend(packet(3, b""));
        login_bytes.extend(packet(0, b"\x03SET @rpl_semi_sync_slave=1"));
        login_bytes.extend(packet(0, b"\x12 the request"));
        let mut all = login_bytes.clone();
        all.extend(ack(1));
        all.extend(ack(2));
        for piece in [1, 2, 3, 5, 7, 1000] {
            assert_eq!(run(&all, piece, true).0, all);
            let (passed, mut upstream) = run(&all, piece, false);
            assert_eq!(passed, login_bytes, "pieces of {piece}");
            assert_eq!(upstream.release(), Some(ack(2)), "the newest waits");
            assert_eq!(upstream.release(), None);
        }
    }

    #[test]
    fn a_forwarded_acknowledgement_supersedes_a_withheld_one() {
        let (_, mut upstream) = run(&packet(0, b"\x12"), 99, false);
        let mut out = Vec::new();
        upstream.filter_packets(&ack(1), false, &mut out).unwrap();
        upstream.filter_packets(&ack(2), true, &mut out).unwrap();
        assert_eq!(out, ack(2));
        assert_eq!(upstream.release(), None);
    }

    /// The ack set flaps; the last change admits the replica, and its withheld acknowledgement is then forwarded.
    #[test]
    fn an_acknowledgement_that_waited_outlasts_changes_of_the_ack_set() {
        let (_, mut upstream) = run(&packet(0, b"\x12"), 99, true);
        let mut out = Vec::new();
        for n in 1..50 {
            let (first, second) = (ack(n), ack(n.wrapping_add(100)));
            let (head, tail) = first.split_at(usize::from(n) % first.len());
            upstream.filter_packets(head, true, &mut out).unwrap();
            upstream.filter_packets(tail, false, &mut out).unwrap();
            upstream.filter_packets(&second, false, &mut out).unwrap();
            assert_eq!(out, Vec::<u8>::new());
            assert_eq!(upstream.release(), Some(second));
        }
    }

    /// With `slave_compressed_protocol`, the proxy could not see acknowledgements.
    #[test]
    fn a_replica_cannot_request_compression() {
        let mut login_bytes = packet(1, b"\xff\xff\xff\xff\xff");
        login_bytes.extend(packet(3, b"\xff\xff\xff\xff\xff"));
        for piece in [1, 2, 3, 1000] {
            let passed = run(&login_bytes, piece, false).0;
            assert_eq!(passed[4..9], [0xdf, 0xf7, 0xff, 0xfb, 0xff]);
            assert_eq!(passed[9..], login_bytes[9..]);
        }
    }

    #[test]
    fn an_oversized_late_packet_is_an_error() {
        let (_, mut upstream) = run(&packet(0, b"\x12"), 99, true);
        assert_eq!(
            upstream.filter_packets(&[0, 0x20, 0, 0], true, &mut Vec::new()),
            Err(Oversized(0x2000))
        );
    }
}
