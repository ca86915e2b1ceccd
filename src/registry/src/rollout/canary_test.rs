//! Scripted canaries.

use super::tests::{Site, failed, ready};
use super::{CanaryChange, Cause, Event, Outcome, Policy, Report, RolloutError, TrialResult, Versions, Waiting};

const TEN_PERCENT: Policy = Policy {
    canary: Some(10),
    accept_errors: false,
};

fn serving(version: u64) -> Report {
    Report {
        can_compare: true,
        serving: [("m".to_owned(), version)].into(),
        ..ready()
    }
}

impl Site {
    fn request(&mut self, version: u64, policy: Policy) -> Result<Vec<Event>, RolloutError> {
        let versions = Versions::from([("m".to_owned(), version)]);
        self.pool.deploy_with_policy(&versions, None, policy, self.now)
    }

    /// Pod `a` is the canary of version 2. Also returns the rollout's id.
    fn with_canary() -> (Self, u64) {
        let mut site = Self::idle(&serving(1));
        site.request(2, TEN_PERCENT).unwrap();
        site.send("b", serving(1));
        let rollout = site.send("a", serving(1)).unwrap().rollout;
        let outcome = Outcome::Passed;
        let trial = Some(TrialResult { rollout, outcome });
        site.send("a", Report { trial, ..serving(2) });
        (site, rollout)
    }

    /// Both pods report. Returns what happened to the canary.
    fn round(&mut self, other: &Report) -> Vec<CanaryChange> {
        self.now.0 += 1000;
        let reports = [("a", serving(2)), ("b", other.clone())];
        let events = reports.map(|(pod, report)| self.pool.report(pod, report, self.now).unwrap());
        events.iter().flatten().filter_map(|event| event.canary).collect()
    }
}

#[test]
fn a_canary_waits_for_its_promotion_also_in_a_restarted_registry() {
    let (mut site, _) = Site::with_canary();
    site.pool = serde_json::from_value(serde_json::to_value(&site.pool).unwrap()).unwrap();
    assert!((0..100).all(|_| site.round(&serving(1)).is_empty()));
    assert_eq!(site.ordered(), [2, 1]);
    let waiting = Waiting::Promotion("a".to_owned(), 10);
    assert_eq!(site.pool.waiting("m", site.now), Some(waiting));
    for version in [2, 3] {
        let refusal = site.request(version, Policy::default()).unwrap_err();
        assert_eq!(refusal, RolloutError::HasCanary("m".to_owned()));
    }
    site.pool.promote("m").unwrap();
    let trial = site.send("b", serving(1)).unwrap();
    site.finish("b", &trial, Outcome::Passed);
    assert_eq!(site.pool.models["m"].stable, Some(2));
    assert_eq!(
        site.pool.promote("m").unwrap_err(),
        RolloutError::NoCanary("m".to_owned())
    );
}

#[test]
fn a_canary_blocks_no_other_model_and_is_ended_by_its_pod() {
    let (mut site, rollout) = Site::with_canary();
    site.pool.deploy("another", 1, site.now).unwrap();
    site.round(&serving(1));
    let turns = [site.send("a", serving(2)), site.send("b", serving(1))];
    assert_eq!(turns.iter().flatten().count(), 1);
    let outcome = failed(Cause::ErrorRate);
    let mut report = serving(2);
    report.rejections = vec![TrialResult { rollout, outcome }];
    site.send("a", report);
    assert_eq!((site.ordered(), site.cause()), ([1, 1], Some(Cause::ErrorRate)));
}

#[test]
fn the_loss_of_the_other_pod_is_an_event_and_no_promotion() {
    let (mut site, _) = Site::with_canary();
    let mut down = serving(1);
    down.triton_up = false;
    assert_eq!(site.round(&down), [CanaryChange::Alone]);
    for _ in 0..100 {
        site.send("a", serving(2));
    }
    assert_eq!(site.pool.models["m"].stable, Some(1));
    assert_eq!(site.round(&serving(1)), [CanaryChange::Share(10)]);
    assert_eq!(site.ordered(), [2, 1]);
}

#[test]
fn a_canary_needs_a_peer_and_syncers_of_this_release() {
    let mut site = Site::idle(&ready());
    let refusal = site.request(2, TEN_PERCENT).unwrap_err();
    assert_eq!(refusal, RolloutError::CannotCompare("a".to_owned()));
    let mut empty = serving(1);
    empty.serving.clear();
    site.send("a", serving(1));
    site.send("b", empty);
    assert_eq!(site.request(2, TEN_PERCENT).unwrap_err(), RolloutError::NoPeer);
}
