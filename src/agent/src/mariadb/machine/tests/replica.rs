use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{IoThread, Progress, ProxyState, ReplicationError, ServerState, StuckCode, Task};

use super::rig::{Rig, set};
use crate::mariadb::machine::{Effect, Event, StepResult};

#[test]
fn a_replica_applies_what_it_received_before_it_attaches() {
    let mut rig = Rig::booted();
    rig.observation.received = set("0-2-9");
    rig.observation.applied = set("0-2-5");
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.log.clear();
    rig.follow(3, "m2");
    assert_eq!(rig.steps(), ["Salvage", "Attach"]);
    assert_eq!(rig.proxy.state, ProxyState::ReadOnly { epoch: Epoch(3) });
    assert_eq!(rig.relay.as_ref().unwrap().address, "m2:1");
}

#[test]
fn revoke_cuts_the_relay_then_stops_then_reports() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    rig.order(2, Task::Revoke);
    let cut = rig
        .log
        .iter()
        .position(|effect| *effect == Effect::Relay(None))
        .unwrap();
    let stop = rig
        .log
        .iter()
        .position(|effect| matches!(effect, Effect::Step { .. }))
        .unwrap();
    assert!(cut < stop);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
    assert_eq!(rig.report.fenced, Epoch(2));
    assert_eq!(rig.proxy.state, ProxyState::Closed);
}

#[test]
fn an_io_thread_that_is_reconnecting_does_not_count_as_stopped() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.hold_steps.push("StopReceiving");
    rig.order(2, Task::Revoke);
    let mut observation = rig.observation.clone();
    observation.io_thread = IoThread::Connecting;
    let id = rig.log.iter().rev().find_map(|effect| match effect {
        Effect::Step { id, .. } => Some(*id),
        _ => None,
    });
    rig.event(Event::StepDone {
        id: id.unwrap(),
        result: StepResult::Done(observation),
    });
    assert!(matches!(rig.report.progress, Progress::Stuck { .. }));
    rig.hold_steps.clear();
    rig.tick(250);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
}

#[test]
fn a_position_read_before_the_cut_does_not_lower_the_one_read_after() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.observation.received = set("0-2-50");
    let early = {
        let mut observation = rig.observation.clone();
        observation.received = set("0-2-40");
        observation
    };
    rig.order(2, Task::Revoke);
    rig.event(Event::Observed {
        boot: 1,
        observation: early,
    });
    rig.tick(100);
    let ServerState::Running { facts, .. } = &rig.report.server else {
        panic!("not running")
    };
    assert_eq!(facts.received, set("0-2-50"));
}

#[test]
fn a_server_that_does_not_stop_receiving_is_killed_and_salvaged() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.hold_steps.push("StopReceiving");
    rig.order(2, Task::Revoke);
    rig.log.clear();
    rig.tick(1999);
    assert!(rig.steps().is_empty());
    rig.tick(1);
    assert_eq!(rig.steps(), ["KILL", "START", "Salvage"]);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
    assert!(rig.report.vouch);
}

#[test]
fn a_replica_does_not_vouch_until_it_salvaged() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.hold_steps.push("Salvage");
    rig.died(1, "killed by signal 11");
    rig.order(2, Task::Revoke);
    assert!(matches!(rig.report.server, ServerState::Running { .. }));
    assert!(!rig.report.vouch && matches!(rig.report.progress, Progress::Busy { .. }));
}

#[test]
fn a_new_epoch_of_the_same_primary_attaches_again() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    rig.follow(2, "m2");
    assert_eq!(rig.steps(), ["StopReceiving", "Attach"]);
    assert_eq!(rig.relay.as_ref().unwrap().epoch, Epoch(2));
}

#[test]
fn stopped_replication_is_restarted_but_never_over_a_backlog() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    rig.tick(1000);
    rig.observation.io_thread = IoThread::No;
    rig.observation.replication_error = Some(replication_error("lost"));
    rig.observation.received = set("0-2-9");
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("lost")));
    rig.tick(5000);
    assert!(rig.steps().is_empty(), "{:?}", rig.steps());
    rig.observation.applied = set("0-2-9");
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.tick(2500);
    assert_eq!(rig.steps(), ["StopReceiving", "Attach"]);
}

/// A replica that is killed during a DDL statement can have it in its binlog but not in its position, which stops the
/// applier.
#[test]
fn a_replica_that_gets_a_transaction_twice_is_salvaged_once() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    for (boot, restarts) in [(1, true), (2, false)] {
        rig.tick(1000);
        rig.observation.applier_running = false;
        rig.observation.replication_error =
            Some(ReplicationError::new(1950, "An attempt was made to binlog GTID 0-2-4"));
        (rig.observation.applied, rig.observation.received) = (set("0-2-4"), set("0-2-9"));
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot, observation });
        assert_eq!(rig.steps().contains(&"KILL".to_owned()), restarts, "{:?}", rig.steps());
        rig.log.clear();
    }
}

/// If both replicas' appliers have failed permanently when the primary restarts, one must still acknowledge its epoch
/// row.
#[test]
fn a_replica_that_cannot_apply_its_relay_log_fetches_it_again() {
    let attached = |received: &str| {
        let mut rig = Rig::booted();
        rig.observation.received = set(received);
        rig.observation.applied = set("0-1-40");
        rig.observation.applier_running = false;
        rig.observation.apply_failure = Some(ReplicationError::new(1146, "Table 'a.b' doesn't exist"));
        rig.hold_steps = vec!["Salvage", "DrainRelayLog"];
        rig.event(Event::Observed {
            boot: 1,
            observation: rig.observation.clone(),
        });
        rig.log.clear();
        rig.follow(2, "m2");
        rig.steps()
    };
    assert_eq!(attached("0-1-50"), ["Attach"]);
    assert!(
        !attached("0-1-51").contains(&"Attach".to_owned()),
        "no other node may have it"
    );
}

/// Otherwise the supervisors would rebuild a healthy node.
#[test]
fn an_applier_left_stopped_resumes_automatically() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    let stopped = |rig: &mut Rig| {
        rig.tick(1000);
        rig.observation.applier_running = false;
        (rig.observation.applied, rig.observation.received) = (set("0-2-4"), set("0-2-9"));
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot: 1, observation });
    };
    stopped(&mut rig);
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("START SLAVE there")));
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.code == StuckCode::ApplierStopped));
    rig.tick(590_000);
    assert!(rig.steps().is_empty(), "{:?}", rig.steps());
    rig.tick(10_000);
    stopped(&mut rig);
    assert_eq!(rig.steps()[..2], ["StopReceiving", "Salvage"], "{:?}", rig.steps());
}

/// The primary dies after the applier was stopped manually. This node may have the only copy of the last writes, so the
/// failover needs it to apply them.
#[test]
fn a_manually_stopped_applier_resumes_when_the_primary_is_gone() {
    let stopped_at = |rig: &mut Rig, received: &str| {
        rig.observation.applier_running = false;
        (rig.observation.applied, rig.observation.received) = (set("0-2-4"), set(received));
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot: 1, observation });
    };
    for promoted in [false, true] {
        let mut rig = Rig::booted();
        rig.follow(1, "m2");
        rig.log.clear();
        stopped_at(&mut rig, "0-2-9");
        assert!(rig.steps().is_empty(), "a manual stop holds while there is a primary");
        if promoted {
            rig.promote(2);
        } else {
            rig.order(2, Task::Revoke);
        }
        assert_eq!(rig.steps()[..2], ["StopReceiving", "Salvage"], "{:?}", rig.steps());
    }
    // Relay logs that cannot be replayed are not read all the time.
    let mut rig = Rig::booted();
    rig.order(2, Task::Revoke);
    rig.log.clear();
    for (after_ms, received, replays) in [(10, "0-2-9", 1), (10, "0-2-12", 1), (6000, "0-2-12", 2)] {
        rig.tick(after_ms);
        stopped_at(&mut rig, received);
        assert_eq!(rig.steps(), vec!["Salvage"; replays]);
    }
}

/// A busy replica's positions trigger reports before the stream is polled. If those showed a silent stream, it would
/// leave and rejoin the ack set many times a second.
#[test]
fn a_stream_is_not_silent_while_the_received_position_moves() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.event(Event::Stream(Some(rig.now)));
    for seq in 1..100 {
        rig.now = rig.now.after(Duration::from_millis(25));
        rig.observation.received = set(&format!("0-2-{seq}"));
        rig.observation.applied = rig.observation.received.clone();
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot: 1, observation });
        let silence = rig.report.source_silence.unwrap();
        assert!(silence <= Duration::from_millis(100), "{silence:?}");
    }
    let still = rig.observation.clone();
    for _ in 0..10 {
        rig.now = rig.now.after(Duration::from_millis(100));
        let observation = still.clone();
        rig.event(Event::Observed { boot: 1, observation });
    }
    let silence = rig.report.source_silence.unwrap();
    assert!(silence >= Duration::from_secs(1), "{silence:?}");
}

#[test]
fn a_revoked_replica_serves_routers_until_the_failover_proceeds() {
    let mut rig = Rig::booted();
    rig.order(1, Task::Revoke);
    rig.tick(1000);
    assert_eq!(rig.proxy.state, ProxyState::Closed, "it never replicated");
    rig.follow(1, "m2");
    rig.order(2, Task::Revoke);
    rig.tick(1000);
    assert_eq!(rig.proxy.state, ProxyState::ReadOnly { epoch: Epoch(2) });
    assert!(rig.proxy.routers_only && rig.relay.is_none());
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
    rig.log.clear();
    rig.follow(2, "m3");
    let first = rig
        .log
        .iter()
        .find(|effect| matches!(effect, Effect::ProxyPolicy(_) | Effect::Step { .. }));
    assert!(matches!(first, Some(Effect::ProxyPolicy(proxy)) if proxy.state == ProxyState::Closed));
}
