//! Locates the damage in a file that redb refuses to open, by scanning the raw bytes for a record with a bad checksum.
//!
//! The result is used only in the error message. redb reports that a page checksum is wrong, but not what the page
//! contained.

use super::record;

/// The first bytes of every record's JSON.
const RECORD_START: &[u8] = br#"{"v":"#;
/// Maximum length of a record that the scan examines.
const RECORD_MAX: usize = 2 * crate::config::COMMAND_BYTES_MAX;

/// Describes the first record with a bad checksum, including its byte offset.
pub(super) fn damaged_record(file: &[u8]) -> Option<String> {
    let mut from = 0;
    while let Some(found) = find(&file[from..]) {
        let start = from + found;
        from = start + RECORD_START.len();
        let Some(begin) = start.checked_sub(record::PREFIX) else {
            continue;
        };
        let text = &file[start..file.len().min(start + RECORD_MAX)];
        let Some(length) = object_length(text) else {
            continue;
        };
        let whole = &file[begin..start + length];
        if !record::verifies(whole) {
            let shown: String = String::from_utf8_lossy(&text[..length.min(32)]).into_owned();
            return Some(format!("byte {begin}, the record that begins `{shown}`"));
        }
    }
    None
}

fn find(bytes: &[u8]) -> Option<usize> {
    // A record follows the space after its checksum, whereas a nested `{"v":` (a command) follows a colon.
    bytes
        .windows(RECORD_START.len() + 1)
        .position(|window| window[0] == b' ' && &window[1..] == RECORD_START)
        .map(|at| at + 1)
}

/// Length of the JSON object at the start of `text`.
fn object_length(text: &[u8]) -> Option<usize> {
    let (mut depth, mut quoted, mut escaped) = (0_usize, false, false);
    for (at, byte) in text.iter().enumerate() {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if quoted => escaped = true,
            b'"' => quoted = !quoted,
            b'{' if !quoted => depth += 1,
            b'}' if !quoted => {
                depth = depth.checked_sub(1)?;
                if depth == 0 {
                    return Some(at + 1);
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Position;

    #[test]
    fn names_the_byte_of_the_first_damaged_record() {
        let mut file = vec![0_u8; 100];
        file.extend(record::encode(Position::Entry(1), &"a{\"").unwrap());
        let second = file.len();
        file.extend(record::encode(Position::Entry(2), &"b").unwrap());
        assert_eq!(damaged_record(&file), None);
        let last = file.len() - 3;
        file[last] ^= 1;
        let found = damaged_record(&file).unwrap();
        assert!(found.starts_with(&format!("byte {second},")), "{found}");
        assert!(found.contains("entry 2"), "{found}");
    }
}
