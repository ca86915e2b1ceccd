//! Maintains the set of admitted routers, which must confirm each epoch.
//!
//! Rule: a router is committed before agents admit it, and removed only after the primary has stopped admitting it.
//! Above `routers_named_max`, any router is admitted. Invariant: the read fence covers every router that may have a
//! connection (I9 in docs/protocol.md).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Admission, Phase, Progress};
use quorate_model::{Change, RouterId};

use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::view::View;

/// The time since the router last reported, or since this supervisor became the leader.
fn silence(view: &View<'_>, router: &RouterId) -> Duration {
    let at = view
        .seen
        .routers
        .get(router)
        .map_or(view.seen.leader_since, |seen| seen.at);
    view.now.since(at)
}

fn named_max(view: &View<'_>) -> usize {
    usize::try_from(view.policy().routers_named_max).unwrap_or(usize::MAX)
}

/// The reporting routers; none if there are more than `limit`.
fn present(view: &View<'_>, limit: usize) -> Option<BTreeSet<RouterId>> {
    let timeout = view.policy().router_patience;
    let known = view.seen.routers.keys();
    let mut present = known.filter(|router| silence(view, router) <= timeout);
    let listed: BTreeSet<RouterId> = present.by_ref().take(limit).cloned().collect();
    present.next().is_none().then_some(listed)
}

/// The routers that agents should admit: the committed ones, without those that have been silent for too long.
pub(crate) fn wanted(view: &View<'_>) -> Admission {
    let timeout = view.policy().router_patience;
    match &view.state.routers {
        Admission::Named(agreed) => {
            let stay = agreed.iter().filter(|router| silence(view, router) <= timeout);
            Admission::Named(stay.cloned().collect())
        }
        // A new leader has not received a report from every router yet.
        Admission::Any if view.now.since(view.seen.leader_since) <= timeout => Admission::Any,
        Admission::Any => {
            // Half the limit, as hysteresis: otherwise each router that comes or goes could cost a commit again.
            present(view, named_max(view) / 2).map_or(Admission::Any, Admission::Named)
        }
    }
}

/// Admits new routers, and removes silent ones once the primary's agent no longer admits them.
pub(crate) fn adjust(view: &View<'_>, draft: &mut Draft) {
    let agreed = &view.state.routers;
    if let Admission::Named(names) = agreed {
        let limit = named_max(view);
        let all = present(view, limit).map(|present| names | &present);
        let Some(all) = all.filter(|all| all.len() <= limit) else {
            draft.because("routers", Reason::TooManyRouters(limit));
            draft.change(Change::RoutersAdmitted {
                routers: Admission::Any,
            });
            return;
        };
        if all != *names {
            let new = Admission::Named(&all - names);
            draft.because("routers", Reason::NewRouters(&new));
            draft.change(Change::RoutersAdmitted {
                routers: Admission::Named(all),
            });
            return;
        }
    }
    let fewer = wanted(view);
    if fewer == *agreed {
        return;
    }
    let what = Action::RouterRemoval(&fewer);
    let admitted = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Open)
        .and_then(|primary| view.fresh(primary))
        .filter(|report| matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch()))
        .map(|report| &report.admitted);
    match admitted {
        Some(admitted) if admitted.is_subset_of(&fewer) => {
            draft.because("routers", Reason::RoutersRemoved(&fewer));
            draft.change(Change::RoutersAdmitted { routers: fewer });
        }
        Some(_) => draft.hold(what, Wait::RoutersNoLongerAdmitted, None),
        None => draft.hold(what, Wait::ServingPrimary, None),
    }
}
