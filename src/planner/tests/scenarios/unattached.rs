//! A node whose server runs, and whose agent cannot make it a replica.

use quorate_model::Change;
use quorate_model::mariadb::{IoThread, Progress};
use quorate_planner::rebuild_precheck;

use super::scene::{PlanQueries as _, Scene, incarnation, node};

/// The node has failed to attach for twelve seconds, during which the nodes in `silent` have not reported.
fn cannot_be_attached(scene: &mut Scene, name: &str, silent: &[&str]) {
    let (epoch, why) = (scene.state.epoch, "the server refused (1201)".into());
    scene.streams_end(&[name]);
    scene.facts(name, |facts| {
        (facts.io_thread, facts.applier_running) = (IoThread::No, false);
    });
    scene.update_report(name, |report| report.progress = Progress::Stuck { epoch, why });
    scene.advance(12_000);
    scene.refresh_except(silent);
    scene.update_report(name, |_| {});
}

/// The forecast must not name a successor whose writes no replica could acknowledge.
#[test]
fn it_would_not_acknowledge_a_successor() {
    let mut scene = Scene::open();
    cannot_be_attached(&mut scene, "m3", &[]);
    let forecast = scene.plan().forecast;
    assert_eq!(forecast.successor, None, "{}", forecast.note);
    assert!(forecast.note.contains("m3 is stuck"), "{}", forecast.note);
}

/// The alarm must not claim that the supervisors will resolve this.
#[test]
fn an_elected_primary_that_waits_for_it_has_a_remedy() {
    let mut scene = Scene::elected();
    let (epoch, activity) = (
        scene.state.epoch,
        "waiting for the epoch row to be acknowledged".to_owned(),
    );
    scene.update_report("m2", |report| report.progress = Progress::Busy { epoch, activity });
    cannot_be_attached(&mut scene, "m3", &["m1"]);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("`quorate rebuild m3 --unprotected`"), "{remedy}");
    rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m3"), None, true).unwrap();
    scene.commit(Change::RebuildBegan {
        node: node("m3"),
        incarnation: incarnation("m3"),
        source: None,
        unprotected: true,
        accept_loss: false,
        why: "as advised".to_owned(),
    });
    assert_eq!(scene.step().ack_set(), Some(vec![]));
}
