//! The audit refuses unsafe steps whatever planned them, and the planner respects the record.

use quorate_model::cluster::Record;
use quorate_model::mariadb::Pause;
use quorate_model::redis::{Grace, Policy, Redis, Spec, Step};
use quorate_model::{Moment, UnixMillis};
use quorate_planner::redis::{Offsets, Violation, assess, audit, switchover_target};

use crate::scene::{Scene, id};

fn record() -> Record<Redis> {
    Record::new(Spec {
        automatic: true,
        policy: Policy::Store,
        grace: Grace::default(),
        nodes: 6,
    })
}

const fn pause() -> Pause {
    Pause {
        by: String::new(),
        why: String::new(),
        at: UnixMillis(0),
        until: None,
    }
}

fn maintain(record: &mut Record<Redis>, nth: usize) {
    record.maintenance.insert(id(nth).as_str().to_owned(), pause());
}

fn takeover(nth: usize) -> Step {
    Step::TakeOver {
        node: id(nth),
        from: id(1),
    }
}

fn second_replica_ahead(scene: &mut Scene) {
    scene.follows(5, 1);
    scene.view(5, |view| view.replication.offset += 1);
}

#[test]
fn each_unsafe_takeover_is_refused() {
    type Fault = fn(&mut Record<Redis>, &mut Scene);
    let cases: [(Fault, Option<Violation>); 10] = [
        (|_, _| {}, None),
        (
            |record, _| record.paused = Some(pause()),
            Some(Violation::AutomationDisabled),
        ),
        (
            |record, _| record.spec.automatic = false,
            Some(Violation::AutomationDisabled),
        ),
        (|record, _| maintain(record, 4), Some(Violation::Maintenance)),
        (|_, scene| *scene = Scene::healthy(), Some(Violation::MasterAlive)),
        (|_, scene| scene.follows(4, 2), Some(Violation::NoCopy)),
        (
            |_, scene| scene.view(4, |it| it.replication.syncing = true),
            Some(Violation::NoCopy),
        ),
        (
            |record, _| record.state.lagging = [id(4)].into(),
            Some(Violation::Stale),
        ),
        (
            |_, scene| scene.view(4, |it| it.replication.behind_ms = Some(3001)),
            Some(Violation::Stale),
        ),
        (|_, scene| second_replica_ahead(scene), Some(Violation::NotBest)),
    ];
    for (nth, (fault, expected)) in cases.into_iter().enumerate() {
        let (mut record, mut scene) = (record(), Scene::healthy());
        scene.kill(1);
        fault(&mut record, &mut scene);
        assert_eq!(
            audit(&record, &scene.observations, &takeover(4)).err(),
            expected,
            "case {nth}"
        );
    }
}

#[test]
fn data_is_discarded_only_by_policy_and_after_a_commit() {
    let (mut record, mut scene) = (record(), Scene::healthy());
    scene.kill(1);
    let step = Step::TakeOverLossy {
        node: id(4),
        from: id(1),
    };
    for (policy, approvals, allowed) in [
        (Policy::Store, 1, false),
        (Policy::Cache, 0, false),
        (Policy::Cache, 1, true),
    ] {
        (record.spec.policy, record.state.approved) = (policy, vec![step.clone(); approvals]);
        assert_eq!(audit(&record, &scene.observations, &step).is_ok(), allowed);
    }
    for node in [id(4), id(3)] {
        assert_eq!(
            audit(&record, &scene.observations, &Step::Replicate { node, master: id(2) }),
            Err(Violation::OnlyCopy)
        );
    }
}

#[test]
fn a_lagging_replica_that_is_ahead_of_an_eligible_one_wins() {
    let (mut record, mut scene) = (record(), Scene::healthy());
    second_replica_ahead(&mut scene);
    scene.kill(1);
    record.state.lagging = [id(5)].into();
    Offsets::default().exclude(&mut scene.observations, &record.eligibility());
    assert_eq!(assess(&record, &scene.observations).steps().next(), Some(&takeover(5)));
    assert_eq!(audit(&record, &scene.observations, &takeover(5)), Ok(()));
}

#[test]
fn an_observer_that_was_frozen_does_not_overrule_the_record() {
    for (second, code) in [(1, "master.dead"), (10, "shard.lost")] {
        let (mut record, mut scene, mut offsets) = (record(), Scene::healthy(), Offsets::default());
        record.state.lagging = [id(4)].into();
        offsets.compare(&mut scene.observations, Moment::ZERO);
        scene.kill(1);
        offsets.compare(&mut scene.observations, Moment::from_micros(second * 1_000_000));
        offsets.exclude(&mut scene.observations, &record.eligibility());
        assert_eq!(assess(&record, &scene.observations).findings[0].code.as_str(), code);
    }
}

#[test]
fn a_node_in_maintenance_is_not_forgotten_while_it_is_away() {
    let (mut record, mut scene) = (record(), Scene::healthy());
    record.spec.nodes = 5;
    scene.kill(4);
    let forget = assess(&record, &scene.observations).steps().next().cloned().unwrap();
    maintain(&mut record, 4);
    assert_eq!(assess(&record, &scene.observations).steps().next(), None);
    assert_eq!(
        audit(&record, &scene.observations, &forget),
        Err(Violation::Maintenance)
    );
}

#[test]
fn a_switchover_needs_a_synchronized_replica_of_that_master() {
    let mut scene = Scene::healthy();
    assert_eq!(switchover_target(&scene.observations, &id(1), None), Ok(id(4)));
    assert!(switchover_target(&scene.observations, &id(1), Some(&id(5))).is_err());
    assert!(switchover_target(&scene.observations, &id(4), None).is_err());
    scene.view(4, |view| view.replication.link_up = false);
    assert!(switchover_target(&scene.observations, &id(1), Some(&id(4))).is_err());
}
