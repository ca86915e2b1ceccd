//! Volumes that are not simply short of copies.

use std::time::Duration;

use quorate_planner::seaweedfs::Grace;

use super::*;

fn copy<'a>(topology: &'a mut Topology, id: VolumeId, at: &str) -> &'a mut Volume {
    topology.servers.get_mut(at).unwrap().volumes.get_mut(&id).unwrap()
}

#[test]
fn s30_two_buckets_volumes_of_one_number_are_neither_mixed_nor_put_aside_nor_copied() {
    for placement in [0, 10, 20] {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, placement, &["1", "2"]);
        let foreign = copy(&mut topology, 1, "2");
        (foreign.collection, foreign.size) = ("other".to_owned(), 7);
        assert_eq!(look(&topology, &Policies::new()).troubles[0].code, "volumes.duplicate");
        assert_eq!(steps(&topology), [""; 0]);
        let (mut compared, later) = (Compared::default(), Moment::ZERO.after(Duration::from_hours(2)));
        assert_eq!(compared.due(&topology, Moment::ZERO), []);
        assert_eq!(compared.doubtful(&topology, later), []);
    }
}

/// By the first server's word the volume was complete, or had a copy too many.
#[test]
fn s26_copies_that_disagree_on_their_replication_get_the_higher_one() {
    for (lower, higher) in [(10, 20), (0, 10)] {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, lower, &["1"]);
        put(&mut topology, 1, higher, &["2"]);
        assert_eq!(
            steps(&topology),
            [format!("give all copies of volume 1 the replication 0{higher}")]
        );
    }
}

#[test]
fn s12_of_two_copies_in_one_rack_one_goes_after_a_third_is_there() {
    let mut topology = servers(&[1, 1, 1, 2], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 1, &["1", "4"]);
    assert_eq!(steps(&topology), ["copy volume 1 from 2 to 4 (0.0 MiB)"]);
    put(&mut topology, 1, 10, &["4"]);
    let found = look(&topology, &Policies::new());
    assert!(matches!(&found.troubles[0].steps[..], [Step::PutAside { any_of, .. }] if *any_of == ["1", "2"]));
}

#[test]
fn s34_a_restart_during_a_repair_has_its_own_grace() {
    let (mut topology, mut grace, length) = (servers(&[1, 2, 3], 5), Grace::default(), Duration::from_secs(60));
    let mut due = |topology: &Topology, seconds| -> Vec<VolumeId> {
        let (found, now) = (
            look(topology, &Policies::new()),
            Moment::ZERO.after(Duration::from_secs(seconds)),
        );
        grace.note(&found, now);
        let steps = found.troubles[0].steps.iter();
        steps
            .filter(|step| grace.is_over(step, length, now))
            .map(Step::volume)
            .collect()
    };
    put(&mut topology, 1, 10, &["1"]);
    assert!(due(&topology, 0).is_empty());
    put(&mut topology, 2, 10, &["2"]);
    copy(&mut topology, 2, "2").size = 1;
    assert_eq!(due(&topology, 100), [1]);
    assert_eq!(due(&topology, 160), [2, 1], "the smaller one first");
}
