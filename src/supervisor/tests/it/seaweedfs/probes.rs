//! What follows from the agents' reports: fences for bad disks, and servers that the masters refuse.

use quorate_model::agent::{HostProbe, ProcessState};

use super::*;

/// Runs the cluster while the agents of these servers report these write latencies, in milliseconds.
fn report(it: &mut Harness, seconds: u32, servers: &[(&str, u64)]) {
    for _ in 0..seconds {
        for &(address, write_ms) in servers {
            let report = AgentReport {
                address: address.to_owned(),
                roles: [ServerRole::Volume].into(),
                server: ProcessState::Running,
                host_probe: Some(HostProbe {
                    write_ms,
                    ..HostProbe::default()
                }),
                ..AgentReport::default()
            };
            let (at, connected) = (it.quorum.now, true);
            it.quorum
                .agents
                .insert(address.to_owned(), Agent { report, at, connected });
        }
        it.run(1);
    }
}

const ONE_SLOW: [(&str, u64); 4] = [("a", 5000), ("b", 5), ("c", 5), ("d", 5)];
const ALL_FAST: [(&str, u64); 4] = [("a", 5), ("b", 5), ("c", 5), ("d", 5)];

fn with_grace(grace_s: u32) -> Harness {
    Harness::new(Spec {
        grace_s,
        ..Spec::default()
    })
}

#[test]
fn a_slow_disk_is_fenced_at_once_and_its_copies_are_replaced_after_the_grace_period() {
    let mut it = with_grace(20);
    report(&mut it, 5, &ONE_SLOW);
    assert!(it.finds("disk.stalled") && it.cluster.fenced.contains(&1));
    report(&mut it, 15, &ONE_SLOW);
    assert_eq!(it.cluster.steps, []);
    report(&mut it, 10, &ONE_SLOW);
    assert!(matches!(&it.cluster.steps[..], [Step::Copy { from, .. }] if from == "b"));
}

#[test]
fn a_disk_that_recovers_within_the_grace_period_is_unfenced_without_a_copy() {
    let mut it = with_grace(60);
    report(&mut it, 5, &ONE_SLOW);
    report(&mut it, 35, &ALL_FAST);
    assert!(!it.finds("disk.stalled") && it.cluster.fenced.contains(&1));
    report(&mut it, 270, &ALL_FAST);
    assert!(it.cluster.fenced.is_empty());
    assert_eq!(it.cluster.steps, []);
}

#[test]
fn slow_disks_are_only_reported_if_all_are_slow_or_repair_is_manual() {
    let all_slow = ONE_SLOW.map(|(server, _)| (server, 5000));
    for (mut it, servers) in [(automatic(), all_slow), (manual(), ONE_SLOW)] {
        report(&mut it, 60, &servers);
        assert!(it.finds("disk.stalled") && it.cluster.fenced.is_empty());
        assert_eq!(it.cluster.steps, []);
    }
}

#[test]
fn a_running_server_that_the_masters_never_list_is_reported() {
    let mut it = automatic();
    report(&mut it, 55, &[("e:8080", 5)]);
    assert!(!it.finds("servers.refused"));
    report(&mut it, 10, &[("e:8080", 5)]);
    assert!(it.finds("servers.refused"));
    // The same server, under the address that it has chosen itself.
    it.cluster.server("10.0.0.5:8080");
    report(&mut it, 2, &[("e:8080", 5)]);
    assert!(!it.finds("servers.refused"));
}
