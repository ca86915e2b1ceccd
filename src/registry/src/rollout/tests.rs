//! Scripted rollouts.

use quorate_model::UnixMillis;

use super::progress::{EXPIRY_MS, PODS_MAX};
use super::{Cause, Failure, Outcome, Pool, Report, RolloutError, Trial, TrialResult, Waiting};

pub(super) struct Site {
    pub(super) pool: Pool,
    pub(super) now: UnixMillis,
}

pub(super) fn ready() -> Report {
    Report {
        triton_up: true,
        ready: true,
        can_drain: true,
        ..Report::default()
    }
}

pub(super) fn failed(cause: Cause) -> Outcome {
    Outcome::Failed(Failure::new(cause, ""))
}

impl Site {
    /// Pods `a` and `b` serve version 1 of `m`.
    pub(super) fn idle(report: &Report) -> Self {
        let mut site = Self {
            pool: Pool::default(),
            now: UnixMillis(1_000_000),
        };
        site.pool.models.entry("m".to_owned()).or_default().stable = Some(1);
        site.send("a", report.clone());
        site.send("b", report.clone());
        site
    }

    /// The same, and version 2 has just been deployed.
    fn new() -> Self {
        let mut site = Self::idle(&ready());
        site.pool.deploy("m", 2, site.now).unwrap();
        site
    }

    /// The same, with the turn at `a`.
    fn started() -> (Self, Trial) {
        let mut site = Self::new();
        assert_eq!(site.send("b", ready()), None, "`a` may have died before the rollout");
        let trial = site.send("a", ready()).unwrap();
        (site, trial)
    }

    /// Takes one second.
    pub(super) fn send(&mut self, pod: &str, report: Report) -> Option<Trial> {
        self.pool.report(pod, report, self.now).unwrap();
        self.now.0 += 1000;
        self.pool.orders(pod).trial
    }

    pub(super) fn finish(&mut self, pod: &str, trial: &Trial, outcome: Outcome) -> Option<Trial> {
        let trial = Some(TrialResult {
            rollout: trial.rollout,
            outcome,
        });
        self.send(pod, Report { trial, ..ready() })
    }

    pub(super) fn ordered(&self) -> [u64; 2] {
        ["a", "b"].map(|pod| self.pool.orders(pod).models["m"].unwrap())
    }

    pub(super) fn cause(&self) -> Option<Cause> {
        Some(self.pool.models["m"].failed.as_ref()?.failure.cause)
    }
}

#[test]
fn pods_take_turns_and_a_rollback_deploys_the_previous_version() {
    let (mut site, trial) = Site::started();
    assert_eq!(site.send("b", ready()), None);
    site.finish("a", &trial, Outcome::Passed);
    assert_eq!(site.ordered(), [2, 1]);
    assert_eq!(site.send("b", ready()).unwrap(), trial);
    site.finish("b", &trial, Outcome::Passed);
    assert_eq!(site.ordered(), [2, 2]);
    assert_eq!(site.pool.versions_in_use("m"), [1, 2].into());
    assert_eq!(site.pool.rollback("m", site.now).unwrap()[0].version, 1);
}

#[test]
fn a_crash_after_passing_cancels_the_next_pods_trial() {
    let (mut site, trial) = Site::started();
    site.finish("a", &trial, Outcome::Passed);
    site.send("b", ready()).unwrap();
    site.finish("a", &trial, failed(Cause::Crash));
    assert!(site.send("b", ready()).unwrap().cancelled);
    site.finish("b", &trial, Outcome::Passed);
    assert_eq!((site.ordered(), site.cause()), ([1, 1], Some(Cause::Crash)));
}

#[test]
fn the_only_ready_pod_waits_but_an_unready_pod_can_get_a_fix() {
    let mut site = Site::new();
    assert_eq!(site.send("b", Report::default()), None);
    assert_eq!(site.send("a", ready()), None);
    assert_eq!(
        site.pool.waiting("m", site.now),
        Some(Waiting::OnlyReadyPod("a".to_owned()))
    );
    assert!(
        site.send(
            "a",
            Report {
                ready: false,
                ..ready()
            }
        )
        .is_some()
    );
}

#[test]
fn a_pod_lost_in_its_trial_ends_the_rollout_but_a_registry_outage_does_not() {
    let (mut site, trial) = Site::started();
    site.now.0 += 100 * EXPIRY_MS;
    site.send("b", ready());
    assert_eq!(site.send("a", ready()), Some(trial));
    for _ in 0..EXPIRY_MS / 1000 {
        assert_eq!(site.cause(), None);
        assert_eq!(site.send("b", ready()), None);
    }
    assert_eq!(site.cause(), Some(Cause::PodLost));
}

#[test]
fn a_cancelled_trial_blocks_other_models_until_it_has_ended() {
    let (mut site, trial) = Site::started();
    site.pool.deploy("another", 1, site.now).unwrap();
    assert_eq!(
        site.pool.waiting("another", site.now),
        Some(Waiting::Queued("m".to_owned()))
    );
    site.pool.rollback("m", site.now).unwrap();
    site.send("a", ready());
    assert_eq!(site.send("b", ready()), None);
    assert_eq!(
        site.finish("a", &trial, failed(Cause::Cancelled)).unwrap().model,
        "another"
    );
}

#[test]
fn a_result_from_before_a_database_restore_does_not_pass_another_version() {
    let (mut site, trial) = Site::started();
    site.pool = Pool::default();
    site.pool.deploy("m", 3, site.now).unwrap();
    assert_eq!(site.finish("a", &trial, Outcome::Passed).unwrap().version, 3);
    assert!(site.pool.orders("b").models.is_empty());
}

#[test]
fn repeated_and_refused_requests_change_nothing() {
    let Site { mut pool, now } = Site::new();
    let before = pool.clone();
    assert_eq!(pool.deploy("m", 2, now), Ok(Vec::new()));
    assert!(matches!(
        pool.deploy("m", 3, now),
        Err(RolloutError::InProgress { version: 2, .. })
    ));
    assert!(matches!(
        pool.rollback("unknown", now),
        Err(RolloutError::NoPrevious(_))
    ));
    assert_eq!(pool, before);
}

#[test]
fn an_idle_pool_skips_unchanged_reports_and_is_bounded() {
    let (mut pool, later) = (Pool::default(), UnixMillis(1000));
    for pod in 0..PODS_MAX {
        pool.report(&pod.to_string(), ready(), UnixMillis(0)).unwrap();
    }
    let before = pool.clone();
    pool.report("0", ready(), later).unwrap();
    assert_eq!(
        pool.report("new", ready(), later),
        Err(RolloutError::TooManyPods(PODS_MAX))
    );
    assert_eq!(pool, before);
}

#[test]
fn a_rollback_needs_no_second_pod_and_interrupts_another_rollout_which_then_resumes() {
    let (mut site, interrupted) = Site::started();
    let bad = site.pool.models.entry("bad".to_owned()).or_default();
    (bad.stable, bad.previous) = (Some(2), Some(1));
    site.send("b", Report::default());
    site.pool.rollback("bad", site.now).unwrap();
    assert!(site.send("a", ready()).unwrap().cancelled);
    let rollback = site.finish("a", &interrupted, failed(Cause::Cancelled)).unwrap();
    assert_eq!(site.finish("a", &rollback, Outcome::Passed), None);
    let bad = &site.pool.models["bad"];
    assert_eq!((bad.stable, &bad.rejected), (Some(1), &[2].into()));
    assert_eq!(site.send("b", ready()).unwrap().versions(), interrupted.versions());
}

#[test]
fn a_group_is_refused_while_a_syncer_of_an_earlier_release_reports() {
    let (mut site, group) = (Site::new(), [("x".to_owned(), 1), ("y".to_owned(), 1)].into());
    site.send(
        "b",
        Report {
            can_drain: false,
            ..ready()
        },
    );
    assert_eq!(
        site.pool.deploy_together(&group, None, site.now),
        Err(RolloutError::CannotDrain("b".to_owned()))
    );
}

#[test]
fn a_rollback_survives_one_triton_that_goes_down_but_not_two() {
    for (second, stable) in [(Outcome::Passed, 1), (failed(Cause::Crash), 2)] {
        let mut site = Site::new();
        let model = site.pool.models.get_mut("m").unwrap();
        (model.stable, model.previous, model.rollout) = (Some(2), Some(1), None);
        site.pool.rollback("m", site.now).unwrap();
        let trial = site.send("a", ready()).unwrap();
        assert_eq!(site.send("a", Report::default()), None);
        assert_eq!(site.finish("a", &trial, failed(Cause::Crash)), None);
        assert_eq!(site.send("b", ready()).unwrap(), trial);
        site.finish("b", &trial, second);
        assert_eq!(site.ordered(), [stable; 2]);
    }
}
