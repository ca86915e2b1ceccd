//! The MariaDB error codes that the router returns or recognises.

/// Number and SQLSTATE.
pub(crate) type ErrorCode = (u16, [u8; 5]);

/// `ER_UNKNOWN_COM_ERROR`.
pub(crate) const UNKNOWN_COMMAND: ErrorCode = (1047, *b"08S01");
/// `ER_SERVER_SHUTDOWN`: the command was not sent, and drivers and pools retry it.
pub(crate) const SERVER_SHUTDOWN: ErrorCode = (1053, *b"08S01");
/// `ER_NO_SUCH_THREAD`.
pub(crate) const NO_SUCH_THREAD: ErrorCode = (1094, *b"HY000");
/// `ER_KILL_DENIED_ERROR`.
pub(crate) const NOT_OWNER: ErrorCode = (1095, *b"HY000");
/// `ER_UNKNOWN_ERROR`, for errors without a code of their own.
pub(crate) const UNKNOWN_ERROR: ErrorCode = (1105, *b"HY000");
/// `ER_WRONG_ARGUMENTS`.
pub(crate) const WRONG_ARGUMENTS: ErrorCode = (1210, *b"HY000");
/// `ER_NOT_SUPPORTED_YET`.
pub(crate) const NOT_SUPPORTED: ErrorCode = (1235, *b"42000");
/// `ER_UNKNOWN_STMT_HANDLER`.
pub(crate) const UNKNOWN_STATEMENT: ErrorCode = (1243, *b"HY000");
/// `ER_QUERY_INTERRUPTED`.
pub(crate) const QUERY_INTERRUPTED: ErrorCode = (1317, *b"70100");
/// `ER_STMT_HAS_NO_OPEN_CURSOR`.
pub(crate) const NO_OPEN_CURSOR: ErrorCode = (1421, *b"HY000");
/// `ER_MAX_PREPARED_STMT_COUNT_REACHED`.
pub(crate) const TOO_MANY_STATEMENTS: ErrorCode = (1461, *b"42000");
/// `ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION`.
pub(crate) const READ_ONLY_TRANSACTION: ErrorCode = (1792, *b"25006");
/// `ER_MALFORMED_PACKET`.
pub(crate) const MALFORMED_PACKET: ErrorCode = (1835, *b"HY000");
/// `ER_CONNECTION_KILLED`.
pub(crate) const CONNECTION_KILLED: ErrorCode = (1927, *b"70100");

/// `ER_CHECKREAD`: a row was changed since it was read.
pub(crate) const CHECK_READ: u16 = 1020;
/// `ER_LOCK_DEADLOCK`.
pub(crate) const DEADLOCK: u16 = 1213;
/// `ER_PARSE_ERROR`.
pub(crate) const SYNTAX: u16 = 1064;
