//! Decides whether a suspected failure starts a new epoch.
//!
//! Rule: a proven death starts one at once. An unproven failure must also pass the flap budget, and needs a possible
//! successor unless an operator accepted data loss. Invariant: during a pause, an epoch begins only to reopen a
//! recovered primary (I19 in docs/protocol.md).

use std::time::Duration;

use quorate_model::{Change, Moment};

use super::draft::Draft;
use super::explain::{Action, Reason, Wait};
use super::forecast;
use super::recovered::check_recovered;
use super::suspect::Suspicion;
use super::view::ClusterView;

/// Once the flap budget is spent, an outage must last this long before a failover. A short stall then causes none, and
/// a real outage still ends within seconds.
const FLAPPING_WAIT: Duration = Duration::from_secs(3);
/// The wait also exceeds `silence_cap`, the policy's longest failure detection timeout, by at least this much.
const FLAPPING_MARGIN: Duration = Duration::from_secs(1);

/// Begins the next epoch, or records why it is deferred.
pub(crate) fn begin(view: &ClusterView<'_>, suspicion: Suspicion, draft: &mut Draft) {
    let (cause, observed) = (&suspicion.cause, suspicion.evidence.as_slice());
    let what = Action::NextEpoch {
        epoch: view.epoch().next(),
        cause,
        evidence: observed,
    };
    if view.state.paused.is_some() {
        match check_recovered(view) {
            Ok(evidence) if suspicion.proven => {
                draft.because("cluster", Reason::RecoveredInPause);
                draft.change(Change::Begin {
                    epoch: view.epoch().next(),
                    cause: suspicion.cause,
                    evidence: suspicion.evidence.into_iter().chain(evidence).collect(),
                });
            }
            Ok(_) => draft.wait_for(what, Wait::Resume, None),
            Err(why) => draft.wait_for(what, Wait::ResumeOrRecovery(why), None),
        }
        return;
    }
    if !suspicion.proven {
        if let Some((why, until)) = flap_delay(view, &suspicion) {
            draft.wait_for(what, why, Some(until));
            return;
        }
        if let Some(why) = forecast::no_successor_reason(view).filter(|_| !view.state.accepts_loss()) {
            draft.wait_for(what, Wait::Successor(why), None);
            return;
        }
    }
    let about = view
        .state
        .primary
        .as_ref()
        .map_or("cluster", |primary| primary.as_str());
    draft.because(about, Reason::Suspected(cause, observed));
    draft.change(Change::Begin {
        epoch: view.epoch().next(),
        cause: suspicion.cause,
        evidence: suspicion.evidence,
    });
}

/// The reason and deadline for deferring a failover beyond the flap budget. Each plan evaluates the suspicion again, so
/// a fault that clears earlier causes no failover.
fn flap_delay(view: &ClusterView<'_>, suspicion: &Suspicion) -> Option<(Wait<'static>, Moment)> {
    let (recent, budget) = (view.observed.recent_unproven_failovers, view.policy().flap_budget);
    if recent < budget {
        return None;
    }
    let wait = FLAPPING_WAIT.max(view.policy().silence_cap.saturating_add(FLAPPING_MARGIN));
    let until = suspicion.since.after(wait);
    (view.now < until).then_some((Wait::FlapBudget { recent, budget }, until))
}
