//! The errors returned to a client whose statement or session could not be recovered.

use std::fmt;

/// An error for the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The transaction was rolled back, and is safe to retry.
    Retry {
        /// Why it could not be continued.
        why: String,
    },
    /// The statement changed nothing, and is safe to retry.
    Interrupted {
        /// Why it was interrupted.
        why: &'static str,
    },
    /// It is unknown whether the statement took effect, or how much of it.
    Unknown {
        /// Why the outcome could not be determined.
        why: String,
    },
    /// The statement committed, but its result is lost.
    ResultLost {
        /// Its sequence number.
        seq: u64,
        /// Why the result could not be reconstructed.
        why: &'static str,
    },
    /// Session state is lost, along with all uncommitted work.
    StateLost {
        /// The state that was lost.
        why: String,
    },
    /// Stored code had taken user locks on a connection that the session could not keep.
    LocksReleased,
    /// Stored code took user locks in a read-only transaction on a replica.
    LocksOnReplica,
}

impl Failure {
    /// The error number and SQLSTATE. Frameworks retry 40001 automatically, and never 08007 or HY000.
    pub(crate) const fn code(&self) -> (u16, &'static str) {
        match self {
            Self::Retry { .. } => (1213, "40001"),
            Self::Interrupted { .. } => (1317, "70100"),
            Self::Unknown { .. } => (1180, "08007"),
            Self::ResultLost { .. } => (1180, "HY000"),
            Self::StateLost { .. } | Self::LocksReleased | Self::LocksOnReplica => (1927, "70100"),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Retry { why } => write!(f, "{why}; the transaction is rolled back, try restarting transaction"),
            Self::Interrupted { why } => write!(f, "{why}; nothing was changed, it may be repeated"),
            Self::Unknown { why } => write!(f, "the outcome is unknown: {why}; check before repeating"),
            Self::ResultLost { seq, why } => write!(
                f,
                "committed with sequence number {seq}, but the result is lost: {why}; do not repeat it"
            ),
            Self::StateLost { why } => write!(
                f,
                "the session's state could not be moved to another server after a failover, switchover or broken connection: {why}; \
                 work that was neither committed nor prepared is rolled back, reconnect"
            ),
            Self::LocksReleased => f.write_str(
                "this session's user locks were released: a stored routine or trigger took them, and half of `pool.max_backends` \
                 was already reserved for such sessions. Reconnect, and raise `pool.max_backends` or call GET_LOCK() directly",
            ),
            Self::LocksOnReplica => f.write_str(
                "a stored routine took a user lock in a read-only transaction on a replica, where it excludes no other session. \
                 The lock was released. Reconnect, and add /* quorate route to primary */ to the START TRANSACTION",
            ),
        }
    }
}
