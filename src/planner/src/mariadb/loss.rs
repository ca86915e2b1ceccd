//! The precheck for declaring a node permanently lost. [`super::given_up`] has the resulting election proof.

use quorate_model::mariadb::{Observations, Phase, State};
use quorate_model::{Moment, NodeId};

use super::refused::Refused;
use super::remediation::{is_lost, keeps_its_directory, most_advanced};
use super::service;
use super::view::{View, facts};

/// The consequences of declaring a node lost now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The node that would become primary, once every other node reports or is declared lost too.
    pub leader: NodeId,
    /// The transactions that the lost node is known to have had and the new primary lacks. There may be more, received
    /// after its last report.
    pub known_lost: u64,
}

/// Estimates the loss if an operator declared `node` lost now. This is the dry run and the check before the commit.
///
/// # Errors
///
/// No data needs to be given up, or giving it up would not restore writes.
pub fn loss_precheck(state: &State, seen: &Observations, now: Moment, node: &NodeId) -> Result<Loss, Refused> {
    let refused = |why: String, hint: &str| Refused {
        why,
        hint: hint.to_owned(),
    };
    let view = View::new(state, seen, now).filter(|view| view.state.phase != Phase::Forming);
    // Declaring the first of two nodes lost begins an epoch, which is not reported as blocked for some seconds.
    let loss_in_progress = state.phase == Phase::Revoking && state.accepts_loss();
    let Some(view) = view.filter(|view| loss_in_progress || service::blocked(view).is_some()) else {
        let why = "writes continue, or a failover is in progress: no data needs to be given up".to_owned();
        return Err(refused(
            why,
            "omit `--accept-loss`, or wait: `quorate explain` shows what for",
        ));
    };
    let leads = |primary: &NodeId| view.state.phase == Phase::Open && view.fresh(primary).is_some();
    if let Some(primary) = state.primary.as_ref().filter(|primary| leads(primary)) {
        let hint = "`--unprotected` in place of `--accept-loss` lets it continue without replicas";
        return Err(refused(format!("{primary} is the primary and has all writes"), hint));
    }
    if !is_lost(&view, node) {
        let hint = "give up only nodes that are permanently lost; `quorate explain` names those that are waited for";
        return Err(refused(format!("{node} is reachable, and its data is intact"), hint));
    }
    if keeps_its_directory(&view, node) {
        let hint = format!("`quorate rebuild {node} --cancel` starts its server again, so that its data counts");
        return Err(refused(
            format!("{node} is reachable with its old data directory"),
            &hint,
        ));
    }
    let leader = most_advanced(&view).ok_or_else(|| {
        let why = "no reachable node can become primary".to_owned();
        refused(why, "start the machine or the agent of a node that has its data")
    })?;
    let received = |node: &NodeId| view.report(node).and_then(facts).map(|facts| &facts.received);
    let known_lost = received(leader).zip(received(node));
    Ok(Loss {
        leader: leader.clone(),
        known_lost: known_lost.map_or(0, |(ours, theirs)| ours.missing(theirs)),
    })
}
