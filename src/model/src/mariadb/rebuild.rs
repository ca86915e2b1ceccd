//! A data directory that is made anew from another node's.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Incarnation, NodeId, OperationId, UnixMillis};

/// An agreed rebuild: this node's data directory is given up. Over as soon as another one is registered for the node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebuild {
    /// Its id; the agent goes on with a copy only under the same one.
    pub operation: OperationId,
    /// The data directory that is replaced.
    pub incarnation: Incarnation,
    /// The node that the copy comes from, if an operator named one; else the planner chooses.
    pub source: Option<NodeId>,
    /// Commits may go on without protection meanwhile, if nobody else can acknowledge.
    #[serde(default)]
    pub unprotected: bool,
    /// The node is lost for good while nobody leads: what only it had may be lost with it. Until the next epoch is open.
    #[serde(default)]
    pub accept_loss: bool,
    /// Who asked: [`crate::mariadb::PLANNER`] or an operator's name.
    pub by: String,
    /// Why.
    pub why: String,
    /// When.
    pub at: UnixMillis,
}

impl Rebuild {
    /// The data directory that it makes.
    #[must_use]
    pub fn makes(&self, node: &NodeId) -> Incarnation {
        made_by(&self.operation, node)
    }
}

/// The data directory that a rebuild makes.
#[must_use]
pub fn made_by(operation: &OperationId, node: &NodeId) -> Incarnation {
    Incarnation::new(format!("{node}-{operation}"))
}

/// How far a rebuild is, as its agent says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebuildProgress {
    /// Which rebuild.
    pub operation: OperationId,
    /// The node that the copy comes from.
    pub source: NodeId,
    /// What is going on.
    pub step: RebuildStep,
    /// Bytes of data received, before compression.
    pub copied: u64,
    /// Bytes of data at the source when the copy began: an estimate, 0 until it is known.
    pub total: u64,
    /// Time since the present attempt began.
    pub elapsed: Duration,
    /// Why the last attempt failed, or what this one waits for; for people.
    pub trouble: Option<String>,
}

/// The steps of a rebuild, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RebuildStep {
    /// Cannot begin or go on yet; `trouble` says why. It tries again.
    Waiting,
    /// The source's data comes in.
    Copying,
    /// The copy is made consistent (`mariabackup --prepare`).
    Preparing,
    /// The copy is checked, and takes the place of the old directory, which goes into quarantine.
    Placing,
}

impl RebuildProgress {
    /// Bytes a second since the present attempt began; 0 while that is not known.
    #[must_use]
    pub fn rate(&self) -> u64 {
        let millis = self.elapsed.as_millis();
        let rate = u128::from(self.copied) * 1000 / millis.max(1);
        if millis == 0 {
            0
        } else {
            u64::try_from(rate).unwrap_or(u64::MAX)
        }
    }

    /// How long the copying will still take at that rate, where that can be said.
    #[must_use]
    pub fn remaining(&self) -> Option<Duration> {
        let known = self.step == RebuildStep::Copying && self.total > 0;
        let seconds = self.total.saturating_sub(self.copied).checked_div(self.rate())?;
        known.then(|| Duration::from_secs(seconds))
    }
}

impl fmt::Display for RebuildStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "waiting",
            Self::Copying => "copying",
            Self::Preparing => "preparing",
            Self::Placing => "placing",
        })
    }
}

/// A number of bytes for people, in the unit that reads best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bytes(pub u64);

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
        if self.0 < 1024 {
            return write!(f, "{} B", self.0);
        }
        let (mut tenths, mut unit) = (u128::from(self.0) * 10 / 1024, UNITS[0]);
        for next in &UNITS[1..] {
            if tenths < 10 * 1024 {
                break;
            }
            (tenths, unit) = (tenths / 1024, next);
        }
        if tenths < 1000 {
            write!(f, "{}.{} {unit}", tenths / 10, tenths % 10)
        } else {
            write!(f, "{} {unit}", tenths / 10)
        }
    }
}

/// Beside the data: what a new server writes of its own (logs, temporary tablespaces).
const SPARE_BYTES: u64 = 256 * 1024 * 1024;

/// How many bytes must be free beside a data directory for a copy of so many: it grows while it is prepared.
#[must_use]
pub const fn room_for_copy(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 16).saturating_add(SPARE_BYTES)
}

/// The free space that a node should have: for a copy of its data, after that has grown by a tenth.
#[must_use]
pub const fn room_to_keep(data_bytes: u64) -> u64 {
    room_for_copy(data_bytes.saturating_add(data_bytes / 10)).saturating_add(data_bytes / 10)
}

/// The most that archived binlogs may take of a disk.
#[must_use]
pub const fn room_for_binlogs(disk_bytes: u64) -> u64 {
    disk_bytes / 5
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_read_well() {
        let texts = [0, 1023, 1024, 1_572_864, 123_000_000_000, u64::MAX].map(|bytes| Bytes(bytes).to_string());
        assert_eq!(texts, ["0 B", "1023 B", "1.0 KiB", "1.5 MiB", "114 GiB", "16383 PiB"]);
    }

    #[test]
    fn the_time_left_is_told_only_while_it_can_be_known() {
        let mut progress = RebuildProgress {
            operation: "op".into(),
            source: "m2".into(),
            step: RebuildStep::Copying,
            copied: 30_000_000,
            total: 90_000_000,
            elapsed: Duration::from_secs(3),
            trouble: None,
        };
        assert_eq!(
            (progress.rate(), progress.remaining()),
            (10_000_000, Some(Duration::from_secs(6)))
        );
        progress.total = 0;
        assert_eq!(progress.remaining(), None);
        (progress.total, progress.copied) = (90_000_000, 0);
        assert_eq!(progress.remaining(), None, "nothing came yet");
        progress.elapsed = Duration::ZERO;
        assert_eq!(progress.rate(), 0);
    }
}
