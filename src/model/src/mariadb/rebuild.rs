//! Rebuilds: replacing a node's data directory with a copy from another node.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Incarnation, NodeId, OperationId, UnixMillis};

/// A committed rebuild. It ends when the incarnation of the node's new data directory is committed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebuild {
    /// Its id. The agent continues a copy only under the same id.
    pub operation: OperationId,
    /// The data directory that is replaced.
    pub incarnation: Incarnation,
    /// The node that the copy comes from, if an operator named one; else the planner chooses.
    pub source: Option<NodeId>,
    /// Commits may continue unprotected during the rebuild if no other replica can acknowledge.
    #[serde(default)]
    pub unprotected: bool,
    /// The node is permanently lost while there is no primary, and writes that only it had may be lost. Cleared when
    /// the next epoch opens.
    #[serde(default)]
    pub accept_loss: bool,
    /// The requester: [`crate::mariadb::PLANNER`] or an operator's name.
    pub by: String,
    /// The reason.
    pub why: String,
    /// When it was requested.
    pub at: UnixMillis,
}

impl Rebuild {
    /// The incarnation of the data directory that this rebuild creates.
    #[must_use]
    pub fn new_incarnation(&self, node: &NodeId) -> Incarnation {
        rebuilt_incarnation(&self.operation, node)
    }
}

/// The incarnation of the data directory that rebuild `operation` creates.
#[must_use]
pub fn rebuilt_incarnation(operation: &OperationId, node: &NodeId) -> Incarnation {
    Incarnation::new(format!("{node}-{operation}"))
}

/// The progress of a rebuild, as its agent reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RebuildProgress {
    /// The rebuild's id.
    pub operation: OperationId,
    /// The node that the copy comes from.
    pub source: NodeId,
    /// The current step.
    pub step: RebuildStep,
    /// Bytes of data received, before compression.
    pub copied: u64,
    /// Bytes of data at the source when the copy began: an estimate, 0 until it is known.
    pub total: u64,
    /// Time since the present attempt began.
    pub elapsed: Duration,
    /// Why the last attempt failed or this one is waiting, for display.
    #[serde(rename = "trouble")]
    pub error: Option<String>,
}

/// The steps of a rebuild, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RebuildStep {
    /// The agent cannot start or continue yet, and retries. `error` has the reason.
    Waiting,
    /// The source's data is being received.
    Copying,
    /// The copy is made consistent (`mariabackup --prepare`).
    Preparing,
    /// The copy is verified and replaces the old directory, which is quarantined.
    #[serde(rename = "placing")]
    Installing,
}

impl RebuildProgress {
    /// Bytes per second in the current attempt; 0 while unknown.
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

    /// The remaining copy time at that rate, if it can be estimated.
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
            Self::Installing => "placing",
        })
    }
}

/// A byte count that displays in a suitable binary unit.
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

/// Space for a new server's own files: logs and temporary tablespaces.
const SPARE_BYTES: u64 = 256 * 1024 * 1024;

/// The free space needed for a copy of `bytes`, which grows while it is prepared.
#[must_use]
pub const fn space_for_copy(bytes: u64) -> u64 {
    bytes.saturating_add(bytes / 16).saturating_add(SPARE_BYTES)
}

/// The free space that a node should have: for a copy of its data, after that has grown by a tenth.
#[must_use]
pub const fn recommended_free_space(data_bytes: u64) -> u64 {
    space_for_copy(data_bytes.saturating_add(data_bytes / 10)).saturating_add(data_bytes / 10)
}

/// The maximum disk space for archived binlogs.
#[must_use]
pub const fn space_for_binlogs(disk_bytes: u64) -> u64 {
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
    fn the_remaining_time_is_reported_only_when_it_can_be_estimated() {
        let mut progress = RebuildProgress {
            operation: "op".into(),
            source: "m2".into(),
            step: RebuildStep::Copying,
            copied: 30_000_000,
            total: 90_000_000,
            elapsed: Duration::from_secs(3),
            error: None,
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
