//! The output of a digest's state machine.

use crate::sql::lex::Kind;

/// Maximum length of a digest's text, in bytes.
pub(crate) const TEXT_MAX_BYTES: usize = 1024;

/// Receives the readable text. `()` discards it when only the hash is needed.
pub(in crate::sql) trait Sink: Default {
    /// A position in the text.
    type Mark: Copy + Default + std::fmt::Debug;
    /// The current position.
    fn mark(&self) -> Self::Mark;
    /// Truncates the text to the mark.
    fn rewind(&mut self, mark: Self::Mark);
    /// Appends a token.
    fn put(&mut self, kind: Kind, text: &[u8]);
}

impl Sink for () {
    type Mark = ();
    fn mark(&self) -> Self::Mark {}
    fn rewind(&mut self, (): Self::Mark) {}
    fn put(&mut self, _: Kind, _: &[u8]) {}
}
