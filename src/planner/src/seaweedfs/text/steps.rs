//! The text about repair steps: their estimated cost, and the safety rules that they would break.

use std::fmt;

use quorate_model::Bytes;

use crate::seaweedfs::audit::Violation;
use crate::seaweedfs::schedule::{ASSUMED_MIB, Estimate};

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (amount, unit) = match self.seconds {
            seconds @ ..120 => (seconds, "s"),
            seconds @ 120..7200 => (seconds / 60, "min"),
            seconds => (seconds / 3600, "h"),
        };
        write!(f, "{} to copy, for about {amount} {unit}", Bytes(self.bytes))?;
        if self.is_rate_assumed {
            write!(f, " at {ASSUMED_MIB} MiB/s per server")?;
        }
        Ok(())
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StaleTopology => "the step does not match the volume's copies",
            Self::ForeignData => "the volume id is shared or being erasure-coded",
            Self::Overwrite => "the target already has an intact copy",
            Self::UnavailableTarget => "the target takes no new copies",
            Self::DiskSpace => "the target would fall below its minimum free space",
            Self::TornSource => "the source is torn",
            Self::TooFewCopies => "too few copies would remain",
            Self::LastIntactCopy => "the only intact copy could be removed",
            Self::BelowMinimum => "new data would get fewer copies than the policy's minimum",
            Self::MajorityFenced => "more than half of the volume servers would be fenced",
        })
    }
}
