//! A simplified token stream for finding a statement's verb, table name and row lists.

use crate::sql::lex::{Dialect, Kind, Lexer};

/// One token. Whitespace and comments are skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Word<'a> {
    /// A keyword, a name or a number, as written.
    Bare(&'a [u8]),
    /// A name in backticks, without them; one that contains a backtick is left doubled.
    Quoted(&'a [u8]),
    /// A string in single or double quotes; its contents are not needed.
    Text,
    /// Any other byte.
    Symbol(u8),
    /// An executable comment or an unterminated string, after which parsing is unreliable.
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
}

impl<'a> Words<'a> {
    /// The statement's tokens, without any `SET STATEMENT … FOR` prefix.
    pub(super) fn of(text: &'a [u8]) -> Self {
        let words = Self {
            lexer: Some(Lexer::new(text, Dialect::default())),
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
        let token = lexer.next();
        if lexer.has_executable_comment || lexer.is_ambiguous && token.is_some() {
            self.lexer = None;
            return Some(Word::Unreadable);
        }
        let token = token?;
        Some(match (token.kind, *token.text.first()?) {
            (Kind::Text, b'\'' | b'"') => Word::Text,
            // A literal with a prefix, such as `X'31'`, may be a number.
            (Kind::Word | Kind::Number | Kind::Text, _) => Word::Bare(token.text),
            (Kind::Quoted, _) => Word::Quoted(token.name()?),
            (_, first) => Word::Symbol(first),
        })
    }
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
            Word::Text,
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
    fn unrecognized_input_ends_parsing() {
        assert_eq!(words("/*!50000 UPDATE */ t"), [Word::Unreadable]);
        assert_eq!(words("/*M!100100 UPDATE */ t"), [Word::Unreadable]);
        assert_eq!(words("a 'b"), [Word::Bare(b"a"), Word::Unreadable]);
        assert_eq!(words("a /* b"), [Word::Bare(b"a")]);
        assert_eq!(words(""), []);
    }
}
