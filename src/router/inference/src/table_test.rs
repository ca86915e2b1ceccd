//! Routing and ejection with two pods.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_api::inference::{Drain, DrainStage, SyncerStatus};
use quorate_model::Moment;

use crate::answer::ResponseClass;
use crate::call::{Call, Protocol, Sequence};
use crate::catalog::Model;
use crate::pod::{Health, Pod};
use crate::table::{Affinity, EJECT_TICKS, FORCED_EJECT_TICKS, NoPodReason, Table};

const NOW: Moment = Moment::ZERO;

pub(crate) fn address(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

pub(crate) fn table() -> Table<()> {
    let mut table = Table::new();
    for port in [1, 2] {
        let mut pod = Pod::new(address(port), ());
        pod.set_health(Health::Up { is_ready: true });
        pod.set_catalog([("m".to_owned(), Model::default())].into(), NOW);
        table.pods.insert(address(port), pod);
    }
    table
}

pub(crate) fn pod(table: &mut Table<()>, port: u16) -> &mut Pod<()> {
    table.pods.get_mut(&address(port)).unwrap()
}

pub(crate) fn infer() -> Call {
    Call::of_path(Protocol::Http, "/v2/models/m/infer")
}

pub(crate) fn step(id: u128, starts: bool, ends: bool) -> Call {
    Call {
        sequence: Some(Sequence { id, starts, ends }),
        ..infer()
    }
}

/// Runs a call to its end, and returns its pod's port.
fn send(table: &mut Table<()>, call: &Call) -> Result<u16, NoPodReason> {
    let choice = table.choose(call, Affinity::default(), &[])?;
    let (attempt_id, _) = table.begin(choice, call, &mut Affinity::default(), NOW).unwrap();
    table.end(choice.address, attempt_id, NOW);
    Ok(choice.address.port())
}

/// Begins a call on the first pod, and returns its attempt ID.
fn occupy(table: &mut Table<()>) -> u64 {
    let choice = table.choose(&infer(), Affinity::default(), &[address(2)]).unwrap();
    assert_eq!(choice.address, address(1));
    table.begin(choice, &infer(), &mut Affinity::default(), NOW).unwrap().0
}

fn drain(table: &mut Table<()>, port: u16, stage: DrainStage) {
    let drain = Some(Drain {
        id: 9,
        model: None,
        stage,
    });
    pod(table, port).syncer = Some(SyncerStatus {
        ready: true,
        drain,
        ..SyncerStatus::default()
    });
    pod(table, port).is_syncer_up = true;
}

#[test]
fn calls_go_to_the_least_busy_pod_that_has_the_model() {
    let mut table = table();
    let first = (0..1000).filter(|_| send(&mut table, &infer()) == Ok(1)).count();
    assert!((450..550).contains(&first), "{first}");
    occupy(&mut table);
    assert!((0..20).all(|_| send(&mut table, &infer()) == Ok(2)));
    pod(&mut table, 2).catalog.as_mut().unwrap().clear();
    assert_eq!(send(&mut table, &infer()), Ok(1));
}

#[test]
fn a_sequence_stays_on_its_pod_when_another_returns_and_fails_with_it() {
    let mut table = table();
    let absent = table.pods.remove(&address(2)).unwrap();
    assert!((1..20).all(|id| send(&mut table, &step(id, true, false)) == Ok(1)));
    table.pods.insert(address(2), absent);
    assert!((1..20).all(|id| send(&mut table, &step(id, false, false)) == Ok(1)));
    pod(&mut table, 1).set_health(Health::Down);
    assert_eq!(send(&mut table, &step(1, false, false)), Err(NoPodReason::SequenceLost));
    assert_eq!(send(&mut table, &step(1, true, false)), Ok(2));
}

#[test]
fn a_drain_of_the_last_pod_waits_for_sequences_then_holds_calls_while_its_syncer_is_up() {
    let mut table = table();
    table.pods.remove(&address(2));
    send(&mut table, &step(1, true, false)).unwrap();
    drain(&mut table, 1, DrainStage::Sequences);
    assert_eq!(table.drained(address(1)), None);
    let calls = [infer(), step(2, true, false), step(1, false, true)];
    assert_eq!(
        calls.map(|call| send(&mut table, &call)),
        [Ok(1), Err(NoPodReason::Draining), Ok(1)]
    );
    let attempt_id = occupy(&mut table);
    table.tick(NOW.after(Duration::from_secs(1)));
    assert_eq!(table.drained(address(1)), Some(9));

    drain(&mut table, 1, DrainStage::Calls);
    assert_eq!(
        (send(&mut table, &infer()), table.drained(address(1))),
        (Err(NoPodReason::Draining), None)
    );
    table.end(address(1), attempt_id, NOW);
    assert_eq!(table.drained(address(1)), Some(9));
    pod(&mut table, 1).is_syncer_up = false;
    assert_eq!(send(&mut table, &infer()), Ok(1));
}

#[test]
fn silence_ejects_a_pod_early_only_if_another_responds() {
    let (mut one, mut both) = (table(), table());
    let with_alternative = (1..1000).find(|_| {
        pod(&mut one, 2).record(&infer(), &ResponseClass::Unavailable, NOW);
        one.tick(NOW) == [address(1)]
    });
    assert_eq!(with_alternative, Some(EJECT_TICKS));
    assert_eq!((1..1000).find(|_| !both.tick(NOW).is_empty()), Some(FORCED_EJECT_TICKS));
}

#[test]
fn a_dead_worker_is_avoided_and_only_calls_queued_behind_its_last_batch_are_not_suspect() {
    let (mut table, dead) = (table(), ResponseClass::DeadWorker("m_0_0".to_owned()));
    let was_already_dead =
        [0, 10, 1000].map(|ms| pod(&mut table, 1).record(&infer(), &dead, NOW.after(Duration::from_millis(ms))));
    assert_eq!(was_already_dead, [false, false, true]);
    assert!((0..20).all(|_| send(&mut table, &infer()) == Ok(2)));
}

#[test]
fn a_retired_pod_serves_until_its_successor_is_up() {
    let mut table = table();
    pod(&mut table, 1).is_retired = true;
    assert!(table.can_remove(address(1)) && (0..20).all(|_| send(&mut table, &infer()) == Ok(2)));
    pod(&mut table, 2).set_health(Health::Down);
    assert!(!table.can_remove(address(1)) && send(&mut table, &infer()) == Ok(1));
}

#[test]
fn a_host_in_maintenance_finishes_its_sequences_and_serves_only_as_a_last_resort() {
    let mut table = table();
    for port in [1, 2] {
        pod(&mut table, port).syncer = Some(SyncerStatus {
            ready: true,
            host: Some(format!("gpu{port}")),
            ..SyncerStatus::default()
        });
    }
    let spared = send(&mut table, &step(7, true, false)).unwrap();
    let other = 3 - spared;
    table.in_maintenance.insert(format!("gpu{spared}"));
    for id in 10..30 {
        assert_eq!(send(&mut table, &infer()), Ok(other));
        assert_eq!(send(&mut table, &step(id, true, true)), Ok(other));
    }
    assert_eq!(send(&mut table, &step(7, false, true)), Ok(spared));
    pod(&mut table, other).set_health(Health::Down);
    assert_eq!(send(&mut table, &infer()), Ok(spared));
}
