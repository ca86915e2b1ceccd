//! Decisions follow the code of a reason, regardless of its message.

use quorate_model::Epoch;
use quorate_model::mariadb::{
    ExitKind, ExitReason, IoThread, Progress, ReplicationError, ServerState, StuckCode, StuckReason,
};

use super::scene::{PlanQueries, Scene, node, set};

fn is_rebuilt_after(scene: &mut Scene, millis: u64) -> bool {
    scene.advance(millis);
    scene.refresh();
    scene.plan().rebuilds() == Some("m2")
}

#[test]
fn the_code_decides_when_a_stuck_replica_is_rebuilt() {
    for (code, soon, eventually) in [
        (StuckCode::LogDamaged, true, true),
        (StuckCode::Other, false, true),
        (StuckCode::ApplierStopped, false, false),
    ] {
        let mut scene = Scene::open();
        scene.facts("m2", |facts| facts.applied = set("0-1-90"));
        let why = StuckReason::new(code, "table rebuild_jobs is locked");
        scene.update_report("m2", |report| {
            report.progress = Progress::Stuck { epoch: Epoch(1), why }
        });
        assert_eq!(scene.plan().nodes[&node("m2")].stuck, Some(code));
        assert_eq!(is_rebuilt_after(&mut scene, 11_000), soon, "{code:?}");
        assert_eq!(is_rebuilt_after(&mut scene, 600_000), eventually, "{code:?}");
    }
}

#[test]
fn the_code_decides_whether_the_data_is_missing() {
    for (code, text, rebuilt) in [
        (ExitKind::DataMissing, "reworded", true),
        (ExitKind::Other, "its data files are gone", false),
    ] {
        let mut scene = Scene::open();
        scene.crash("m2");
        let exit = Some(ExitReason::new(code, text));
        scene.update_report("m2", |report| report.server = ServerState::Down { exit });
        assert_eq!(is_rebuilt_after(&mut scene, 11_000), rebuilt, "{code:?}");
    }
}

#[test]
fn the_error_number_decides_whether_the_replication_account_is_refused() {
    for (number, text, code) in [
        (1045, "reworded", Some(StuckCode::AccessDenied)),
        (2003, "Access denied", None),
    ] {
        let mut scene = Scene::open();
        let refuse = |scene: &mut Scene| {
            scene.facts("m2", |facts| {
                (facts.io_thread, facts.applier_running) = (IoThread::Connecting, false);
                facts.replication_error = Some(ReplicationError::new(number, text));
            });
        };
        refuse(&mut scene);
        scene.advance(2_500);
        scene.refresh();
        refuse(&mut scene);
        assert_eq!(scene.plan().nodes[&node("m2")].stuck, code, "{number}");
    }
}
