//! How soon a candidate could open, and what that means for the election.

use std::time::Duration;

use quorate_model::mariadb::{
    NodeState, Phase, Progress, ReplicationError, ServerState, StepError, StepErrorKind, StuckCode, StuckReason,
};
use quorate_model::{Cause, Epoch, Finding, Severity};
use quorate_planner::switchover_precheck;

use super::scene::{PlanQueries, Scene, following, node, revoked, set};

/// The node has received one transaction more than it has applied, and has been applying it for this long.
fn applies(scene: &mut Scene, names: &[&str], millis: u64) {
    for name in names {
        scene.facts(name, |facts| facts.applied = set("0-1-99"));
    }
    scene.advance(millis);
    for name in names {
        scene.update_report(name, |_| {});
    }
}

/// `m1` was killed; `m2` is elected, and like `m3` it applies a transaction that takes minutes.
fn busy() -> Scene {
    let mut scene = Scene::failed_over();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
        scene.facts(name, |facts| facts.applied = set("0-1-99"));
    }
    scene.step();
    assert_eq!(
        scene.state.primary,
        Some(node("m2")),
        "nothing shows yet that it takes long"
    );
    applies(&mut scene, &["m2", "m3"], 2_500);
    scene
}

fn stuck(scene: &mut Scene, name: &str, why: impl Into<StuckReason>) {
    let (epoch, why) = (scene.state.epoch, why.into());
    scene.update_report(name, |report| {
        report.promised = epoch;
        report.progress = Progress::Stuck {
            epoch,
            why: why.clone(),
        };
    });
    // The supervisor does this with each report of the elected node.
    let report = scene.observed.report(&node(name)).unwrap().clone();
    scene.observed.record_promotion_failure(&report, epoch, &why);
}

fn lacks(scene: &mut Scene, names: &[&str]) {
    for name in names {
        scene.update_report(name, |report| {
            report.findings = vec![Finding {
                code: "privilege.replication_master_admin".to_owned().into(),
                severity: Severity::Critical,
                problem: "the agent's account lacks REPLICATION MASTER ADMIN".to_owned(),
                lost_guarantee: String::new(),
                remedy: "GRANT it".to_owned(),
            }];
        });
    }
}

/// An UPDATE of 20,000 rows without a key keeps the replicas busy for minutes, while the old primary returns within
/// seconds with every write.
#[test]
fn a_candidate_that_still_applies_is_abandoned_for_a_ready_one() {
    let mut scene = busy();
    assert_eq!(scene.plan().begins(), None, "no node is ready");
    scene.receive(following("m1", 2, "m2", "0-1-100"));
    let plan = scene.step();
    assert_eq!(plan.begins(), Some(&Cause::CandidateLost));
    assert_eq!(scene.state.epoch, Epoch(3));

    for name in ["m2", "m3"] {
        scene.update_report(name, |report| {
            report.promised = Epoch(3);
            report.progress = Progress::Revoked { epoch: Epoch(3) };
        });
    }
    let plan = scene.plan();
    assert_eq!(plan.elects(), None, "the first to be revoked are those that need long");
    assert!(plan.waits_for("expect about as long again"));
    scene.receive(revoked("m1", 3, "0-1-100"));
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m1")));
    assert_eq!(plan.ack_set(), Some(vec!["m2", "m3"]), "they receive while they apply");
}

#[test]
fn the_role_does_not_alternate_between_two_slow_candidates() {
    let mut scene = busy();
    for _ in 0..100 {
        applies(&mut scene, &["m2", "m3"], 2_500);
        stuck(&mut scene, "m2", "not everything was applied within 60 s");
        assert_eq!(scene.plan().begins(), None);
    }
    scene.facts("m3", |facts| facts.applied = set("0-1-100"));
    scene.receive(revoked("m1", 2, "0-1-40"));
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost), "m3 was done first");
}

/// Replicas that must apply the same large transaction must not be elected in turn.
#[test]
fn a_transaction_that_keeps_one_replica_busy_keeps_the_other_busy_too() {
    let mut scene = busy();
    // Its applier has restarted.
    scene.facts("m3", |facts| facts.applied = set("0-1-98"));
    scene.facts("m3", |facts| facts.applied = set("0-1-99"));
    assert_eq!(scene.plan().begins(), None, "m3 needs as long as m2");
    scene.receive(following("m1", 2, "m2", "0-1-100"));
    assert_eq!(scene.step().begins(), Some(&Cause::CandidateLost), "m1 has everything");
}

#[test]
fn a_backlog_that_moves_is_no_reason_to_wait() {
    let mut scene = Scene::failed_over();
    for applied in 40..60 {
        scene.advance(200);
        for name in ["m2", "m3"] {
            scene.receive(revoked(name, 2, "0-1-100"));
            scene.facts(name, |facts| facts.applied = set(&format!("0-1-{applied}")));
        }
    }
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}

#[test]
fn a_replica_behind_a_lock_of_a_reader_is_passed_over() {
    let mut scene = Scene::open();
    applies(&mut scene, &["m2"], 30_000);
    scene.refresh();
    scene.crash("m1");
    scene.step();
    for name in ["m2", "m3"] {
        let applied = if name == "m2" { "0-1-99" } else { "0-1-100" };
        scene.receive(revoked(name, 2, "0-1-100"));
        scene.facts(name, |facts| facts.applied = set(applied));
    }
    assert_eq!(scene.plan().elects(), Some(&node("m3")));
}

#[test]
fn an_applier_that_stopped_by_an_error_never_gets_ready() {
    let mut scene = Scene::failed_over();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
        scene.facts(name, |facts| {
            facts.applied = set("0-1-99");
            facts.applier_running = false;
            facts.apply_failure = Some(ReplicationError::new(1146, "Table 'a.b' doesn't exist"));
        });
    }
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    assert!(plan.waits_for("error 1146"), "{:#?}", plan.held_back);
    scene.receive(revoked("m1", 2, "0-1-100"));
    assert_eq!(scene.plan().elects(), Some(&node("m1")));
}

#[test]
fn the_forecast_estimates_how_long_a_successor_would_need() {
    let mut scene = Scene::open();
    assert_eq!(scene.plan().forecast.applying, Duration::ZERO);
    applies(&mut scene, &["m2", "m3"], 40_000);
    scene.refresh();
    let forecast = scene.plan().forecast;
    assert_eq!(forecast.successor, Some(node("m2")));
    assert!(forecast.applying >= Duration::from_secs(40), "{forecast:?}");
    assert!(forecast.note.contains("not at once"), "{forecast:?}");
    scene.facts("m3", |facts| facts.applied = set("0-1-100"));
    let forecast = scene.plan().forecast;
    assert_eq!(
        (forecast.successor, forecast.applying),
        (Some(node("m3")), Duration::ZERO)
    );
}

#[test]
fn a_handover_to_a_replica_that_applies_for_minutes_is_refused() {
    let mut scene = Scene::open();
    applies(&mut scene, &["m2"], 10_000);
    scene.refresh();
    let check = |scene: &Scene, target: Option<&str>| {
        switchover_precheck(&scene.state, &scene.observed, scene.now, target.map(node).as_ref())
    };
    assert!(check(&scene, Some("m2")).unwrap_err().why.contains("apply"));
    assert_eq!(check(&scene, None), Ok(node("m3")));
}

/// Lets every candidate fail for three minutes, and returns the number of new epochs.
fn fail_every_promotion(scene: &mut Scene, reason: impl Fn(Epoch) -> StuckReason) -> u32 {
    scene.receive(revoked("m1", 2, "0-1-100"));
    let mut epochs = 0;
    for _ in 0..30 {
        if let Some(elected) = scene.state.primary.clone() {
            stuck(scene, elected.as_str(), reason(scene.state.epoch));
        }
        scene.advance(6_000);
        scene.refresh();
        if scene.plan().begins().is_some() {
            epochs += 1;
            scene.step();
            let epoch = scene.state.epoch.0;
            for name in ["m1", "m2", "m3"] {
                scene.receive(revoked(name, epoch, "0-1-100"));
            }
            scene.step();
            assert_eq!(scene.state.phase, Phase::Elected);
        }
    }
    epochs
}

#[test]
fn failures_are_compared_by_error_and_not_by_message() {
    let failure = |text: String, number| StuckReason {
        step_error: Some(StepError {
            kind: StepErrorKind::Sql,
            number: Some(number),
        }),
        ..text.into()
    };
    let one_error = |epoch| failure(format!("refused in epoch {epoch}"), 1227);
    assert_eq!(fail_every_promotion(&mut Scene::elected(), one_error), 2);
    let first_differs = |epoch| failure("refused".to_owned(), if epoch == Epoch(2) { 1205 } else { 1227 });
    assert_eq!(
        fail_every_promotion(&mut Scene::elected(), first_differs),
        3,
        "the first node is tried again"
    );
}

/// Without the privilege, every candidate fails at the same step, and each new epoch kills a server.
#[test]
fn a_step_that_fails_everywhere_for_one_reason_ends_the_epochs() {
    let mut scene = Scene::elected();
    let epochs = fail_every_promotion(&mut scene, |_| "arm semi-sync: access denied".into());
    assert_eq!(epochs, 2, "each of three nodes was tried once");
    assert!(scene.plan().waits_for("access denied"));
    assert_eq!(scene.plan().forecast.successor, None);
}

#[test]
fn a_candidate_without_the_privileges_is_not_the_first_choice() {
    let mut scene = Scene::failed_over();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
    }
    lacks(&mut scene, &["m2"]);
    assert_eq!(scene.plan().elects(), Some(&node("m3")));
    lacks(&mut scene, &["m3"]);
    assert_eq!(
        scene.plan().elects(),
        Some(&node("m2")),
        "it retries until the privilege is granted"
    );
}

#[test]
fn a_primary_that_may_live_is_not_replaced_by_one_that_could_not_open() {
    let mut scene = Scene::open();
    lacks(&mut scene, &["m2", "m3"]);
    scene.update_report("m1", |report| report.probes.disk_stalled = Duration::from_secs(2));
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("REPLICATION MASTER ADMIN"));
    scene.update_report("m3", |report| report.findings.clear());
    assert_eq!(scene.plan().begins(), Some(&Cause::DiskStalled));
}

#[test]
fn a_granted_privilege_is_a_reason_to_try_again() {
    let mut scene = Scene::elected();
    lacks(&mut scene, &["m2", "m3"]);
    stuck(&mut scene, "m2", "access denied");
    scene.advance(6_000);
    scene.refresh();
    scene.receive(revoked("m1", 2, "0-1-40"));
    assert_eq!(scene.plan().begins(), None);
    scene.update_report("m3", |report| report.findings.clear());
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}

/// The forecast must not count the lock wait as work, and the refusal must not advise waiting.
#[test]
fn a_lock_that_holds_up_the_applier_is_named_in_the_forecast_and_in_a_refusal() {
    let mut scene = Scene::open();
    applies(&mut scene, &["m2", "m3"], 9_000);
    scene.refresh();
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| {
            report.findings = vec![Finding {
                code: quorate_model::FindingCode::ApplierLocked,
                severity: Severity::Warning,
                problem: "connection 7 has locked app.t".to_owned(),
                lost_guarantee: String::new(),
                remedy: "KILL 7".to_owned(),
            }];
        });
    }
    let note = scene.plan().forecast.note;
    assert!(
        note.contains("connection 7") && !note.contains("as long again"),
        "{note}"
    );
    let refused = switchover_precheck(&scene.state, &scene.observed, scene.now, Some(&node("m2"))).unwrap_err();
    assert!(refused.why.contains("connection 7"), "{refused:?}");
    assert!(refused.hint.starts_with("KILL 7"), "{refused:?}");
}

/// It must not appear as `joining`, with the advice to wait.
#[test]
fn a_server_that_cannot_start_on_its_full_disk_is_stuck() {
    let mut scene = Scene::open();
    scene.update_report("m3", |report| {
        report.server = ServerState::Starting;
        report.probes.disk_stalled = Duration::from_secs(15);
    });
    let verdict = &scene.plan().nodes[&node("m3")];
    assert_eq!(verdict.state, NodeState::Stuck, "{}", verdict.note);
}

/// One status must not name a node both as the successor and as unable to become primary.
#[test]
fn the_forecast_names_no_node_whose_applier_is_stuck() {
    let mut scene = Scene::open();
    for name in ["m2", "m3"] {
        scene.facts(name, |facts| {
            facts.applied = set("0-1-99");
            facts.applier_running = false;
            facts.apply_failure = Some(ReplicationError::new(1032, "Can't find record in 't'"));
        });
    }
    let forecast = scene.plan().forecast;
    assert!(
        forecast.successor.is_none() && forecast.note.contains("error 1032"),
        "{forecast:?}"
    );
}

/// Found by the simulation: every node had failed before, so the candidate was retried in an epoch that it cannot open.
#[test]
fn a_candidate_that_restarted_unnoticed_gets_a_new_epoch_without_an_alternative() {
    let begins = |code| {
        let mut scene = busy();
        stuck(&mut scene, "m2", StuckReason::new(code, "stuck"));
        scene.plan().begins().cloned()
    };
    assert_eq!(begins(StuckCode::Other), None);
    assert_eq!(begins(StuckCode::NotPromoted), Some(Cause::CandidateLost));
}
