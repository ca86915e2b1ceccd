//! Decides which position a replica must have applied before it answers a read.
//! `driver/consistent_read.rs` has the I/O.
//!
//! Inputs: the causal level, when the session last saw data on another server, and the read index. Rule: the read needs
//! an index requested after it began (`cluster`, `strict`) or after that observation (`session`, `global`). If an
//! outage outlasts the grace period, the read falls back to level `session`. Invariant: a `strict` read never falls
//! back.

use std::time::Duration;

use quorate_model::Moment;

use crate::fleet::read_index::IndexState;
use crate::sql::hint::Causal;

/// A read for which a replica has been chosen.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicaRead {
    pub(crate) level: Causal,
    pub(crate) began: Moment,
    /// When the session last saw data that this replica may lack.
    pub(crate) observed_elsewhere: Option<Moment>,
    /// The replica's known position.
    pub(crate) applied: u64,
    /// How long the read waits for a failover to finish.
    pub(crate) grace: Duration,
}

/// The next step of such a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadStep {
    /// Run it once the replica has applied this sequence number.
    Read(u64),
    /// There is no read index yet.
    Wait,
    /// There is no primary: run it at level `session`.
    Fallback,
    /// Like `Fallback`, but on the replica that has received the most as of this moment. Everything visible on the old
    /// primary had reached a replica first, so that replica has all that the session observed.
    FallbackToNewest(Moment),
}

impl ReplicaRead {
    /// The read must see everything that was committed at this moment; none if the session's causal position is enough.
    pub(crate) const fn as_of(&self) -> Option<Moment> {
        match self.level {
            Causal::None => None,
            Causal::Session | Causal::Global => self.observed_elsewhere,
            Causal::Cluster | Causal::Strict => Some(self.began),
        }
    }

    pub(crate) fn next(&self, index: &IndexState, now: Moment) -> ReadStep {
        // A lost primary's last position may include transactions that no replica will ever get.
        let covers = |moment| index.sent > moment && (index.outage.is_none() || self.applied >= index.sequence);
        match self.as_of() {
            None => return ReadStep::Read(0),
            Some(moment) if covers(moment) => return ReadStep::Read(index.sequence),
            Some(_) => {}
        }
        let overdue = index
            .outage
            .is_some_and(|outage| now.since(outage.since.min(self.began)) >= self.grace);
        if !overdue || self.level == Causal::Strict {
            return ReadStep::Wait;
        }
        let unproven = self.observed_elsewhere.filter(|moment| !covers(*moment));
        unproven.map_or(ReadStep::Fallback, ReadStep::FallbackToNewest)
    }
}

/// Whether running a read on the primary is cheaper than getting a read index and waiting for a replica. A statement's
/// duration includes one round trip, and the index costs another. A statement whose digest has no estimate yet is not
/// light.
pub(crate) fn is_light(estimate: Option<Duration>, threshold: Duration, round_trip: Duration) -> bool {
    let limit = threshold.saturating_add(round_trip.saturating_mul(2));
    !threshold.is_zero() && estimate.is_some_and(|estimate| estimate < limit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fleet::read_index::Outage;

    const AT: fn(u64) -> Moment = Moment::from_micros;

    /// A read that began at 100, with a grace period of 50, on a replica at position 5.
    fn step(level: Causal, observed: Option<u64>, index: &IndexState, now: u64) -> ReadStep {
        let read = ReplicaRead {
            level,
            began: AT(100),
            observed_elsewhere: observed.map(AT),
            applied: 5,
            grace: Duration::from_micros(50),
        };
        read.next(index, AT(now))
    }

    fn index(sent: u64, sequence: u64, lost: Option<u64>) -> IndexState {
        let mut index = IndexState::default();
        (index.sent, index.sequence) = (AT(sent), sequence);
        index.outage = lost.map(|since| Outage {
            since: AT(since),
            primary_reachable: false,
        });
        index
    }

    #[test]
    fn with_a_primary_only_an_index_requested_after_the_read_began_counts() {
        for level in [Causal::Cluster, Causal::Strict] {
            assert_eq!(step(level, None, &index(100, 9, None), 9999), ReadStep::Wait);
            assert_eq!(step(level, None, &index(101, 9, None), 102), ReadStep::Read(9));
        }
    }

    #[test]
    fn weaker_levels_need_an_index_only_after_reading_elsewhere() {
        let index = index(80, 9, None);
        assert_eq!(step(Causal::None, Some(90), &index, 101), ReadStep::Read(0));
        for level in [Causal::Session, Causal::Global] {
            assert_eq!(step(level, None, &index, 101), ReadStep::Read(0));
            assert_eq!(step(level, Some(70), &index, 101), ReadStep::Read(9));
            assert_eq!(step(level, Some(90), &index, 101), ReadStep::Wait);
        }
    }

    #[test]
    fn without_a_primary_the_default_falls_back_after_the_grace_period_and_strict_never() {
        let index = index(80, 5, Some(90));
        assert_eq!(step(Causal::Cluster, None, &index, 139), ReadStep::Wait);
        assert_eq!(step(Causal::Cluster, None, &index, 140), ReadStep::Fallback);
        assert_eq!(step(Causal::Strict, None, &index, 9999), ReadStep::Wait);
    }

    #[test]
    fn a_fallback_never_loses_what_the_session_observed() {
        let fall_back = |observed, sequence| step(Causal::Cluster, Some(observed), &index(80, sequence, Some(90)), 200);
        assert_eq!(fall_back(70, 5), ReadStep::Fallback);
        assert_eq!(fall_back(85, 5), ReadStep::FallbackToNewest(AT(85)));
        assert_eq!(fall_back(70, 6), ReadStep::FallbackToNewest(AT(70)));
    }

    #[test]
    fn unknown_and_slow_digests_are_heavy() {
        let ms = Duration::from_millis;
        assert!(is_light(Some(ms(3)), ms(2), ms(1)));
        assert!(!is_light(Some(ms(4)), ms(2), ms(1)));
        assert!(!is_light(None, ms(2), ms(1)));
        assert!(!is_light(Some(ms(1)), ms(0), ms(1)));
    }
}
