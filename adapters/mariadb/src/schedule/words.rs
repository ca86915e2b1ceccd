//! The lexer's tokens as owned, unquoted words.

use quorate_sql::lex::{Dialect, Kind, Lexer, unquote};

/// One word of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Token {
    /// A keyword, a number or a plain name, as it was written.
    Word(String),
    /// A quoted identifier or string, without its quotes.
    Quoted(String),
    /// Anything else.
    Symbol(char),
}

/// The words of a statement, without its comments. The content of an executable comment (`/*! … */`) is included.
#[derive(Debug, Clone)]
pub struct Words<'a> {
    lexer: Lexer<'a>,
    /// The name after an `@`, which the lexer treats as a user variable.
    host: Option<Token>,
}

impl<'a> Words<'a> {
    /// Starts at the beginning of `text`.
    pub fn new(text: &'a str) -> Self {
        Self {
            lexer: Lexer::new(text.as_bytes(), Dialect::default()),
            host: None,
        }
    }

    /// The next token in upper case, if it is an unquoted word.
    pub fn word(&mut self) -> Option<String> {
        match self.next()? {
            Token::Word(word) => Some(word.to_ascii_uppercase()),
            Token::Quoted(_) | Token::Symbol(_) => None,
        }
    }

    /// The next word as a name, quoted or not.
    pub fn name(&mut self) -> Option<String> {
        match self.next()? {
            Token::Word(name) | Token::Quoted(name) => Some(name),
            Token::Symbol(_) => None,
        }
    }

    /// Consumes these keywords if all of them come next. Returns whether it did.
    pub fn consume(&mut self, keywords: &[&str]) -> bool {
        let before = self.clone();
        let all = keywords
            .iter()
            .all(|keyword| self.word().is_some_and(|word| word == *keyword));
        if !all {
            *self = before;
        }
        all
    }

    /// Consumes this symbol if it comes next. Returns whether it did.
    pub fn consume_symbol(&mut self, symbol: char) -> bool {
        let before = self.clone();
        let found = self.next() == Some(Token::Symbol(symbol));
        if !found {
            *self = before;
        }
        found
    }
}

impl Iterator for Words<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        if let Some(host) = self.host.take() {
            return Some(host);
        }
        let token = self.lexer.next()?;
        let (first, rest) = token.text.split_first()?;
        match token.kind {
            Kind::Word | Kind::Number | Kind::Quoted | Kind::Text => return Some(word(token.text)),
            Kind::UserVar if !rest.is_empty() => self.host = Some(word(rest)),
            _ => {}
        }
        Some(Token::Symbol(char::from(*first)))
    }
}

fn word(text: &[u8]) -> Token {
    match text {
        [b'`', name @ .., b'`'] => Token::Quoted(String::from_utf8_lossy(name).replace("``", "`")),
        [.., b'\'' | b'"'] => Token::Quoted(String::from_utf8_lossy(&unquote(text, Dialect::default())).into_owned()),
        _ => Token::Word(String::from_utf8_lossy(text).into_owned()),
    }
}
