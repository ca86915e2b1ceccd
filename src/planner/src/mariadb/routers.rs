//! Maintains the set of admitted routers: those that agents accept connections from, and that must confirm each epoch.
//!
//! Rule: a router is committed before agents admit it. After the timeout `router_patience` without a report it is
//! removed, but only once the primary has stopped admitting it. Above `routers_named_max`, any router is admitted.
//! Invariant: the read fence covers every router that may have a connection (I9 in docs/protocol.md).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Admission, Phase, Progress};
use quorate_model::{Change, RouterId};

use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::view::ClusterView;

/// The time since the router last reported, or since this supervisor became the leader.
fn silence(view: &ClusterView<'_>, router: &RouterId) -> Duration {
    let at = view
        .observed
        .routers
        .get(router)
        .map_or(view.observed.leader_since, |observed| observed.at);
    view.now.since(at)
}

fn named_max(view: &ClusterView<'_>) -> usize {
    usize::try_from(view.policy().routers_named_max).unwrap_or(usize::MAX)
}

/// The reporting routers; none if there are more than `limit`.
fn reporting_routers(view: &ClusterView<'_>, limit: usize) -> Option<BTreeSet<RouterId>> {
    let timeout = view.policy().router_patience;
    let known = view.observed.routers.keys();
    let mut reporting_routers = known.filter(|router| silence(view, router) <= timeout);
    let listed: BTreeSet<RouterId> = reporting_routers.by_ref().take(limit).cloned().collect();
    reporting_routers.next().is_none().then_some(listed)
}

/// The routers that agents should admit: the committed ones, without those that have been silent for too long.
pub(crate) fn desired_admission(view: &ClusterView<'_>) -> Admission {
    let timeout = view.policy().router_patience;
    match &view.state.routers {
        Admission::Named(committed) => {
            let retained = committed.iter().filter(|router| silence(view, router) <= timeout);
            Admission::Named(retained.cloned().collect())
        }
        // A new leader has not received a report from every router yet.
        Admission::Any if view.now.since(view.observed.leader_since) <= timeout => Admission::Any,
        Admission::Any => {
            // Half the limit, as hysteresis: otherwise each router that comes or goes could cost a commit again.
            reporting_routers(view, named_max(view) / 2).map_or(Admission::Any, Admission::Named)
        }
    }
}

/// Admits new routers, and removes silent ones once the primary's agent no longer admits them.
pub(crate) fn adjust(view: &ClusterView<'_>, draft: &mut Draft) {
    let committed = &view.state.routers;
    if let Admission::Named(names) = committed {
        let limit = named_max(view);
        let all = reporting_routers(view, limit).map(|present| names | &present);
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
    let narrowed = desired_admission(view);
    if narrowed == *committed {
        return;
    }
    let what = Action::RouterRemoval(&narrowed);
    let admitted = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Open)
        .and_then(|primary| view.fresh_report(primary))
        .filter(|report| matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch()))
        .map(|report| &report.admitted);
    match admitted {
        Some(admitted) if admitted.is_subset_of(&narrowed) => {
            draft.because("routers", Reason::RoutersRemoved(&narrowed));
            draft.change(Change::RoutersAdmitted { routers: narrowed });
        }
        Some(_) => draft.wait_for(what, Wait::RoutersNoLongerAdmitted, None),
        None => draft.wait_for(what, Wait::ServingPrimary, None),
    }
}
