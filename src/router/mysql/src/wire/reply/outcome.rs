//! The summary of a parsed reply.

use super::super::ok::Status;
use super::super::track::Gtid;

/// The summary of a reply; complete once the reply has ended.
#[derive(Debug, Clone, Default)]
pub(crate) struct Outcome {
    /// How it ended.
    pub(crate) end: End,
    /// The server's flags in the last OK; `None` if there was none (an ERR carries no flags).
    pub(crate) status: Option<Status>,
    /// Affected rows, of the last result.
    pub(crate) affected_rows: u64,
    /// Last insert id, of the last result.
    pub(crate) last_insert_id: u64,
    /// Warnings, of the last result.
    pub(crate) warnings: u16,
    /// The number of OKs and result sets that ended without an error.
    pub(crate) results: u32,
    /// Rows of all result sets, or definitions of a COM_FIELD_LIST.
    pub(crate) rows: u64,
    /// Bytes that the server sent, headers included.
    pub(crate) bytes: u64,
    /// GTID of the last commit in it.
    pub(crate) gtid: Option<Gtid>,
    /// Transaction state, if it changed.
    pub(crate) transaction: Option<[u8; 8]>,
    /// SQL that recreates the characteristics of the next or current transaction, if they changed and the connection
    /// tracks them.
    pub(crate) characteristics: Option<Box<[u8]>>,
    /// Whether the server reported a change of session state.
    pub(crate) state_changed: bool,
    /// Variables (without `last_gtid`) and databases that were set.
    pub(crate) changes: Vec<Change>,
    /// Session tracking that a client without DEPRECATE_EOF must still receive in its next OK. Pass it to the next
    /// reply ([`super::Reply::with_pending_tracking`]). Nearly always empty.
    pub(crate) pending_tracking: Vec<u8>,
    /// The column definition packets, with sequence ids of 0, if the reply collects them.
    pub(crate) definitions: Vec<u8>,
    /// The statement that a prepare created.
    pub(crate) prepared: Option<Prepared>,
    /// The first column of the first row, for internal replies and those that capture it.
    pub(crate) first_value: Option<FirstValue>,
    /// The error message, for internal replies only.
    pub(crate) message: Option<Box<str>>,
}

/// How a reply ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum End {
    /// Successfully, or not yet.
    #[default]
    Ok,
    /// With an error.
    Err {
        /// The server's error number.
        code: u16,
        /// SQLSTATE.
        sqlstate: [u8; 5],
    },
}

/// A change of a session's variables or its database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// A system variable.
    Variable {
        /// Its name.
        name: Box<[u8]>,
        /// Its value.
        value: Box<[u8]>,
    },
    /// The current database.
    Schema(Box<[u8]>),
}

/// A prepared statement as the server knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Prepared {
    /// The server's id.
    pub(crate) id: u32,
    /// The number of result columns; 0 if it returns no rows.
    pub(crate) columns: u16,
    /// Parameters.
    pub(crate) params: u16,
}

/// A short value stored inline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct FirstValue {
    length: u8,
    bytes: [u8; Self::BYTES_MAX],
}

impl FirstValue {
    /// Longer values are truncated.
    pub(crate) const BYTES_MAX: usize = 62;
    const NULL: u8 = u8::MAX;

    pub(super) fn new(value: Option<&[u8]>) -> Self {
        let mut bytes = [0; Self::BYTES_MAX];
        let Some(value) = value else {
            return Self {
                length: Self::NULL,
                bytes,
            };
        };
        for (slot, byte) in bytes.iter_mut().zip(value) {
            *slot = *byte;
        }
        let length = u8::try_from(value.len().min(Self::BYTES_MAX)).unwrap_or(0);
        Self { length, bytes }
    }

    /// The value; `None` if it is NULL.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        (self.length != Self::NULL).then(|| self.bytes.get(..usize::from(self.length)).unwrap_or_default())
    }

    /// The value as a number; 0 if it is NULL.
    pub(crate) fn number_or_zero(&self) -> Option<i64> {
        self.value().map_or(Some(0), |_| self.number())
    }

    /// The value as a number that is not negative.
    pub(crate) fn unsigned(&self) -> Option<u64> {
        std::str::from_utf8(self.value()?).ok()?.parse().ok()
    }

    /// The value as a number, if it is one.
    pub(crate) fn number(&self) -> Option<i64> {
        std::str::from_utf8(self.value()?).ok()?.parse().ok()
    }
}

impl std::fmt::Debug for FirstValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.value() {
            Some(value) => write!(f, "{:?}", String::from_utf8_lossy(value)),
            None => f.write_str("NULL"),
        }
    }
}
