//! Decides when the leader commits the watermarks that it has observed, so that they outlive its memory.
//!
//! Heartbeats advance every position, even without clients. Progress that they can explain is committed rarely, so an
//! idle cluster's log hardly grows.

use std::time::Duration;

use quorate_model::mariadb::{Plan, Watermark};
use quorate_model::{Change, Moment, NodeId};

use super::Machine;

/// Nothing is committed this early in a phase, where it could delay a step of a failover.
const PHASE_AGE_MIN: Duration = Duration::from_secs(1);
/// The interval while clients write.
const BUSY_INTERVAL: Duration = Duration::from_secs(10);
/// The interval while only heartbeats may have been written.
const IDLE_INTERVAL: Duration = Duration::from_secs(600);
/// A primary's agent writes a heartbeat at most this often.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);
/// Positions are reported late by up to this long.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(5);

impl Machine {
    /// The watermarks to commit now, if any are due.
    pub(super) fn due_watermarks(&self, now: Moment, plan: &Plan) -> Option<Change> {
        let elapsed = now.since(self.watermarks_proposed_at);
        if now.since(self.observed.phase_since).min(elapsed) < PHASE_AGE_MIN {
            return None;
        }
        let heartbeats = elapsed.saturating_add(REPORT_DELAY_MAX).as_millis() / HEARTBEAT_INTERVAL.as_millis();
        let is_due = |(node, watermark): (&NodeId, &Watermark)| {
            self.state.watermarks.get(node).is_none_or(|committed| {
                let advance = u128::from(watermark.gtid.seq.saturating_sub(committed.gtid.seq));
                // Positions stand still while writes are blocked, which may last until the supervisors restart.
                plan.blocked.is_some()
                    || committed.incarnation != watermark.incarnation
                    || elapsed
                        >= if advance > heartbeats {
                            BUSY_INTERVAL
                        } else {
                            IDLE_INTERVAL
                        }
            })
        };
        let watermarks = self.state.uncommitted_watermarks(&self.observed.watermarks);
        let is_any_due = watermarks.iter().any(is_due);
        is_any_due.then_some(Change::WatermarksRaised { watermarks })
    }

    /// Whether the state has the watermarks in flight. They leave no event by which their proposal could be found.
    pub(super) fn has_proposed_watermarks(&self) -> bool {
        let is_committed =
            |(node, watermark): (&NodeId, &Watermark)| self.state.watermarks.get(node) == Some(watermark);
        self.is_proposing(
            |change| matches!(change, Change::WatermarksRaised { watermarks } if watermarks.iter().any(is_committed)),
        )
    }
}
