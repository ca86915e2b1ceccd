//! RESP, versions 2 and 3, as bytes: where a request or a reply ends, and no more than is needed of what is in it.

pub(crate) mod compose;
pub(crate) mod frame;
#[cfg(test)]
mod fuzz;
pub(crate) mod outgoing;
pub(crate) mod request;
pub(crate) mod socket;

pub(crate) use quorate_model::redis::key_slot as slot;

/// What was received is no RESP. The text is what Redis says then.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Protocol error: {0}")]
pub(crate) struct Malformed(pub(crate) &'static str);

/// How far a message is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// It is there: so many bytes.
    Whole(usize),
    /// At least so many bytes are to come.
    Missing(usize),
}

/// Longest line that is not a value: a length, or a typed command.
const LINE_MAX: usize = 64 * 1024;

/// The line that begins at `at`, without its CRLF, and where the next one begins. A server would not end the line at a bare LF, and
/// would read the next client's request as a part of this one.
fn line(bytes: &[u8], at: usize) -> Result<Option<(&[u8], usize)>, Malformed> {
    match typed_line(bytes, at)? {
        Some((text, next)) if at + text.len() + 2 != next => Err(Malformed("expected CRLF")),
        found => Ok(found),
    }
}

/// The same for a line that a person has typed, which may end with LF alone.
fn typed_line(bytes: &[u8], at: usize) -> Result<Option<(&[u8], usize)>, Malformed> {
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
