//! The admission and removal of routers, and the route table.

use quorate_model::mariadb::{Admission, Endpoint, Plan, ProxyState, ServerState, Task};
use quorate_model::{Change, Epoch, RouterId};

use super::scene::{PlanQueries, Scene, node, revoked, serving, set};

#[test]
fn a_router_that_reports_is_admitted_by_a_commit_first() {
    let mut scene = Scene::open();
    scene.router("r2", 1);
    let admits = |scene: &Scene| match scene.plan().task("m1") {
        Some(Task::Serve { routers, .. }) => routers.admits(&RouterId::new("r2")),
        other => panic!("{other:?}"),
    };
    assert!(!admits(&scene));
    scene.step();
    assert!(admits(&scene));
}

#[test]
fn a_router_is_removed_only_after_the_proxy_stops_admitting_it() {
    let mut scene = Scene::open();
    scene.advance(61_000);
    for name in ["m2", "m3"] {
        scene.update_report(name, |_| {});
    }
    scene.update_report("m1", |_| {});
    let plan = scene.plan();
    assert!(!is_about_routers(&plan));
    assert!(plan.waits_for("the primary's agent to stop admitting them"));
    assert!(matches!(plan.task("m1"), Some(Task::Serve { routers, .. }) if *routers == Admission::default()));
    let mut report = serving("m1", 1, "0-1-100", &["m2", "m3"]);
    report.admitted = Admission::default();
    scene.receive(report);
    scene.step();
    assert_eq!(scene.state.routers, Admission::default());
}

/// Rescheduling a thousand pods with a router each must not cause a commit for each join and removal.
#[test]
fn many_routers_cause_no_commit_each() {
    let mut scene = Scene::open();
    let many = |scene: &mut Scene, prefix: &str, count: usize| {
        (0..count).for_each(|nth| scene.router(&format!("{prefix}{nth}"), 1));
    };
    many(&mut scene, "a", 1000);
    scene.step();
    assert_eq!(scene.state.routers, Admission::Any);
    assert!(scene.plan().routes.unwrap().lazy_confirmation);
    scene.update_report("m1", |report| report.admitted = Admission::Any);
    assert!(!is_about_routers(&scene.plan()));
    many(&mut scene, "b", 1000);
    assert!(!is_about_routers(&scene.plan()));

    // Only a few routers are left. They are admitted by name again once the primary admits no others.
    scene.advance(61_000);
    many(&mut scene, "c", 3);
    for name in ["m1", "m2", "m3"] {
        scene.update_report(name, |_| {});
    }
    assert!(
        !is_about_routers(&scene.plan()),
        "the primary's proxy still admits any router"
    );
    let few = Admission::Named(["c0", "c1", "c2"].map(RouterId::new).into());
    assert!(matches!(scene.plan().task("m1"), Some(Task::Serve { routers, .. }) if *routers == few));
    scene.update_report("m1", |report| report.admitted = few.clone());
    scene.step();
    assert_eq!(scene.state.routers, few);
    assert!(!scene.plan().routes.unwrap().lazy_confirmation);
}

fn is_about_routers(plan: &Plan) -> bool {
    let mut changes = plan.changes.iter();
    changes.any(|change| matches!(change, Change::RoutersAdmitted { .. }))
}

#[test]
fn the_table_names_a_primary_only_while_its_epoch_is_open() {
    let scene = Scene::open();
    let table = scene.plan().routes.unwrap();
    assert_eq!(table.writable.unwrap().node, node("m1"));
    let readers: Vec<String> = table.readable.iter().map(|to| to.node.to_string()).collect();
    assert_eq!(readers, ["m2", "m3"]);
    assert_eq!(table.elected, None);
    for (scene, elected) in [
        (Scene::forming(), None),
        (Scene::failed_over(), None),
        (Scene::elected(), Some(node("m2"))),
    ] {
        let table = scene.plan().routes.unwrap();
        assert!(table.writable.is_none());
        assert_eq!(table.elected.map(|to| to.node), elected);
    }
}

#[test]
fn a_lagging_replica_serves_no_reads() {
    let mut scene = Scene::open();
    scene.facts("m2", |facts| facts.lag_ms = Some(60_000));
    scene.facts("m3", |facts| facts.applier_running = false);
    assert!(scene.plan().routes.unwrap().readable.is_empty());
}

/// Otherwise clients of `ro` would be sent there for as long as it hangs.
#[test]
fn a_replica_whose_server_hangs_is_not_read_from() {
    let mut scene = Scene::open();
    scene.update_report("m2", |report| {
        if let ServerState::Running { age, .. } = &mut report.server {
            *age = std::time::Duration::from_secs(3);
        }
    });
    let readable = scene.plan().routes.unwrap().readable;
    assert_eq!(Vec::from_iter(readable.into_iter().map(|it| it.node)), [node("m3")]);
    scene.update_report("m3", |report| {
        report.probes.disk_stalled = std::time::Duration::from_secs(3);
    });
    assert_eq!(scene.plan().routes.unwrap().readable, []);
}

fn names(endpoints: &[Endpoint]) -> Vec<&str> {
    endpoints.iter().map(|it| it.node.as_str()).collect()
}

#[test]
fn replicas_without_a_source_are_read_only_while_the_failover_is_held() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| {
            report.proxy_state = ProxyState::ReadOnly { epoch: Epoch(1) }
        });
    }
    scene.streams_end(&["m2", "m3"]);
    assert_eq!(names(&scene.plan().routes.unwrap().standby), ["m2", "m3"]);
    scene.crash("m1");
    let table = scene.plan().routes.unwrap();
    assert_eq!(names(&table.readable), ["m2", "m3"]);
    assert_eq!(names(&table.standby), ["m1"]);
    scene.facts("m3", |facts| facts.received = set("0-1-101"));
    assert_eq!(names(&scene.plan().routes.unwrap().readable), ["m2"]);
    scene.commit(Change::Resumed { why: "done".to_owned() });
    assert_eq!(names(&scene.plan().routes.unwrap().standby), ["m2", "m3"]);
}

#[test]
fn revoked_replicas_are_read_unless_deposed_or_diverged() {
    let mut scene = Scene::failed_over();
    for (name, position) in [("m1", "0-1-100"), ("m2", "0-1-100"), ("m3", "0-3-101")] {
        scene.receive(revoked(name, 2, position));
    }
    assert_eq!(scene.plan().routes.unwrap().readable, [], "older agents stay closed");
    for name in ["m1", "m2", "m3"] {
        scene.update_report(name, |report| {
            report.proxy_state = ProxyState::ReadOnly { epoch: Epoch(2) }
        });
    }
    assert_eq!(names(&scene.plan().routes.unwrap().readable), ["m2"]);
}
