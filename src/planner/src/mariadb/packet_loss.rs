//! Switches over from a primary whose host loses packets, since every commit then waits for retransmissions.
//!
//! A lossy replica or one broken link needs no move: another member of the ack set acknowledges first. The switchover
//! passes the usual precheck, and none begins during a pause (I19 in docs/protocol.md).

use std::iter::once;
use std::time::Duration;

use quorate_model::mariadb::{Evidence, NetworkFault};
use quorate_model::{Cause, Change, NodeId};

use super::draft::Draft;
use super::explain::{Action, EpochFact, Reason, SwitchoverCause, Wait};
use super::switchover::precheck;
use super::view::ClusterView;

/// The minimum time since the previous switchover, whatever its cause and outcome.
const SWITCHOVER_INTERVAL: Duration = Duration::from_mins(5);

/// Begins a switchover if the primary's host loses packets to peers that reach each other.
pub(crate) fn switch_away(view: &ClusterView<'_>, draft: &mut Draft) {
    let faults = &view.observed.network_faults;
    let is_lossy = |node: &&NodeId| faults.get(*node) == Some(&NetworkFault::OwnHost);
    let has_begun = draft.changes.iter().any(|it| matches!(it, Change::Begin { .. }));
    let Some(primary) = view.state.primary.as_ref().filter(is_lossy).filter(|_| !has_begun) else {
        return;
    };
    let is_sound = |node: &&NodeId| {
        !faults.contains_key(*node)
            && view
                .report(node)
                .is_some_and(|it| !it.wants_handover && !it.links.is_empty())
    };
    let target = precheck(view, None).map(|best| {
        let eligible = view.non_primaries().filter(|node| precheck(view, Some(node)).is_ok());
        once(best).chain(eligible).find(is_sound)
    });
    let due = view.observed.last_switchover_at.map(|at| at.after(SWITCHOVER_INTERVAL));
    let what = Action::SwitchoverFromLossyHost(primary);
    match target {
        _ if view.state.paused.is_some() => draft.wait_for(what, Wait::Resume, None),
        _ if due.is_some_and(|due| view.now < due) => draft.wait_for(what, Wait::SwitchoverInterval, due),
        Err(refused) => draft.wait_for(what, Wait::SwitchoverPrecheck(refused), None),
        Ok(None) => draft.wait_for(what, Wait::ReplicaWithoutLoss, None),
        Ok(Some(target)) => {
            let fact = EpochFact::PrimaryLosesPackets(primary);
            draft.because(primary, Reason::HandsOver(fact, target));
            draft.change(Change::Begin {
                epoch: view.epoch().next(),
                cause: Cause::Switchover {
                    target: Some(target.clone()),
                    why: SwitchoverCause::PacketLoss(primary).into(),
                },
                evidence: vec![Evidence::new(primary, fact)],
            });
        }
    }
}
