//! Nodes that cannot recover by themselves are rebuilt from another node, one at a time.

use std::time::Duration;

use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{
    EmptyAckSet, NodeState, Phase, Progress, RebuildPolicy, RebuildProgress, RebuildStep, ServerState, Task,
};
use quorate_model::{Change, DiskSpace, Epoch, Finding, Incarnation, OperationId, Severity};
use quorate_planner::rebuild_precheck;

use super::scene::{PlanQueries, Scene, following, gated, incarnation, node, ready, revoked, serving, spec};

const MISSING_TABLE: &str = "Error 'Table 'app.t' doesn't exist' on query (error 1146)";
const PURGED: &str = "Got fatal error 1236 from master: the binlog was purged (error 1236)";

/// The applier of a replica has stopped at 0-1-90; it still receives and acknowledges.
fn stops(scene: &mut Scene, name: &str, error: &str) {
    scene.facts(name, |facts| {
        facts.applier_running = false;
        facts.replication_error = Some(replication_error(error));
        facts.applied = "0-1-90".parse().unwrap();
    });
}

fn stopped(names: &[&str], error: &str) -> Scene {
    let mut scene = Scene::open();
    for name in names {
        stops(&mut scene, name, error);
    }
    scene.advance(11_000);
    scene.refresh();
    scene
}

/// `m1` is the primary, and `m3` acknowledges. The rebuild of `m2` is committed, and it has left the ack set.
fn rebuilding() -> Scene {
    let mut scene = stopped(&["m2"], MISSING_TABLE);
    assert_eq!(scene.step().rebuilds(), Some("m2"));
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m3"]));
    scene
}

/// The agent reports a running copy.
fn copying(scene: &mut Scene, name: &str, source: &str) {
    let operation = scene.state.rebuilds[&node(name)].operation.clone();
    scene.update_report(name, |report| {
        report.server = ServerState::Down { exit: None };
        report.source_silence = None;
        report.vouch = false;
        report.progress = Progress::Busy {
            epoch: report.promised,
            activity: "copying".to_owned(),
        };
        report.rebuild = Some(RebuildProgress {
            operation,
            source: node(source),
            step: RebuildStep::Copying,
            copied: 1 << 30,
            total: 4 << 30,
            elapsed: Duration::from_secs(10),
            error: None,
        });
    });
}

/// Both agents report that they are stuck. If each rebuild waited for the other, the primary's next crash would be a
/// permanent outage.
#[test]
fn two_replicas_with_apply_errors_are_rebuilt_one_after_the_other() {
    let mut scene = stopped(&["m2", "m3"], MISSING_TABLE);
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| {
            report.progress = Progress::Stuck {
                epoch: Epoch(1),
                why: MISSING_TABLE.into(),
            };
        });
    }
    assert_eq!(scene.step().rebuilds(), Some("m2"));
    assert!(scene.plan().waits_for("the rebuild of m2 to end"));
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    assert_eq!(
        scene.step().ack_set(),
        Some(vec!["m3"]),
        "its relay logs hold everything"
    );
    assert!(matches!(scene.plan().task("m2"), Some(Task::Rebuild { source, .. }) if *source == node("m1")));
}

#[test]
fn a_replica_with_an_apply_error_leaves_the_ack_set_and_is_rebuilt() {
    let mut scene = Scene::open();
    stops(&mut scene, "m2", MISSING_TABLE);
    let plan = scene.plan();
    assert_eq!(plan.rebuilds(), None, "it may be a retry");
    let waiting = plan
        .held_back
        .iter()
        .find(|held| held.what.starts_with("rebuild of m2"));
    assert!(
        waiting.is_some_and(|held| held.until.is_some()),
        "{:#?}",
        plan.held_back
    );

    scene.advance(11_000);
    scene.refresh();
    let plan = scene.step();
    assert_eq!(plan.rebuilds(), Some("m2"));
    assert_eq!(plan.copies("m2"), None);

    let plan = scene.plan();
    assert_eq!(plan.copies("m2"), None, "its relay logs may be the only second copy");
    assert!(plan.waits_for("m1 to stop accepting acknowledgements from m2"));
    scene.receive(serving("m1", 1, "0-1-150", &["m3"]));
    assert!(scene.plan().waits_for("everything up to 0-1-150"));
    scene.receive(following("m3", 1, "m1", "0-1-150"));
    assert_eq!(scene.step().ack_set(), Some(vec!["m3"]));
    assert_eq!(
        scene.plan().copies("m2"),
        Some("m3"),
        "not from the primary while a replica can"
    );
}

#[test]
fn transient_errors_cause_no_rebuild_and_unknown_ones_only_after_a_long_wait() {
    for (error, grace_ms) in [
        ("Lock wait timeout exceeded (error 1205)", None),
        ("error reconnecting to master (error 2003)", None),
        ("The table is full (error 1114)", None),
        ("something new (error 4999)", Some(610_000)),
    ] {
        let mut scene = stopped(&["m2"], error);
        assert_eq!(scene.plan().rebuilds(), None, "{error}");
        scene.advance(grace_ms.unwrap_or(86_400_000));
        scene.refresh();
        assert_eq!(scene.plan().rebuilds().is_some(), grace_ms.is_some(), "{error}");
    }
}

#[test]
fn a_running_retry_does_not_reset_the_wait_and_progress_ends_it() {
    let mut scene = Scene::open();
    for _ in 0..5 {
        stops(&mut scene, "m2", MISSING_TABLE);
        scene.advance(2_000);
        scene.facts("m2", |facts| {
            (facts.applier_running, facts.replication_error) = (true, None);
        });
        scene.advance(400);
        scene.refresh();
    }
    assert_eq!(scene.plan().rebuilds(), None, "it may succeed just now");
    stops(&mut scene, "m2", MISSING_TABLE);
    assert_eq!(scene.plan().rebuilds(), Some("m2"));
    scene.facts("m2", |facts| {
        (facts.applier_running, facts.replication_error) = (true, None);
        facts.applied = "0-1-95".parse().unwrap();
    });
    scene.facts("m2", |facts| {
        (facts.applier_running, facts.replication_error) = (false, Some(replication_error(MISSING_TABLE)));
    });
    assert_eq!(
        scene.plan().rebuilds(),
        None,
        "it has advanced, so this is another fault"
    );
}

#[test]
fn two_stopped_replicas_are_rebuilt_one_after_the_other_the_first_from_the_primary() {
    let mut scene = stopped(&["m2", "m3"], MISSING_TABLE);
    let plan = scene.step();
    assert_eq!(plan.rebuilds(), Some("m2"));
    assert!(plan.waits_for("one at a time"), "{:#?}", plan.held_back);
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m3"]));
    let plan = scene.plan();
    assert_eq!(plan.copies("m2"), Some("m1"), "m3 is behind itself");
    assert_eq!(plan.rebuilds(), None);

    let mut made = following("m2", 1, "m1", "0-1-100");
    (made.incarnation, made.server_id) = (Incarnation::new("dir-new"), 12);
    scene.receive(made);
    scene.step();
    assert!(
        scene.state.rebuilds.is_empty(),
        "over once the new directory is registered"
    );
    scene.advance(2_000);
    scene.refresh();
    while let Some(change) = scene.plan().changes.first().cloned() {
        scene.commit(change);
    }
    assert_eq!(scene.state.ack_set.len(), 2, "m2 acknowledges again");
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]), "now m3 may leave");
    assert_eq!(scene.plan().copies("m3"), Some("m2"));
}

/// Epoch 2 is open on `m2`; `m3` follows; `m1` has returned with errant transactions.
fn diverged() -> Scene {
    let mut scene = Scene::elected();
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    scene.router("r1", 2);
    scene.step();
    scene.receive(serving("m2", 2, "0-2-120", &["m3"]));
    scene.receive(following("m3", 2, "m2", "0-2-120"));
    scene.receive(revoked("m1", 2, "0-1-104"));
    scene
}

#[test]
fn a_diverged_node_is_rebuilt_at_once() {
    let mut scene = diverged();
    assert_eq!(scene.step().rebuilds(), Some("m1"));
    assert_eq!(scene.plan().copies("m1"), Some("m3"));
}

#[test]
fn no_automatic_rebuild_in_a_pause_or_under_a_manual_policy() {
    let mut scene = diverged();
    scene.policy(|policy| policy.rebuild = RebuildPolicy::Manual);
    let plan = scene.plan();
    assert_eq!(plan.rebuilds(), None);
    assert!(plan.waits_for("`quorate rebuild m1`"));
    let mut scene = diverged();
    scene.commit(Change::Paused {
        why: "x".to_owned(),
        until: None,
    });
    assert_eq!(scene.plan().rebuilds(), None);
    scene.commit(Change::Resumed { why: "x".to_owned() });
    scene.step();
    scene.commit(Change::Paused {
        why: "x".to_owned(),
        until: None,
    });
    assert_eq!(scene.plan().copies("m1"), None, "committed, but not begun");
}

#[test]
fn a_rebuild_cancelled_by_an_operator_is_not_restarted_automatically() {
    let mut scene = diverged();
    scene.step();
    scene.commit(Change::RebuildCancelled {
        node: node("m1"),
        why: "evidence".to_owned(),
    });
    let plan = scene.plan();
    assert_eq!((plan.rebuilds(), plan.copies("m1")), (None, None));
    assert!(plan.waits_for("an operator, who cancelled it"));
}

/// The status must not show a remaining time while the source hangs.
#[test]
fn a_copy_from_a_silent_source_promises_no_end() {
    let mut scene = rebuilding();
    copying(&mut scene, "m2", "m3");
    scene.advance(5_000);
    scene.refresh_except(&["m3"]);
    assert_eq!(
        scene.plan().nodes[&node("m2")].note,
        "copying from m3: 1.0 GiB so far, but m3 does not answer"
    );
}

#[test]
fn a_failover_proceeds_and_the_copy_continues() {
    let mut scene = rebuilding();
    copying(&mut scene, "m2", "m3");
    let plan = scene.plan();
    assert_eq!(plan.nodes[&node("m2")].state, NodeState::Rebuilding);
    assert_eq!(
        plan.nodes[&node("m2")].note,
        "copying from m3: 1.0 GiB of 4.0 GiB, 102 MiB/s, about 30 s left"
    );
    scene.crash("m1");
    scene.step();
    assert_eq!((scene.state.epoch, scene.state.phase), (Epoch(2), Phase::Revoking));
    let plan = scene.plan();
    assert_eq!(plan.copies("m2"), Some("m3"));
    assert_eq!(plan.task("m3"), Some(&Task::Revoke));
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene.receive(revoked("m1", 2, "0-1-100"));
    assert_eq!(scene.step().elects(), Some(&node("m3")));
    assert_eq!(
        scene.plan().copies("m2"),
        Some("m3"),
        "from where it began, whatever that node is by now"
    );
}

#[test]
fn a_copy_stays_with_its_source_until_that_is_lost() {
    let mut scene = rebuilding();
    copying(&mut scene, "m2", "m1");
    assert_eq!(scene.plan().copies("m2"), Some("m1"));
    copying(&mut scene, "m2", "m3");
    scene.advance(900);
    scene.refresh_except(&["m3"]);
    assert_eq!(
        scene.plan().copies("m2"),
        Some("m3"),
        "it may have been slow for a moment"
    );
    scene.crash("m3");
    assert_eq!(scene.plan().copies("m2"), Some("m1"));
}

#[test]
fn the_source_that_an_operator_named_is_kept() {
    let mut scene = Scene::open();
    scene.commit(Change::RebuildBegan {
        node: node("m2"),
        incarnation: incarnation("m2"),
        source: Some(node("m1")),
        unprotected: false,
        accept_loss: false,
        why: "new disk".to_owned(),
    });
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    scene.step();
    assert_eq!(scene.plan().copies("m2"), Some("m1"));
    copying(&mut scene, "m2", "m3");
    assert_eq!(scene.plan().copies("m2"), Some("m1"));
}

#[test]
fn a_server_that_exits_at_every_start_is_rebuilt_and_one_that_was_killed_is_not() {
    let mut scene = Scene::open();
    for start in 0..12 {
        scene.update_report("m3", |report| {
            report.boot_nonce += 1;
            report.vouch = false;
            report.source_silence = None;
            report.server = ServerState::Down {
                exit: Some("left with code 1".into()),
            };
        });
        scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
        scene.step();
        assert_eq!(scene.state.rebuilds.is_empty(), start < 10, "start {start}");
        scene.update_report("m3", |report| report.server = ServerState::Starting);
        scene.advance(6_500);
        scene.refresh();
    }
    assert_eq!(scene.plan().copies("m3"), Some("m2"));
}

#[test]
fn a_replica_that_is_stuck_on_a_full_disk_is_not_rebuilt() {
    assert_eq!(stopped(&["m3"], MISSING_TABLE).plan().rebuilds(), Some("m3"));
    let mut scene = stopped(&["m3"], MISSING_TABLE);
    scene.update_report("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    assert_eq!(scene.plan().rebuilds(), None);
}

/// A rebuild would need space for a second copy on the same full disk.
#[test]
fn a_server_that_cannot_start_on_a_full_disk_is_not_rebuilt() {
    let mut scene = Scene::open();
    let full = Finding {
        code: "disk.full".to_owned().into(),
        severity: Severity::Critical,
        problem: "disk full".to_owned(),
        lost_guarantee: String::new(),
        remedy: String::new(),
    };
    for start in 0..20 {
        scene.crash("m3");
        scene.update_report("m3", |report| {
            report.boot_nonce += 1;
            // The last start fails although space was freed.
            report.findings = (start < 19).then(|| full.clone()).into_iter().collect();
        });
        scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
        scene.step();
        assert!(scene.state.rebuilds.is_empty(), "start {start}");
        scene.advance(6_500);
        scene.refresh();
    }
}

#[test]
fn an_empty_directory_is_filled_from_a_copy_when_the_history_is_purged_a_fourth_server_too() {
    let mut scene = Scene::open();
    let mut declared = spec(&["m1", "m2", "m3", "m4"]);
    declared.policy = scene.state.spec.clone().unwrap().policy;
    scene.commit(Change::PolicyChanged { spec: declared });
    let mut fresh = gated("m4");
    (fresh.promised, fresh.fenced) = (Epoch(1), Epoch(1));
    scene.receive(fresh);
    scene.step();
    assert!(matches!(scene.plan().task("m4"), Some(Task::Follow { .. })));
    scene.update_report("m4", |report| {
        report.progress = Progress::Stuck {
            epoch: Epoch(1),
            why: PURGED.into(),
        };
    });
    scene.facts("m4", |facts| facts.replication_error = Some(replication_error(PURGED)));
    scene.advance(11_000);
    scene.refresh();
    assert_eq!(scene.step().rebuilds(), Some("m4"));
    assert!(matches!(scene.plan().copies("m4"), Some("m2" | "m3")));
}

#[test]
fn the_last_acknowledger_is_not_rebuilt() {
    let mut scene = stopped(&["m2"], MISSING_TABLE);
    scene.commit(Change::AckSetChanged {
        epoch: Epoch(1),
        ack_set: [(node("m2"), incarnation("m2"))].into(),
        evidence: Vec::new(),
    });
    scene.crash("m3");
    let plan = scene.plan();
    assert_eq!(plan.rebuilds(), None);
    assert!(
        plan.waits_for("m2 may hold the only second copy"),
        "{:#?}",
        plan.held_back
    );
    let refused = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m2"), None, false).unwrap_err();
    assert!(refused.why.contains("only second copy"), "{refused:?}");
    assert!(refused.hint.contains("--unprotected"), "{refused:?}");

    // Commits would continue unprotected while the copy waits for disk space.
    let mut full = scene.clone();
    full.update_report("m2", |report| {
        report.probes.space = Some(DiskSpace {
            size: 1 << 30,
            free: 100 << 20,
        });
    });
    let refused = rebuild_precheck(&full.state, &full.observed, full.now, &node("m2"), None, true).unwrap_err();
    assert!(refused.why.contains("no space"), "{refused:?}");

    // An operator lets the primary continue unprotected. The ack set is then emptied, and the copy can start.
    let from = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m2"), None, true);
    assert_eq!(from.ok(), Some(node("m1")));
    scene.commit(Change::RebuildBegan {
        node: node("m2"),
        incarnation: incarnation("m2"),
        source: None,
        unprotected: true,
        accept_loss: false,
        why: "both replicas are gone".to_owned(),
    });
    assert_eq!(scene.plan().copies("m2"), None, "its position still counts as proof");
    // Its empty disk is reported first; the committed consent still applies.
    let mut later = scene.state.clone();
    later.apply(
        99,
        &quorate_model::Command {
            cluster: "lab".into(),
            key: OperationId::new("register"),
            at: quorate_model::UnixMillis(0),
            by: quorate_model::mariadb::PLANNER.to_owned(),
            change: Change::NodeRegistered {
                node: node("m2"),
                incarnation: Incarnation::new("empty"),
                server_id: 12,
            },
        },
    );
    assert!(later.allows_unprotected() && later.rebuilds.contains_key(&node("m2")));
    scene.receive(serving("m1", 1, "0-1-100", &[]));
    assert_eq!(scene.step().ack_set(), Some(vec![]));
    assert!(scene.state.unprotected);
    assert_eq!(scene.plan().copies("m2"), Some("m1"));
}

#[test]
fn a_dead_member_leaves_before_one_that_is_to_be_rebuilt() {
    for degrades in [false, true] {
        let mut scene = stopped(&["m2"], MISSING_TABLE);
        if degrades {
            scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
        }
        scene.step();
        scene.advance(1_200);
        scene.refresh_except(&["m3"]);
        scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
        assert_eq!(scene.step().ack_set(), Some(vec!["m2"]), "m2 still acknowledges");
        scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
        let plan = scene.plan();
        assert_eq!((plan.ack_set(), plan.copies("m2")), (None, None));
        assert!(matches!(plan.task("m1"), Some(Task::Serve { ack_set, .. }) if ack_set.contains(&node("m2"))));
    }
}

#[test]
fn a_node_that_fails_soon_after_its_rebuild_is_not_rebuilt_repeatedly() {
    let mut scene = rebuilding();
    let mut made = following("m2", 1, "m1", "0-1-100");
    (made.incarnation, made.server_id) = (Incarnation::new("dir-new"), 12);
    scene.receive(made);
    scene.step();
    stops(&mut scene, "m2", MISSING_TABLE);
    scene.advance(60_000);
    scene.refresh();
    assert_eq!(scene.plan().rebuilds(), None);
    scene.advance(900_000);
    scene.refresh();
    assert_eq!(scene.plan().rebuilds(), Some("m2"));
}

/// Without a backoff, it would be rebuilt every few seconds for as long as an application writes to it.
#[test]
fn a_node_that_differs_after_every_copy_is_copied_less_and_less_often() {
    let mut scene = Scene::open();
    let mut waits = Vec::new();
    for copy in 0..5_u32 {
        scene.facts("m2", |facts| {
            facts.local_change = Some("left out transactions".to_owned());
        });
        let differs = scene.now;
        while scene.plan().rebuilds().is_none() {
            assert!(scene.now.since(differs).as_secs() < 1_000, "{:#?}", scene.plan());
            scene.advance(10_000);
            scene.refresh();
        }
        waits.push(scene.now.since(differs).as_secs());
        scene.step();
        scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
        scene.step();
        let mut made = following("m2", 1, "m1", "0-1-100");
        (made.incarnation, made.server_id) = (Incarnation::new(format!("dir-{copy}")), 12 + copy);
        scene.receive(made);
        scene.step();
    }
    assert_eq!(waits, [0, 0, 60, 120, 180]);
}

#[test]
fn a_node_that_became_primary_meanwhile_is_not_rebuilt() {
    let mut scene = stopped(&["m2"], MISSING_TABLE);
    scene.step();
    scene.crash("m1");
    scene.step();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-95"));
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    scene.router("r1", 2);
    while scene.state.phase != Phase::Open {
        scene.step();
    }
    scene.receive(serving("m2", 2, "0-2-101", &["m3"]));
    scene.step();
    assert!(scene.state.rebuilds.is_empty());
}

#[test]
fn an_operator_sees_the_rebuild_source_or_why_there_is_none() {
    let scene = Scene::open();
    let precheck = |name: &str, from: Option<&str>| {
        rebuild_precheck(
            &scene.state,
            &scene.observed,
            scene.now,
            &node(name),
            from.map(node).as_ref(),
            false,
        )
        .map_err(|refused| refused.why)
    };
    assert_eq!(precheck("m3", None), Ok(node("m2")));
    assert_eq!(precheck("m3", Some("m1")), Ok(node("m1")));
    assert!(precheck("m1", None).unwrap_err().contains("is the primary"));
    assert!(precheck("m3", Some("m3")).unwrap_err().contains("itself"));
    assert!(precheck("m3", Some("m9")).unwrap_err().contains("not declared"));
    assert!(precheck("m9", None).unwrap_err().contains("m9"));
}

#[test]
fn the_audit_finds_a_directory_that_is_replaced_without_need() {
    let scene = Scene::open();
    let found = |plan: &quorate_model::mariadb::Plan| {
        let violations = quorate_planner::audit(plan, &scene.state, &scene.observed, scene.now);
        violations
            .into_iter()
            .map(|it| it.what.to_string())
            .collect::<Vec<_>>()
            .join("; ")
    };
    let mut plan = scene.plan();
    plan.changes.push(Change::RebuildBegan {
        node: node("m2"),
        incarnation: incarnation("m2"),
        source: None,
        unprotected: false,
        accept_loss: false,
        why: "a whim".to_owned(),
    });
    assert!(found(&plan).contains("replicates without an error"), "{}", found(&plan));
    let mut plan = scene.plan();
    if let Some(order) = plan.orders.get_mut(&node("m2")) {
        order.task = Task::Rebuild {
            operation: OperationId::new("op"),
            source: node("m3"),
            source_door: "m3:4000".to_owned(),
        };
    }
    let found = found(&plan);
    assert!(found.contains("only copy") && found.contains("not agreed"), "{found}");
}

#[test]
fn when_every_replica_has_diverged_none_is_rebuilt_and_the_plan_explains_why() {
    let mut scene = Scene::open();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 1, "0-9-101"));
    }
    scene.advance(1_500);
    scene.refresh();
    let plan = scene.plan();
    assert_eq!((plan.rebuilds(), plan.ack_set()), (None, None));
    assert!(
        plan.waits_for("m2 may hold the only second copy"),
        "{:#?}",
        plan.held_back
    );
}

/// `m2` is elected and being promoted. The old primary and the only replica that could acknowledge its epoch row are
/// permanently lost.
fn elected_without_acknowledger() -> Scene {
    let mut scene = Scene::elected();
    scene.update_report("m2", |report| {
        report.progress = Progress::Busy {
            epoch: Epoch(2),
            activity: "waiting for the epoch row to be acknowledged".to_owned(),
        };
    });
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m3"]);
    scene
}

/// `quorate rebuild --unprotected` must be accepted, although a change of primary is in progress.
#[test]
fn an_elected_primary_opens_alone_once_an_operator_agrees_to_it() {
    let mut scene = elected_without_acknowledger();
    let plan = scene.plan();
    assert_eq!(
        (plan.ack_set(), plan.opens()),
        (None, false),
        "as declared, writes wait"
    );
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("rebuild m1 --unprotected` lets m2"), "{remedy}");

    let precheck = |scene: &Scene, name: &str, unprotected: bool| {
        rebuild_precheck(&scene.state, &scene.observed, scene.now, &node(name), None, unprotected)
    };
    assert!(precheck(&scene, "m3", false).is_err());
    assert!(precheck(&scene, "m2", true).is_err(), "it is the next primary");
    assert_eq!(precheck(&scene, "m3", true).ok(), Some(node("m2")));
    scene.commit(Change::RebuildBegan {
        node: node("m3"),
        incarnation: incarnation("m3"),
        source: None,
        unprotected: true,
        accept_loss: false,
        why: "its machine burnt down".to_owned(),
    });
    // The supervisor waits for the primary to take this order before it proposes anything.
    assert!(matches!(scene.plan().task("m2"), Some(Task::Promote { ack_set, .. }) if ack_set.is_empty()));
    assert_eq!(scene.step().ack_set(), Some(vec![]));
    assert!(scene.state.unprotected);
    scene.receive(ready("m2", 2, "0-2-101", &[]));
    assert!(scene.step().opens());
    scene.receive(serving("m2", 2, "0-2-101", &[]));
    // The machine is replaced, and comes with an empty directory.
    let mut fresh = gated("m3");
    fresh.incarnation = Incarnation::new("new-machine");
    (fresh.promised, fresh.fenced, fresh.server_id) = (Epoch(2), Epoch(2), 33);
    scene.receive(fresh);
    scene.step();
    assert!(matches!(
        scene.plan().task("m3"),
        Some(Task::Rebuild { .. } | Task::Follow { .. })
    ));
}

#[test]
fn an_elected_primary_opens_alone_where_that_is_declared() {
    let mut scene = elected_without_acknowledger();
    scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
    assert_eq!(scene.step().ack_set(), Some(vec![]));
    scene.receive(ready("m2", 2, "0-2-101", &[]));
    assert!(scene.step().opens());
}

/// Consent to writes without a second copy is no consent to lose acknowledged ones.
#[test]
fn a_node_that_may_lack_acknowledged_writes_never_opens_alone() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m3"]);
    let refused = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m3"), None, true).unwrap_err();
    assert!(
        refused.why.contains("could be lost") && refused.why.contains("m3"),
        "{refused:?}"
    );
}

/// Without the operator's consent, the silent primary's epoch does not end, because no replica could acknowledge its
/// successor's writes.
#[test]
fn the_last_node_takes_over_from_a_lost_primary_once_an_operator_agrees() {
    let mut scene = Scene::open();
    scene.advance(1_200);
    scene.refresh_except(&["m3"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m3"]);
    scene.streams_end(&["m2"]);
    scene.voter_reports_silence("m1", 12_000);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("rebuild m3 --unprotected` lets m2"), "{remedy}");
    let from = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m3"), None, true);
    assert_eq!(from.ok(), Some(node("m2")));
    scene.commit(Change::RebuildBegan {
        node: node("m3"),
        incarnation: incarnation("m3"),
        source: None,
        unprotected: true,
        accept_loss: false,
        why: "two machines burnt down".to_owned(),
    });
    assert!(scene.step().begins().is_some());
    scene.receive(revoked("m2", 2, "0-1-100"));
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    assert!(scene.state.unprotected && scene.state.ack_set.is_empty());
}
