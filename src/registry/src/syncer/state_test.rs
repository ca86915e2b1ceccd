//! The syncer's decisions. `rollout::simulation` runs them together with the registry's.

use std::time::Duration;

use quorate_model::{Moment, UnixMillis};

use super::state::{Action, ModelVersion, State};
use crate::rollout::{Cause, Failure, Orders, Outcome, Pool, Strategy, Trial};
use crate::triton::{Index, ModelState};

const NOW: Moment = Moment::ZERO;
const ROLLOUT: u64 = 77;

fn version(number: u64) -> ModelVersion {
    ModelVersion::new("m", number)
}

fn index(models: &[(&str, u64)]) -> Option<Index> {
    let loaded = |version| ModelState {
        serving: Some(version),
        is_changing: false,
    };
    Some(
        models
            .iter()
            .map(|(name, version)| ((*name).to_owned(), loaded(*version)))
            .collect(),
    )
}

fn orders(stable: u64, candidate: Option<u64>) -> Orders {
    Orders {
        models: [("m".to_owned(), Some(stable))].into(),
        trial: candidate.map(|version| Trial {
            rollout: ROLLOUT,
            model: "m".to_owned(),
            version,
            cancelled: false,
            with: [].into(),
            strategy: Strategy::Overlap,
        }),
        ..Orders::default()
    }
}

/// Serves version 1 of `m`.
fn serving(candidate: Option<u64>) -> State {
    let mut state = State::default();
    state.receive(orders(1, candidate));
    state.stored = state.needed().collect();
    state.observe(index(&[("m", 1)]));
    state
}

#[test]
fn a_restarted_triton_gets_the_stored_version_while_the_ordered_one_cannot_be_downloaded() {
    let mut state = serving(None);
    state.receive(orders(2, None));
    assert_eq!((state.next_action(NOW), state.readiness()), (None, Ok(())));
    state = State::new(state.saved, state.stored);
    state.observe(index(&[]));
    assert!(state.readiness().is_err());
    assert_eq!(state.next_action(NOW), Some(Action::Load(version(1))));
    assert_eq!(state.next_download(NOW), Some(version(2)));
}

#[test]
fn a_new_pod_is_not_ready_before_its_first_orders() {
    let mut state = State::default();
    state.observe(index(&[]));
    assert!(state.readiness().is_err() && !state.can_prune());
    state.receive(Orders::default());
    assert_eq!(state.readiness(), Ok(()));
}

#[test]
fn an_empty_registry_unloads_nothing_but_leftover_candidates() {
    let mut state = serving(None);
    state.receive(Orders::default());
    state.observe(index(&[("m", 1), ("unmanaged", 1)]));
    assert_eq!(state.next_action(NOW), None);
    let leftover = state.candidate_name(ROLLOUT);
    state.observe(index(&[("m", 1), (leftover.as_str(), 2)]));
    assert_eq!(state.next_action(NOW), Some(Action::Remove(leftover)));
}

#[test]
fn a_passed_version_is_served_without_confirmation_until_triton_crashes() {
    let mut state = serving(Some(2));
    state.observe(index(&[("m", 2)]));
    state.finish_trial(ROLLOUT, Outcome::Passed);
    assert_eq!(state.next_action(NOW), None);
    state.observe(index(&[]));
    assert_eq!(state.next_action(NOW), Some(Action::Load(version(1))));
    assert_ne!(state.report().trial.unwrap().outcome, Outcome::Passed);
}

#[test]
fn an_interrupted_trial_needs_new_orders_and_starts_at_most_three_times() {
    let mut state = serving(Some(2));
    for _ in 0..3 {
        state = State::new(state.saved, state.stored);
        state.observe(index(&[("m", 1)]));
        assert_eq!(state.next_action(NOW), None);
        state.receive(orders(1, Some(2)));
        assert!(matches!(state.next_action(NOW), Some(Action::RunTrial(_))));
        state.start_trial(ROLLOUT);
    }
    assert!(matches!(state.next_action(NOW), Some(Action::FailTrial(ROLLOUT, _))));
}

#[test]
fn failures_end_a_trial_but_the_ordered_version_is_retried() {
    let (mut state, failure) = (serving(Some(2)), Failure::new(Cause::Download, "disk full"));
    state.observe(index(&[]));
    for number in [1, 1, 2] {
        state.back_off(version(number), failure.clone(), NOW);
    }
    let after = |seconds| state.next_action(NOW.after(Duration::from_secs(seconds)));
    assert_eq!(state.report().errors["m"], failure);
    assert_eq!(after(1), Some(Action::FailTrial(ROLLOUT, failure)));
    assert_eq!(after(2), Some(Action::Load(version(1))));
}

#[test]
fn a_restored_registry_learns_the_numbers_that_are_no_longer_served() {
    let (mut state, mut pool, now) = (serving(None), Pool::default(), UnixMillis(1));
    let mut restored = pool.clone();
    pool.deploy("m", 9, now).unwrap();
    pool.rollback("m", now).unwrap();
    state.receive(pool.orders("a"));
    state.receive(restored.orders("a"));
    state = State::new(state.saved, state.stored);
    restored.report("a", state.report(), now).unwrap();
    assert_eq!(restored.highest_version("m"), 9);
    assert!(restored.versions_in_use("m").is_empty());
}

#[test]
fn a_load_that_displaces_an_ordered_model_fails_the_trial() {
    let mut state = serving(None);
    let before = state.serving();
    assert_eq!(state.check_still_served(&before), Ok(()));
    state.observe(index(&[("member", 2)]));
    assert_eq!(state.check_still_served(&before).unwrap_err().cause, Cause::Dependent);
    assert_eq!(
        state.check_still_served(&state.serving()),
        Ok(()),
        "it was missing already"
    );
}

#[test]
fn a_load_that_hangs_does_not_delay_the_repair_of_another_model() {
    let mut state = serving(None);
    state.receive(Orders {
        models: [("hangs".to_owned(), Some(1))].into(),
        ..Orders::default()
    });
    state.stored = state.needed().collect();
    state.running.push(state.next_action(NOW).unwrap());
    assert_eq!(state.next_action(NOW), None);
    state.broken.insert("m".to_owned());
    assert_eq!(state.next_action(NOW), Some(Action::Load(version(1))));
    assert!(state.report().serving.is_empty() && state.report().errors["m"].cause == Cause::Worker);
}
