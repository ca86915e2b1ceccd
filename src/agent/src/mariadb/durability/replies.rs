//! Matches a connection's replies to its commands, which may be pipelined, to find the commits that a reply can report.
//!
//! Replies are told apart by their sequence numbers. In doubt, a packet is attributed to the earlier command, which only widens the
//! range of the binlog that has to be acknowledged.

use std::collections::VecDeque;

use quorate_mariadb::active_binlog::Position;
use quorate_model::mariadb::Gtid;

use super::CommitEffect;
use super::ok_packet::OkPacket;

/// Pipelined commands that are tracked individually. Further ones share the last entry.
const PENDING_MAX: usize = 256;
const HEADER: usize = 4;
const OK: u8 = 0;
const LOCAL_INFILE: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERR: u8 = 0xff;
/// The start of an error packet with ER_DUP_ENTRY.
const DUPLICATE_KEY: [u8; 3] = [ERR, 0x26, 0x04];

/// The conditions for forwarding some bytes from the server.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ReleaseCondition {
    /// They can report commits after this position.
    pub(crate) since: Option<Position>,
    /// They report no commit after this one.
    pub(crate) last_gtid: Option<Gtid>,
    /// Offset of an OK packet that reports `sql_log_bin=OFF`.
    pub(crate) binlog_disabled_at: Option<usize>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Command {
    since: Position,
    effect: CommitEffect,
    /// Sequence number of the reply's first packet.
    sequence: u8,
    /// Number of later commands that share this entry.
    merged: u64,
}

/// The packet that is being read, or was read last.
#[derive(Debug, Clone, Copy, Default)]
struct Packet {
    sequence: u8,
    remaining: usize,
    first_byte: Option<u8>,
    starts_reply: bool,
    /// Another command had been sent when it arrived.
    pipelined: bool,
}

/// The commands of one connection that are not fully answered.
#[derive(Debug, Default)]
pub(crate) struct Replies {
    pending: VecDeque<Command>,
    current: Command,
    header: Vec<u8>,
    packet: Packet,
    /// From the last OK packet.
    pub(crate) no_backslash_escapes: bool,
}

impl Replies {
    /// Registers a command before the server receives it. `since` is the end of the binlog.
    pub(crate) fn expect(&mut self, effect: CommitEffect, sequence: u8, since: Position) {
        if let Some(last) = self.pending.get_mut(PENDING_MAX - 1) {
            last.merged += 1;
            last.effect = last.effect.max(effect);
            return;
        }
        self.pending.push_back(Command {
            since,
            effect,
            sequence,
            merged: 0,
        });
    }

    /// Follows the next bytes from the server.
    pub(crate) fn inspect(&mut self, bytes: &[u8]) -> ReleaseCondition {
        let mut release = ReleaseCondition::default();
        let mut at = 0;
        while at < bytes.len() {
            if self.packet.remaining == 0 {
                let len = (HEADER - self.header.len()).min(bytes.len() - at);
                self.header.extend_from_slice(&bytes[at..at + len]);
                at += len;
                if let [a, b, c, sequence] = self.header[..] {
                    self.header.clear();
                    self.begin_packet(sequence, u32::from_le_bytes([a, b, c, 0]) as usize);
                }
                continue;
            }
            let payload = &bytes[at..bytes.len().min(at + self.packet.remaining)];
            self.packet.remaining -= payload.len();
            let ok = self.read_payload(payload).unwrap_or_default();
            release.last_gtid = ok.last_gtid;
            if ok.binlog_disabled && release.binlog_disabled_at.is_none() {
                release.binlog_disabled_at = Some(at.saturating_sub(HEADER));
            }
            if self.current.effect != CommitEffect::NoCommit || !self.pending.is_empty() {
                release.since = Some(release.since.unwrap_or(Position::MAX).min(self.current.since));
            }
            at += payload.len();
        }
        release
    }

    fn begin_packet(&mut self, sequence: u8, len: usize) {
        let previous = self.packet;
        // Sequence numbers wrap, so a reply can start with the number that would also continue the previous one.
        let consecutive = sequence == previous.sequence.wrapping_add(1);
        let may_start = match previous.first_byte {
            Some(LOCAL_INFILE) if previous.starts_reply => false,
            _ if !consecutive => true,
            Some(OK | EOF | ERR) => !previous.pipelined,
            _ => false,
        };
        let next = self.pending.front_mut();
        let next = next.filter(|next| may_start && next.sequence == sequence);
        let starts_reply = next.is_some();
        if let Some(next) = next {
            if consecutive {
                self.current.effect = self.current.effect.max(next.effect);
            } else {
                self.current = *next;
            }
            if next.merged == 0 {
                self.pending.pop_front();
            } else {
                next.merged -= 1;
            }
        }
        self.packet = Packet {
            sequence,
            remaining: len,
            first_byte: None,
            starts_reply,
            pipelined: !self.pending.is_empty(),
        };
    }

    /// Returns the OK packet, if `payload` starts a reply with one.
    fn read_payload(&mut self, payload: &[u8]) -> Option<OkPacket> {
        if self.packet.first_byte.is_some() {
            return None;
        }
        self.packet.first_byte = payload.first().copied();
        if !self.packet.starts_reply || self.current.effect == CommitEffect::NoCommit {
            return None;
        }
        let ok = OkPacket::parse(payload);
        let in_transaction = ok.as_ref().is_some_and(|ok| ok.in_transaction);
        let confirms = payload.starts_with(&DUPLICATE_KEY) || (payload.starts_with(&[OK]) && !in_transaction);
        if confirms && self.current.effect == CommitEffect::Write {
            // A retry that finds its row already there logs nothing, but confirms the first attempt.
            self.current.since = Position::START;
        }
        ok.inspect(|ok| self.no_backslash_escapes = ok.no_backslash_escapes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DONE: &[u8] = b"\0\0\0\x02\0\0\0";

    const fn at(offset: u64) -> Position {
        Position { file: 1, offset }
    }

    fn packet(sequence: u8, payload: &[u8]) -> Vec<u8> {
        [&[u8::try_from(payload.len()).unwrap(), 0, 0, sequence], payload].concat()
    }

    fn result_set(packets: usize) -> Vec<u8> {
        let payload = |n| {
            if n == packets {
                &b"\xfe\0\0\x02\0"[..]
            } else {
                b"\0\x01a"
            }
        };
        (1..=packets).flat_map(|n| packet(n as u8, payload(n))).collect()
    }

    fn logged_in() -> Replies {
        let mut replies = Replies::default();
        assert_eq!(replies.inspect(&packet(2, DONE)).since, None);
        replies
    }

    #[test]
    fn a_pipelined_reply_is_never_attributed_to_a_later_command() {
        let lengths = [1, 3, 255, 256, 257, 512, 600, 2];
        for piece in [1, 3, 7, 10_000] {
            let mut replies = logged_in();
            let commands = (0..300).zip(lengths.into_iter().cycle());
            for (n, _) in commands.clone() {
                replies.expect(
                    [CommitEffect::MayCommit, CommitEffect::NoCommit][n as usize % 2],
                    1,
                    at(n),
                );
            }
            for (n, packets) in commands {
                let reply = result_set(packets);
                let since = reply
                    .chunks(piece)
                    .filter_map(|bytes| replies.inspect(bytes).since)
                    .max();
                assert!(n % 2 == 1 || since.unwrap() <= at(n), "reply {n}: {since:?}");
            }
        }
    }

    #[test]
    fn tracking_stays_exact_after_a_reply_of_any_length() {
        let mut replies = logged_in();
        for packets in 1..600 {
            replies.expect(CommitEffect::MayCommit, 1, at(packets));
            let since = replies.inspect(&result_set(packets as usize)).since;
            let after_wrap = packets > 1 && packets % 256 == 1;
            assert_eq!(since, Some(at(packets - u64::from(after_wrap))));
        }
    }

    #[test]
    fn a_finished_write_depends_on_earlier_commits_too() {
        for (effect, reply, since) in [
            (CommitEffect::Write, DONE, Some(Position::START)),
            (CommitEffect::Write, b"\xff\x26\x04#23000", Some(Position::START)),
            (CommitEffect::Write, b"\0\0\0\x03\0\0\0", Some(at(9))),
            (CommitEffect::MayCommit, DONE, Some(at(9))),
            (CommitEffect::NoCommit, DONE, None),
        ] {
            let mut replies = logged_in();
            replies.expect(effect, 1, at(9));
            assert_eq!(replies.inspect(&packet(1, reply)).since, since, "{effect:?} {reply:?}");
        }
    }

    #[test]
    fn a_tracked_gtid_does_not_cover_a_later_result() {
        let tracked = packet(1, b"\0\x01\0\x02\x40\0\0\0\x12\0\x10\x09last_gtid\x050-1-7");
        let mut replies = logged_in();
        let padded = packet(1, b"\0\x01\0\x02\x40\0\0\0\0\x12\0\x10\x09last_gtid\x050-1-7");
        for reply in [&tracked, &padded] {
            replies.expect(CommitEffect::Write, 1, at(1));
            assert_eq!(replies.inspect(reply).last_gtid, Some("0-1-7".parse().unwrap()));
        }
        replies.expect(CommitEffect::Write, 1, at(2));
        assert_eq!(replies.inspect(&[tracked, packet(2, DONE)].concat()).last_gtid, None);
    }
}
