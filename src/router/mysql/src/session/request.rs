//! One command of a client.

use bytes::Bytes;

use super::needs::StatementProfile;
use crate::recover::marker::MARKED_BYTES_MAX;
use crate::wire::command::{Command, ReplyShape};
use crate::wire::packet::HEADER_BYTES;

/// Longest command that is buffered until its reply, so that it can be retried. Longer ones are streamed.
pub(crate) const BUFFERED_BYTES_MAX: usize = 1024 * 1024;

/// A command at the front of the client's buffer, and how to run it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    pub(crate) command: Command,
    /// Its bytes in the buffer, headers included.
    pub(crate) len: usize,
    /// Whether all of it is in the buffer, and stays there until the reply.
    pub(crate) fully_buffered: bool,
    /// The statement's routing requirements and effects.
    pub(crate) profile: StatementProfile,
    pub(crate) encoding: Encoding,
}

/// How a command is sent to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Unchanged.
    Verbatim,
    /// With the session's marker in front of the text.
    Marked,
    /// With the server's id for this prepared statement.
    Statement(u32),
}

/// A request with its bytes.
#[derive(Debug, Clone)]
pub(crate) struct ClientCommand<'a> {
    pub(crate) request: &'a Request,
    /// With its header. Empty once a streamed command has been sent.
    pub(crate) packet: &'a [u8],
    /// The text of the prepared statement that it refers to.
    pub(crate) prepared: Option<Bytes>,
}

impl Request {
    /// A command that only the primary may run, sent unchanged.
    pub(crate) const fn unclassified(command: Command, len: usize, fully_buffered: bool) -> Self {
        Self {
            command,
            len,
            fully_buffered,
            profile: StatementProfile::UNKNOWN,
            encoding: Encoding::Verbatim,
        }
    }

    /// The encoding of a text query: with a marker if it is a write whose marker reaches the binlog, fully buffered and
    /// short enough.
    pub(crate) const fn text_encoding(&self, profile: &StatementProfile) -> Encoding {
        if self.fully_buffered && profile.is_marked() && self.len < MARKED_BYTES_MAX {
            Encoding::Marked
        } else {
            Encoding::Verbatim
        }
    }

    /// Whether it executes a statement.
    pub(crate) const fn executes(&self) -> bool {
        matches!(
            self.command,
            Command::Query | Command::StmtExecute | Command::StmtBulkExecute
        )
    }

    /// Whether it neither executes anything nor needs the open transaction. Drivers ignore the errors of such commands.
    pub(crate) const fn is_prepare_or_utility(&self) -> bool {
        matches!(
            self.command,
            Command::StmtPrepare | Command::Ping | Command::Statistics | Command::SetOption
        )
    }

    pub(crate) const fn reply_shape(&self) -> ReplyShape {
        self.command.reply_shape()
    }
}

impl ClientCommand<'_> {
    /// The packet without its header.
    pub(crate) fn payload(&self) -> &[u8] {
        self.packet.get(HEADER_BYTES..).unwrap_or_default()
    }

    /// Its SQL text; empty if that is not available.
    pub(crate) fn text(&self) -> &[u8] {
        match self.request.encoding {
            Encoding::Statement(_) => self.prepared.as_deref().unwrap_or_default(),
            Encoding::Verbatim | Encoding::Marked => self.payload().get(1..).unwrap_or_default(),
        }
    }

    /// Whether its text contains a word, in any case.
    pub(crate) fn mentions(&self, word: &[u8]) -> bool {
        find(self.text(), word).is_some()
    }
}

/// Where a word begins in a text, in any case.
pub(crate) fn find(text: &[u8], word: &[u8]) -> Option<usize> {
    text.windows(word.len())
        .position(|part| part.eq_ignore_ascii_case(word))
}
