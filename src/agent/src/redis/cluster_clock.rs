//! The median of the nodes' wall clocks. ACL changes are dated by it, so that a node with a fast clock cannot outrank
//! later changes.

use quorate_model::UnixMillis;

/// A reading that took longer is too imprecise.
const ROUND_TRIP_MAX_MS: u64 = 200;

/// The difference between the cluster's clock and this host's.
#[derive(Debug, Default)]
pub(super) struct ClusterClock {
    offset_ms: i64,
}

impl ClusterClock {
    /// How far a node is ahead that reported `time` between `before` and `after` on this host's clock.
    pub(super) fn offset_ms(before: UnixMillis, time: UnixMillis, after: UnixMillis) -> Option<i64> {
        let round_trip = after.0.checked_sub(before.0).filter(|ms| *ms <= ROUND_TRIP_MAX_MS)?;
        time.0.checked_signed_diff(before.0 + round_trip / 2)
    }

    /// Adopts the median of `offsets`, if most of the `asked` nodes have answered.
    pub(super) fn update(&mut self, mut offsets: Vec<i64>, asked: usize) {
        offsets.sort_unstable();
        if let Some(median) = offsets.get(offsets.len() / 2).filter(|_| offsets.len() * 2 > asked) {
            self.offset_ms = *median;
        }
    }

    /// The cluster's time when this host's clock shows `own`.
    pub(super) const fn at(&self, own: UnixMillis) -> UnixMillis {
        UnixMillis(own.0.saturating_add_signed(self.offset_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_node_and_a_correct_one_agree_on_the_time() {
        let (mut fast, mut correct) = (ClusterClock::default(), ClusterClock::default());
        fast.update(vec![0, -60_000, -60_000], 3);
        correct.update(vec![60_000, 0, 0], 3);
        assert_eq!(fast.at(UnixMillis(160_000)), UnixMillis(100_000));
        assert_eq!(correct.at(UnixMillis(100_000)), UnixMillis(100_000));
    }

    #[test]
    fn a_minority_or_a_slow_reply_does_not_move_the_clock() {
        let mut clock = ClusterClock::default();
        clock.update(vec![60_000], 3);
        assert_eq!(clock.at(UnixMillis(5)), UnixMillis(5));
        let offset = |after| ClusterClock::offset_ms(UnixMillis(1000), UnixMillis(6010), UnixMillis(after));
        assert_eq!([offset(1020), offset(2000), offset(900)], [Some(5000), None, None]);
    }
}
