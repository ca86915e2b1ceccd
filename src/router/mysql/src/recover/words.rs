//! A simplified token stream for finding a statement's verb, table name and row lists.
//!
//! The binlog does not record the `sql_mode` of a statement that is logged as rows, and a prepared statement keeps the
//! mode of its `PREPARE`. Rule: a token is reported only as far as it means the same in every mode in which the
//! statement can have run.

use crate::sql::lex::{Dialect, Kind, Lexer};

/// One token. Whitespace and comments are skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Word<'a> {
    /// A keyword, a name or a number, as written.
    Bare(&'a [u8]),
    /// A name in backticks, without them; one that contains a backtick is left doubled.
    Quoted(&'a [u8]),
    /// A string in single quotes; its contents are not needed.
    Text,
    /// A string in double quotes, or a name under `ANSI_QUOTES`.
    TextOrName,
    /// Any other byte. Every parameter is `?`, also the `:name` of `ORACLE` mode.
    Symbol(u8),
    /// Parsing is unreliable from here on: an executable comment, an unterminated string, a string whose end depends on
    /// the mode, or the `[name]` of `MSSQL` mode.
    Unreadable,
}

impl Word<'_> {
    /// Whether it is this keyword.
    pub(super) fn is(self, keyword: &str) -> bool {
        matches!(self, Self::Bare(word) if word.eq_ignore_ascii_case(keyword.as_bytes()))
    }
}

/// Iterates over a statement's tokens.
#[derive(Debug, Clone)]
pub(super) struct Words<'a> {
    /// None after [`Word::Unreadable`].
    lexer: Option<Lexer<'a>>,
    /// Whether the lexer's dialect is known to fit the rest of the text. All dialects agree up to the first backslash.
    is_dialect_settled: bool,
}

impl<'a> Words<'a> {
    /// The statement's tokens, without any `SET STATEMENT … FOR` prefix.
    pub(super) fn of(text: &'a [u8]) -> Self {
        let words = Self {
            lexer: Some(Lexer::new(text, Dialect::default())),
            is_dialect_settled: false,
        };
        let mut after_prefix = words.clone();
        let is_set_statement = ["SET", "STATEMENT"]
            .iter()
            .all(|keyword| after_prefix.next().is_some_and(|word| word.is(keyword)));
        if is_set_statement && after_prefix.any(|word| word.is("FOR")) {
            after_prefix
        } else {
            words
        }
    }
}

impl<'a> Iterator for Words<'a> {
    type Item = Word<'a>;

    fn next(&mut self) -> Option<Word<'a>> {
        let lexer = self.lexer.as_mut()?;
        let rest = lexer.rest();
        let mut token = lexer.next();
        if !self.is_dialect_settled && token.is_some_and(|token| token.text.contains(&b'\\')) {
            let Some(dialect) = dialect_of(rest) else {
                self.lexer = None;
                return Some(Word::Unreadable);
            };
            self.is_dialect_settled = true;
            *lexer = Lexer::new(rest, dialect);
            token = lexer.next();
        }
        if lexer.has_executable_comment || token.is_some_and(|token| lexer.is_ambiguous || token.is_op(b'[')) {
            self.lexer = None;
            return Some(Word::Unreadable);
        }
        let token = token?;
        Some(match (token.kind, *token.text.first()?) {
            (Kind::Text, b'\'') => Word::Text,
            (_, b'"') => Word::TextOrName,
            (Kind::Op, b':') => Word::Symbol(b'?'),
            // A literal with a prefix, such as `X'31'`, may be a number.
            (Kind::Word | Kind::Number | Kind::Text, _) => Word::Bare(token.text),
            (Kind::Quoted, _) => Word::Quoted(token.name()?),
            (_, first) => Word::Symbol(first),
        })
    }
}

/// A dialect for lexing `text`, if all those in which it may be valid split it into the same tokens.
fn dialect_of(text: &[u8]) -> Option<Dialect> {
    let all = [(false, false), (false, true), (true, false), (true, true)];
    let all = all.map(|(ansi_quotes, no_backslash_escapes)| Dialect {
        ansi_quotes,
        no_backslash_escapes,
        ..Dialect::default()
    });
    let tokens = |dialect| Lexer::new(text, dialect).map(|token| token.text);
    let mut possible = all.into_iter().filter(|dialect| may_be_valid(text, *dialect));
    let first = possible.next()?;
    possible.all(|other| tokens(other).eq(tokens(first))).then_some(first)
}

/// False if the server would refuse `text` in this dialect, for an open quote or for a backslash outside of quotes.
fn may_be_valid(text: &[u8], dialect: Dialect) -> bool {
    let mut lexer = Lexer::new(text, dialect);
    while let Some(token) = lexer.next() {
        // The lexer cannot tell what the server makes of the rest.
        if lexer.has_executable_comment || dialect.ansi_quotes && token.is_op(b'[') {
            return true;
        }
        // `\N` is NULL.
        if token.is_op(b'\\') && !lexer.rest().starts_with(b"N") {
            return false;
        }
    }
    lexer.has_executable_comment || !lexer.is_ambiguous
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<Word<'_>> {
        Words::of(text.as_bytes()).collect()
    }

    #[test]
    fn comments_and_strings_do_not_count() {
        let text = "/*q:1*/ -- x\n# y\nINSERT INTO `a``b`.t VALUES ('it''s \\' (', \"x\") -- end";
        let expected = [
            Word::Bare(b"INSERT"),
            Word::Bare(b"INTO"),
            Word::Quoted(b"a``b"),
            Word::Symbol(b'.'),
            Word::Bare(b"t"),
            Word::Bare(b"VALUES"),
            Word::Symbol(b'('),
            Word::Text,
            Word::Symbol(b','),
            Word::TextOrName,
            Word::Symbol(b')'),
        ];
        assert_eq!(words(text), expected);
        assert_eq!(
            words("1--1"),
            [
                Word::Bare(b"1"),
                Word::Symbol(b'-'),
                Word::Symbol(b'-'),
                Word::Bare(b"1")
            ]
        );
    }

    #[test]
    fn a_backslash_is_read_in_the_only_way_that_is_valid() {
        let (text, comma) = (Word::Text, Word::Symbol(b','));
        for two_strings in [
            r"'it\'s', 'it\'s'",
            r#"'{\"a\": [1]}', '\\'"#,
            // Only with NO_BACKSLASH_ESCAPES.
            r"'C:\', 'x'",
        ] {
            assert_eq!(words(two_strings), [text, comma, text], "{two_strings}");
        }
        // Only with ANSI_QUOTES.
        assert_eq!(words(r#""a\", 'it\'s'"#), [Word::TextOrName, comma, text]);
    }

    #[test]
    fn text_that_modes_split_differently_ends_parsing() {
        for text in [r"a 'x\', 1 -- '", r#"a "x\", 1 -- ""#, r"a @'x\', 1 # '", "a [x'], [']"] {
            assert_eq!(words(text), [Word::Bare(b"a"), Word::Unreadable], "{text}");
        }
        assert_eq!(words(r"/*! 'x\'' */"), [Word::Unreadable]);
    }

    #[test]
    fn unrecognized_input_ends_parsing() {
        assert_eq!(words("/*!50000 UPDATE */ t"), [Word::Unreadable]);
        assert_eq!(words("/*M!100100 UPDATE */ t"), [Word::Unreadable]);
        assert_eq!(words("a 'b"), [Word::Bare(b"a"), Word::Unreadable]);
        assert_eq!(words("a /* b"), [Word::Bare(b"a")]);
        assert_eq!(words(""), []);
    }
}
