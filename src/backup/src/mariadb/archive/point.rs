//! A position in the archive, by time and by GTID.

use std::fmt;

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use crate::rfc3339;

/// A restore point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// By the clock of the MariaDB node.
    pub time: UnixMillis,
    /// The last transaction that it includes.
    pub gtid: Gtid,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (GTID {})", rfc3339(self.time), self.gtid)
    }
}
