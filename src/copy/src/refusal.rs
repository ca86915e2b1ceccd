//! The complete list of what a copy cannot reproduce.

use std::fmt;

const RECOMPUTED: &str = "may have other values on replicas and after a binlog replay, where MariaDB 11.2 and later compute it \
                          again in an unpredictable time zone";

/// Something that would read differently after a copy. Names are quoted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// A stored generated column whose rows were computed with different session settings.
    GeneratedValues {
        /// The column.
        column: String,
    },
    /// A stored generated column that the target's replicas compute again, in a time zone that cannot be predicted.
    Recomputed {
        /// The column.
        column: String,
    },
    /// The same for an indexed virtual column.
    RecomputedIndex {
        /// The column.
        column: String,
    },
    /// An index on a virtual column that was filled in another time zone than the default.
    VirtualIndex {
        /// The column.
        column: String,
    },
    /// System versioning by transaction ID.
    TransactionHistory {
        /// A column with transaction IDs.
        column: String,
    },
    /// The server does not arrive at the same definition from the text that it prints.
    Definition {
        /// What differs.
        part: String,
    },
    /// DDL that was replayed on a server with another system time zone.
    SystemTimeZone,
}

impl Refusal {
    /// The column whose values change.
    #[must_use]
    pub fn column(&self) -> Option<&str> {
        match self {
            Self::GeneratedValues { column } | Self::TransactionHistory { column } => Some(column),
            Self::Recomputed { .. }
            | Self::RecomputedIndex { .. }
            | Self::VirtualIndex { .. }
            | Self::Definition { .. }
            | Self::SystemTimeZone => None,
        }
    }

    /// How to remove the cause.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::RecomputedIndex { .. } => "drop that index",
            Self::GeneratedValues { .. } | Self::Recomputed { .. } => {
                "keep the values by making it an ordinary column with ALTER TABLE ... MODIFY"
            }
            Self::VirtualIndex { .. } => {
                "drop that index, or make the applications' time zone the default on both servers"
            }
            Self::TransactionHistory { .. } => "drop the system versioning",
            Self::Definition { .. } => "create it again in a utf8mb4 session",
            Self::SystemTimeZone => "run the backup worker with TZ set to the zone of the database hosts",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VirtualIndex { column } => write!(
                f,
                "the index on the virtual column {column} gets other values, because it was not filled in the default time zone"
            ),
            Self::GeneratedValues { column } => {
                write!(
                    f,
                    "the generated column {column} gets other values, because no single time zone reproduces the stored ones"
                )
            }
            Self::Recomputed { column } => write!(f, "the generated column {column} {RECOMPUTED}"),
            Self::RecomputedIndex { column } => write!(f, "the index on the virtual column {column} {RECOMPUTED}"),
            Self::TransactionHistory { column } => write!(
                f,
                "column {column} gets new transaction IDs, and the history is omitted"
            ),
            Self::Definition { part } => write!(f, "the definition changes in {part}"),
            Self::SystemTimeZone => {
                write!(
                    f,
                    "dates and times may shift, because its DDL was replayed in another system time zone ({})",
                    self.remedy()
                )
            }
        }
    }
}
