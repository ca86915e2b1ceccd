//! A statement, word by word.

use std::iter::Peekable;
use std::str::CharIndices;

/// One word of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Token {
    /// A keyword, a number or a plain name, as it was written.
    Word(String),
    /// Something in quotes, without them: a name or a text.
    Quoted(String),
    /// Anything else.
    Symbol(char),
}

/// The words of a statement, without its comments. The content of a comment that the server carries out (`/*! … */`) counts.
#[derive(Debug)]
pub struct Words<'a> {
    text: &'a str,
    letters: Peekable<CharIndices<'a>>,
}

impl<'a> Words<'a> {
    /// Starts at the beginning of `text`.
    pub fn new(text: &'a str) -> Self {
        Self {
            text,
            letters: text.char_indices().peekable(),
        }
    }

    /// The next word in capitals, if it is one.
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

    /// Passes over these keywords, if all of them are next.
    pub fn passes(&mut self, keywords: &[&str]) -> bool {
        let before = self.letters.clone();
        let all = keywords
            .iter()
            .all(|keyword| self.word().is_some_and(|word| word == *keyword));
        if !all {
            self.letters = before;
        }
        all
    }

    /// Passes over this symbol, if it is next.
    pub fn passes_symbol(&mut self, symbol: char) -> bool {
        let before = self.letters.clone();
        let found = self.next() == Some(Token::Symbol(symbol));
        if !found {
            self.letters = before;
        }
        found
    }

    /// Passes over a comment that begins at `at`; false if none does.
    fn skip_comment(&mut self, at: usize) -> bool {
        let rest = self.text.get(at..).unwrap_or_default();
        let length = if rest.starts_with("/*!") || rest.starts_with("/*M!") {
            // The version number reads as a word that means nothing.
            Some(rest.find('!').map_or(0, |mark| mark + 1))
        } else if rest.starts_with("*/") {
            Some(2)
        } else if rest.starts_with("/*") {
            Some(rest.find("*/").map_or(rest.len(), |end| end + 2))
        } else if rest.starts_with('#') || rest.starts_with("-- ") || rest.starts_with("--\n") {
            Some(rest.find('\n').unwrap_or(rest.len()))
        } else {
            None
        };
        let Some(length) = length else { return false };
        while self.letters.next_if(|(next, _)| *next < at + length).is_some() {}
        true
    }

    /// Up to the closing quote; a doubled one, or one behind a backslash in a text, is part of it.
    fn quoted(&mut self, quote: char) -> String {
        let mut content = String::new();
        while let Some((_, letter)) = self.letters.next() {
            match letter {
                '\\' if quote != '`' => content.extend(self.letters.next().map(|(_, letter)| letter)),
                _ if letter == quote => {
                    if self.letters.next_if(|(_, next)| *next == quote).is_none() {
                        break;
                    }
                    content.push(quote);
                }
                _ => content.push(letter),
            }
        }
        content
    }
}

impl Iterator for Words<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        loop {
            let (at, letter) = *self.letters.peek()?;
            if self.skip_comment(at) {
                continue;
            }
            self.letters.next();
            if letter.is_whitespace() {
                continue;
            }
            if matches!(letter, '`' | '"' | '\'') {
                return Some(Token::Quoted(self.quoted(letter)));
            }
            let is_part = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '$');
            if !is_part(letter) {
                return Some(Token::Symbol(letter));
            }
            let mut word = String::from(letter);
            while let Some((_, more)) = self.letters.next_if(|(_, next)| is_part(*next)) {
                word.push(more);
            }
            return Some(Token::Word(word));
        }
    }
}
