//! The highest position that each node is known to have stored.
//!
//! A disk that is restored from a snapshot keeps its incarnation, so only its position shows that it has lost
//! transactions. Every supervisor tracks the watermarks from the agents' reports, and the leader commits them
//! periodically.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{AgentReport, Gtid, GtidSet, HISTORY_DOMAIN, Phase, Progress, ServerFacts, ServerState, State};
use crate::{Epoch, Incarnation, Moment, NodeId, Refusal};

/// The first [log format](crate::FORMAT) with watermarks.
const WATERMARK_FORMAT: u32 = 4;

/// Crash recovery can truncate a primary's binlog to InnoDB's commits (M7 in docs/protocol.md). Its position therefore
/// counts only once it is this old and no commit is pending.
const COMMITTED_AFTER: Duration = Duration::from_secs(2);

/// The highest durable position that a data directory has reported.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// The data directory.
    pub incarnation: Incarnation,
    /// Its last transaction in [`HISTORY_DOMAIN`].
    pub gtid: Gtid,
}

impl Watermark {
    /// Whether a node at `position` has the watermark's transaction.
    #[must_use]
    pub fn is_reached_by(&self, position: &GtidSet) -> bool {
        position.seq(HISTORY_DOMAIN).is_some_and(|seq| seq >= self.gtid.seq)
    }

    fn supersedes(&self, other: &Self) -> bool {
        self.incarnation != other.incarnation || self.gtid.seq > other.gtid.seq
    }
}

/// The watermarks that one supervisor has observed since it started.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedWatermarks {
    nodes: BTreeMap<NodeId, Watermark>,
    /// A serving primary's binlog position that does not count yet.
    pending: BTreeMap<NodeId, PendingPosition>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct PendingPosition {
    since: Moment,
    epoch: Epoch,
    gtid: Gtid,
}

impl ObservedWatermarks {
    /// No watermarks.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            nodes: BTreeMap::new(),
            pending: BTreeMap::new(),
        }
    }

    /// Raises the node's watermark to the durable position in its report.
    pub(crate) fn record(&mut self, at: Moment, report: &AgentReport) {
        let ServerState::Running { facts, age } = &report.server else {
            return;
        };
        let durable = match report.progress {
            Progress::Serving { epoch } if *age < COMMITTED_AFTER / 2 => self.committed(at, epoch, report, facts),
            // The agent syncs the relay logs before it reports a received position.
            Progress::Following { .. } | Progress::Revoked { .. } | Progress::Stuck { .. }
                if report.vouch && facts.read_only && !facts.semi_sync_primary_on =>
            {
                last_in_history(&facts.received)
            }
            _ => None,
        };
        let Some(gtid) = durable else { return };
        let watermark = Watermark {
            incarnation: report.incarnation.clone(),
            gtid,
        };
        // Another directory takes over only once it has a role. Until then, the previous one may return.
        let has_role = matches!(report.progress, Progress::Following { .. } | Progress::Serving { .. });
        let replaces =
            |old: &Watermark| watermark.supersedes(old) && (has_role || old.incarnation == report.incarnation);
        if self.nodes.get(&report.node).is_none_or(replaces) {
            self.nodes.insert(report.node.clone(), watermark);
        }
    }

    /// An earlier binlog position of a serving primary that InnoDB has committed by now.
    fn committed(&mut self, at: Moment, epoch: Epoch, report: &AgentReport, facts: &ServerFacts) -> Option<Gtid> {
        let current = PendingPosition {
            since: at,
            epoch,
            gtid: last_in_history(&facts.binlog_pos)?,
        };
        let probes = &report.probes;
        let is_committing =
            facts.waiting_commits == 0 && probes.disk_stalled.is_zero() && probes.commit_stuck.is_zero();
        let pending = self.pending.get(&report.node).filter(|pending| pending.epoch == epoch);
        if pending.is_some_and(|pending| !is_committing || at.since(pending.since) < COMMITTED_AFTER) {
            return None;
        }
        let committed = pending.map(|pending| pending.gtid);
        self.pending.insert(report.node.clone(), current);
        committed
    }
}

fn last_in_history(position: &GtidSet) -> Option<Gtid> {
    let history = position.iter().filter(|gtid| gtid.domain == HISTORY_DOMAIN);
    history.max_by_key(|gtid| gtid.seq)
}

impl State {
    /// The higher of the committed and the observed watermark of a data directory, if a failover depends on it.
    #[must_use]
    pub fn watermark<'a>(
        &'a self,
        observed: &'a ObservedWatermarks,
        node: &NodeId,
        incarnation: &Incarnation,
    ) -> Option<&'a Watermark> {
        let known = [self.watermarks.get(node), observed.nodes.get(node)];
        let known = known.into_iter().flatten();
        known
            .filter(|watermark| watermark.incarnation == *incarnation && self.is_in_served_term(watermark))
            .max_by_key(|watermark| watermark.gtid.seq)
    }

    /// The observed watermarks that are above the committed ones. Empty until the log format has watermarks.
    #[must_use]
    pub fn uncommitted_watermarks(&self, observed: &ObservedWatermarks) -> BTreeMap<NodeId, Watermark> {
        let is_new = |(node, watermark): &(&NodeId, &Watermark)| self.accepts_watermark(node, watermark);
        let new = observed.nodes.iter().filter(is_new);
        new.map(|(node, watermark)| (node.clone(), watermark.clone())).collect()
    }

    pub(super) fn raise_watermarks(&mut self, watermarks: &BTreeMap<NodeId, Watermark>) -> Result<(), Refusal> {
        let mut result = Err(Refusal::NoChange);
        for (node, watermark) in watermarks {
            if self.accepts_watermark(node, watermark) {
                self.watermarks.insert(node.clone(), watermark.clone());
                result = Ok(());
            }
        }
        result
    }

    fn accepts_watermark(&self, node: &NodeId, watermark: &Watermark) -> bool {
        let registered = self.nodes.get(node).map(|record| &record.incarnation);
        self.format >= WATERMARK_FORMAT
            && registered == Some(&watermark.incarnation)
            && self.is_in_served_term(watermark)
            && self.watermarks.get(node).is_none_or(|old| watermark.supersedes(old))
    }

    /// Whether the transaction was written in the last term, and that term has served clients. A node may drop any other
    /// one: `required` covers every write that was acknowledged before the term, and the rest is errant.
    fn is_in_served_term(&self, watermark: &Watermark) -> bool {
        let Some(term) = self.timeline.terms().last() else {
            return false;
        };
        let mut epochs = self.history.iter().rev();
        let has_opened = self.phase == Phase::Open
            || epochs
                .find(|record| record.epoch == term.epoch)
                .is_some_and(|record| record.opened_at.is_some());
        has_opened
            && !watermark.is_reached_by(&self.required)
            && self.timeline.errant(&[watermark.gtid].into_iter().collect()).is_empty()
    }
}
