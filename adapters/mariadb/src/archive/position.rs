//! Exact positions in the replicated history.

use std::collections::BTreeMap;

use quorate_model::Epoch;
use quorate_model::mariadb::{Gtid, GtidSet, HISTORY_DOMAIN, LOCAL_DOMAIN};
use serde::{Deserialize, Serialize};

/// The last GTID of each replicated domain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "GtidSet", into = "GtidSet")]
pub struct GtidPosition(BTreeMap<u32, Gtid>);

impl GtidPosition {
    /// The last GTID of a domain.
    pub fn get(&self, domain: u32) -> Option<Gtid> {
        self.0.get(&domain).copied()
    }

    /// The last GTID of the domain that primaries write by default.
    pub fn default_domain_gtid(&self) -> Option<Gtid> {
        self.get(HISTORY_DOMAIN)
    }

    /// Whether `gtid` is at or before this position.
    pub fn includes(&self, gtid: Gtid) -> bool {
        self.get(gtid.domain).is_some_and(|last| last.seq >= gtid.seq)
    }

    /// Whether all of `other` is at or before this position.
    pub fn covers(&self, other: &Self) -> bool {
        other.0.values().all(|gtid| self.includes(*gtid))
    }

    /// Moves to `gtid`, and returns its predecessor in the domain.
    pub fn advance(&mut self, gtid: Gtid) -> Option<Gtid> {
        self.0.insert(gtid.domain, gtid)
    }
}

impl From<GtidSet> for GtidPosition {
    fn from(state: GtidSet) -> Self {
        let mut position = Self::default();
        for gtid in state.iter() {
            if gtid.domain != LOCAL_DOMAIN && !position.includes(gtid) {
                position.advance(gtid);
            }
        }
        position
    }
}

impl From<GtidPosition> for GtidSet {
    fn from(position: GtidPosition) -> Self {
        position.0.into_values().collect()
    }
}

/// Two consecutive transactions of different epochs. The cluster discarded every GTID between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EpochGap {
    /// The last transaction that was kept.
    pub after: Gtid,
    /// The first transaction of the new epoch.
    pub next: Gtid,
}

impl EpochGap {
    /// The gap between two consecutive transactions, if an epoch starts there.
    pub fn between(after: Gtid, next: Gtid) -> Option<Self> {
        (next.domain == HISTORY_DOMAIN && Epoch::of_seq(after.seq) < Epoch::of_seq(next.seq))
            .then_some(Self { after, next })
    }

    /// Whether `gtid` was discarded.
    pub fn skips(&self, gtid: Gtid) -> bool {
        self.after.seq < gtid.seq && gtid.seq < self.next.seq
    }
}
