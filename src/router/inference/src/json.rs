//! Finds a member of a JSON object, as leniently as Triton's parser does.
//!
//! Triton accepts a byte order mark, `NaN`, invalid UTF-8 in strings, and anything after a NUL. Of two members with the
//! same name it takes the first.

use memchr::memchr2;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The text of the value of the first member called `name`.
pub(crate) fn member<'a>(object: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let object = object.strip_prefix(BYTE_ORDER_MARK).unwrap_or(object);
    let mut rest = object.trim_ascii_start().strip_prefix(b"{")?;
    loop {
        let (key, after_key) = split_value(rest)?;
        let (value, after_value) = split_value(after_key.strip_prefix(b":")?)?;
        if serde_json::from_slice::<String>(key).is_ok_and(|key| key == name) {
            return Some(value);
        }
        rest = after_value.strip_prefix(b",")?;
    }
}

/// Splits before the first `,`, `:` or `}` that is outside strings and brackets.
fn split_value(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        match text.get(at)? {
            b',' | b':' | b'}' if depth == 0 => return Some((text.get(..at)?.trim_ascii(), text.get(at..)?)),
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.checked_sub(1)?,
            b'"' => at = closing_quote(text, at + 1)?,
            _ => {}
        }
        at += 1;
    }
}

fn closing_quote(text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += memchr2(b'"', b'\\', text.get(at..)?)?;
        if text.get(at) == Some(&b'"') {
            return Some(at);
        }
        at += 2;
    }
}
