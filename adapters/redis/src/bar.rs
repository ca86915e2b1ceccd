//! Bars a replica from promotion. The bar is stored on the server, so that every agent and supervisor sees it.
//!
//! `cluster-replica-no-failover` stops Redis's own election. `replica-priority` shows that Quorate set the bar: a
//! cluster ignores that setting, and `INFO` reports it. It has 31 bits, so it holds only the lower 30 bits of an
//! offset, which are compared as serial numbers (RFC 1982).

use quorate_model::redis::{NodeId, Observations};
use redis::cmd;

use crate::node_connection::NodeConnection;
use crate::timeouts::STEP_TIMEOUT;
use crate::{Client, StepError};

/// Redis's default.
const DEFAULT_PRIORITY: u64 = 100;
const BARRED_PRIORITY: u64 = 65_001;
/// Priorities from this value upwards encode an offset.
const WITH_OFFSET: u64 = 1 << 30;

/// Whether a replica may take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PromotionBar {
    Lifted,
    Set,
    /// It lacks writes or migrated keys until it has reached this offset.
    Until(u64),
}

impl Client {
    /// Bars a replica from promotion until it has reached `offset`, or lifts its bar.
    ///
    /// # Errors
    /// The replica is unreachable or refuses the command.
    pub async fn bar_until(
        &self,
        replica: &NodeId,
        offset: Option<u64>,
        observations: &Observations,
    ) -> Result<(), StepError> {
        let bar = offset.map_or(PromotionBar::Lifted, PromotionBar::Until);
        bar.apply(&mut self.connection(replica, observations, STEP_TIMEOUT).await?)
            .await
    }
}

impl PromotionBar {
    pub(crate) async fn apply(self, replica: &mut NodeConnection) -> Result<(), StepError> {
        let no_failover = if self == Self::Lifted { "no" } else { "yes" };
        let mut set = cmd("CONFIG");
        set.arg(&["SET", "cluster-replica-no-failover", no_failover, "replica-priority"]);
        replica.execute(set.arg(self.priority()), "CONFIG SET").await.map(drop)
    }

    const fn priority(self) -> u64 {
        match self {
            Self::Lifted => DEFAULT_PRIORITY,
            Self::Set => BARRED_PRIORITY,
            Self::Until(offset) => WITH_OFFSET + offset % WITH_OFFSET,
        }
    }
}

/// The bytes that a replica at `offset` is known to lack; none if it is not barred.
pub(crate) fn awaited_bytes(priority: u64, offset: u64) -> Option<u64> {
    if priority < WITH_OFFSET {
        return (priority == BARRED_PRIORITY).then_some(0);
    }
    let ahead = priority.wrapping_sub(offset) % WITH_OFFSET;
    Some(if ahead < WITH_OFFSET / 2 { ahead } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_awaited_offset_is_decoded_across_wraparound() {
        for mark in [500, 7 * WITH_OFFSET - 1, 7 * WITH_OFFSET + 1] {
            let priority = PromotionBar::Until(mark).priority();
            assert!(i32::try_from(priority).is_ok());
            assert_eq!(
                [mark - 9, mark, mark + 9].map(|at| awaited_bytes(priority, at)),
                [9, 0, 0].map(Some)
            );
        }
        assert_eq!(
            [PromotionBar::Lifted, PromotionBar::Set].map(|bar| awaited_bytes(bar.priority(), 5)),
            [None, Some(0)]
        );
    }
}
