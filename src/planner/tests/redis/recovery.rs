//! Restart from the AOF, or takeover.

use quorate_model::Moment;
use quorate_model::redis::{Observation, Step};
use quorate_planner::redis::{AofExtent, RestartGrace, examine};

use crate::scene::{Scene, address, id};

fn extent(observed_offset: u64, covered_offset: u64) -> AofExtent {
    AofExtent {
        replication_id: "history 0".to_owned(),
        observed_offset,
        covered_offset,
        has_unobserved: covered_offset > observed_offset,
    }
}

#[test]
fn a_restart_needs_a_known_gap_and_an_aof_that_covers_every_replica() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    // The replica is at 1000.
    for (seen, covered, saved) in [
        (1000, 1000, None),
        (1001, 1001, Some(1)),
        (5000, 999, None),
        (900, 5000, None),
        (900, 9_001_000, Some(9_000_000)),
    ] {
        assert_eq!(extent(seen, covered).recoverable(&id(1), &scene.observations), saved);
    }
    scene.follows(5, 1);
    scene.view(5, |view| view.replication.offset = 3000);
    assert_eq!(extent(5000, 2000).recoverable(&id(1), &scene.observations), None);
    scene.each(|view| view.replication.replication_id = "another".to_owned());
    assert_eq!(extent(5000, 5000).recoverable(&id(1), &scene.observations), None);
}

#[test]
fn an_aof_is_expendable_only_on_proof() {
    let mut scene = Scene::healthy();
    assert_eq!(extent(1, 1).is_ahead_of(&id(4), &scene.observations), None);
    scene.view(4, |view| {
        view.replication.previous_history = Some(("history 0".to_owned(), 1000));
    });
    for (seen, covered, ahead) in [
        (1000, 1000, Some(false)),
        (900, 1001, Some(true)),
        (900, 950, None),
        (1001, 900, None),
    ] {
        assert_eq!(extent(seen, covered).is_ahead_of(&id(4), &scene.observations), ahead);
    }
}

#[test]
fn supervisors_delay_only_a_takeover_that_may_lose_writes() {
    let lost_host = Observation::Unreachable { why: String::new() };
    for (master, gap, stalled, seconds) in [
        (Observation::ConnectionRefused, 0, false, 0),
        (Observation::ConnectionRefused, 0, true, 2),
        (Observation::ConnectionRefused, 9, false, 5),
        (lost_host, 9, true, 0),
    ] {
        let (mut scene, mut grace) = (Scene::healthy(), RestartGrace::default());
        if stalled {
            grace.apply(&mut [(address(4), Observation::Unresponsive)].into(), Moment::ZERO);
        }
        scene.kill(1);
        scene.observations.insert(address(1), master);
        scene.view(4, |view| view.replication.behind_bytes = Some(gap));
        let first = (0..10).find(|second| {
            let mut observations = scene.observations.clone();
            grace.apply(&mut observations, Moment::from_micros(second * 1_000_000));
            examine(&observations)
                .steps()
                .any(|step| matches!(step, Step::TakeOver { .. }))
        });
        assert_eq!(first, Some(seconds));
    }
}
