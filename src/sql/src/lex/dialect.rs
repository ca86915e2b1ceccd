//! The session settings that affect lexing.

use crate::word::{is, is_any};

/// The session settings that affect lexing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Dialect {
    /// `"x"` is a name, not a string.
    pub ansi_quotes: bool,
    /// A backslash in a string is not an escape character.
    pub no_backslash_escapes: bool,
    /// How bytes above 127 are interpreted.
    pub charset: Charset,
}

/// What bytes above 127 may mean in the client's character set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Charset {
    /// UTF-8 and the like: such bytes are never space, quote or backslash.
    #[default]
    Utf8,
    /// One byte per character (latin1, …): such a byte may be a space outside of quotes.
    SingleByte,
    /// The following byte may look like a backslash or a backtick (big5, cp932, gbk, sjis).
    MultiByte,
}

impl Dialect {
    /// Applies a new value of `sql_mode`.
    #[must_use]
    pub fn with_sql_mode(mut self, mode: &[u8]) -> Self {
        let has = |name: &str| mode.split(|byte| *byte == b',').any(|part| is(part.trim_ascii(), name));
        self.ansi_quotes = ["ANSI_QUOTES", "ANSI", "ORACLE", "MSSQL", "DB2", "MAXDB", "POSTGRESQL"]
            .into_iter()
            .any(has);
        self.no_backslash_escapes = has("NO_BACKSLASH_ESCAPES");
        self
    }

    /// Applies the collation ID from a client's handshake.
    #[must_use]
    pub const fn with_collation(mut self, collation: u8) -> Self {
        self.charset = match collation {
            // ascii, utf8mb3, utf8mb4, binary
            11 | 33 | 45 | 46 | 63 | 65 | 83 | 192..=215 | 223..=247 => Charset::Utf8,
            // big5, ujis, sjis, euckr, gb2312, gbk, cp932 and eucjpms; and IDs that the server does not know, for which
            // it uses its own default character set.
            1 | 12 | 13 | 19 | 24 | 28 | 84..=88 | 91 | 95..=98 | 0 | 248.. => Charset::MultiByte,
            _ => Charset::SingleByte,
        };
        self
    }

    /// Applies a new value of `character_set_client`.
    #[must_use]
    pub fn with_charset(mut self, name: &[u8]) -> Self {
        self.charset = if is_any(name, &["utf8", "utf8mb3", "utf8mb4", "ascii", "binary"]) {
            Charset::Utf8
        } else if is_any(
            name,
            &["big5", "cp932", "eucjpms", "euckr", "gb2312", "gbk", "sjis", "ujis"],
        ) {
            Charset::MultiByte
        } else {
            Charset::SingleByte
        };
        self
    }
}
