//! Decisions for the master `m`, whose replica is `r`.

use quorate_model::agent::{AutomationBlocker, LinkProbe};
use quorate_model::mariadb::Pause;
use quorate_model::redis::{
    AgentOrder, FailureFlag, NodeId, NodeLine, Observation, Observations, Policy, Replication, Role, SlotSet, Step,
    View,
};
use quorate_model::{Moment, UnixMillis};
use quorate_planner::redis::{AofExtent, Offsets};
use quorate_redis::ReplicaRequirement;
use serde_json::json;

use super::*;

const OFFSET: u64 = 100_000;
const EXPIRY: UnixMillis = UnixMillis(5000);

fn id(name: &str) -> NodeId {
    NodeId::new(name)
}

fn line(name: &str, reporter: &str) -> NodeLine {
    let is_master = name == "m";
    NodeLine {
        id: id(name),
        address: Some(format!("{name}:1")),
        host: None,
        bus_port: 2,
        myself: name == reporter,
        role: if is_master {
            Role::Master
        } else {
            Role::Replica { of: id("m") }
        },
        failing: FailureFlag::No,
        handshake: false,
        pong_unix_ms: 0,
        pinged_unix_ms: 0,
        config_epoch: 1,
        connected: true,
        slots: if is_master {
            "0-16383".parse().unwrap()
        } else {
            SlotSet::default()
        },
        migrating: [].into(),
        importing: [].into(),
    }
}

fn view(name: &str, offset: u64, link_up: bool) -> View {
    let replication = Replication {
        link_up,
        down_ms: (!link_up).then_some(0),
        offset,
        replication_id: "h".to_owned(),
        ..Replication::default()
    };
    let view = json!({
        "id": name, "run": name, "nodes": {"m": line("m", name), "r": line("r", name)}, "ok": true, "current_epoch": 1,
        "replication": replication, "keys": 5, "version": "7.0.15", "valkey": false, "at_unix_ms": 0,
    });
    serde_json::from_value(view).unwrap()
}

fn observations(views: impl IntoIterator<Item = View>) -> Observations {
    views
        .into_iter()
        .map(|view| (format!("{}:1", view.id), Observation::Reachable(Box::new(view))))
        .collect()
}

fn pause() -> Pause {
    Pause {
        by: "admin".to_owned(),
        why: "test".to_owned(),
        at: UnixMillis(0),
        until: Some(EXPIRY),
    }
}

fn takeover() -> Step {
    Step::TakeOver {
        node: id("r"),
        from: id("m"),
    }
}

struct Scene {
    order: AgentOrder,
    offsets: Offsets,
    now: UnixMillis,
    files: DataDirState,
    observations: Observations,
}

impl Scene {
    /// The master is down, its AOF ends at [`OFFSET`], and its agent has just started.
    fn new(replica_offset: u64) -> Self {
        let aof = AofExtent {
            replication_id: "h".to_owned(),
            observed_offset: OFFSET,
            covered_offset: OFFSET,
            has_unobserved: false,
        };
        Self {
            order: AgentOrder::default(),
            offsets: Offsets::default(),
            now: UnixMillis(0),
            files: DataDirState {
                has_all_data: true,
                aof: Some(aof),
                may_restart: true,
                ..DataDirState::default()
            },
            observations: observations([view("r", replica_offset, false)]),
        }
    }

    fn rules(&self) -> Rules<'_> {
        Rules {
            order: &self.order,
            offsets: &self.offsets,
            now: self.now,
        }
    }

    fn exit(&self, exit: Exit) -> AfterExit {
        self.rules().after_exit(&id("m"), exit, &self.files, &self.observations)
    }

    fn frozen(&self) -> WhileFrozen {
        self.rules()
            .while_frozen(&line("m", "m"), &self.files, &self.observations)
    }

    fn start(&self) -> Start {
        self.rules().start(&id("m"), true, &self.files, &self.observations)
    }
}

#[test]
fn a_pause_forbids_every_takeover_until_it_expires() {
    let mut scene = Scene::new(OFFSET + 1);
    scene.order.paused = Some(pause());
    let all = |scene: &Scene| {
        let (rules, polled) = (scene.rules(), &scene.observations);
        assert_eq!(scene.start(), rules.after_disk_loss(&id("m"), polled));
        (
            scene.exit(Exit::Crashed),
            scene.frozen(),
            scene.start(),
            rules.fall_back(&id("m"), &id("r"), "h", polled),
        )
    };
    let forbidden_by = |blocker| {
        (
            AfterExit::Forbidden(blocker),
            WhileFrozen::Forbidden(blocker),
            Start::Forbidden(blocker),
            None,
        )
    };
    assert_eq!(all(&scene), forbidden_by(AutomationBlocker::Paused));
    scene.now = EXPIRY;
    assert_eq!(
        all(&scene),
        (
            AfterExit::TakeOver(takeover()),
            WhileFrozen::TakeOver(takeover()),
            Start::AfterTakeover(takeover()),
            Some(takeover())
        )
    );
    scene.order.manual = true;
    assert_eq!(all(&scene), forbidden_by(AutomationBlocker::Manual));
}

#[test]
fn a_paused_master_starts_again_if_it_has_every_write() {
    let mut scene = Scene::new(OFFSET);
    scene.order.paused = Some(pause());
    assert!(matches!(scene.start(), Start::Now { .. }));
    // Pings advance the replica's offset, and are not in the AOF.
    scene.observations = Scene::new(OFFSET + 14).observations;
    assert!(matches!(scene.exit(Exit::Saved), AfterExit::KeepRole { .. }));
    (scene.files.keeps_role, scene.files.is_complete) = (true, true);
    assert!(matches!(scene.start(), Start::Now { .. }));
}

#[test]
fn a_replaced_master_is_fenced_during_a_pause() {
    let (mut scene, mut promoted) = (Scene::new(OFFSET), view("r", OFFSET, false));
    let slots = std::mem::take(&mut promoted.nodes.get_mut(&id("m")).unwrap().slots);
    let own = promoted.nodes.get_mut(&id("r")).unwrap();
    (own.role, own.slots, own.config_epoch) = (Role::Master, slots, 2);
    (scene.observations, scene.order.paused) = (observations([promoted]), Some(pause()));
    assert!(matches!(scene.frozen(), WhileFrozen::Kill { .. }));
}

#[test]
fn a_store_restarts_from_its_aof_and_a_cache_promotes() {
    let mut scene = Scene::new(OFFSET - 9);
    assert_eq!(
        scene.exit(Exit::Crashed),
        AfterExit::Restart(Restart {
            fallback: id("r"),
            gap: 9
        })
    );
    assert!(matches!(scene.exit(Exit::FailedToStop), AfterExit::KeepRole { .. }));
    assert!(matches!(scene.frozen(), WhileFrozen::Kill { .. }));
    scene.order.policy = Policy::Cache;
    assert_eq!(scene.exit(Exit::Crashed), AfterExit::TakeOver(takeover()));
}

#[test]
fn an_ineligible_replica_is_promoted_only_on_the_agents_own_evidence() {
    let mut scene = Scene::new(OFFSET);
    scene.order.ineligible.insert(id("r"));
    assert!(matches!(scene.exit(Exit::Crashed), AfterExit::KeepRole { .. }));
    assert!(matches!(
        scene.rules().after_disk_loss(&id("m"), &scene.observations),
        Start::Blocked { .. }
    ));
    scene
        .offsets
        .compare(&mut observations([view("m", OFFSET, false)]), Moment::ZERO);
    scene.offsets.compare(&mut scene.observations, Moment::ZERO);
    assert_eq!(scene.exit(Exit::Crashed), AfterExit::TakeOver(takeover()));
}

#[test]
fn a_start_never_overwrites_a_replica_that_is_ahead_of_the_aof() {
    let mut scene = Scene::new(OFFSET + 1);
    scene.order.ineligible.insert(id("r"));
    assert_eq!(scene.start(), Start::AfterTakeover(takeover()));
    scene.order.maintenance.insert(id("r"), pause());
    assert_eq!(scene.start(), Start::Forbidden(AutomationBlocker::Maintenance));
    scene.observations = Scene::new(OFFSET - 1).observations;
    assert!(matches!(scene.start(), Start::Now { .. }));
}

#[test]
fn only_a_requested_handover_happens_during_a_pause_and_never_to_a_node_in_maintenance() {
    let (mut scene, running) = (
        Scene::new(OFFSET),
        observations([view("m", OFFSET, false), view("r", OFFSET, true)]),
    );
    let both = |rules: Rules<'_>| {
        [
            rules.hand_over(&id("m"), &running),
            rules.hand_over_full_disk(&id("m"), &running),
        ]
        .map(|it| it.is_some())
    };
    assert_eq!(both(scene.rules()), [true, true]);
    scene.order.paused = Some(pause());
    assert_eq!(both(scene.rules()), [true, false]);
    scene.order.maintenance.insert(id("r"), pause());
    assert_eq!(both(scene.rules()), [false, false]);
    scene.now = EXPIRY;
    assert_eq!(both(scene.rules()), [true, true]);
}

#[test]
fn an_ineligible_replica_is_barred_until_it_has_kept_up() {
    let (mut scene, mut bar, mut own) = (Scene::new(OFFSET), ElectionBar::default(), view("r", OFFSET - 1, true));
    let master = view("m", OFFSET, false).replication;
    assert_eq!(bar.next(scene.rules(), &own, Some(&master)), None);
    scene.order.ineligible.insert(id("r"));
    assert_eq!(bar.next(scene.rules(), &own, Some(&master)), Some(true));
    own.replication.barred = true;
    let mut lifted_at = |own: &View| (1..100).find(|_| bar.next(scene.rules(), own, Some(&master)) == Some(false));
    assert_eq!(lifted_at(&own), None);
    own.replication.offset = OFFSET;
    assert!(lifted_at(&own) > Some(1));
}

#[test]
fn a_master_polls_the_cluster_before_it_lifts_its_write_fence() {
    let fence = |is_master, has_replica, needs_replica| {
        write_fence(&ReplicaRequirement {
            is_master,
            has_replica,
            needs_replica,
        })
    };
    assert_eq!(fence(true, true, false), WriteFence::Set);
    assert_eq!(fence(true, true, true), WriteFence::Keep);
    assert_eq!(fence(true, false, true), WriteFence::LiftUnlessReplaced);
    assert_eq!(fence(false, false, true), WriteFence::Lift);
}

#[test]
fn only_a_barred_replica_that_cannot_reach_its_master_closes_the_link() {
    // Whether it is barred, the bytes per poll, whether the master answers, the lost probes, and the outcome.
    for (barred, progress, has_answered, lost, closes) in [
        (true, 0, false, 4, true),
        (false, 0, false, 4, false),
        (true, 1, false, 4, false),
        (true, 0, true, 4, false),
        (true, 0, false, 0, false),
    ] {
        let (mut link, mut own) = (DeadLink::default(), view("r", OFFSET, true).replication);
        let probe = LinkProbe {
            peer: "m".to_owned(),
            sent: 4,
            lost,
        };
        own.barred = barred;
        let decisions = [(); 4].map(|()| {
            own.offset += progress;
            link.next(&own, has_answered, Some(&probe))
        });
        assert_eq!(
            decisions,
            [false, false, false, closes],
            "{barred} {progress} {has_answered} {lost}"
        );
    }
}
