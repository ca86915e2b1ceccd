//! Rewrites a blocking command for a retry on another master, so that it keeps its remaining timeout and its stream
//! position.

use std::time::Duration;

use bytes::Bytes;

use super::commands::with_lowercase;
use super::wire::frame::{elements_of, text};
use super::wire::request::Request;

/// The shortest timeout that is sent. Zero means no timeout, and Redis 7.0 rounds down.
const REMAINING_MIN: Duration = Duration::from_millis(10);

/// The timeout of a blocking command, with the index and unit of its argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timeout {
    at: usize,
    in_ms: bool,
    pub(crate) length: Duration,
}

impl Timeout {
    /// `None` if the request has no timeout, is malformed, or is a module command.
    pub(crate) fn of(request: &Request) -> Option<Self> {
        let (at, in_ms) = with_lowercase(request.name(), |name| match name {
            b"blpop" | b"brpop" | b"brpoplpush" | b"blmove" | b"bzpopmin" | b"bzpopmax" => {
                Some((request.len().checked_sub(1)?, false))
            }
            b"blmpop" | b"bzmpop" => Some((1, false)),
            b"xread" | b"xreadgroup" => Some((block_option(request)?, true)),
            _ => None,
        })?;
        let number: f64 = std::str::from_utf8(request.get(at)?).ok()?.parse().ok()?;
        let length = Duration::try_from_secs_f64(if in_ms { number / 1000.0 } else { number }).ok()?;
        (!length.is_zero()).then_some(Self { at, in_ms, length })
    }

    /// The request with its timeout reduced by `waited`.
    pub(crate) fn with_remaining(self, request: &Request, waited: Duration) -> Bytes {
        let left = self.length.saturating_sub(waited).max(REMAINING_MIN);
        let left = if self.in_ms {
            left.as_millis().to_string()
        } else {
            format!("{:.3}", left.as_secs_f64())
        };
        request.with(self.at, left.as_bytes()).bytes
    }
}

/// The argument indexes of the key and the ID of each stream that an `XREAD` reads from its end (`$`).
pub(crate) fn dollar_id_positions(request: &Request) -> Vec<(usize, usize)> {
    let streams = (1..request.len()).find(|at| request.arg_is(*at, "streams"));
    let Some(first) = streams.filter(|_| request.arg_is(0, "xread")).map(|at| at + 1) else {
        return Vec::new();
    };
    let count = (request.len() - first) / 2;
    let positions = (first..first + count).map(|key| (key, key + count));
    positions.filter(|(_, id)| request.arg_is(*id, "$")).collect()
}

/// The ID in a reply to `XREVRANGE … COUNT 1`: `0-0` for an empty stream, `None` for an error.
pub(crate) fn last_id(reply: &[u8]) -> Option<&[u8]> {
    match elements_of(reply)?.first() {
        Some(entry) => text(elements_of(entry)?.first()?),
        None => Some(b"0-0"),
    }
}

/// The index of the value of `BLOCK`. Options are parsed in order, because a group, consumer or stream may also be
/// named `block`.
fn block_option(request: &Request) -> Option<usize> {
    let (mut at, mut found) = (1, None);
    while at < request.len() && !request.arg_is(at, "streams") {
        if request.arg_is(at, "block") {
            found = Some(at + 1);
        }
        at += match () {
            () if request.arg_is(at, "group") => 3,
            () if request.arg_is(at, "noack") => 1,
            () => 2,
        };
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(text: &str) -> Request {
        Request::of(&text.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    }

    #[test]
    fn a_command_that_is_sent_again_waits_only_for_the_rest() {
        for (first, again) in [
            ("BLPOP a b 6", "BLPOP a b 2.000"),
            ("blmove a b LEFT RIGHT 4.5", "blmove a b LEFT RIGHT 0.500"),
            ("BZMPOP 1 1 a MIN", "BZMPOP 0.010 1 a MIN"),
            (
                "XREAD COUNT 1 BLOCK 5000 STREAMS block 0",
                "XREAD COUNT 1 BLOCK 1000 STREAMS block 0",
            ),
            (
                "XREADGROUP GROUP block 9 NOACK BLOCK 100 STREAMS s >",
                "XREADGROUP GROUP block 9 NOACK BLOCK 10 STREAMS s >",
            ),
        ] {
            let first = request(first);
            let with_remaining = Timeout::of(&first)
                .unwrap()
                .with_remaining(&first, Duration::from_secs(4));
            assert_eq!(with_remaining, request(again).bytes);
        }
    }

    #[test]
    fn commands_without_a_timeout_are_unchanged() {
        for text in [
            "BLPOP a 0",
            "BLPOP a -1",
            "BLPOP a nan",
            "BLPOP a inf",
            "BLPOP",
            "XREAD STREAMS block 5",
        ] {
            assert_eq!(Timeout::of(&request(text)), None, "{text}");
        }
    }
}
