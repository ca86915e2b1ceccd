//! A primary whose host loses packets.

use quorate_model::agent::LinkProbe;
use quorate_model::mariadb::NetworkFault::{self, OwnHost, Shared};
use quorate_model::{Cause, Change, NodeId};

use super::scene::{PlanQueries, Scene, node};

fn with_faults(faults: &[(&str, NetworkFault)]) -> Scene {
    let mut scene = Scene::open();
    for name in ["m1", "m2", "m3"] {
        scene.update_report(name, |report| report.links = vec![LinkProbe::default()]);
    }
    scene.observed.network_faults = faults.iter().map(|(name, fault)| (node(name), *fault)).collect();
    scene
}

fn target(scene: &Scene) -> Option<NodeId> {
    match scene.plan().begins()? {
        Cause::Switchover {
            target: Some(target), ..
        } => Some(target.clone()),
        other => panic!("{other}"),
    }
}

#[test]
fn a_lossy_primary_hands_over_to_a_replica_with_a_sound_network() {
    assert_eq!(target(&with_faults(&[("m1", OwnHost)])), Some(node("m2")));
    assert_eq!(
        target(&with_faults(&[("m1", OwnHost), ("m2", Shared)])),
        Some(node("m3"))
    );
}

#[test]
fn the_primary_stays_unless_its_host_alone_is_at_fault() {
    let faults: [&[_]; 3] = [
        &[("m2", OwnHost)],
        &[("m1", Shared), ("m2", Shared)],
        &[("m1", Shared), ("m2", Shared), ("m3", Shared)],
    ];
    for faults in faults {
        assert_eq!(target(&with_faults(faults)), None, "{faults:?}");
    }
}

#[test]
fn a_pause_keeps_a_lossy_primary() {
    let mut scene = with_faults(&[("m1", OwnHost)]);
    scene.commit(Change::Paused {
        why: "cabling".to_owned(),
        until: None,
    });
    assert_eq!(target(&scene), None);
}

#[test]
fn switchovers_for_packet_loss_are_five_minutes_apart() {
    let mut scene = with_faults(&[("m1", OwnHost)]);
    scene.observed.last_switchover_at = Some(scene.now);
    for (millis, moves) in [(299_000, false), (1_000, true)] {
        scene.advance(millis);
        scene.refresh();
        assert_eq!(target(&scene).is_some(), moves);
    }
}
