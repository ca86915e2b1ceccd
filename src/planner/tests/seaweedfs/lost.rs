//! Volumes of which no copy is left.

use quorate_planner::seaweedfs::VolumeInventory;

use super::*;

/// The masters simply stop listing such a volume.
#[test]
fn volumes_without_any_copy_are_remembered() {
    let at = |seconds: u64| Moment::from_micros(seconds * 1_000_000);
    let mut memory = VolumeInventory::default();
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 0, &["3"]);
    put(&mut topology, 3, 0, &["1"]);
    assert_eq!(memory.record(&topology, at(1)), None);
    // A bucket is deleted.
    topology.servers.get_mut("1").unwrap().volumes.remove(&3);
    assert_eq!(memory.record(&topology, at(2)), None);
    let mut without = topology.clone();
    without.servers.remove("3");
    let reported = memory.record(&without, at(3)).unwrap();
    assert!(
        reported.problem.starts_with("1 volume has no copy left, for example 2"),
        "{}",
        reported.problem
    );
    assert!(
        reported.remedy.starts_with("restart 3 with its data"),
        "{}",
        reported.remedy
    );
    assert_eq!(
        memory.record(&Topology::default(), at(4)),
        None,
        "after an election no server is registered"
    );
    assert_eq!(memory.record(&topology, at(5)), None, "it is back");
    // It comes back on a new disk.
    assert!(memory.record(&without, at(6)).is_some());
    topology.servers.get_mut("3").unwrap().volumes.clear();
    let reported = memory.record(&topology, at(7)).unwrap();
    assert!(
        reported.remedy.contains("came back without them"),
        "{}",
        reported.remedy
    );
    assert_eq!(memory.record(&topology, at(90_000)), None);
}

#[test]
fn a_bucket_may_have_been_deleted_if_live_servers_dropped_all_other_copies() {
    let after = |is_dropped: bool, has_more: bool| {
        let (mut memory, mut topology) = (VolumeInventory::default(), servers(&[1, 2, 3], 5));
        put(&mut topology, 1, 10, &["1", "2"]);
        put(&mut topology, 2, 0, if has_more { &["3"] } else { &[] });
        let mut note = |topology: &Topology| memory.record(topology, Moment::from_micros(1));
        note(&topology);
        if is_dropped {
            topology.servers.get_mut("1").unwrap().volumes.clear();
        } else {
            topology.servers.remove("1");
        }
        note(&topology);
        note(&topology);
        topology.servers.remove("2");
        assert!(note(&topology).is_some());
        memory.maybe_deleted().contains("b")
    };
    assert_eq!(
        [after(true, false), after(false, false), after(true, true)],
        [true, false, false]
    );
}

#[test]
fn an_empty_disk_and_a_dead_server_in_one_observation_are_a_loss() {
    let (mut memory, mut topology) = (VolumeInventory::default(), servers(&[1, 2, 3], 5));
    put(&mut topology, 1, 10, &["1", "2"]);
    memory.record(&topology, Moment::from_micros(1));
    topology.servers.get_mut("1").unwrap().volumes.clear();
    topology.servers.remove("2");
    let reported = memory.record(&topology, Moment::from_micros(2)).unwrap();
    assert!(
        reported.remedy.starts_with("restart 2 with its data"),
        "{}",
        reported.remedy
    );
    assert!(memory.maybe_deleted().contains("b"));
}

#[test]
fn a_volume_whose_creation_failed_is_no_loss() {
    for (holders, size, is_lost) in [(&["1"][..], 8, false), (&["1"], 1000, true), (&["1", "2"], 8, true)] {
        let (mut memory, mut topology) = (VolumeInventory::default(), servers(&[1, 2, 3], 5));
        put(&mut topology, 1, 10, holders);
        for holder in holders {
            topology
                .servers
                .get_mut(*holder)
                .unwrap()
                .volumes
                .get_mut(&1)
                .unwrap()
                .size = size;
        }
        memory.record(&topology, Moment::from_micros(1));
        topology.servers.retain(|server, _| server == "3");
        let reported = memory.record(&topology, Moment::from_micros(2));
        assert_eq!(reported.is_some(), is_lost, "{holders:?} {size}");
    }
}

/// SeaweedFS 4.18 deletes a copy after a read error, just as it does on request.
#[test]
fn a_volume_that_vanishes_from_running_servers_is_lost_only_if_an_entry_refers_to_it() {
    let at = |seconds: u64| Moment::from_micros(seconds * 1_000_000);
    let (mut memory, mut topology) = (VolumeInventory::default(), servers(&[1, 2, 3], 5));
    let mut empty = topology.clone();
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    memory.record(&topology, at(1));
    assert_eq!(memory.record(&empty, at(2)), None);
    assert!(memory.due_searches(at(2)).is_empty());
    // A server that stops later does not turn a deletion into a loss.
    empty.servers.remove("3");
    assert_eq!(memory.record(&empty, at(5)), None);
    assert!(memory.due_searches(at(5)).keys().eq(&[1, 2]));
    memory.record_search(&[(1, true), (2, false)].into(), at(5));
    let reported = memory.record(&empty, at(6)).unwrap();
    assert!(reported.problem.starts_with("1 volume has no copy left, for example 1"));
    assert!(memory.due_searches(at(6)).is_empty());

    // An answer that arrives after the volume has returned changes nothing.
    let mut returned = memory.clone();
    returned.record(&topology, at(7));
    returned.record_search(&[(1, true), (2, false)].into(), at(8));
    assert_eq!(returned.finding(&topology), None);
    assert!(returned.volumes().contains_key(&2));

    // Its objects were uploaded again.
    assert!(memory.due_searches(at(70)).keys().eq(&[1]));
    memory.record_search(&[(1, false)].into(), at(70));
    assert_eq!(memory.record(&empty, at(71)), None);
}
