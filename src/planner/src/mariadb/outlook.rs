//! Predicts whether writes continue after the loss of the nodes on one host.
//!
//! Inputs: the state, the observations and the lost nodes. Rule: a lost primary is replaced as the failover forecast
//! says when the other lost nodes do not report. A surviving primary needs a replica that receives its writes.

use std::collections::BTreeSet;

use quorate_model::mariadb::{Observations, State};
use quorate_model::{Moment, NodeId};

use super::forecast::forecast;
use super::stream::is_receiving_events;
use super::view::ClusterView;

/// What a cluster would do without some of its nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outlook {
    /// The primary stays, and so does a member of its ack set.
    Unaffected,
    /// The primary stays, but the supervisors must first let another replica acknowledge its writes.
    ChangesAckSet,
    /// The primary stays, and the supervisors let it continue without a replica.
    Unprotected,
    /// The supervisors promote this node.
    FailsOver(NodeId),
    /// The primary stays, but no replica could acknowledge its writes.
    NoAcknowledger,
    /// No node could be promoted, with the planner's explanation.
    NoSuccessor(String),
}

/// The outlook without the `lost` nodes; none while the cluster has no primary.
#[must_use]
pub fn outlook(state: &State, observed: &Observations, now: Moment, lost: &BTreeSet<NodeId>) -> Option<Outlook> {
    let (view, primary) = (ClusterView::new(state, observed, now)?, state.primary.as_ref()?);
    if !lost.contains(primary) {
        return Some(with_primary(&view, lost));
    }
    if lost.len() == 1 {
        return Some(without_primary(&view));
    }
    let mut rest = observed.clone();
    rest.agents.retain(|node, _| node == primary || !lost.contains(node));
    Some(without_primary(&ClusterView::new(state, &rest, now)?))
}

fn without_primary(view: &ClusterView<'_>) -> Outlook {
    let forecast = forecast(view);
    match forecast.successor {
        Some(node) => Outlook::FailsOver(node.clone()),
        None => Outlook::NoSuccessor(forecast.note.to_string()),
    }
}

fn with_primary(view: &ClusterView<'_>, lost: &BTreeSet<NodeId>) -> Outlook {
    let receives = |node: &&NodeId| is_receiving_events(view, node) && view.stall(node).is_none();
    let remaining = Vec::from_iter(view.non_primaries().filter(|it| !lost.contains(it)).filter(receives));
    if lost.is_empty() || remaining.iter().any(|node| view.state.ack_set.contains_key(*node)) {
        Outlook::Unaffected
    } else if !remaining.is_empty() {
        Outlook::ChangesAckSet
    } else if view.allows_unprotected() {
        Outlook::Unprotected
    } else {
        Outlook::NoAcknowledger
    }
}
