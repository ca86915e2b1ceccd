//! Detects errant transactions.
//!
//! Each election ends the previous term at the new primary's position and starts a term after it. A GTID in the history
//! domain is errant unless a term covers it. Positions of nodes without errant GTIDs can be compared by sequence
//! number.

use serde::{Deserialize, Serialize};

use crate::mariadb::{Gtid, GtidSet, HISTORY_DOMAIN};
use crate::tier::epoch::next_block;
use crate::{Epoch, NodeId};

/// One primary's right to write: sequence numbers `first..=last` of `domain` under `server_id`.
///
/// It is unrelated to a Raft term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Term {
    /// The epoch of the term.
    pub epoch: Epoch,
    /// The primary.
    pub node: NodeId,
    /// The `server_id` it wrote under.
    pub server_id: u32,
    /// First sequence number of the term.
    pub first: u64,
    /// The last valid sequence number; none until the next election.
    pub last: Option<u64>,
}

impl Term {
    /// The start of the range of sequence numbers (a *block*) that only this term's primary has used. From here on, any
    /// `server_id` is valid, because a session can set its own.
    fn exclusive_from(&self) -> u64 {
        self.epoch.first_seq().max(next_block(self.first.saturating_sub(1)))
    }
}

/// The terms so far, oldest first: the exact test for errant transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timeline(Vec<Term>);

impl Timeline {
    /// The terms, oldest first.
    #[must_use]
    pub fn terms(&self) -> &[Term] {
        &self.0
    }

    /// Ends the open term at `last`, the next primary's position. Earlier terms that extend beyond it are truncated
    /// too.
    pub fn close(&mut self, last: u64) {
        for term in &mut self.0 {
            term.last = Some(term.last.map_or(last, |end| end.min(last)));
        }
    }

    /// Moves the start of the open term forward to its first transaction.
    pub fn begin_at(&mut self, first: u64) {
        if let Some(term) = self.0.last_mut() {
            term.first = term.first.max(first);
        }
    }

    /// Starts a term.
    pub fn start(&mut self, term: Term) {
        self.0.push(term);
    }

    /// The GTIDs of a binlog state that no term covers. Only [`HISTORY_DOMAIN`] is checked: a write that a session on
    /// the primary made in another domain is replicated to every node.
    ///
    /// A binlog state holds each server's last sequence number, and these only increase, so an errant tail always
    /// appears as the last GTID of its server.
    #[must_use]
    pub fn errant(&self, binlog_state: &GtidSet) -> Vec<Gtid> {
        binlog_state
            .iter()
            .filter(|gtid| gtid.domain == HISTORY_DOMAIN && !self.is_covered(*gtid))
            .collect()
    }

    fn is_covered(&self, gtid: Gtid) -> bool {
        // The first election gives its seed a term; any other seed is errant from then on.
        if self.0.is_empty() {
            return gtid.is_seed();
        }
        self.0.iter().any(|term| {
            let within = gtid.seq >= term.first && term.last.is_none_or(|last| gtid.seq <= last);
            within && (term.server_id == gtid.server || gtid.seq >= term.exclusive_from())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeline() -> Timeline {
        let mut timeline = Timeline::default();
        for (epoch, node, server_id, first) in [(1, "m1", 10, 1), (2, "m2", 11, 23)] {
            timeline.close(first - 1);
            timeline.start(Term {
                epoch: Epoch(epoch),
                node: node.into(),
                server_id,
                first,
                last: None,
            });
        }
        timeline
    }

    /// A server whose tail was truncated can be elected again. If it reused those GTIDs, a node that still held the
    /// original transactions would appear healthy.
    #[test]
    fn a_tail_of_a_former_term_of_the_same_server_is_errant() {
        let mut timeline = Timeline::default();
        for epoch in [Epoch(2), Epoch(3)] {
            timeline.close(84);
            timeline.start(Term {
                epoch,
                node: "m2".into(),
                server_id: 12,
                first: 85,
                last: None,
            });
        }
        let again = Epoch(3).first_seq();
        assert!(again > Epoch(2).first_seq());
        timeline.begin_at(again);
        let state = |seq: u64| format!("0-12-{seq}").parse::<GtidSet>().unwrap();
        assert_eq!(timeline.errant(&state(Epoch(2).first_seq())).len(), 1);
        assert_eq!(timeline.errant(&state(85)).len(), 1);
        assert!(timeline.errant(&state(again)).is_empty());
    }

    /// `SET SESSION gtid_domain_id=5` before an insert on the primary must not make every node diverged.
    #[test]
    fn a_transaction_in_a_domain_set_by_a_session_is_not_divergence() {
        assert!(timeline().errant(&"0-10-22,5-11-1".parse().unwrap()).is_empty());
    }

    /// Neither `SET SESSION server_id=1` before an insert on the primary, nor replaying another cluster's binlog there,
    /// may make every node diverged and unelectable.
    #[test]
    fn a_server_id_set_by_a_session_of_the_primary_is_not_divergence() {
        let mut timeline = Timeline::default();
        let mut lead = |epoch: u64, server_id, last| {
            timeline.close(last);
            timeline.start(Term {
                epoch: Epoch(epoch),
                node: "m".into(),
                server_id,
                first: last + 1,
                last: None,
            });
            let row = Epoch(epoch).first_seq_after(last).unwrap();
            timeline.begin_at(row);
            (row, timeline.clone())
        };
        let errant = |timeline: &Timeline, server: u32, seq: u64| {
            let state = format!("0-{server}-{seq}").parse().unwrap();
            !timeline.errant(&state).is_empty()
        };
        let (first, timeline) = lead(1, 11, 0);
        assert!(!errant(&timeline, 1, first + 5) && !errant(&timeline, 12, first + 5));
        // The binlog of a cluster in its seventh epoch.
        let brought_in = Epoch(7).first_seq() + 500;
        assert!(!errant(&timeline, 12, brought_in));

        let (second, timeline) = lead(2, 12, brought_in);
        assert!(second > brought_in && !errant(&timeline, 12, brought_in) && !errant(&timeline, 11, second + 3));
        assert!(errant(&timeline, 11, brought_in + 3), "an unacknowledged tail");
        let (third, timeline) = lead(3, 13, second + 9);
        assert!(errant(&timeline, 12, second + 10) && !errant(&timeline, 12, third + 1));
    }

    #[test]
    fn a_tail_past_the_end_of_a_term_is_errant() {
        assert!(timeline().errant(&"0-10-22,0-11-40".parse().unwrap()).is_empty());
        let errant = timeline().errant(&"0-10-23,0-12-24".parse().unwrap());
        assert_eq!(
            errant.iter().map(Gtid::to_string).collect::<Vec<_>>(),
            ["0-10-23", "0-12-24"]
        );
    }
}
