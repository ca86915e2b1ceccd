//! Whether a suspicion ends the term: pause, flap budget and the prospect of a successor.

use std::time::Duration;

use quorate_model::{Change, Moment};

use super::draft::Draft;
use super::forecast;
use super::returned::returned;
use super::suspect::Suspicion;
use super::view::View;

/// Over the flap budget an outage must last for so long before it is answered: a stall that ends by itself costs no further
/// switch, and a real one is still over within a few seconds.
const FLAPPING_WAIT: Duration = Duration::from_secs(3);
/// It is longer than the longest silence that is a reason without the budget, by this.
const FLAPPING_MORE: Duration = Duration::from_secs(1);

/// Begins the next epoch, or says why not yet.
pub(crate) fn begin(view: &View<'_>, suspicion: Suspicion, draft: &mut Draft) {
    let seen: Vec<String> = suspicion
        .evidence
        .iter()
        .map(|evidence| format!("{}: {}", evidence.source, evidence.fact))
        .collect();
    let what = format!(
        "epoch {} ({}; {})",
        view.epoch().next(),
        suspicion.cause,
        seen.join("; ")
    );
    if view.state.paused.is_some() {
        match returned(view) {
            Ok(evidence) if suspicion.proven => {
                draft.because("cluster", "paused, but the primary has recovered: it reopens");
                draft.change(Change::Begin {
                    epoch: view.epoch().next(),
                    cause: suspicion.cause,
                    evidence: suspicion.evidence.into_iter().chain(evidence).collect(),
                });
            }
            Ok(_) => draft.hold(what, "resume: the cluster is paused", None),
            Err(why) => draft.hold(what, format!("resume: the cluster is paused; {why}"), None),
        }
        return;
    }
    if !suspicion.proven {
        if let Some((why, until)) = flapping(view, &suspicion) {
            draft.hold(what, why, Some(until));
            return;
        }
        if let Some(why) = forecast::dead_end(view).filter(|_| !view.state.accepts_loss()) {
            draft.hold(what, format!("a successor: {why}"), None);
            return;
        }
    }
    let about = view
        .state
        .primary
        .as_ref()
        .map_or("cluster", |primary| primary.as_str());
    draft.because(about, format!("{}: {}", suspicion.cause, seen.join("; ")));
    draft.change(Change::Begin {
        epoch: view.epoch().next(),
        cause: suspicion.cause,
        evidence: suspicion.evidence,
    });
}

/// Over budget: what a failover waits for, and until when. What speaks for it is looked at anew each time, so whatever ends
/// before then ends the suspicion too.
fn flapping(view: &View<'_>, suspicion: &Suspicion) -> Option<(String, Moment)> {
    let (recent, budget) = (view.seen.recent_suspicions, view.policy().flap_budget);
    if recent < budget {
        return None;
    }
    let wait = FLAPPING_WAIT.max(view.policy().silence_cap.saturating_add(FLAPPING_MORE));
    let until = suspicion.since.after(wait);
    (view.now < until).then(|| {
        let why = format!(
            "the fault to persist (flap budget: {recent} failovers without a confirmed crash in ten minutes, limit \
             {budget})"
        );
        (why, until)
    })
}
