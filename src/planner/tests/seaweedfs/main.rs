//! Tests of the SeaweedFS planner: the findings and repairs that follow from a topology.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

mod control;
mod default_policy;
mod disk_detector;
mod hang_detector;
mod irregular;
mod lost;
mod outliers;
mod scrub;

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::{Strategy, any, proptest};
use proptest::{prop_assert, prop_assert_eq};
use quorate_model::seaweedfs::{
    FailureDomain, HealthReport, Placement, Policies, Policy, RepairLimiter, ServerLocation, Step, Topology, Volume,
    VolumeId, VolumeMap, VolumeServer,
};
use quorate_model::{Moment, Severity};
use quorate_planner::seaweedfs::{
    AntiEntropyState, FilerReadError, examine, filers_finding, gateways_finding, rules, volumes_to_fence,
};

/// Servers `1` to `racks.len()`, each in the rack of that number.
fn servers(racks: &[u8], free: u64) -> Topology {
    let server = |(nth, rack): (usize, &u8)| {
        let server = VolumeServer {
            place: ServerLocation {
                center: "dc".to_owned(),
                rack: rack.to_string(),
            },
            grpc: 1,
            free,
            volumes: VolumeMap::new(),
            shards: BTreeMap::new(),
        };
        ((nth + 1).to_string(), server)
    };
    Topology {
        leader: "k1".to_owned(),
        size_limit: 1 << 30,
        servers: racks.iter().enumerate().map(server).collect(),
    }
}

fn put(topology: &mut Topology, id: VolumeId, placement: u32, at: &[&str]) {
    for address in at {
        let volume = Volume {
            collection: "b".to_owned(),
            placement: Placement::from_number(placement),
            size: 1000,
            ..Volume::default()
        };
        topology.servers.get_mut(*address).unwrap().volumes.insert(id, volume);
    }
}

fn health_report(topology: &Topology, policies: &Policies) -> HealthReport {
    examine(topology, policies, &AntiEntropyState::default())
}

/// The steps that one round starts concurrently, if no rate is set.
fn together(steps: impl Iterator<Item = Step>) -> Vec<Step> {
    let begun = RepairLimiter::default().begin_all(&mut steps.map(|step| (step, 0)).collect());
    begun.into_iter().map(|(step, _)| step).collect()
}

fn steps(topology: &Topology) -> Vec<String> {
    let found = health_report(topology, &Policies::new());
    let steps = found.findings.iter().flat_map(|finding| &finding.steps);
    steps.map(ToString::to_string).collect()
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    let found = health_report(&topology, &Policies::new());
    assert_eq!((found.volumes, found.fully_replicated, found.findings.len()), (2, 2, 0));
}

#[test]
fn a_lost_copy_is_recreated_in_another_rack_the_most_endangered_first() {
    let mut topology = servers(&[1, 1, 2, 3], 5);
    put(&mut topology, 1, 20, &["1", "3"]);
    put(&mut topology, 2, 10, &["1"]);
    let found = steps(&topology);
    assert!(found[0].starts_with("copy volume 2 from 1 to 3"), "{found:?}");
    assert!(found[1].starts_with("copy volume 1 from 3 to 4"), "{found:?}");
}

#[test]
fn the_last_slot_goes_to_a_volume_with_data() {
    let mut topology = servers(&[1, 2], 1);
    put(&mut topology, 1, 10, &["1"]);
    put(&mut topology, 2, 10, &["1"]);
    topology.servers.get_mut("1").unwrap().volumes.get_mut(&1).unwrap().size = 8;
    assert_eq!(steps(&topology), ["copy volume 2 from 1 to 2 (0.0 MiB)"]);
}

#[test]
fn without_space_in_the_right_place_nothing_is_copied_and_it_is_reported() {
    let mut topology = servers(&[1, 1], 5);
    put(&mut topology, 1, 10, &["1"]);
    let found = health_report(&topology, &Policies::new());
    let lacking = found
        .findings
        .iter()
        .find(|finding| finding.code.as_str() == "volumes.copies")
        .unwrap();
    assert!(
        lacking.steps.is_empty() && lacking.remedy.contains("no server has room"),
        "{lacking:?}"
    );
}

#[test]
fn a_server_that_is_back_has_its_old_copy_quarantined() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2", "3"]);
    topology.servers.get_mut("2").unwrap().free = 1;
    let found = health_report(&topology, &Policies::new());
    let Step::Quarantine { candidate_servers, .. } = &found.findings[0].steps[0] else {
        panic!("{found:?}")
    };
    // The server with the least free space comes first.
    assert_eq!(candidate_servers, &["2", "1", "3"]);
}

#[test]
fn a_loss_that_would_stop_writes_is_reported_in_advance() {
    let mut topology = servers(&[1, 2, 3], 0);
    topology.servers.get_mut("1").unwrap().free = 1;
    topology.servers.get_mut("2").unwrap().free = 1;
    put(&mut topology, 1, 10, &["1", "2"]);
    let found = health_report(&topology, &Policies::new());
    assert_eq!(found.findings.len(), 1);
    assert_eq!(found.findings[0].code.as_str(), "servers.room");
    put(&mut topology, 2, 10, &["1", "3"]);
    put(&mut topology, 3, 10, &["2", "3"]);
    assert_eq!(
        health_report(&topology, &Policies::new()).findings[0].code.as_str(),
        "servers.slots"
    );
    topology.servers.get_mut("3").unwrap().free = 1;
    assert!(health_report(&topology, &Policies::new()).findings.is_empty());
}

#[test]
fn hung_filers_are_reported_and_without_any_there_is_no_s3() {
    let found = |answer: &[(&str, bool)], unread: Option<FilerReadError>| {
        let answer = answer.iter().map(|(name, answers)| ((*name).to_owned(), *answers));
        filers_finding(&answer.collect(), unread.as_ref()).map(|finding| (finding.code.to_string(), finding.severity))
    };
    assert_eq!(found(&[("f1", true), ("f2", true)], None), None);
    assert_eq!(found(&[], None), Some(("filers.none".to_owned(), Severity::Critical)));
    assert_eq!(
        found(&[("f1", true), ("f2", false)], None),
        Some(("filers.hang".to_owned(), Severity::Warning))
    );
    let names = || Some(FilerReadError::MetadataStore("no database".to_owned()));
    assert_eq!(
        found(&[("f1", false)], names()),
        Some(("filers.hang".to_owned(), Severity::Critical))
    );
    assert_eq!(
        found(&[("f1", true)], names()),
        Some(("filers.names".to_owned(), Severity::Critical))
    );
}

#[test]
fn gateways_that_hang_or_are_gone_are_reported() {
    let found = |answer: &[(&str, bool)], were| {
        let answer = answer.iter().map(|(name, answers)| ((*name).to_owned(), *answers));
        gateways_finding(&answer.collect(), were).map(|finding| (finding.code.to_string(), finding.severity))
    };
    assert_eq!(found(&[], false), None, "there are clusters without S3");
    assert_eq!(found(&[], true), Some(("gateways.none".to_owned(), Severity::Critical)));
    assert_eq!(
        found(&[("g1", true), ("g2", false)], true),
        Some(("gateways.hang".to_owned(), Severity::Warning))
    );
    assert_eq!(
        found(&[("g1", false), ("g2", false)], true),
        Some(("gateways.hang".to_owned(), Severity::Critical))
    );
}

fn policy(copies: usize, minimum: usize) -> Policies {
    let policy = Policy {
        copies,
        minimum,
        failure_domain: FailureDomain::Servers,
        grace_s: None,
        rate_mib: None,
    };
    [("b".to_owned(), policy)].into()
}

/// The replication of the bucket's new data.
fn rule(topology: &Topology, policies: &Policies) -> String {
    rules(topology, policies)["b"].to_string()
}

#[test]
fn new_data_gets_as_many_copies_as_there_are_servers_for() {
    let wanted = policy(3, 2);
    let mut topology = servers(&[1, 2, 3], 5);
    assert_eq!(rule(&topology, &wanted), "020");
    assert!(health_report(&topology, &wanted).findings.is_empty());
    // Two of the three that are left share a rack.
    topology.servers.get_mut("3").unwrap().place.rack = "1".to_owned();
    assert_eq!(rule(&topology, &wanted), "011");
    topology.servers.remove("3");
    assert_eq!(rule(&topology, &wanted), "010");
    let found = health_report(&topology, &wanted);
    assert_eq!(found.findings[0].code.as_str(), "bucket.fewer_copies");
    // With one server alone nothing is written, rather than with one copy.
    topology.servers.remove("2");
    assert_eq!(rule(&topology, &wanted), "010");
    assert_eq!(
        health_report(&topology, &wanted).findings[0].code.as_str(),
        "bucket.unwritable"
    );
    assert_eq!(rule(&topology, &policy(3, 1)), "000");
}

#[test]
fn full_servers_get_no_new_volumes_but_their_existing_ones_count() {
    let wanted = policy(3, 1);
    let mut topology = servers(&[1, 2, 3], 5);
    topology.servers.get_mut("3").unwrap().free = 0;
    assert_eq!(rule(&topology, &wanted), "010");
    put(&mut topology, 1, 20, &["1", "2", "3"]);
    assert_eq!(rule(&topology, &wanted), "020");
}

#[test]
fn under_replicated_writes_are_completed_when_servers_are_back() {
    let wanted = policy(3, 1);
    let mut topology = servers(&[1, 2], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 0, &["2"]);
    let raises = |topology: &Topology| {
        let found = health_report(topology, &wanted);
        let steps = found.findings.iter().flat_map(|finding| &finding.steps);
        steps.map(ToString::to_string).collect::<Vec<_>>()
    };
    assert!(raises(&topology).is_empty(), "no server can take a copy");
    topology
        .servers
        .extend(servers(&[1, 2, 3], 5).servers.into_iter().skip(2));
    let steps = raises(&topology);
    assert_eq!(steps.len(), 2, "{steps:?}");
    assert!(
        steps[0].starts_with("give volume 2 3 copies instead of 1: to "),
        "{steps:?}"
    );
    assert!(
        steps[1].starts_with("give volume 1 3 copies instead of 2: to 3"),
        "{steps:?}"
    );
    // More copies than wanted are left as they are.
    put(&mut topology, 3, 20, &["1", "2", "3"]);
    assert_eq!(health_report(&topology, &policy(2, 1)).findings.len(), 1);
}

fn held(topology: &Topology, silent: &[&str], repaired: &[VolumeId]) -> Vec<VolumeId> {
    let silent: BTreeSet<String> = silent.iter().map(ToString::to_string).collect();
    let held = volumes_to_fence(topology, &silent, &repaired.iter().copied().collect());
    held.into_keys().collect()
}

#[test]
fn a_silent_server_gets_no_new_data_as_long_as_others_can_take_it() {
    let mut topology = servers(&[1, 2, 3], 0);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    put(&mut topology, 3, 10, &["1", "3"]);
    assert_eq!(held(&topology, &["1"], &[]), [1, 3]);
    assert_eq!(
        held(&topology, &["1", "2", "3"], &[]),
        [0_u32; 0],
        "all at once: more likely the supervisor's own network"
    );
    assert_eq!(held(&topology, &[], &[2]), [2]);
    assert_eq!(held(&topology, &["1"], &[2]), [1, 3], "nothing else would take writes");
    topology.servers.get_mut("2").unwrap().free = 1;
    assert_eq!(
        held(&topology, &["1"], &[2]),
        [1, 3],
        "one server cannot hold two copies"
    );
    topology.servers.get_mut("3").unwrap().free = 1;
    assert_eq!(held(&topology, &["1"], &[2]), [1, 2, 3]);
    let mut pair = servers(&[1, 2], 5);
    put(&mut pair, 1, 10, &["1", "2"]);
    assert_eq!(held(&pair, &["1"], &[]), [0_u32; 0], "nothing would take writes");
}

#[test]
fn a_leader_without_servers_is_still_waiting_for_their_heartbeats() {
    let found = health_report(&Topology::default(), &policy(2, 1));
    assert_eq!(found.findings.len(), 1);
    assert_eq!(found.findings[0].code.as_str(), "servers.unheard");
}

fn any_topology() -> impl Strategy<Value = Topology> {
    let racks = proptest::collection::vec(1..5_u8, 1..8);
    let volumes = proptest::collection::vec(
        (proptest::sample::select(vec![0, 1, 2, 10, 20, 11]), any::<u8>()),
        0..20,
    );
    (racks, volumes, 0..4_u64).prop_map(|(racks, volumes, free)| {
        let mut topology = servers(&racks, free);
        for (id, (placement, at)) in (1..).zip(volumes) {
            let holders: Vec<String> = (0..racks.len())
                .filter(|nth| at >> nth & 1 == 1)
                .map(|nth| (nth + 1).to_string())
                .collect();
            let holders: Vec<&str> = holders.iter().map(String::as_str).collect();
            put(&mut topology, id, placement, &holders);
        }
        topology
    })
}

proptest! {
    /// From any state, repairs end, no volume loses its last copy or drops below its required copies, and no server
    /// gets a second copy of one.
    #[test]
    fn repairs_end_and_never_remove_a_required_copy(mut topology in any_topology()) {
        for round in 0.. {
            prop_assert!(round < 200, "no end: {topology:?}");
            let found = health_report(&topology, &Policies::new());
            let all = found.findings.iter().flat_map(|finding| &finding.steps);
            let now: Vec<Step> = together(all.cloned());
            if now.is_empty() {
                break;
            }
            for step in now {
                match step {
                    Step::Copy { volume, from, to, .. } => {
                        let copy = topology.servers[&from].volumes[&volume].clone();
                        let target = topology.servers.get_mut(&to).unwrap();
                        prop_assert!(target.free > 0);
                        target.free -= 1;
                        prop_assert!(target.volumes.insert(volume, copy).is_none());
                    }
                    Step::RaiseReplication { .. } | Step::Reconcile { .. } | Step::Replace { .. } | Step::Restore { .. } => prop_assert!(false, "{step:?}"),
                    Step::Quarantine { volume, holders, candidate_servers, .. } => {
                        let server = topology.servers.get_mut(&candidate_servers[0]).unwrap();
                        let taken = server.volumes.remove(&volume).unwrap();
                        server.free += 1;
                        let left = topology.copies(volume).count();
                        prop_assert!(left >= taken.placement.copies());
                        prop_assert_eq!(left + 1, holders.len());
                    }
                }
            }
        }
    }
}

/// They must not all go to one server that has a slot for only one of them.
#[test]
fn further_copies_are_spread_over_the_slots_that_there_are() {
    let mut topology = servers(&[1, 2, 3, 4], 1);
    (1..=3).for_each(|id| put(&mut topology, id, 10, &["1", "2"]));
    let found = health_report(&topology, &policy(3, 2)).findings;
    let below = found
        .iter()
        .find(|it| it.code.as_str() == "volumes.below_policy")
        .unwrap();
    let targets: Vec<&str> = below.steps.iter().map(|step| step.servers()[2]).collect();
    assert_eq!(targets, ["3", "4"]);
    assert!(below.remedy.contains("no server with room"));
}

/// Without this finding, the shortage would show only after a server is lost, and its volumes would stay at one copy.
#[test]
fn too_few_slots_for_a_repair_are_reported_before_the_loss() {
    let mut topology = servers(&[1, 2, 3, 4], 2);
    let problems = |topology: &Topology| -> Vec<String> {
        let found = health_report(topology, &Policies::new()).findings;
        found.into_iter().map(|finding| finding.finding.problem).collect()
    };
    (1..=9).for_each(|id| put(&mut topology, id, 30, &["1", "2", "3", "4"]));
    (10..=11).for_each(|id| put(&mut topology, id, 20, &["1", "2", "3"]));
    put(&mut topology, 20, 10, &["1", "4"]);
    assert_eq!(problems(&topology), [""; 0], "no slot would help the first nine");
    (12..=16).for_each(|id| put(&mut topology, id, 20, &["1", "2", "3"]));
    assert_eq!(
        problems(&topology),
        ["if 3 were lost, the other servers would lack the slots to repair 5 of its volumes"]
    );
}

#[test]
fn a_full_cluster_is_reported_before_a_bucket_is_created() {
    let mut topology = servers(&[1, 2, 3], 0);
    put(&mut topology, 1, 10, &["1", "2"]);
    let codes = |topology: &Topology| -> Vec<String> {
        let found = health_report(topology, &Policies::new());
        found.findings.iter().map(|finding| finding.code.to_string()).collect()
    };
    assert_eq!(codes(&topology), ["servers.full"]);
    topology.servers.get_mut("1").unwrap().free = 1;
    topology.servers.get_mut("3").unwrap().free = 1;
    assert_eq!(codes(&topology), ["servers.room"]);
}
