//! A statement's digest: its text without values, comments and white space.
//!
//! The hash is computed during the classifier's scan, without allocation. The readable text is built only when a digest is
//! first seen. Both come from one state machine ([`DigestBuilder`]), so they cannot disagree:
//!
//! - every literal and every `?` becomes `?`, including a number's sign;
//! - a list of literals after `IN` becomes `(...)`, as does a row of literals after `VALUES`;
//! - a row after `VALUES` with the same digest as the previous one is omitted;
//! - unquoted words are case-insensitive.

use super::lex::{Dialect, Kind, Lexer, Token};
use super::word::{constant, key};

mod sink;
mod text;

use sink::Sink;
#[cfg(test)]
pub(super) use sink::TEXT_MAX_BYTES;
use text::Text;

/// The digest's readable text, at most [`sink::TEXT_MAX_BYTES`] long.
pub(crate) fn text(statement: &[u8], dialect: Dialect) -> Box<str> {
    let mut builder = DigestBuilder::<Text>::default();
    for token in Lexer::new(statement, dialect) {
        builder.push(&token, key(token.text));
    }
    builder.finish();
    builder.sink.finish()
}

/// The digest's hash alone, for testing the one that the classifier computes.
#[cfg(test)]
pub(crate) fn hash(statement: &[u8], dialect: Dialect) -> u64 {
    let mut builder = DigestBuilder::<()>::default();
    for token in Lexer::new(statement, dialect) {
        builder.push(&token, key(token.text));
    }
    builder.finish()
}

/// Computes the digest from a stream of tokens.
#[derive(Debug, Default)]
pub(super) struct DigestBuilder<S: Sink> {
    hash: u64,
    last: Option<Kind>,
    /// A pending sign, which is dropped if a number follows.
    sign: Option<u8>,
    expect: Expect,
    list: Option<List<S::Mark>>,
    sink: S,
}

/// The meaning of an opening parenthesis at this point.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Expect {
    #[default]
    Nothing,
    /// The list after `IN`.
    In,
    /// The first row after `VALUES`.
    Values,
    /// After a row with this hash.
    Comma(u64),
    /// After the comma that follows a row with this hash. The comma is not yet part of the digest.
    Row(u64),
}

/// A list that may turn out to be literals only.
#[derive(Debug, Clone, Copy)]
struct List<M> {
    /// The hash before it.
    outer: u64,
    /// Where its text starts.
    start: M,
    /// Parentheses open inside it.
    depth: u32,
    /// Only literals so far.
    literal: bool,
    /// A row of `VALUES`, and the hash of the row before it.
    row: bool,
    previous_row: Option<u64>,
}

const MULTIPLIER: u64 = 0x9E37_79B9_7F4A_7C15;
const LITERAL: u64 = 0x1001;
const LITERAL_LIST: u64 = 0x1002;
const WORD_END: u64 = 0x1003;

const IN: u64 = constant("IN");
const VALUES: u64 = constant("VALUES");
const VALUE: u64 = constant("VALUE");
const SELECT: u64 = constant("SELECT");
const NULL: u64 = constant("NULL");
const TRUE: u64 = constant("TRUE");
const FALSE: u64 = constant("FALSE");
const DEFAULT: u64 = constant("DEFAULT");

impl<S: Sink> DigestBuilder<S> {
    /// Takes the next token. `key` is the [`key`] of its text: the first eight bytes, case-folded and packed into an
    /// integer.
    #[inline]
    pub(super) fn push(&mut self, token: &Token<'_>, key: u64) {
        match token.kind {
            Kind::Number | Kind::Text | Kind::Param => {
                if token.kind != Kind::Number {
                    self.flush_pending();
                }
                self.sign = None;
                self.flush_pending_comma();
                self.mix(LITERAL);
                self.sink.put(Kind::Param, b"?");
                self.expect = Expect::Nothing;
            }
            Kind::Op if matches!(token.text, b"-" | b"+") && !self.after_operand() => {
                self.flush_pending();
                self.sign = token.text.first().copied();
                return;
            }
            Kind::Word => {
                self.flush_pending();
                self.word(token, key);
            }
            Kind::Open => self.open(),
            Kind::Close => self.close(),
            Kind::Comma => {
                self.flush_pending();
                if let Expect::Comma(row) = self.expect {
                    self.expect = Expect::Row(row);
                } else {
                    self.punctuation(token);
                }
            }
            Kind::Semicolon => {}
            Kind::Quoted | Kind::UserVar | Kind::SysVar => {
                self.flush_pending();
                self.mark_list_non_literal();
                let name = token.name().unwrap_or(token.text);
                self.mix_word(name, super::word::key(name));
                self.sink.put(token.kind, token.text);
                self.expect = Expect::Nothing;
            }
            Kind::Dot | Kind::Assign | Kind::Op => {
                self.flush_pending();
                self.mark_list_non_literal();
                self.punctuation(token);
            }
        }
        self.last = Some(token.kind);
    }

    /// The hash of everything pushed.
    pub(super) fn finish(&mut self) -> u64 {
        self.flush_pending();
        let mut hash = self.hash;
        if let Some(list) = self.list.take() {
            hash ^= list.outer.rotate_left(32);
        }
        hash ^= hash >> 33;
        hash = hash.wrapping_mul(0xFF51_AFD7_ED55_8CCD);
        hash ^= hash >> 33;
        hash
    }

    #[inline]
    const fn mix(&mut self, value: u64) {
        self.hash = (self.hash.rotate_left(5) ^ value).wrapping_mul(MULTIPLIER);
    }

    #[inline]
    fn mix_word(&mut self, word: &[u8], first: u64) {
        self.mix(first);
        if let Some(more) = word.get(8..)
            && !more.is_empty()
        {
            for chunk in more.chunks(8) {
                self.mix(key(chunk));
            }
        }
        self.mix(WORD_END);
    }

    fn word(&mut self, token: &Token<'_>, key: u64) {
        if !matches!(key, NULL | TRUE | FALSE | DEFAULT) {
            self.mark_list_non_literal();
        }
        if key == SELECT {
            self.abandon_list();
        }
        self.mix_word(token.text, key);
        self.sink.put(token.kind, token.text);
        self.expect = match key {
            IN => Expect::In,
            VALUES | VALUE => Expect::Values,
            _ => Expect::Nothing,
        };
    }

    fn punctuation(&mut self, token: &Token<'_>) {
        self.mix(key(token.text) ^ 0x2000);
        self.sink.put(token.kind, token.text);
        self.expect = Expect::Nothing;
    }

    fn open(&mut self) {
        let expect = self.expect;
        if self.list.is_some() || matches!(expect, Expect::Nothing | Expect::Comma(_)) {
            self.flush_pending();
            if let Some(list) = &mut self.list {
                list.depth = list.depth.saturating_add(1);
                list.literal = false;
            }
            self.mix(u64::from(b'('));
            self.sink.put(Kind::Open, b"(");
        } else {
            let start = self.sink.mark();
            let previous_row = if let Expect::Row(row) = expect { Some(row) } else { None };
            if previous_row.is_some() {
                self.sink.put(Kind::Comma, b",");
            }
            self.list = Some(List {
                outer: self.hash,
                start,
                depth: 0,
                literal: true,
                row: expect != Expect::In,
                previous_row,
            });
            self.hash = 0;
            self.sink.put(Kind::Open, b"(");
        }
        self.expect = Expect::Nothing;
    }

    fn close(&mut self) {
        self.flush_pending();
        self.expect = Expect::Nothing;
        match self.list {
            Some(list) if list.depth == 0 => {
                self.list = None;
                self.end_list(list);
            }
            _ => {
                if let Some(list) = &mut self.list {
                    list.depth = list.depth.saturating_sub(1);
                }
                self.mix(u64::from(b')'));
                self.sink.put(Kind::Close, b")");
            }
        }
    }

    fn end_list(&mut self, list: List<S::Mark>) {
        let row = if list.literal { LITERAL_LIST } else { self.hash };
        self.hash = list.outer;
        if list.previous_row == Some(row) {
            self.sink.rewind(list.start);
        } else {
            self.mix(row);
            if list.literal {
                self.sink.rewind(list.start);
                if list.previous_row.is_some() {
                    self.sink.put(Kind::Comma, b",");
                }
                self.sink.put(Kind::Open, b"(");
                self.sink.put(Kind::Dot, b"...");
            }
            self.sink.put(Kind::Close, b")");
        }
        if list.row {
            self.expect = Expect::Comma(row);
        }
    }

    fn after_operand(&self) -> bool {
        matches!(
            self.last,
            Some(
                Kind::Word
                    | Kind::Quoted
                    | Kind::Text
                    | Kind::Number
                    | Kind::Param
                    | Kind::UserVar
                    | Kind::SysVar
                    | Kind::Close
            )
        )
    }

    /// Adds a pending comma or sign to the digest, because the token that would have absorbed it did not follow.
    #[inline]
    fn flush_pending(&mut self) {
        self.flush_pending_comma();
        if let Some(sign) = self.sign.take() {
            self.mark_list_non_literal();
            self.mix(u64::from(sign));
            self.sink.put(Kind::Op, &[sign]);
        }
    }

    #[inline]
    fn flush_pending_comma(&mut self) {
        if let Expect::Row(_) = self.expect {
            self.expect = Expect::Nothing;
            self.mix(u64::from(b','));
            self.sink.put(Kind::Comma, b",");
        }
    }

    #[inline]
    const fn mark_list_non_literal(&mut self) {
        if let Some(list) = &mut self.list {
            list.literal = false;
        }
    }

    /// Ends the list at a subquery, so that the subquery's own lists can be collapsed.
    fn abandon_list(&mut self) {
        if let Some(list) = self.list.take() {
            self.hash = self.hash.rotate_left(7) ^ list.outer;
        }
    }
}

#[cfg(test)]
#[path = "digest_test.rs"]
mod tests;
