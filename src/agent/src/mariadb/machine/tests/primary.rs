use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::mariadb::{Progress, ProxyState, ServerFacts, ServerState, StuckCode, Task};

use super::rig::{Rig, promote, set};
use crate::mariadb::machine::{BinlogRecovery, DurableState, Effect, Event, Probe, StepResult};

fn freeze() -> Task {
    Task::Freeze {
        limit: Duration::from_millis(500),
    }
}

#[test]
fn promotion_drains_arms_admits_replicas_and_writes_the_epoch_row_in_that_order() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.observation.received = set("0-2-9");
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.log.clear();
    rig.order(2, promote("0-2-9"));
    assert_eq!(
        rig.steps(),
        ["StopReceiving", "DrainRelayLog", "ArmSemiSync", "WriteEpoch"]
    );
    let at = |wanted: &dyn Fn(&Effect) -> bool| rig.log.iter().position(wanted).unwrap();
    let led = at(&|effect| matches!(effect, Effect::Persist(durable) if durable.last_primary_epoch == Epoch(2)));
    let arm = at(&|effect| matches!(effect, Effect::Step { step, .. } if format!("{step:?}") == "ArmSemiSync"));
    let proxy =
        at(&|effect| matches!(effect, Effect::ProxyPolicy(it) if it.state == ProxyState::Replicas { epoch: Epoch(2) }));
    let row =
        at(&|effect| matches!(effect, Effect::Step { step, .. } if format!("{step:?}").starts_with("WriteEpoch")));
    assert!(arm < proxy && proxy < row && led < row);
    assert!(matches!(rig.report.progress, Progress::Ready { epoch: Epoch(2), .. }));
    assert_eq!(rig.proxy.ack_set.len(), 2);
}

#[test]
fn a_node_that_lacks_required_transactions_is_not_promoted() {
    let mut rig = Rig::booted();
    rig.order(2, promote("0-2-9"));
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("0-2-9")));
}

#[test]
fn a_primary_is_never_demoted_by_sql() {
    for task in [
        Task::Revoke,
        Task::Follow {
            source: "m2".into(),
            source_door: "m2:1".into(),
            source_local_position: set(""),
            source_min_position: set(""),
        },
    ] {
        let mut rig = Rig::serving(1);
        rig.log.clear();
        rig.order(2, task);
        rig.tick(5000);
        assert_eq!(rig.steps()[..3], ["KILL", "START", "Salvage"]);
        assert_eq!(rig.report.fenced, Epoch(2));
    }
}

#[test]
fn the_fence_is_confirmed_only_when_the_server_is_reaped() {
    let mut rig = Rig::serving(1);
    let effects = rig.machine.handle(
        rig.now,
        Event::Order(quorate_model::mariadb::Order {
            epoch: Epoch(2),
            index: 99,
            unprotected: false,
            keep_binlog_until: None,
            task: Task::Revoke,
        }),
    );
    let Some(Effect::Persist(durable)) = effects.iter().find(|effect| matches!(effect, Effect::Persist(_))) else {
        panic!("no promise in {effects:?}");
    };
    assert!(
        matches!(&effects[0], Effect::ProxyPolicy(proxy) if proxy.state == ProxyState::Closed),
        "clients are disconnected first"
    );
    let effects = rig.machine.handle(rig.now, Event::Persisted(*durable));
    let why = "its epoch as the primary was over";
    assert!(effects.contains(&Effect::Kill { boot: 1, why }));
    let report = super::rig::reports(&effects).pop().unwrap();
    assert_eq!((report.promised, report.fenced), (Epoch(2), Epoch(1)));
    let effects = rig.machine.handle(
        rig.now,
        Event::ServerExited {
            boot: 1,
            exit: "killed by signal 9".into(),
        },
    );
    let report = super::rig::reports(&effects).pop().unwrap();
    assert_eq!(report.fenced, Epoch(2));
    assert!(matches!(report.server, ServerState::Down { .. }));
}

#[test]
fn a_restarted_server_does_not_resume_its_epoch() {
    let mut rig = Rig::serving(1);
    rig.died(1, "killed by signal 9");
    assert!(matches!(&rig.report.server, ServerState::Down { exit: Some(_) }));
    rig.tick(5000);
    assert!(
        matches!(&rig.report.server, ServerState::Running { .. }),
        "booted behind the gate after a while"
    );
    rig.serve(1, &["m2"]);
    assert!(matches!(rig.report.progress, Progress::Stuck { .. }));
    rig.promote(1);
    assert!(
        matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("new epoch") && why.code == StuckCode::NotPromoted)
    );
    assert_eq!(rig.proxy.state, ProxyState::Closed);
    rig.promote(2);
    assert!(matches!(rig.report.progress, Progress::Ready { epoch: Epoch(2), .. }));
}

/// Its successor is elected meanwhile, and only then is it known how much of the binlog other nodes have.
#[test]
fn a_former_primary_waits_briefly_for_its_binlog_truncation_point() {
    let start = |rig: &Rig| {
        rig.log.iter().rev().find_map(|effect| match effect {
            Effect::Start { boot: 2, binlog } => Some(binlog.clone()),
            _ => None,
        })
    };
    let killed = || {
        let mut rig = Rig::serving(1);
        rig.observation.binlog_pos = set("0-1-107");
        rig.died(1, "killed by signal 9");
        rig.order(2, Task::Revoke);
        assert_eq!(start(&rig), None);
        rig
    };
    for (received, binlog) in [
        ("0-1-107", BinlogRecovery::Kept),
        ("0-1-105", BinlogRecovery::KeptUpTo(set("0-1-105"))),
    ] {
        let mut rig = killed();
        rig.order_as(2, Task::Revoke, |order| order.keep_binlog_until = Some(set(received)));
        assert_eq!(start(&rig), Some(binlog));
        assert_eq!(rig.report.final_binlog, Some(set(received)), "its end from now on");
    }
    let mut rig = killed();
    rig.tick(4000);
    assert_eq!(start(&rig), None, "this may be the only copy");
    rig.tick(1000);
    assert_eq!(start(&rig), Some(BinlogRecovery::Truncated), "no order gave a position");
}

/// Otherwise the tail would count as received by other nodes from then on, and the node would diverge.
#[test]
fn a_failed_start_is_repeated_with_the_same_truncation() {
    let mut rig = Rig::serving(1);
    rig.observation.binlog_pos = set("0-1-107");
    rig.died(1, "killed by signal 9");
    let revoke_with_position =
        |rig: &mut Rig| rig.order_as(2, Task::Revoke, |order| order.keep_binlog_until = Some(set("0-1-105")));
    rig.hold_start = true;
    revoke_with_position(&mut rig);
    rig.died(2, "exit code 1");
    revoke_with_position(&mut rig);
    rig.tick(1000);
    let again = rig.log.iter().find_map(|effect| match effect {
        Effect::Start { boot: 3, binlog } => Some(binlog.clone()),
        _ => None,
    });
    assert_eq!(again, Some(BinlogRecovery::KeptUpTo(set("0-1-105"))));
}

#[test]
fn serve_without_promotion_is_refused() {
    let mut rig = Rig::booted();
    rig.serve(1, &["m2"]);
    rig.lease(1, 1500);
    assert!(matches!(rig.report.progress, Progress::Stuck { .. }));
    assert_eq!(rig.proxy.state, ProxyState::Closed);
}

#[test]
fn a_freeze_keeps_replicas_and_disconnects_clients() {
    let mut rig = Rig::serving(1);
    rig.observation.binlog_pos = set("0-1-77");
    rig.order(2, freeze());
    assert_eq!(rig.proxy.state, ProxyState::Replicas { epoch: Epoch(1) });
    assert_eq!(
        rig.report.progress,
        Progress::Frozen {
            epoch: Epoch(2),
            position: set("0-1-77")
        }
    );
    rig.lease(1, 1500);
    rig.tick(100);
    assert_eq!(
        rig.proxy.state,
        ProxyState::Replicas { epoch: Epoch(1) },
        "the promise bars the old epoch"
    );
}

#[test]
fn an_aborted_handover_thaws_and_opens_under_the_new_epoch() {
    let mut rig = Rig::serving(1);
    rig.order(2, freeze());
    rig.log.clear();
    rig.promote(2);
    assert_eq!(rig.steps(), ["Unfreeze", "WriteEpoch"]);
    assert!(matches!(rig.report.progress, Progress::Ready { epoch: Epoch(2), .. }));
    rig.serve(2, &["m2"]);
    rig.lease(2, 1500);
    assert_eq!(rig.proxy.state, ProxyState::Open { epoch: Epoch(2) });
}

#[test]
fn a_freeze_that_times_out_is_abandoned_and_reported() {
    let mut rig = Rig::serving(1);
    rig.hold_steps.push("Freeze");
    rig.order(2, freeze());
    rig.tick(500);
    let id = rig.log.iter().find_map(|effect| match effect {
        Effect::CancelStep { id } => Some(*id),
        _ => None,
    });
    rig.event(Event::StepDone {
        id: id.unwrap(),
        result: StepResult::Failed("given up".into()),
    });
    for _ in 0..2 {
        assert!(
            matches!(rig.report.progress, Progress::Busy { .. }),
            "not before the server was observed"
        );
        rig.event(Event::Observed {
            boot: 1,
            observation: rig.observation.clone(),
        });
    }
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("500 ms")));
    rig.promote(2);
    assert!(matches!(rig.report.progress, Progress::Ready { epoch: Epoch(2), .. }));
}

/// If semi-sync is disabled manually, writes must not continue without a second copy until an operator notices.
#[test]
fn manually_disabled_semi_sync_is_enabled_again() {
    let mut rig = Rig::serving(1);
    rig.log.clear();
    rig.observation.semi_sync_primary_on = false;
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.observation.semi_sync_primary_on = true;
    rig.tick(2000);
    assert_eq!(rig.steps(), ["SetProtection"]);
}

/// Otherwise every client write is refused while Quorate's own writes succeed, so no fault is reported.
#[test]
fn a_primary_manually_set_read_only_is_made_writable_again() {
    let mut rig = Rig::serving(1);
    rig.log.clear();
    let observation = |read_only| Event::Observed {
        boot: 1,
        observation: ServerFacts {
            read_only,
            semi_sync_primary_on: true,
            ..rig.observation.clone()
        },
    };
    let (locked, free) = (observation(true), observation(false));
    rig.event(locked.clone());
    rig.event(free);
    rig.event(locked.clone());
    assert!(rig.steps().is_empty(), "one observation may predate the unlocking");
    rig.event(locked);
    assert_eq!(rig.steps(), ["AllowWrites"]);
}

#[test]
fn only_a_dead_primary_reports_the_final_position_of_its_epoch() {
    let mut rig = Rig::serving(1);
    rig.observation.binlog_pos = set("0-1-9");
    rig.died(1, "killed by signal 9");
    assert_eq!(rig.report.final_binlog, Some(set("0-1-9")));
    rig.observation.binlog_pos = set("0-1-8");
    rig.tick(5000);
    rig.died(2, "killed by signal 9");
    assert_eq!(rig.report.final_binlog, Some(set("0-1-9")), "truncated since");
    rig.follow(2, "m2");
    assert_eq!(rig.report.final_binlog, None);
    rig.died(3, "killed by signal 9");
    assert_eq!(rig.report.final_binlog, None, "a replica's end proves nothing");
}

#[test]
fn an_aborted_handover_needs_the_position_required_by_the_new_epoch() {
    let mut rig = Rig::serving(1);
    rig.observation.binlog_pos = set("0-1-77");
    rig.observation.applied = set("0-1-77");
    rig.order(2, freeze());
    rig.order(2, promote("0-1-78"));
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("0-1-78")));
    rig.order(2, promote("0-1-77"));
    assert!(matches!(rig.report.progress, Progress::Ready { .. }));
}

#[test]
fn failed_starts_are_retried_with_backoff() {
    let mut rig = Rig::booted();
    rig.died(1, "killed by signal 9");
    rig.log.clear();
    rig.hold_start = true;
    rig.order(1, Task::Revoke);
    for boot in 2..20 {
        rig.died(boot, "left with code 1");
        rig.tick(1000);
    }
    let starts = rig.steps().len();
    assert!((4..8).contains(&starts), "{starts} starts");
    assert!(matches!(&rig.report.progress, Progress::Stuck { why, .. } if why.contains("left with code 1")));
}

#[test]
fn a_member_that_leaves_is_reported_until_the_server_was_observed_after_the_cut() {
    let mut rig = Rig::serving(1);
    rig.serve(1, &["m2"]);
    assert!(!rig.proxy.ack_set.contains(&"m3".into()));
    assert!(rig.report.accepts_acks_from.contains(&"m3".into()));
    for still in [true, false] {
        rig.event(Event::Observed {
            boot: 1,
            observation: rig.observation.clone(),
        });
        rig.tick(100);
        assert_eq!(rig.report.accepts_acks_from.contains(&"m3".into()), still);
    }
}

#[test]
fn a_role_that_was_begun_before_a_restart_of_the_agent_is_not_continued() {
    let mut rig = Rig::with(DurableState {
        promised: Epoch(3),
        last_primary_epoch: Epoch(3),
        boot: 5,
        failsafe: None,
    });
    rig.tick(1);
    assert_eq!(rig.report.boot_nonce, 6);
    rig.promote(3);
    assert!(matches!(rig.report.progress, Progress::Stuck { .. }));
}

/// If the epoch row's acknowledgement is lost with its connection, only another row can release it (simulation seed
/// 147).
#[test]
fn a_commit_that_hangs_alone_is_followed_by_another_row() {
    let mut rig = Rig::booted();
    rig.hold_steps.push("WriteEpoch");
    rig.promote(1);
    let boot = rig.machine.durable().boot;
    rig.observation.binlog_pos = set("0-1-1");
    rig.observation.waiting_commits = 1;
    let mut nudges = Vec::new();
    for _ in 0..100 {
        rig.tick(100);
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot, observation });
        let requested = rig.log.drain(..).filter_map(|effect| match effect {
            Effect::Probe(Probe::Nudge { number, .. }) => Some(number),
            _ => None,
        });
        nudges.extend(requested);
    }
    assert_eq!(nudges, [2, 3, 4, 5, 6], "each on its own row, ever more rarely");
    rig.observation.waiting_commits = 0;
    let observation = rig.observation.clone();
    rig.event(Event::Observed { boot, observation });
    rig.tick(10_000);
    assert!(
        !rig.log
            .iter()
            .any(|effect| matches!(effect, Effect::Probe(Probe::Nudge { .. })))
    );
}

/// Replicas acknowledge the local domain and ignore it, so such a write succeeds and exists nowhere else.
#[test]
fn a_primary_that_logs_in_the_local_domain_is_killed_with_a_reason() {
    let mut rig = Rig::booted();
    rig.observation.local_position = set("1000000000-1-3");
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.promote(1);
    rig.serve(1, &["m2", "m3"]);
    rig.log.clear();
    let mut observe_local = |local: &str| {
        rig.observation.local_position = set(local);
        let observation = rig.observation.clone();
        rig.event(Event::Observed { boot: 1, observation });
        (rig.steps(), rig.report.findings.clone())
    };
    // Logged before the promotion, and an observation from before that.
    for old in ["1000000000-1-3", "1000000000-1-2"] {
        assert_eq!(observe_local(old), (vec![], vec![]));
    }
    let (steps, findings) = observe_local("1000000000-1-4");
    assert_eq!(steps, ["KILL"]);
    assert_eq!(findings[0].code.as_str(), "primary.local_write");
}

/// An epoch row that is written without waiting for an acknowledgement proves nothing.
#[test]
fn an_unprotected_primary_that_is_reelected_protects_commits_before_its_epoch_row() {
    let mut rig = Rig::serving(1);
    rig.log.clear();
    let serve = Task::Serve {
        ack_set: std::collections::BTreeSet::new(),
        routers: [].into(),
    };
    rig.index += 1;
    let index = rig.index;
    rig.event(Event::Order(quorate_model::mariadb::Order {
        epoch: Epoch(1),
        index,
        unprotected: true,
        keep_binlog_until: None,
        task: serve,
    }));
    assert_eq!(rig.steps(), ["SetProtection"]);
    rig.log.clear();
    rig.order(2, freeze());
    rig.order(3, promote(""));
    assert_eq!(rig.steps(), ["Freeze", "Unfreeze", "SetProtection", "WriteEpoch"]);
}

/// An epoch row that no replica can acknowledge would otherwise block every other step.
#[test]
fn a_primary_that_waits_for_its_epoch_row_opens_unprotected_once_that_is_committed() {
    let mut rig = Rig::booted();
    rig.hold_steps.push("WriteEpoch");
    rig.promote(1);
    assert_eq!(rig.steps().last().map(String::as_str), Some("WriteEpoch"));
    rig.log.clear();
    rig.order_as(1, promote("0-1-0"), |order| order.unprotected = true);
    let cancelled = rig.log.iter().find_map(|effect| match effect {
        Effect::CancelStep { id } => Some(*id),
        _ => None,
    });
    rig.hold_steps.clear();
    rig.event(Event::StepDone {
        id: cancelled.unwrap(),
        result: StepResult::Failed("given up".into()),
    });
    assert_eq!(rig.steps(), ["SetProtection", "WriteEpoch"]);
    assert!(
        matches!(rig.report.progress, Progress::Ready { .. }),
        "{:?}",
        rig.report
    );
}

/// While the disk hangs, the operator must not be warned of an unknown acknowledger or advised to disable semi-sync.
#[test]
fn a_deposed_primary_that_still_runs_raises_no_false_alarm() {
    let mut rig = Rig::serving(1);
    (rig.observation.semi_sync_primary_on, rig.observation.semi_sync_clients) = (true, 2);
    rig.event(Event::Observed {
        boot: 1,
        observation: rig.observation.clone(),
    });
    rig.event(Event::Findings(vec![quorate_model::Finding {
        code: "variable.read_only".to_owned().into(),
        severity: quorate_model::Severity::Critical,
        problem: String::new(),
        lost_guarantee: String::new(),
        remedy: String::new(),
    }]));
    let alarms = |rig: &Rig| {
        rig.report
            .findings
            .iter()
            .filter(|it| !it.code.as_str().starts_with("disk"))
            .count()
    };
    rig.tick(1100);
    assert_eq!(alarms(&rig), 2, "{:?}", rig.report.findings);
    rig.hold_persist = true;
    rig.order(2, Task::Revoke);
    rig.tick(200);
    assert_eq!(alarms(&rig), 0, "{:?}", rig.report.findings);
}
