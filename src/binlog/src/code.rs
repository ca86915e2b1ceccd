//! The type codes of events, from `Log_event_type` in the server's `log_event.h`.

/// A statement logged as text, including `COMMIT` and `ROLLBACK`.
pub const QUERY: u8 = 2;
/// The server shut down.
pub const STOP: u8 = 3;
/// The log continues in another file.
pub const ROTATE: u8 = 4;
/// `INSERT_ID` or `LAST_INSERT_ID` for the next statement.
pub const INTVAR: u8 = 5;
/// A further block of a `LOAD DATA` file.
pub const APPEND_BLOCK: u8 = 9;
/// A failed `LOAD DATA` discards its file.
pub const DELETE_FILE: u8 = 11;
/// An obsolete form of `LOAD DATA`.
pub const NEW_LOAD: u8 = 12;
/// The seeds of `RAND()` for the next statement.
pub const RAND: u8 = 13;
/// A user variable for the next statement.
pub const USER_VAR: u8 = 14;
/// Describes the events that follow; see [`format`](mod@crate::format).
pub const FORMAT_DESCRIPTION: u8 = 15;
/// A transaction commits.
pub const XID: u8 = 16;
/// The first block of a `LOAD DATA` file.
pub const BEGIN_LOAD_QUERY: u8 = 17;
/// A `LOAD DATA` statement.
pub const EXECUTE_LOAD_QUERY: u8 = 18;
/// Defines a table for the row events that follow.
pub const TABLE_MAP: u8 = 19;
/// Inserted rows.
pub const WRITE_ROWS_V1: u8 = 23;
/// Updated rows.
pub const UPDATE_ROWS_V1: u8 = 24;
/// Deleted rows.
pub const DELETE_ROWS_V1: u8 = 25;
/// The server could not log a change, so the binlog has a gap.
pub const INCIDENT: u8 = 26;
/// Sent to a replica while the binlog is idle.
pub const HEARTBEAT: u8 = 27;
/// Inserted rows, in MySQL's format.
pub const WRITE_ROWS_V2: u8 = 30;
/// Updated rows, in MySQL's format.
pub const UPDATE_ROWS_V2: u8 = 31;
/// Deleted rows, in MySQL's format.
pub const DELETE_ROWS_V2: u8 = 32;
/// Ends the first half of an XA transaction.
pub const XA_PREPARE: u8 = 38;
/// The text of the statement whose rows follow.
pub const ANNOTATE_ROWS: u8 = 160;
/// Names the oldest file that crash recovery needs.
pub const BINLOG_CHECKPOINT: u8 = 161;
/// Starts a transaction or a standalone statement.
pub const GTID: u8 = 162;
/// The binlog state at the start of a file.
pub const GTID_LIST: u8 = 163;
/// The rest of the file is encrypted.
pub const START_ENCRYPTION: u8 = 164;
/// [`QUERY`] under `log_bin_compress`.
pub const QUERY_COMPRESSED: u8 = 165;
/// [`WRITE_ROWS_V1`] under `log_bin_compress`.
pub const WRITE_ROWS_COMPRESSED_V1: u8 = 166;
/// [`UPDATE_ROWS_V1`] under `log_bin_compress`.
pub const UPDATE_ROWS_COMPRESSED_V1: u8 = 167;
/// [`DELETE_ROWS_V1`] under `log_bin_compress`.
pub const DELETE_ROWS_COMPRESSED_V1: u8 = 168;
/// [`WRITE_ROWS_V2`] under `log_bin_compress`.
pub const WRITE_ROWS_COMPRESSED_V2: u8 = 169;
/// [`UPDATE_ROWS_V2`] under `log_bin_compress`.
pub const UPDATE_ROWS_COMPRESSED_V2: u8 = 170;
/// [`DELETE_ROWS_V2`] under `log_bin_compress`.
pub const DELETE_ROWS_COMPRESSED_V2: u8 = 171;
/// A fragment of a large row event.
pub const PARTIAL_ROW_DATA: u8 = 172;
