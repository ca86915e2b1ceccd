//! A wrong clock on one node changes no failover, and is not taken for a wrong password.

use proptest::prelude::*;
use quorate_model::redis::{Denial, Observation};
use quorate_planner::redis::examine;

use super::scene::{Scene, address, id};
use super::{codes, steps};

fn shift_clock(scene: &mut Scene, nth: usize, ms: i64) {
    scene.view(nth, |view| {
        view.at_unix_ms = view.at_unix_ms.saturating_add_signed(ms);
        for line in view.nodes.values_mut().filter(|line| !line.myself) {
            line.pong_unix_ms = line.pong_unix_ms.saturating_add_signed(ms);
        }
    });
}

/// Master 1 has just died, and the link of its replica has been down for `down_ms`.
fn crashed(down_ms: u64) -> Scene {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.view(4, |view| view.replication.down_ms = Some(down_ms));
    scene
}

fn is_taken_over(scene: &Scene) -> bool {
    steps(scene).iter().any(|step| step.contains("takes over"))
}

proptest! {
    #[test]
    fn clock_offsets_neither_block_a_replica_nor_admit_a_stale_one(offsets_s in prop::collection::vec(-100..100_i64, 6)) {
        for (down_ms, expected) in [(100, true), (10_000, false)] {
            let mut scene = crashed(down_ms);
            (1..).zip(&offsets_s).for_each(|(nth, seconds)| shift_clock(&mut scene, nth, seconds * 1000));
            prop_assert_eq!(is_taken_over(&scene), expected);
        }
    }
}

/// The master died six seconds ago. Node 3 adopts the time of node 2's last pong once its own clock has reached it.
#[test]
fn a_pong_time_gossiped_by_a_fast_clock_does_not_make_a_replica_stale() {
    let mut scene = crashed(6000);
    scene.others_report(1, |line| line.pong_unix_ms -= 5900);
    shift_clock(&mut scene, 2, 5000);
    scene.view(3, |view| {
        view.nodes.get_mut(&id(1)).unwrap().pong_unix_ms = view.at_unix_ms - 2000;
    });
    assert!(is_taken_over(&scene));
}

/// The node that received the pong is not among the polled ones.
#[test]
fn a_gossiped_pong_time_counts_if_it_is_the_latest() {
    let mut scene = crashed(6000);
    scene.others_report(1, |line| line.pong_unix_ms -= 5900);
    scene.view(3, |view| {
        view.nodes.get_mut(&id(1)).unwrap().pong_unix_ms = view.at_unix_ms - 2000;
    });
    assert!(!is_taken_over(&scene));
}

#[test]
fn each_kind_of_denial_has_its_own_remedy() {
    for (cause, code, remedy) in [
        (Denial::Access, "node.denies", "password"),
        (Denial::Tls, "node.denies", "clocks"),
        (Denial::ConnectionsFull, "connections.full", "maxclients"),
    ] {
        for nth in [1, 4] {
            let (mut scene, why) = (Scene::healthy(), "refused".to_owned());
            scene
                .observations
                .insert(address(nth), Observation::Denied { why, cause });
            assert_eq!(codes(&scene), [code]);
            let text = format!("{:?}", examine(&scene.observations).findings);
            assert!(text.contains(remedy), "{text}");
            assert_eq!(text.contains("password"), cause == Denial::Access, "{text}");
        }
    }
}
