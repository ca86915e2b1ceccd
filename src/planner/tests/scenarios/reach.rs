//! Nodes that only some of the others can reach.

use std::time::Duration;

use quorate_model::Cause;
use quorate_model::mariadb::{Link, Progress};
use quorate_planner::switchover_precheck;

use super::scene::{PlanQueries, Scene, following, node, revoked};

/// `status` must not report blocked writes while they succeed.
#[test]
fn a_primary_that_only_the_supervisors_miss_blocks_no_writes() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    assert!(scene.plan().blocked.unwrap().why.starts_with("it is not known"));
    scene.refresh_except(&["m1"]);
    for (silence_ms, blocked) in [(100, false), (15_000, true)] {
        for replica in ["m2", "m3"] {
            scene.update_report(replica, |report| {
                report.source_silence = Some(Duration::from_millis(silence_ms));
            });
        }
        assert_eq!(scene.plan().blocked.is_some(), blocked, "{silence_ms} ms");
    }
}

/// An application must not be left without a primary when an equally good candidate is reachable for its router.
#[test]
fn the_node_that_the_fewest_routers_miss_is_preferred() {
    let mut scene = Scene::open();
    scene.observed.routers.clear();
    let routers = [("r1", "m2", "m3"), ("r2", "m3", "m2"), ("r3", "m2", "m3")];
    for (router, ..) in routers {
        scene.router(router, 1);
    }
    assert_eq!(scene.plan().forecast.successor, Some(node("m2")));
    for (router, missed, successor) in routers {
        let report = &mut scene.observed.routers.get_mut(&router.into()).unwrap().value;
        report.unreachable.insert(node(missed), "refused".to_owned());
        assert_eq!(scene.plan().forecast.successor, Some(node(successor)), "{router}");
    }
}

/// Advances time by `millis`, and has each router report that it cannot connect to the given nodes.
fn routers_miss(scene: &mut Scene, millis: u64, routers: [&[&str]; 2]) {
    scene.advance(millis);
    scene.refresh();
    routers_report(scene, routers);
}

fn routers_report(scene: &mut Scene, routers: [&[&str]; 2]) {
    for (router, missed) in ["r1", "r2"].into_iter().zip(routers) {
        scene.router(router, 1);
        let mut report = scene.observed.routers[&router.into()].value.clone();
        report.unreachable = missed.iter().map(|name| (node(name), "timed out".to_owned())).collect();
        scene.observed.record_router_report(scene.now, report);
    }
}

/// Without the automatic switchover, no application could write until an operator requested one.
#[test]
fn a_primary_that_no_router_reaches_hands_over() {
    let mut scene = Scene::open();
    routers_miss(&mut scene, 0, [&["m1", "m2"]; 2]);
    routers_miss(&mut scene, 9_000, [&["m1", "m2"]; 2]);
    assert!(scene.plan().begins().is_none() && scene.plan().waits_for("the grace period for"));
    routers_miss(&mut scene, 1_000, [&["m1", "m2"]; 2]);
    let plan = scene.plan();
    assert!(matches!(plan.begins(), Some(Cause::Switchover { target, .. }) if *target == Some(node("m3"))));
}

fn routers_probed(scene: &mut Scene, reached: &[&str]) {
    for router in scene.observed.routers.values_mut() {
        router.value.reachable_alternatives = Some(reached.iter().map(|name| node(name)).collect());
    }
}

/// A router that cannot open any connection reports only the primary, because it has not dialled the replicas.
#[test]
fn a_handover_needs_a_replica_that_routers_have_connected_to() {
    let mut scene = Scene::open();
    routers_miss(&mut scene, 0, [&["m1"]; 2]);
    routers_miss(&mut scene, 100_000, [&["m1"]; 2]);
    routers_probed(&mut scene, &[]);
    assert!(scene.plan().begins().is_none() && scene.plan().waits_for("a replica that the routers reach"));
    for reached in ["m2", "m3"] {
        routers_probed(&mut scene, &[reached]);
        let plan = scene.plan();
        assert!(matches!(plan.begins(), Some(Cause::Switchover { target, .. }) if *target == Some(node(reached))));
    }
}

#[test]
fn a_silent_primary_that_streams_to_its_replicas_stays_until_routers_connect_to_one() {
    let mut scene = Scene::open();
    routers_miss(&mut scene, 0, [&["m1"]; 2]);
    scene.advance(60_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 60_000);
    routers_report(&mut scene, [&["m1"]; 2]);
    routers_probed(&mut scene, &[]);
    assert_eq!(scene.plan().begins(), None);
    routers_probed(&mut scene, &["m2"]);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

#[test]
fn routers_learn_the_address_of_a_replica_that_serves_no_reads() {
    let mut scene = Scene::open();
    scene.facts("m3", |facts| facts.lag_ms = Some(60_000));
    let standby = scene.plan().routes.unwrap().standby;
    assert_eq!(standby.into_iter().map(|it| it.node).collect::<Vec<_>>(), [node("m3")]);
}

/// The wait can block writes for a minute, so `explain` must show it.
#[test]
fn a_handover_that_waits_for_a_silent_router_is_explained() {
    let mut scene = Scene::open();
    routers_miss(&mut scene, 0, [&["m1"], &[]]);
    assert!(!scene.plan().waits_for("router r2"), "it reaches the primary");
    let last = scene.observed.routers[&"r2".into()].clone();
    routers_miss(&mut scene, 30_000, [&["m1"], &[]]);
    scene.observed.routers.insert("r2".into(), last);
    let plan = scene.plan();
    assert!(plan.begins().is_none() && plan.waits_for("router r2, which may still write there"));
}

#[test]
fn a_primary_stays_while_one_router_reaches_it_or_none_reaches_another() {
    let cases: [[&[&str]; 2]; 2] = [[&[], &["m1"]], [&["m1", "m2", "m3"]; 2]];
    for routers in cases {
        let mut scene = Scene::open();
        routers_miss(&mut scene, 0, routers);
        routers_miss(&mut scene, 100_000, routers);
        assert!(scene.plan().begins().is_none(), "{routers:?}");
    }
}

/// Only its replicas still reach it, so no application can write.
#[test]
fn a_primary_that_neither_supervisors_nor_routers_reach_is_replaced() {
    let plan = |millis: u64, routers: [&[&str]; 2]| {
        let mut scene = Scene::open();
        routers_miss(&mut scene, 0, routers);
        scene.advance(millis);
        scene.refresh_except(&["m1"]);
        scene.voter_reports_silence("m1", millis);
        routers_report(&mut scene, routers);
        scene.plan()
    };
    let early = plan(9_000, [&["m1"]; 2]);
    assert!(early.begins().is_none() && early.waits_for("the grace period for"));
    assert!(early.blocked.unwrap().why.contains("no router can connect to it"));
    assert_eq!(plan(10_000, [&["m1"]; 2]).begins(), Some(&Cause::PrimarySilent));
    let serving = plan(60_000, [&[], &["m1"]]);
    assert!(serving.begins().is_none() && serving.blocked.is_none());
    let nowhere = plan(60_000, [&["m1", "m2", "m3"]; 2]);
    assert!(nowhere.begins().is_none() && nowhere.blocked.is_some());
}

/// The candidate waits for an acknowledgement of its epoch row, and the replica gets no stream from it.
fn unreached(scene: &mut Scene, candidate: &str, replica: &str, millis: u64) {
    let epoch = scene.state.epoch;
    let activity = "waits for the acknowledgement".to_owned();
    scene.update_report(candidate, |report| report.progress = Progress::Busy { epoch, activity });
    scene.facts(candidate, |facts| facts.waiting_commits = 1);
    scene.receive(following(replica, epoch.0, candidate, "0-1-100"));
    scene.streams_end(&[replica]);
    scene.advance(millis);
    scene.refresh();
}

#[test]
fn candidates_that_no_replica_reaches_are_tried_once_each_and_then_rarely() {
    let mut scene = Scene::elected();
    unreached(&mut scene, "m2", "m3", 6_000);
    assert!(scene.step().begins().is_some());
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 3, "0-1-100"));
    }
    assert_eq!(scene.step().elects(), Some(&node("m3")));
    unreached(&mut scene, "m3", "m2", 6_000);
    assert!(scene.plan().begins().is_none() && scene.plan().waits_for("firewalls"));
    unreached(&mut scene, "m3", "m2", 60_000);
    assert!(scene.plan().begins().is_some());
}

/// The forecast must not name a successor whose writes no replica could acknowledge.
#[test]
fn the_forecast_considers_a_partition_between_replicas() {
    let mut scene = Scene::open();
    for name in ["m2", "m3"] {
        let link = Link {
            connected: true,
            since: scene.now,
            reset: false,
        };
        scene.observed.links.insert(node(name), link);
    }
    scene.advance(10_000);
    scene.refresh();
    assert_eq!(scene.plan().forecast.successor, Some(node("m2")));
    for (from, to, successor) in [("m3", "m2", Some("m3")), ("m2", "m3", None)] {
        scene.update_report(from, |report| {
            report.unreachable = [(node(to), "timed out".to_owned())].into();
        });
        let forecast = scene.plan().forecast;
        assert_eq!(forecast.successor, successor.map(node));
        assert!(forecast.note.contains("m3 cannot connect to m2"), "{}", forecast.note);
    }
    // It has only just come back.
    scene.observed.links.get_mut(&node("m2")).unwrap().since = scene.now;
    assert_eq!(scene.plan().forecast.successor, Some(node("m2")));
}

/// The refusal must not claim that it is not serving: it may be serving every router.
#[test]
fn a_primary_that_does_not_report_is_marked_silent() {
    let mut scene = Scene::open();
    scene.advance(5_000);
    scene.refresh_except(&["m1"]);
    let refused = switchover_precheck(&scene.state, &scene.observed, scene.now, None).unwrap_err();
    assert!(refused.why.contains("m1 is silent for"), "{}", refused.why);
}
