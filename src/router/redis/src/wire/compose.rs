//! Writes requests and replies.

use bytes::{BufMut as _, Bytes, BytesMut};

/// Which version of RESP a client speaks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Protocol {
    /// Known to every client.
    #[default]
    Resp2,
    /// With maps, sets and pushes, after `HELLO 3`.
    Resp3,
}

/// Encodes a command as an array of bulk strings.
pub(crate) fn command(words: &[&[u8]]) -> Bytes {
    let size = words.iter().map(|word| word.len() + 16).sum::<usize>();
    let mut out = BytesMut::with_capacity(size + 16);
    list(&mut out, words.len());
    words.iter().for_each(|word| value(&mut out, word));
    out.freeze()
}

/// Writes an array header.
pub(crate) fn list(out: &mut BytesMut, elements: usize) {
    head(out, b'*', elements);
}

/// Writes a map header; in RESP2, that of an array with twice as many elements.
pub(crate) fn map(out: &mut BytesMut, pairs: usize, protocol: Protocol) {
    match protocol {
        Protocol::Resp2 => list(out, pairs * 2),
        Protocol::Resp3 => head(out, b'%', pairs),
    }
}

/// Writes a bulk string.
pub(crate) fn value(out: &mut BytesMut, bytes: &[u8]) {
    head(out, b'$', bytes.len());
    out.put_slice(bytes);
    out.put_slice(b"\r\n");
}

/// Writes an integer.
pub(crate) fn integer(out: &mut BytesMut, number: i64) {
    out.put_slice(format!(":{number}\r\n").as_bytes());
}

/// A bulk string reply.
pub(crate) fn bulk_reply(bytes: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(bytes.len() + 16);
    value(&mut out, bytes);
    out.freeze()
}

/// An integer reply.
pub(crate) fn integer_reply(number: i64) -> Bytes {
    Bytes::from(format!(":{number}\r\n"))
}

/// An error reply. `text` begins with the error code; control characters become spaces.
pub(crate) fn error(text: &str) -> Bytes {
    let line: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    Bytes::from(format!("-{line}\r\n"))
}

/// The nil reply.
pub(crate) const fn nil(protocol: Protocol) -> Bytes {
    match protocol {
        Protocol::Resp2 => Bytes::from_static(b"$-1\r\n"),
        Protocol::Resp3 => Bytes::from_static(b"_\r\n"),
    }
}

/// The null array, which `EXEC` returns when a watched key has changed.
pub(crate) const fn null_array(protocol: Protocol) -> Bytes {
    match protocol {
        Protocol::Resp2 => Bytes::from_static(b"*-1\r\n"),
        Protocol::Resp3 => Bytes::from_static(b"_\r\n"),
    }
}

/// The `OK` reply.
pub(crate) const OK: Bytes = Bytes::from_static(b"+OK\r\n");

fn head(out: &mut BytesMut, kind: u8, count: usize) {
    out.put_u8(kind);
    let mut digits = [0_u8; 20];
    let (mut at, mut rest) = (digits.len(), count);
    while let Some(before) = at.checked_sub(1) {
        at = before;
        if let (Some(digit), Ok(value)) = (digits.get_mut(at), u8::try_from(rest % 10)) {
            *digit = b'0' + value;
        }
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    out.put_slice(digits.get(at..).unwrap_or_default());
    out.put_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_valid_resp() {
        assert_eq!(
            command(&[b"GET", b"0123456789"]),
            "*2\r\n$3\r\nGET\r\n$10\r\n0123456789\r\n"
        );
        assert_eq!(bulk_reply(b""), "$0\r\n\r\n");
        assert_eq!(error("ERR two\r\nlines"), "-ERR two  lines\r\n");
        let mut out = BytesMut::new();
        map(&mut out, 1, Protocol::Resp2);
        map(&mut out, 1, Protocol::Resp3);
        assert_eq!(out, "*2\r\n%1\r\n");
    }
}
