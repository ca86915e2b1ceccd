//! Tokens.

use crate::word;

/// The kind of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A name or keyword without quotes.
    Word,
    /// A name in backticks (or double quotes under `ANSI_QUOTES`), quotes included.
    Quoted,
    /// A string, quotes and prefix (`N'…'`, `X'…'`, `b'…'`) included.
    Text,
    /// A number, `0x…` and `0b…` included.
    Number,
    /// `@name`, the sign included.
    UserVar,
    /// `@@name`, `@@global.name`, the signs included.
    SysVar,
    /// `?`.
    Param,
    /// `:=`.
    Assign,
    /// `(`.
    Open,
    /// `)`.
    Close,
    /// `,`.
    Comma,
    /// `.`.
    Dot,
    /// `;`.
    Semicolon,
    /// Any other single byte.
    Op,
}

/// One token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'a> {
    /// Its kind.
    pub kind: Kind,
    /// Its bytes as written.
    pub text: &'a [u8],
}

impl<'a> Token<'a> {
    /// Whether it is this keyword (capitals), without quotes.
    pub fn is(&self, keyword: &str) -> bool {
        self.kind == Kind::Word && word::is(self.text, keyword)
    }

    /// Whether it is this one byte of punctuation.
    pub fn is_op(&self, byte: u8) -> bool {
        self.kind == Kind::Op && self.text == [byte]
    }

    /// The identifier without its quotes. `None` if the token is not an identifier.
    pub fn name(&self) -> Option<&'a [u8]> {
        match self.kind {
            Kind::Word => Some(self.text),
            Kind::Quoted => Some(inside(self.text)),
            _ => None,
        }
    }
}

/// A text without its first and last byte.
fn inside(text: &[u8]) -> &[u8] {
    text.get(1..text.len().saturating_sub(1)).unwrap_or_default()
}
