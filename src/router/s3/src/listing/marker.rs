//! The position between two pages, as a marker or as a continuation token.
//!
//! Both are the last key, as in a gateway's listing, so a client can continue at a gateway or at an older router. The
//! additions use backslashes, which no stored key has.

use std::fmt::Write as _;

/// Ends the marker of a page that stopped before it knew whether a common prefix has a live key. Any other marker
/// inside a common prefix skips the rest of that prefix.
const UNFINISHED: &str = "\\unfinished";

/// The position after which a page begins.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) key: String,
    /// The page begins with the key's versions that are older than this one.
    pub(super) version_id: Option<String>,
    /// The common prefix that contains `key` has not been returned yet.
    pub(super) is_unfinished: bool,
}

impl Marker {
    pub(super) fn from_text(text: &str, version_id: &str) -> Self {
        let unfinished = text.strip_suffix(UNFINISHED);
        Self {
            key: unfinished.unwrap_or(text).to_owned(),
            version_id: (!version_id.is_empty()).then(|| version_id.to_owned()),
            is_unfinished: unfinished.is_some(),
        }
    }

    pub(super) fn to_text(&self) -> String {
        self.with_suffix(self.key.clone())
    }

    pub(super) fn from_token(token: &str) -> Self {
        let marker = Self::from_text(token, "");
        let mut pieces = marker.key.split('\\');
        let mut key = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let escape = piece.split_at_checked(4).and_then(|(digits, rest)| {
                let code = u32::from_str_radix(digits, 16).ok()?;
                Some((char::from_u32(code)?, rest))
            });
            let (character, rest) = escape.unwrap_or(('\\', piece));
            key.push(character);
            key.push_str(rest);
        }
        Self { key, ..marker }
    }

    /// `encoding-type` does not apply to a token, so it escapes the characters that XML cannot carry.
    pub(super) fn to_token(&self) -> String {
        let mut token = String::with_capacity(self.key.len());
        for character in self.key.chars() {
            match character {
                '\0'..' ' | '\\' | '\u{FFFE}' | '\u{FFFF}' => drop(write!(token, "\\{:04x}", u32::from(character))),
                _ => token.push(character),
            }
        }
        self.with_suffix(token)
    }

    fn with_suffix(&self, text: String) -> String {
        if self.is_unfinished { text + UNFINISHED } else { text }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_token_is_valid_xml_text_and_is_read_back(key in "(\\\\|\\\\unfinished|00|\u{1}|\u{FFFF}|한|a/){0,6}", is_unfinished: bool) {
            let marker = Marker { key, version_id: None, is_unfinished };
            let token = marker.to_token();
            assert!(!token.contains(['\u{1}', '\u{FFFF}']));
            assert_eq!(Marker::from_token(&token), marker);
        }
    }

    #[test]
    fn the_token_of_an_ordinary_key_is_a_gateways() {
        let key = "models/한 글+1/config.pbtxt";
        assert_eq!(Marker::from_token(key).key, key);
        assert_eq!(Marker::from_text(key, "").to_token(), key);
    }
}
