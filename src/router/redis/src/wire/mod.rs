//! RESP2 and RESP3 framing. Messages stay encoded, and are parsed only as far as routing requires.

pub(crate) mod compose;
pub(crate) mod frame;
#[cfg(test)]
mod fuzz;
pub(crate) mod outgoing;
pub(crate) mod request;
pub(crate) mod server_error;
pub(crate) mod socket;

pub(crate) use quorate_model::redis::key_slot as slot;

/// A protocol violation. The text is the error that Redis returns for it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Protocol error: {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

/// How much of a message has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameLength {
    /// It is complete, with this length in bytes.
    Whole(usize),
    /// At least this many bytes are missing.
    Missing(usize),
}

/// Longest line that is not a value: a length, or an inline command.
const LINE_MAX: usize = 64 * 1024;

/// The line that begins at `at`, without its CRLF, and where the next one begins. A server would not end the line at a bare LF, and
/// would read the next client's request as a part of this one.
fn line(bytes: &[u8], at: usize) -> Result<Option<(&[u8], usize)>, Malformed> {
    match inline_line(bytes, at)? {
        Some((text, next)) if at + text.len() + 2 != next => Err(Malformed("expected CRLF")),
        found => Ok(found),
    }
}

/// The same for an inline command, which may end with a bare LF.
fn inline_line(bytes: &[u8], at: usize) -> Result<Option<(&[u8], usize)>, Malformed> {
    let rest = bytes.get(at..).unwrap_or_default();
    let end = rest.iter().take(LINE_MAX).position(|byte| *byte == b'\n');
    match end {
        Some(end) => {
            let line = rest.get(..end).unwrap_or_default();
            Ok(Some((line.strip_suffix(b"\r").unwrap_or(line), at + end + 1)))
        }
        None if rest.len() >= LINE_MAX => Err(Malformed("too big a line")),
        None => Ok(None),
    }
}

/// A number as RESP writes lengths. Servers refuse leading zeros.
pub(crate) fn number(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text.split_first()? {
        (b'-', digits) => (true, digits),
        _ => (false, text),
    };
    if digits.is_empty() || digits.len() > 18 || (digits.starts_with(b"0") && text.len() > 1) {
        return None;
    }
    let mut value = 0_i64;
    for digit in digits {
        let digit = digit.checked_sub(b'0').filter(|digit| *digit < 10)?;
        value = value * 10 + i64::from(digit);
    }
    Some(if negative { -value } else { value })
}
