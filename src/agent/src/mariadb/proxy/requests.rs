//! Inspects each client command as it streams to the server, and refuses those that turn `sql_log_bin` off or select
//! the local GTID domain.

use super::reader::packet;
use crate::mariadb::durability::{CommitEffect, REFUSAL, Scanner};

const COM_QUIT: u8 = 0x01;
const COM_INIT_DB: u8 = 0x02;
const COM_QUERY: u8 = 0x03;
const COM_PROCESS_KILL: u8 = 0x0c;
const COM_PING: u8 = 0x0e;
const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;
const COM_STMT_SEND_LONG_DATA: u8 = 0x18;
const COM_STMT_CLOSE: u8 = 0x19;
const COM_STMT_FETCH: u8 = 0x1c;
const COM_STMT_BULK_EXECUTE: u8 = 0xfa;

/// A complete command that the server will answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct SentCommand {
    /// Whether its reply can report a commit.
    pub(super) effect: CommitEffect,
    /// Sequence number of the reply's first packet.
    pub(super) sequence: u8,
    /// It disables replication, and the configuration allows that.
    pub(super) unlogged: bool,
}

/// The command in transit, and the complete ones that the proxy has not taken from `sent` yet.
#[derive(Debug)]
pub(super) struct Requests {
    scanner: Scanner,
    command: Option<u8>,
    pub(super) allow_unlogged: bool,
    pub(super) no_backslash_escapes: bool,
    pub(super) sent: Vec<SentCommand>,
}

impl Requests {
    pub(super) fn new() -> Self {
        Self {
            scanner: Scanner::new(),
            command: None,
            allow_unlogged: false,
            no_backslash_escapes: false,
            sent: Vec::new(),
        }
    }

    /// Takes the next bytes of a command's payload.
    pub(super) fn feed(&mut self, mut payload: &[u8]) {
        if self.command.is_none() {
            self.command = payload.split_off_first().copied();
            self.scanner.begin(self.no_backslash_escapes);
        }
        if matches!(self.command, Some(COM_QUERY | COM_STMT_PREPARE)) {
            self.scanner.feed(payload);
        }
    }

    /// Ends the command, whose last packet has the number `sequence`. Returns whether the server may execute it.
    pub(super) fn finish(&mut self, sequence: u8) -> bool {
        let (effect, unlogged) = match self.command.take() {
            None | Some(COM_QUIT | COM_STMT_SEND_LONG_DATA | COM_STMT_CLOSE) => return true,
            Some(COM_QUERY) => self.scanner.finish(),
            Some(COM_STMT_PREPARE) => (CommitEffect::NoCommit, self.scanner.finish().1),
            Some(COM_STMT_EXECUTE | COM_STMT_BULK_EXECUTE) => (CommitEffect::Write, false),
            // Cursors are materialized when the statement is executed.
            Some(COM_INIT_DB | COM_PROCESS_KILL | COM_PING | COM_STMT_FETCH) => (CommitEffect::NoCommit, false),
            Some(_) => (CommitEffect::MayCommit, false),
        };
        self.sent.push(SentCommand {
            effect,
            sequence: sequence.wrapping_add(1),
            unlogged: unlogged && self.allow_unlogged,
        });
        !unlogged || self.allow_unlogged
    }
}

/// The packet that replaces a refused command. The server raises the error, so pipelined replies stay in order.
pub(super) fn replacement(payload: &[u8]) -> Vec<u8> {
    let command = payload.get(..1).unwrap_or_default();
    let sql = if command == [COM_STMT_PREPARE] && payload.contains(&b'?') {
        // SIGNAL takes no parameters. A syntax error quotes this text instead.
        "Quorate refuses to change sql_log_bin; see door.allow_unlogged_writes".to_owned()
    } else {
        format!("SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO=1227, MESSAGE_TEXT='{REFUSAL}'")
    };
    packet(0, command, sql.as_bytes())
}
