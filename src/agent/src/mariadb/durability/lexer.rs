//! A streaming SQL tokenizer with constant memory. The agent relays commands of up to 1 GiB without buffering them.

/// Words are truncated to this length, which is that of the longest identifier.
const WORD_MAX: usize = 64;

/// Comments are skipped, except for the contents of executable ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Token<'a> {
    /// A keyword, name or number, in upper case.
    Word(&'a [u8]),
    /// A complete string or quoted name, in upper case.
    Quoted(&'a [u8]),
    /// The next part of a string or quoted name, unescaped.
    Text(&'a [u8]),
    Symbol(u8),
}

#[derive(Debug, Clone, Copy)]
enum State {
    Code,
    Word,
    Quoted(u8),
    Escape(u8),
    /// After a quote that either ends the string or is doubled.
    Quote(u8),
    /// After a `-`, `/` or `*` that may be part of a comment delimiter.
    Operator(u8),
    Dashes,
    LineComment,
    CommentStart,
    Version,
    Comment,
    CommentStar,
}

/// Tokenizes text that arrives in pieces.
#[derive(Debug)]
pub(super) struct Lexer {
    state: State,
    word: [u8; WORD_MAX],
    len: usize,
    in_executable_comment: bool,
    no_backslash_escapes: bool,
}

impl Lexer {
    pub(super) const fn new(no_backslash_escapes: bool) -> Self {
        Self {
            state: State::Code,
            word: [0; WORD_MAX],
            len: 0,
            in_executable_comment: false,
            no_backslash_escapes,
        }
    }

    pub(super) fn feed(&mut self, mut text: &[u8], emit: &mut impl FnMut(Token<'_>)) {
        while let Some(&byte) = text.first() {
            let (state, used) = self.step(byte, text, emit);
            self.state = state;
            text = &text[used..];
        }
    }

    /// Ends the text with a `;` token, and resets the lexer.
    pub(super) fn finish(&mut self, emit: &mut impl FnMut(Token<'_>)) {
        self.feed(b"\n", emit);
        emit(Token::Symbol(b';'));
        *self = Self::new(self.no_backslash_escapes);
    }

    /// Returns the next state and the number of bytes consumed. `byte` is the first of `text`.
    fn step(&mut self, byte: u8, text: &[u8], emit: &mut impl FnMut(Token<'_>)) -> (State, usize) {
        let token = match (self.state, byte) {
            (State::Code, b'\'' | b'"' | b'`') => return (State::Quoted(byte), 1),
            (State::Code, b'-' | b'/' | b'*') => return (State::Operator(byte), 1),
            (State::Code, ..=b' ') | (State::LineComment, b'\n') | (State::CommentStar, b'/') => {
                return (State::Code, 1);
            }
            (State::Code, b'#') | (State::LineComment, _) => return (State::LineComment, 1),
            (State::Code | State::Word, _) if is_word(byte) => {
                let len = text.iter().position(|byte| !is_word(*byte)).unwrap_or(text.len());
                self.push(&text[..len]);
                return (State::Word, len);
            }
            (State::Code, _) => {
                emit(Token::Symbol(byte));
                return (State::Code, 1);
            }
            (State::Word, _) => Token::Word(self.take()),
            (State::Quoted(quote), _) if byte == quote => return (State::Quote(quote), 1),
            (State::Quoted(quote @ (b'\'' | b'"')), b'\\') if !self.no_backslash_escapes => {
                return (State::Escape(quote), 1);
            }
            (State::Quote(quote), _) if byte != quote => Token::Quoted(self.take()),
            (State::Escape(quote), b'n' | b'r' | b't') => {
                emit(Token::Text(if byte == b'n' { b"\n" } else { b" " }));
                self.push(b" ");
                return (State::Quoted(quote), 1);
            }
            (State::Quoted(quote) | State::Escape(quote) | State::Quote(quote), _) => {
                let special = text[1..].iter().position(|byte| *byte == quote || *byte == b'\\');
                let part = &text[..special.map_or(text.len(), |at| at + 1)];
                self.push(part);
                emit(Token::Text(part));
                return (State::Quoted(quote), part.len());
            }
            (State::Operator(b'-') | State::Dashes, b'-') => return (State::Dashes, 1),
            (State::Operator(b'/'), b'*') | (State::CommentStart, b'M') => return (State::CommentStart, 1),
            (State::Operator(b'*'), b'/') if self.in_executable_comment => {
                self.in_executable_comment = false;
                return (State::Code, 1);
            }
            (State::Operator(operator), _) => Token::Symbol(operator),
            (State::Dashes, ..=b' ') => return (State::LineComment, 0),
            (State::Dashes, _) => Token::Symbol(b'-'),
            (State::CommentStart, b'!') | (State::Version, b'0'..=b'9') => {
                self.in_executable_comment = true;
                return (State::Version, 1);
            }
            (State::Version, _) => return (State::Code, 0),
            (State::CommentStart | State::Comment | State::CommentStar, b'*') => return (State::CommentStar, 1),
            (State::CommentStart | State::Comment | State::CommentStar, _) => return (State::Comment, 1),
        };
        emit(token);
        (State::Code, 0)
    }

    fn push(&mut self, bytes: &[u8]) {
        let len = bytes.len().min(WORD_MAX - self.len);
        self.word[self.len..self.len + len].copy_from_slice(&bytes[..len]);
        self.len += len;
    }

    fn take(&mut self) -> &[u8] {
        let word = &mut self.word[..std::mem::take(&mut self.len)];
        word.make_ascii_uppercase();
        word
    }
}

const fn is_word(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'$' | 0x80..)
}
