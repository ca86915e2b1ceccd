//! The readable text of a digest.

use super::sink::{Sink, TEXT_MAX_BYTES};
use crate::sql::lex::Kind;
use crate::sql::word::is_any;

/// Joins tokens with the fewest spaces that keep them readable, up to a size limit.
#[derive(Debug, Default)]
pub(super) struct Text {
    bytes: Vec<u8>,
    last: LastToken,
    full: bool,
}

/// The kind of the last token, which decides whether a space follows.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastToken {
    /// Nothing, or something that no space follows.
    #[default]
    NoSpace,
    /// A word, a literal, a variable.
    Word,
    /// A keyword that a space separates from a parenthesis.
    Keyword,
    /// A comma or a closing parenthesis.
    Separator,
}

/// Keywords after which a parenthesis is not a function call.
const SPACED: [&str; 24] = [
    "ALL", "AND", "ANY", "AS", "BY", "CASE", "DISTINCT", "ELSE", "EXCEPT", "EXISTS", "FROM", "HAVING", "IN", "JOIN",
    "NOT", "ON", "OR", "SELECT", "THEN", "UNION", "USING", "VALUES", "WHEN", "WHERE",
];

impl Sink for Text {
    type Mark = (usize, LastToken);

    fn mark(&self) -> Self::Mark {
        (self.bytes.len(), self.last)
    }

    fn rewind(&mut self, (len, last): Self::Mark) {
        if len < self.bytes.len() {
            self.bytes.truncate(len);
            self.full = false;
            self.last = last;
        }
    }

    fn put(&mut self, kind: Kind, text: &[u8]) {
        // Treated as a word to get `SELECT *`; `COUNT(*)` and `t.*` still get no space.
        let kind = if text == b"*" { Kind::Word } else { kind };
        let spaced = match kind {
            Kind::Word | Kind::Quoted | Kind::Param | Kind::UserVar | Kind::SysVar => self.last != LastToken::NoSpace,
            Kind::Open => matches!(self.last, LastToken::Keyword | LastToken::Separator),
            _ => false,
        };
        let len = text.len().saturating_add(usize::from(spaced));
        if self.full || self.bytes.len().saturating_add(len) > TEXT_MAX_BYTES {
            self.full = true;
            return;
        }
        if spaced {
            self.bytes.push(b' ');
        }
        self.bytes.extend_from_slice(text);
        self.last = match kind {
            Kind::Word if is_any(text, &SPACED) => LastToken::Keyword,
            Kind::Word | Kind::Quoted | Kind::Param | Kind::UserVar | Kind::SysVar => LastToken::Word,
            Kind::Comma | Kind::Close => LastToken::Separator,
            _ => LastToken::NoSpace,
        };
    }
}

impl Text {
    /// The text so far.
    pub(super) fn finish(self) -> Box<str> {
        let mut text = String::from_utf8_lossy(&self.bytes).into_owned();
        text.truncate(text.floor_char_boundary(TEXT_MAX_BYTES));
        text.into()
    }
}
