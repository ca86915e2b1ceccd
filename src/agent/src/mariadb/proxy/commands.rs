//! Parses a client's packet stream to find the login name and the start of each command.
//!
//! Rule: binlog requests are intercepted; logins and `COM_CHANGE_USER` are checked against the reserved accounts; a
//! PROXY header is allowed only where the router announced one. [`Requests`] inspects the command payloads. Invariant:
//! the server never receives the whole of a refused command.

use super::login::{mask_client_capabilities, payload_len};
use super::login_policy::{Denied, LoginPolicy};
use super::requests::{Requests, replacement};

/// Command byte of the request for the binlog.
const COM_BINLOG_DUMP: u8 = 0x12;
/// Command byte of a login as another user.
const COM_CHANGE_USER: u8 = 0x11;
/// A packet of this size is continued by the next one.
const MAX_PACKET_LEN: usize = 0xff_ffff;
/// Size of a packet's header.
const HEADER: usize = 4;
/// A command up to this size is buffered, so that it can be refused without closing the connection. Half of the
/// proxy's copy buffer.
const BUFFERED_MAX: usize = 32 * 1024;
/// Size of the capability flags at the start of the login packet.
const CAPABILITIES: usize = 4;
/// An upper bound on a user name's bytes: 80 characters in any character set.
const NAME_MAX: usize = 512;
/// Size of the fixed part of a PROXY v2 header, which ends with the length.
const PROXY_HEAD: usize = 16;

/// The result of scanning a buffer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ScanResult {
    /// The number of leading bytes that may be forwarded.
    pub(super) forward_len: usize,
    /// How to handle the remaining bytes.
    pub(super) rest: Remainder,
}

/// How to handle the bytes that are not forwarded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Remainder {
    /// An incomplete packet, or no bytes. Scan them again with the next read.
    Incomplete,
    /// A request for the binlog.
    Dump,
    /// A refused command of `len` bytes, and the packet to send instead.
    Replaced { len: usize, by: Vec<u8> },
    /// A violation that closes the connection.
    Denied(Denied),
}

/// Follows the packets of a connection.
#[derive(Debug)]
pub(super) struct CommandScanner {
    login_policy: LoginPolicy,
    /// Remaining bytes of the current packet.
    left: usize,
    /// Sequence number and size of the last packet.
    last: (u8, usize),
    login_seen: bool,
    /// The first command has been seen, so the login is complete.
    login_complete: bool,
    /// The login was that of an [outdated](super::outdated) router, one too old to check passwords with this agent.
    pub(super) outdated_router: bool,
    /// The current packet belongs to a command that is too long to buffer.
    streaming: bool,
    pub(super) requests: Requests,
}

impl CommandScanner {
    pub(super) fn new(login_policy: LoginPolicy) -> Self {
        Self {
            login_policy,
            left: 0,
            last: (0, 0),
            login_seen: false,
            login_complete: false,
            outdated_router: false,
            streaming: false,
            requests: Requests::new(),
        }
    }

    /// Scans the next bytes from the client. Clears unsupported capability flags of the login packet in place.
    pub(super) fn scan(&mut self, bytes: &mut [u8]) -> ScanResult {
        let mut at = 0;
        let seen = |forward_len, rest| ScanResult { forward_len, rest };
        loop {
            let skipped = self.left.min(bytes.len() - at);
            self.left -= skipped;
            if self.streaming && !self.stream(&bytes[at..at + skipped]) {
                // The server discards a command whose end does not arrive.
                return seen(0, Remainder::Denied(Denied::unlogged(self.last.0)));
            }
            at += skipped;
            let rest = &mut bytes[at..];
            if rest.is_empty() {
                return seen(at, Remainder::Incomplete);
            }
            if !self.login_seen {
                match proxy_header_len(rest) {
                    Some(0) => {}
                    Some(_) if !self.login_policy.header => return seen(at, Remainder::Denied(Denied::header())),
                    Some(len) => {
                        self.login_policy.header = false;
                        self.left = len;
                        continue;
                    }
                    None => return seen(at, Remainder::Incomplete),
                }
            }
            let Some((header, payload)) = rest.split_at_mut_checked(HEADER) else {
                return seen(at, Remainder::Incomplete);
            };
            let (len, seq) = (payload_len(header), header[3]);
            if let Some(rest) = self
                .check_packet(seq, len, payload)
                .or_else(|| self.inspect(seq, len, payload))
            {
                return seen(at, rest);
            }
            self.last = (seq, len);
            self.left = len;
            at += HEADER;
        }
    }

    /// Inspects a short command as a whole, or starts to stream a long one.
    fn inspect(&mut self, seq: u8, len: usize, payload: &[u8]) -> Option<Remainder> {
        if self.streaming || !self.begins_command(seq) {
            return None;
        }
        if len > BUFFERED_MAX {
            self.streaming = true;
            return None;
        }
        let Some(payload) = payload.get(..len) else {
            return Some(Remainder::Incomplete);
        };
        self.requests.feed(payload);
        (!self.requests.finish(seq)).then(|| Remainder::Replaced {
            len: HEADER + len,
            by: replacement(payload),
        })
    }

    /// Inspects a part of a long command. Returns whether it may pass.
    fn stream(&mut self, part: &[u8]) -> bool {
        let (seq, len) = self.last;
        self.requests.feed(part);
        self.streaming = self.left > 0 || len == MAX_PACKET_LEN;
        self.streaming || self.requests.finish(seq)
    }

    /// Checks the start of a packet. Returns `None` if it may be forwarded.
    fn check_packet(&mut self, seq: u8, len: usize, payload: &mut [u8]) -> Option<Remainder> {
        if !self.login_seen {
            if payload.len() < len.min(CAPABILITIES) {
                return Some(Remainder::Incomplete);
            }
            mask_client_capabilities(0, payload);
            let Some(user) = login_user(payload, len) else {
                return Some(Remainder::Incomplete);
            };
            self.login_seen = true;
            self.outdated_router = self.login_policy.is_outdated_router(user);
            return self.login_policy.denies(user, seq).map(Remainder::Denied);
        }
        self.login_complete |= seq == 0;
        if !self.login_complete && seq.is_multiple_of(2) {
            // The server also accepts a PROXY header during the login. The client's packets have odd sequence numbers
            // there, whereas the fourth byte of both PROXY header versions is even.
            return Some(Remainder::Denied(Denied::header()));
        }
        if len == 0 || !self.begins_command(seq) {
            return None;
        }
        match payload.first() {
            None => Some(Remainder::Incomplete),
            Some(&COM_BINLOG_DUMP) => Some(Remainder::Dump),
            Some(&COM_CHANGE_USER) => match name(payload, 1, len) {
                None => Some(Remainder::Incomplete),
                Some(user) => self.login_policy.denies(user, seq).map(Remainder::Denied),
            },
            Some(_) => None,
        }
    }

    /// Whether a packet starts a command. Commands have sequence number 0, but so does every 256th packet of
    /// `LOAD DATA LOCAL`; such a packet follows a non-empty packet with number 255.
    const fn begins_command(&self, seq: u8) -> bool {
        let (last, len) = self.last;
        seq == 0 && len != MAX_PACKET_LEN && !(last == u8::MAX && len > 0)
    }
}

/// The user name in a login packet, or `None` if more bytes are needed. Its offset depends on `CLIENT_PROTOCOL_41`.
fn login_user(payload: &[u8], len: usize) -> Option<&[u8]> {
    let new = payload.get(1).is_some_and(|bits| bits & 2 != 0);
    name(payload, if new { 32 } else { 5 }, len)
}

/// The name from `start` up to a NUL or the end of the packet, or `None` if more bytes are needed.
fn name(payload: &[u8], start: usize, len: usize) -> Option<&[u8]> {
    let seen = &payload[..payload.len().min(len)];
    let rest = seen.get(start..).unwrap_or_default();
    match rest.iter().position(|byte| *byte == 0) {
        Some(end) => rest.get(..end),
        None => (seen.len() >= len.min(start + NAME_MAX)).then_some(rest),
    }
}

/// The length of a PROXY header before the login: 0 if there is none, and `None` if more bytes are needed.
fn proxy_header_len(bytes: &[u8]) -> Option<usize> {
    match bytes.first_chunk::<4>()? {
        b"PROX" => bytes.iter().position(|byte| *byte == b'\n').map(|end| end + 1),
        b"\r\n\r\n" => {
            let head = bytes.first_chunk::<PROXY_HEAD>()?;
            Some(PROXY_HEAD + usize::from(u16::from_be_bytes([head[14], head[15]])))
        }
        _ => Some(0),
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::link::LoginAs;

    use super::*;

    fn packet(seq: u8, payload: &[u8]) -> Vec<u8> {
        let mut packet = u32::try_from(payload.len()).unwrap().to_le_bytes().to_vec();
        packet[3] = seq;
        packet.extend_from_slice(payload);
        packet
    }

    /// The forwarded bytes and what followed them, which must not depend on how the input is split.
    fn under(login_policy: LoginPolicy, input: &[u8], piece: usize) -> (Vec<u8>, Remainder) {
        let (mut commands, mut passed, mut held) = (CommandScanner::new(login_policy), Vec::new(), Vec::new());
        for piece in input.chunks(piece) {
            held.extend_from_slice(piece);
            let seen = commands.scan(&mut held);
            passed.extend(held.drain(..seen.forward_len));
            if seen.rest != Remainder::Incomplete {
                return (passed, seen.rest);
            }
        }
        passed.extend(held);
        (passed, Remainder::Incomplete)
    }

    /// The forwarded bytes, and whether a binlog request followed them.
    fn run(input: &[u8], piece: usize) -> (Vec<u8>, bool) {
        let (passed, rest) = under(LoginPolicy::of(None), input, piece);
        (passed, rest == Remainder::Dump)
    }

    fn dump_is_found_after(before: &[u8]) {
        let mut all = before.to_vec();
        all.extend(packet(0, b"\x12 the request"));
        all.extend(packet(0, b"\xef an acknowledgement"));
        for piece in [1, 2, 3, 4, 5, 7, 64, 1 << 26] {
            let (passed, found) = run(&all, piece);
            assert!(found, "in pieces of {piece}");
            assert!(passed == before, "in pieces of {piece}");
        }
    }

    #[test]
    fn a_binlog_request_is_found_however_it_is_split() {
        let login = packet(1, b"\x00\x00\x00\x00 a login");
        dump_is_found_after(&login);
        let several = [
            login.clone(),
            packet(3, b"\x12 an answer that looks like the request"),
            packet(0, b"\x03SET @rpl_semi_sync_slave=1"),
            packet(0, b"\x11 another user"),
            packet(2, b"\x12 its answer"),
            packet(0, b""),
        ];
        dump_is_found_after(&several.concat());
        let proxied = [b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n".to_vec(), login.clone()];
        dump_is_found_after(&proxied.concat());
        let mut binary = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x05".to_vec();
        binary.extend(b"\x12\x12\x12\x12\x12");
        dump_is_found_after(&[binary, login].concat());
    }

    #[test]
    fn a_command_of_16_mib_hides_nothing() {
        let login = packet(1, b"\x00\x00\x00\x00");
        let long = vec![0x12; MAX_PACKET_LEN - 1];
        let mut first = vec![0xff, 0xff, 0xff, 0, 0x03];
        first.extend(&long);
        for end in [b"".as_slice(), b"\x12 its end"] {
            let all = [login.clone(), first.clone(), packet(1, end)].concat();
            let mut with_dump = all.clone();
            with_dump.extend(packet(0, b"\x12"));
            assert!(run(&with_dump, 60_000) == (all, true));
        }
    }

    #[test]
    fn a_long_command_that_disables_the_binlog_never_arrives_whole() {
        for len in [BUFFERED_MAX + 1, MAX_PACKET_LEN, MAX_PACKET_LEN + 5] {
            let end = b"'; SET sql_log_bin=0";
            let mut sql = b"\x03DO '".to_vec();
            sql.resize(len - end.len(), b'x');
            sql.extend(end);
            let mut all = [login(b"admin"), packet(0, &sql[..len.min(MAX_PACKET_LEN)])].concat();
            all.extend(
                sql.get(MAX_PACKET_LEN..)
                    .map(|rest| packet(1, rest))
                    .unwrap_or_default(),
            );
            let (passed, rest) = under(LoginPolicy::DIRECT, &all, 10_000);
            assert_eq!(
                rest,
                Remainder::Denied(Denied::unlogged(u8::from(len >= MAX_PACKET_LEN)))
            );
            assert!(passed.len() < all.len());
        }
    }

    #[test]
    fn a_loaded_file_is_not_a_request() {
        let mut all = [packet(1, b"\x00\x00\x00\x00"), packet(0, b"\x03LOAD DATA")].concat();
        for n in 2..700_u32 {
            all.extend(packet((n % 256) as u8, b"\x12 a line"));
        }
        all.extend(packet(0xbc, b""));
        assert_eq!(run(&all, 50), (all.clone(), false));
        dump_is_found_after(&all);
    }

    #[test]
    fn compression_and_tls_are_taken_out_of_a_login() {
        let mut login = packet(1, b"\xff\xff\xff\xff\xff");
        assert_eq!(CommandScanner::new(LoginPolicy::DIRECT).scan(&mut login).forward_len, 9);
        assert_eq!(login[4..], [0xdf, 0xf7, 0xff, 0xfb, 0xff]);
    }

    fn login(user: &[u8]) -> Vec<u8> {
        packet(
            1,
            &[&b"\x00\x02\x00\x00"[..], &[0; 28], user, b"\0\x14 the answer"].concat(),
        )
    }

    #[test]
    fn an_internal_account_logs_in_neither_at_first_nor_as_another_user() {
        let login_policy = LoginPolicy::of(Some(&LoginAs::Application {
            sends_proxy_header: true,
        }));
        let old = packet(1, b"\0\0\0\0\0quorate_agent\0");
        let proxy = b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n".to_vec();
        let change = |user: &[u8]| packet(0, &[b"\x11", user, b"\0\0\0"].concat());
        for (before, denied) in [
            (vec![], login(b"quorate_agent")),
            (vec![], login(b"quorate_router")),
            (vec![], old),
            (proxy, login(b"quorate_repl")),
            (login(b"app"), change(b"quorate_agent")),
            ([login(b"app"), change(b"other")].concat(), change(b"quorate_repl")),
        ] {
            let all = [before.clone(), denied].concat();
            for piece in [1, 3, 7, 1000] {
                let (passed, rest) = under(login_policy, &all, piece);
                assert!(matches!(rest, Remainder::Denied(_)), "{rest:?} in pieces of {piece}");
                assert!(passed == before, "in pieces of {piece}");
            }
        }
    }

    #[test]
    fn a_client_cannot_spoof_its_source_address() {
        let text = b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n".to_vec();
        let binary = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x02\0\0".to_vec();
        let announced = LoginPolicy::of(Some(&LoginAs::Application {
            sends_proxy_header: true,
        }));
        for header in [text, binary] {
            for (login_policy, before) in [
                (LoginPolicy::DIRECT, vec![]),
                // After the router's own.
                (announced, header.clone()),
                // In the middle of a login.
                (announced, login(b"app")),
            ] {
                let all = [before.clone(), header.clone(), login(b"app")].concat();
                for piece in [1, 5, 1000] {
                    let (passed, rest) = under(login_policy, &all, piece);
                    assert_eq!(rest, Remainder::Denied(Denied::header()), "in pieces of {piece}");
                    assert!(passed == before, "in pieces of {piece}");
                }
            }
        }
    }
}
