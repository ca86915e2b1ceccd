//! The version of a node's database server.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A MariaDB version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServerVersion {
    /// 10 in 10.11.19.
    pub major: u32,
    /// 11 in 10.11.19.
    pub minor: u32,
    /// 19 in 10.11.19.
    pub patch: u32,
}

/// A MariaDB major version, for example 10.11. Data directories and backups are compatible within one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    major: u32,
    minor: u32,
}

impl ServerVersion {
    /// The version `major.minor.patch`.
    #[must_use]
    pub const fn new(major: u32, minor: u32, patch: u32) -> Self {
        Self { major, minor, patch }
    }

    /// The major version, without the patch number.
    #[must_use]
    pub const fn series(self) -> Series {
        Series {
            major: self.major,
            minor: self.minor,
        }
    }
}

impl fmt::Display for ServerVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.series(), self.patch)
    }
}

impl fmt::Display for Series {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_ordered_by_number_and_not_by_text() {
        assert!(ServerVersion::new(10, 11, 9) < ServerVersion::new(10, 11, 19));
        assert!(ServerVersion::new(10, 11, 19).series() < ServerVersion::new(11, 4, 3).series());
        assert_eq!(
            ServerVersion::new(11, 8, 2).series(),
            ServerVersion::new(11, 8, 6).series()
        );
        assert_eq!(ServerVersion::new(11, 8, 2).to_string(), "11.8.2");
    }
}
