//! Volumes that are not simply short of copies.

use std::time::Duration;

use quorate_planner::seaweedfs::{GraceTimers, duration, plan_growth};

use super::*;

fn copy<'a>(topology: &'a mut Topology, id: VolumeId, at: &str) -> &'a mut Volume {
    topology.servers.get_mut(at).unwrap().volumes.get_mut(&id).unwrap()
}

#[test]
fn volumes_of_two_buckets_with_one_id_are_not_mixed_quarantined_or_copied() {
    for placement in [0, 10, 20] {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, placement, &["1", "2"]);
        let foreign = copy(&mut topology, 1, "2");
        (foreign.collection, foreign.size) = ("other".to_owned(), 7);
        assert_eq!(
            health_report(&topology, &Policies::new()).findings[0].code.as_str(),
            "volumes.duplicate"
        );
        assert_eq!(steps(&topology), [""; 0]);
        let (mut compared, later) = (AntiEntropyState::default(), Moment::ZERO.after(Duration::from_hours(2)));
        assert_eq!(compared.required_comparisons(&topology, Moment::ZERO), []);
        assert_eq!(compared.routine_comparisons(&topology, later), []);
    }
}

/// By the first server's setting alone, the volume would be fully replicated or have a surplus copy.
#[test]
fn copies_that_disagree_on_their_replication_get_the_higher_one() {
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

/// One flipped bit turns `010` into `002`. If the intact copy got that setting too, no server could take a further
/// copy.
#[test]
fn a_replication_that_cannot_be_placed_is_not_propagated() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1"]);
    put(&mut topology, 1, 2, &["2"]);
    assert_eq!(
        health_report(&topology, &Policies::new()).findings[0].code.as_str(),
        "volumes.unsettled"
    );
    assert_eq!(steps(&topology), [""; 0]);
}

/// The intact copy that has returned must not be the one that is quarantined.
#[test]
fn no_copy_is_quarantined_while_another_is_known_to_be_corrupt() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2", "3"]);
    copy(&mut topology, 1, "2").damage = Some(quorate_model::seaweedfs::Damage::Corrupt(vec![7]));
    assert_eq!(
        steps(&topology),
        ["restore 1 objects of volume 1 at 2 from other copies"]
    );
}

#[test]
fn of_two_copies_in_one_rack_one_goes_after_a_third_is_there() {
    let mut topology = servers(&[1, 1, 1, 2], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 1, &["1", "4"]);
    assert_eq!(steps(&topology), ["copy volume 1 from 2 to 4 (0.0 MiB)"]);
    put(&mut topology, 1, 10, &["4"]);
    let found = health_report(&topology, &Policies::new());
    assert!(
        matches!(&found.findings[0].steps[..], [Step::Quarantine { candidate_servers, .. }] if *candidate_servers == ["1", "2"])
    );
}

/// Returns a function that records a poll at a given second, and returns the volumes whose one-minute grace period has
/// ended.
fn poller() -> impl FnMut(&Topology, u64) -> Vec<VolumeId> {
    let (mut grace, length) = (GraceTimers::default(), Duration::from_secs(60));
    move |topology, seconds| {
        let found = health_report(topology, &Policies::new());
        let now = Moment::ZERO.after(Duration::from_secs(seconds));
        grace.record(&found, topology, now);
        let steps = found.findings.iter().flat_map(|finding| &finding.steps);
        steps
            .filter(|step| grace.remaining(step, length, now).is_zero())
            .map(Step::volume)
            .collect()
    }
}

#[test]
fn a_copy_that_never_existed_is_not_waited_for() {
    let (mut topology, mut due) = (servers(&[1, 2, 3], 5), poller());
    let (raised, half_made, old, intact) = (1, 2, 3, 4);
    put(&mut topology, raised, 0, &["1"]);
    put(&mut topology, old, 10, &["1"]);
    put(&mut topology, intact, 10, &["1", "3"]);
    assert!(due(&topology, 0).is_empty());
    put(&mut topology, raised, 10, &["1"]);
    put(&mut topology, half_made, 10, &["1"]);
    copy(&mut topology, half_made, "1").size = 0;
    let mut without = topology.clone();
    without.servers.remove("3");
    assert!(due(&without, 1).is_empty());
    assert_eq!(
        due(&without, 20),
        [raised],
        "the server that is away may have the new one"
    );
    assert_eq!(due(&topology, 21), [raised]);
    assert_eq!(due(&topology, 31), [raised, half_made]);
}

#[test]
fn a_restart_during_a_repair_has_its_own_grace() {
    let (mut topology, mut due) = (servers(&[1, 2, 3], 5), poller());
    put(&mut topology, 1, 10, &["1"]);
    assert!(due(&topology, 0).is_empty());
    put(&mut topology, 2, 10, &["2"]);
    copy(&mut topology, 2, "2").size = 100;
    assert_eq!(due(&topology, 100), [1]);
    assert_eq!(due(&topology, 160), [2, 1], "the smaller one first");
    assert!(due(&servers(&[1, 2, 3], 5), 161).is_empty());
    assert_eq!(
        due(&topology, 162),
        [2, 1],
        "a poll without their sources does not restart the grace period"
    );
    let mut whole = topology.clone();
    put(&mut whole, 1, 10, &["3"]);
    assert_eq!(due(&whole, 163), [2]);
    assert_eq!(due(&topology, 164), [2], "a new loss does");
}

#[test]
fn of_five_hundred_volumes_the_most_endangered_and_smallest_come_first_on_all_servers_at_once() {
    let mut topology = servers(&[1, 2, 3, 4, 5, 6, 7, 8], 500);
    for id in 0..500 {
        let holders = [id % 8 + 1, (id + 3) % 8 + 1].map(|nth| nth.to_string());
        let (placement, left) = if id % 5 == 0 { (10, 1) } else { (20, 2) };
        for at in &holders[..left] {
            put(&mut topology, id, placement, &[at]);
            copy(&mut topology, id, at).size = u64::from(id * 37 % 100 + 1) << 20;
        }
    }
    let found = health_report(&topology, &Policies::new());
    let steps: Vec<&Step> = found.findings[0].steps.iter().collect();
    let order: Vec<_> = steps
        .iter()
        .map(|it| (topology.copies(it.volume()).count(), it.bytes()))
        .collect();
    assert!(order.len() == 500 && order.is_sorted());
    // Each copy keeps two of the eight servers busy.
    let best = steps.iter().map(|step| step.bytes()).sum::<u64>() as f64 / f64::from(4 << 20);
    let takes = duration(&steps, |_| 1 << 20).as_secs_f64();
    assert!((1.0..1.25).contains(&(takes / best)), "{takes} s instead of {best}");
}

/// A full volume must not count as writable.
#[test]
fn a_bucket_gets_a_volume_for_each_loss_while_slots_for_repairs_stay_free() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["1", "3"]);
    put(&mut topology, 3, 10, &["2", "3"]);
    assert_eq!(plan_growth(&topology, &Policies::new()), None);
    copy(&mut topology, 3, "2").size = topology.size_limit;
    assert_eq!(plan_growth(&topology, &Policies::new()).unwrap().critical_server, "1");
    topology.servers.values_mut().for_each(|server| server.free = 1);
    assert_eq!(plan_growth(&topology, &Policies::new()), None);
}

/// A supervisor that did not create the new copy must still compare the old pair, or later writes would stay on one
/// server.
#[test]
fn an_old_copy_that_returns_is_compared_by_any_supervisor() {
    let mut compared = AntiEntropyState::default();
    let mut due = |holders: &[&str]| {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, 10, holders);
        compared.required_comparisons(&topology, Moment::ZERO).len()
    };
    assert_eq!([due(&["1", "2"]), due(&["2", "3"]), due(&["1", "2"])], [0, 1, 1]);
}
