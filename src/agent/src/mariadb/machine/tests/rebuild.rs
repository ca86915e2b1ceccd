use std::time::Duration;

use quorate_model::Incarnation;
use quorate_model::mariadb::{Progress, RebuildProgress, RebuildStep, ServerState, Task};

use super::rig::Rig;
use crate::mariadb::machine::{DurableState, Effect, Event, Identity, RebuildJob};

fn task(operation: &str, source: &str) -> Task {
    Task::Rebuild {
        operation: operation.into(),
        source: source.into(),
        source_door: format!("{source}:1"),
    }
}

fn job(operation: &str, source: &str) -> RebuildJob {
    RebuildJob {
        operation: operation.into(),
        source: source.into(),
        source_address: format!("{source}:1"),
    }
}

fn placed(operation: &str) -> Event {
    Event::RebuildEnded {
        installed: Some(Identity {
            node: "m1".into(),
            incarnation: job(operation, "m2").incarnation(&"m1".into()),
            server_id: 77,
        }),
    }
}

fn requested(rig: &Rig) -> Vec<Option<RebuildJob>> {
    let requested = rig.log.iter().filter_map(|effect| match effect {
        Effect::Rebuild(job) => Some(job.clone()),
        _ => None,
    });
    requested.collect()
}

#[test]
fn the_server_stays_stopped_while_its_directory_is_rebuilt() {
    let mut rig = Rig::booted();
    rig.log.clear();
    rig.order(3, task("op", "m2"));
    let kill = rig.log.iter().position(|effect| matches!(effect, Effect::Kill { .. }));
    let work = rig
        .log
        .iter()
        .position(|effect| matches!(effect, Effect::Rebuild(Some(_))));
    assert!(kill.is_some() && kill < work, "{:?}", rig.log);
    rig.tick(60_000);
    assert!(matches!(rig.report.server, ServerState::Down { .. }));
    assert_eq!(rig.report.rebuild.as_ref().unwrap().step, RebuildStep::Waiting);
}

#[test]
fn a_new_directory_is_reported_and_its_server_started_behind_the_gate() {
    let mut rig = Rig::booted();
    rig.order(3, task("op", "m2"));
    rig.log.clear();
    rig.event(placed("op"));
    rig.tick(1);
    assert_eq!(rig.report.incarnation, Incarnation::new("m1-op"));
    assert_eq!(rig.report.server_id, 77);
    assert_eq!(rig.report.rebuild, None);
    assert!(rig.report.vouch, "{:?}", rig.report);
    assert_eq!(rig.steps(), ["START", "Salvage"]);
    // The supervisors have not seen the report yet.
    rig.order(3, task("op", "m2"));
    rig.order(4, task("op", "m3"));
    assert!(
        requested(&rig).iter().all(Option::is_none),
        "a finished rebuild is not repeated: {:?}",
        rig.log
    );
    assert!(matches!(rig.report.server, ServerState::Running { .. }));
}

#[test]
fn another_order_cancels_a_rebuild_and_waits_until_the_directory_is_unused() {
    let mut rig = Rig::booted();
    rig.order(3, task("op", "m2"));
    rig.log.clear();
    rig.order(4, Task::Revoke);
    rig.tick(10_000);
    assert_eq!(requested(&rig), [None]);
    assert!(rig.steps().is_empty(), "a rename may be under way: {:?}", rig.steps());
    rig.event(Event::RebuildEnded { installed: None });
    rig.tick(1);
    assert_eq!(rig.report.incarnation, Incarnation::new("i1"));
    assert!(
        matches!(rig.report.progress, Progress::Revoked { .. }),
        "{:?}",
        rig.report
    );
}

#[test]
fn a_directory_installed_before_the_rebuild_was_cancelled_is_used() {
    let mut rig = Rig::booted();
    rig.order(3, task("op", "m2"));
    rig.order(4, Task::Revoke);
    rig.event(placed("op"));
    rig.tick(1);
    assert_eq!(rig.report.incarnation, Incarnation::new("m1-op"));
    assert!(
        matches!(rig.report.progress, Progress::Revoked { .. }),
        "{:?}",
        rig.report
    );
}

#[test]
fn another_source_and_a_later_epoch_continue_the_same_rebuild() {
    let mut rig = Rig::booted();
    rig.order(3, task("op", "m2"));
    rig.order(4, task("op", "m2"));
    assert_eq!(requested(&rig), [Some(job("op", "m2"))], "a new epoch changes nothing");
    rig.order(4, task("op", "m3"));
    assert_eq!(requested(&rig).last(), Some(&Some(job("op", "m3"))));
    // The end of the work for m2 is not the end of the rebuild.
    rig.event(Event::RebuildEnded { installed: None });
    rig.tick(10_000);
    assert!(matches!(rig.report.server, ServerState::Down { .. }));
}

#[test]
fn a_waiting_rebuild_reports_the_reason() {
    let mut rig = Rig::booted();
    rig.order(3, task("op", "m2"));
    let progress = RebuildProgress {
        operation: "op".into(),
        source: "m2".into(),
        step: RebuildStep::Waiting,
        copied: 0,
        total: 5,
        elapsed: Duration::ZERO,
        error: Some("no room".to_owned()),
    };
    rig.event(Event::RebuildProgressed(progress.clone()));
    assert_eq!(rig.report.rebuild, Some(progress));
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.text == "no room"));
}

#[test]
fn a_server_that_cannot_start_is_still_rebuilt() {
    let mut rig = Rig::with(DurableState::default());
    rig.hold_start = true;
    rig.tick(1);
    rig.order(3, task("op", "m2"));
    assert_eq!(requested(&rig), [Some(job("op", "m2"))]);
}
