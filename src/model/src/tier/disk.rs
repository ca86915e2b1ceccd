//! The size and free space of a file system.

use serde::{Deserialize, Serialize};

/// The usage above which operators are warned, early enough for them to react.
const WARNING_PERCENT: u64 = 80;

/// The space on a file system that is available to an unprivileged user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpace {
    /// Total bytes.
    pub size: u64,
    /// Bytes that may still be written.
    pub free: u64,
}

impl DiskSpace {
    /// The used percentage, rounded up as `df` does.
    #[must_use]
    pub fn used_percent(self) -> u64 {
        let used = u128::from(self.size.saturating_sub(self.free));
        let percent = (used * 100).div_ceil(u128::from(self.size).max(1));
        u64::try_from(percent).unwrap_or(100)
    }

    /// Whether usage exceeds the warning threshold.
    #[must_use]
    pub fn is_filling(self) -> bool {
        self.used_percent() > WARNING_PERCENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_filling_only_above_80_percent() {
        let space = |free| DiskSpace { size: 1000, free };
        assert_eq!((space(200).used_percent(), space(200).is_filling()), (80, false));
        assert_eq!((space(199).used_percent(), space(199).is_filling()), (81, true));
        assert_eq!(DiskSpace { size: 0, free: 0 }.used_percent(), 0);
        assert_eq!(
            DiskSpace {
                size: u64::MAX,
                free: 0
            }
            .used_percent(),
            100
        );
    }
}
