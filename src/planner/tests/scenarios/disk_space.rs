//! Whether a node has the disk space for its rebuild, or to become primary.

use std::time::Duration;

use quorate_model::mariadb::{Progress, space_for_copy};
use quorate_model::{Cause, DiskSpace};
use quorate_planner::rebuild_precheck;

use super::scene::{PlanQueries as _, Scene, following, node};

const DATA: u64 = 1 << 30;

/// The agent deletes the directories of earlier rebuilds, so they must not cause a refusal.
#[test]
fn replaced_directories_that_may_be_deleted_count_as_free_space() {
    let mut scene = Scene::open();
    scene.update_report("m2", |report| report.data_bytes = DATA);
    for (reclaimable, fits) in [(0, false), (DATA, true)] {
        scene.update_report("m3", |report| {
            let free = space_for_copy(DATA) - DATA;
            report.probes.space = Some(DiskSpace { size: 4 * DATA, free });
            report.reclaimable_bytes = reclaimable;
        });
        let checked = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m3"), None, false);
        assert_eq!(checked.is_ok(), fits, "{checked:?}");
    }
}

/// The command that `status` prints for the outage must not be refused because of a lost machine's disk.
#[test]
fn lack_of_space_does_not_keep_an_operator_from_ending_an_outage() {
    for gone in [&["m2", "m3"][..], &["m3"]] {
        let mut scene = Scene::open();
        let is_accepted =
            |scene: &Scene| rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m2"), None, true).is_ok();
        for name in ["m1", "m2", "m3"] {
            scene.update_report(name, |report| {
                report.data_bytes = DATA;
                report.probes.space = Some(DiskSpace {
                    size: 2 * DATA,
                    free: DATA / 2,
                });
            });
        }
        assert!(
            !is_accepted(&scene),
            "while writes continue there is time to free space"
        );
        scene.crash("m2");
        scene.advance(12_000);
        scene.refresh_except(gone);
        scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_secs(11));
        assert!(is_accepted(&scene), "{gone:?}");
    }
}

/// It must not stay elected while two healthy nodes are available.
#[test]
fn a_candidate_whose_disk_fills_before_it_opens_is_abandoned() {
    let mut scene = Scene::elected();
    let (epoch, activity) = (scene.state.epoch, "waits for the acknowledgement".to_owned());
    scene.update_report("m2", |report| report.progress = Progress::Busy { epoch, activity });
    scene.advance(10_000);
    for name in ["m1", "m3"] {
        scene.receive(following(name, epoch.0, "m2", "0-1-100"));
    }
    scene.refresh();
    assert_eq!(scene.plan().begins(), None);
    scene.update_report("m2", |report| report.probes.disk_stalled = Duration::from_secs(10));
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}
