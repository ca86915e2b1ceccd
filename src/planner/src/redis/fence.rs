//! Decides whether a master that has lost its replicas may continue to accept writes.
//!
//! A master cannot distinguish a replica that died from one that replaced it, because both close the replication link.
//! Inputs: a poll of the whole cluster, since the other nodes can. Invariant: the master stays fenced while any
//! evidence suggests that it has been or is being replaced.

use quorate_model::redis::{FailureFlag, NodeId, Observation, Observations};

use super::cluster_view::ClusterView;

/// Whether at least half of the nodes are reachable, and none of them has replaced this master or is about to.
/// `observations` covers the whole cluster.
#[must_use]
pub fn may_write_alone(own: &NodeId, observations: &Observations) -> bool {
    let cluster = ClusterView::new(observations);
    let Some(line) = cluster.views.get(own).and_then(|view| view.own_line()) else {
        return false;
    };
    let mut others = cluster.views.values().filter_map(|view| view.own_line());
    let is_replaced = others.any(|other| {
        let claims = || line.slots.iter().any(|slot| other.slots.contains(slot));
        other.config_epoch > line.config_epoch && claims()
    });
    let is_considered_failed = cluster.majority_reports(own, |reported| {
        reported.failing != FailureFlag::No || (reported.slots.is_empty() && !line.slots.is_empty())
    });
    cluster.views.len() * 2 >= cluster.known_nodes().count()
        && !is_replaced
        && !is_considered_failed
        && !may_be_replaced(&cluster, own)
}

/// Whether an unresponsive replica may be in the middle of a takeover. Such a replica closes its link and syncs a file
/// before it announces anything, whereas a frozen replica keeps its link.
fn may_be_replaced(cluster: &ClusterView<'_>, own: &NodeId) -> bool {
    cluster.views.get(own).is_some_and(|view| {
        let replicas = view.nodes.values().filter(|it| it.master() == Some(own));
        let mut unresponsive = replicas.filter(|it| cluster.observation(&it.id) == Some(&Observation::Unresponsive));
        unresponsive.clone().count() > view.replication.unacknowledged_s.len()
            && unresponsive.any(|it| it.failing == FailureFlag::No)
    })
}
