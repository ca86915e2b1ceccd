//! Whether a node has room for its rebuild, or for leading.

use std::time::Duration;

use quorate_model::mariadb::{Progress, space_for_copy};
use quorate_model::{Cause, DiskSpace};
use quorate_planner::rebuild_precheck;

use super::scene::{Ask as _, Scene, following, node};

const DATA: u64 = 1 << 30;

/// The third rebuild in a row was refused for the room of the two directories before it, which the agent would have deleted.
#[test]
fn replaced_directories_that_may_be_deleted_count_as_room() {
    let mut scene = Scene::open();
    scene.again("m2", |report| report.data_bytes = DATA);
    for (reclaimable, fits) in [(0, false), (DATA, true)] {
        scene.again("m3", |report| {
            let free = space_for_copy(DATA) - DATA;
            report.probes.space = Some(DiskSpace { size: 4 * DATA, free });
            report.reclaimable_bytes = reclaimable;
        });
        let checked = rebuild_precheck(&scene.state, &scene.seen, scene.now, &node("m3"), None, false);
        assert_eq!(checked.is_ok(), fits, "{checked:?}");
    }
}

/// The command that `status` printed for the outage was refused, for the disk of a machine that was gone.
#[test]
fn lack_of_room_does_not_keep_an_operator_from_ending_an_outage() {
    for gone in [&["m2", "m3"][..], &["m3"]] {
        let mut scene = Scene::open();
        let is_accepted =
            |scene: &Scene| rebuild_precheck(&scene.state, &scene.seen, scene.now, &node("m2"), None, true).is_ok();
        for name in ["m1", "m2", "m3"] {
            scene.again(name, |report| {
                report.data_bytes = DATA;
                report.probes.space = Some(DiskSpace {
                    size: 2 * DATA,
                    free: DATA / 2,
                });
            });
        }
        assert!(!is_accepted(&scene), "while writes go on there is time to make room");
        scene.crash("m2");
        scene.pass(12_000);
        scene.refresh_except(gone);
        scene.again("m1", |report| report.probes.commit_stuck = Duration::from_secs(11));
        assert!(is_accepted(&scene), "{gone:?}");
    }
}

/// It stayed elected for as long as its disk was full, beside two sound nodes.
#[test]
fn a_candidate_whose_disk_fills_before_it_opens_is_given_up() {
    let mut scene = Scene::elected();
    let (epoch, activity) = (scene.state.epoch, "waits for the acknowledgement".to_owned());
    scene.again("m2", |report| report.progress = Progress::Busy { epoch, activity });
    scene.pass(10_000);
    for name in ["m1", "m3"] {
        scene.receive(following(name, epoch.0, "m2", "0-1-100"));
    }
    scene.refresh();
    assert_eq!(scene.plan().begins(), None);
    scene.again("m2", |report| report.probes.disk_stalled = Duration::from_secs(10));
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}
