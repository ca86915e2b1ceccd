//! The precheck for declaring a node permanently lost. [`super::accepted_loss`] has the resulting election proof.

use quorate_model::mariadb::{GtidSet, Observations, Phase, State};
use quorate_model::{Moment, NodeId};

use super::explain::Refusal;
use super::refused::Refused;
use super::remediation::{has_cancellable_rebuild, is_lost, most_advanced};
use super::rewound::watermark;
use super::service;
use super::view::{ClusterView, server_facts};

/// The consequences of declaring a node lost now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The node that would become primary, once every other node reports or is declared lost too.
    pub next_primary: NodeId,
    /// The transactions that the lost node is known to have had and the new primary lacks. There may be more, received
    /// after its last report.
    pub known_lost: u64,
}

/// Estimates the loss if an operator declared `node` lost now. This is the dry run and the check before the commit.
///
/// # Errors
///
/// No data needs to be given up, or giving it up would not restore writes.
pub fn loss_precheck(state: &State, observed: &Observations, now: Moment, node: &NodeId) -> Result<Loss, Refused> {
    let view = ClusterView::new(state, observed, now).filter(|view| view.state.phase != Phase::Forming);
    // Declaring the first of two nodes lost begins an epoch, which is not reported as blocked for some seconds.
    let loss_in_progress = state.phase == Phase::Revoking && state.accepts_loss();
    let Some(view) = view.filter(|view| loss_in_progress || service::blocked(view).is_some()) else {
        return Err(Refusal::NoLossToAccept.into());
    };
    let is_serving = |primary: &NodeId| view.state.phase == Phase::Open && view.fresh_report(primary).is_some();
    if let Some(primary) = state.primary.as_ref().filter(|primary| is_serving(primary)) {
        return Err(Refusal::PrimaryHasAllWrites(primary).into());
    }
    // A node is *lost* if it is silent or down, has another data directory than the committed one, or does not vouch.
    if !is_lost(&view, node) {
        return Err(Refusal::NodeNotLost(node).into());
    }
    if has_cancellable_rebuild(&view, node) {
        return Err(Refusal::OldDirectoryIntact(node).into());
    }
    let next_primary = most_advanced(&view).ok_or(Refusal::NoReachableCandidate)?;
    let received = |node: &NodeId| view.report(node).and_then(server_facts).map(|facts| &facts.received);
    // A rewound node once had more than it reports.
    let highest = view.report(node).and_then(|report| watermark(&view, report));
    let had = received(node).into_iter().flat_map(GtidSet::iter);
    let had: GtidSet = had.chain(highest.map(|watermark| watermark.gtid)).collect();
    Ok(Loss {
        next_primary: next_primary.clone(),
        known_lost: received(next_primary).map_or(0, |received| received.missing_count(&had)),
    })
}
