//! The number of keys whose values conflicted during repairs.

use std::fmt;

/// The prefix of the names under which losing values are kept.
pub(crate) const PREFIX: &str = "quorate:conflict:";

/// Counts of the conflicts that repairs have found. Key names are omitted, because they may be secret and this is
/// logged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conflicts {
    pub(crate) kept: usize,
    pub(crate) dropped: usize,
}

impl fmt::Display for Conflicts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kept, dropped } = self;
        write!(
            formatter,
            "keys that had conflicting values, and may lack writes now: {}",
            kept + dropped
        )?;
        if *kept > 0 {
            write!(
                formatter,
                "; the other values are kept for up to a week, see `redis-cli --scan --pattern '{PREFIX}*'`"
            )?;
        }
        if *dropped > 0 {
            write!(
                formatter,
                "; {dropped} could not be kept: that needs values of at most 32 MiB, free memory, and the right to DUMP and PTTL"
            )?;
        }
        Ok(())
    }
}
