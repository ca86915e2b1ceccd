//! Converts user and database names between the client's character set and UTF-8, in which servers and the router store
//! them.

use std::borrow::Cow;

use encoding_rs::Encoding;

/// A server truncates user names to this many characters.
const USER_CHARS_MAX: usize = 128;

/// The character set of a collation, by its number in `information_schema.collations`. Rare ones are read as UTF-8.
fn encoding(collation: u8) -> &'static Encoding {
    match collation {
        // MariaDB's latin1.
        5 | 8 | 15 | 31 | 47..=49 | 94 => encoding_rs::WINDOWS_1252,
        2 | 9 | 21 | 27 | 77 => encoding_rs::ISO_8859_2,
        26 | 34 | 44 | 66 | 99 => encoding_rs::WINDOWS_1250,
        14 | 23 | 50..=52 => encoding_rs::WINDOWS_1251,
        7 | 74 => encoding_rs::KOI8_R,
        24 | 28 | 86 | 87 => encoding_rs::GBK,
        13 | 88 | 95 | 96 => encoding_rs::SHIFT_JIS,
        19 | 85 => encoding_rs::EUC_KR,
        _ => encoding_rs::UTF_8,
    }
}

/// Decodes a name that a client has sent.
pub(super) fn decode(name: &[u8], collation: u8) -> String {
    encoding(collation).decode_without_bom_handling(name).0.into_owned()
}

/// Encodes a name for a server connection with this collation.
pub(super) fn encode(name: &str, collation: u8) -> Cow<'_, [u8]> {
    encoding(collation).encode(name).0
}

/// The user name that a server would look up for a handshake response: unquoted and truncated.
pub(super) fn user(name: &[u8], collation: u8) -> String {
    let unquoted = name.strip_prefix(b"'").and_then(|rest| rest.strip_suffix(b"'"));
    decode(unquoted.unwrap_or(name), collation)
        .chars()
        .take(USER_CHARS_MAX)
        .collect()
}
