//! A short run of `make chaos`: the same program, a few rounds, and the seed in `QUORATE_SEED` or a fixed one.

use std::process::Command;
use std::sync::PoisonError;

use super::{ONE_AT_A_TIME, binary};

/// Scenario: Random faults in all three engines and the supervisors at once: crashes, freezes, power cuts, lost disks, locks, restarts.
#[test]
fn random_faults_lose_nothing_and_heal_by_themselves() {
    // Full disks and DNS need root and have their own tests; the minutes that replicas need for a large update are not for each run.
    chaos(&["--rounds", "8", "--without", "disk-full,dns,update"]);
    let timeline = binary().unwrap().with_file_name("../chaos/timeline.html");
    let page = std::fs::read_to_string(timeline).unwrap();
    assert!(page.contains("run passed: 8 of 8"));
    for engine in ["MariaDB", "Redis", "SeaweedFS"] {
        assert!(page.contains(&format!("<td>{engine}<td>Fault")), "no fault of {engine}");
    }
    assert!(page.contains("<td>Decision") && page.contains("class=Acknowledged"));
}

/// Scenario: Nodes are addressed by name, and servers fail while DNS is down.
#[test]
fn random_faults_heal_without_dns() {
    chaos(&["--rounds", "2", "--only", "dns", "--targets", "mariadb"]);
}

/// Scenario: Clients cancel commits that wait for a replica, and then the primary is lost.
#[test]
fn cancelled_commits_lose_no_acknowledged_write() {
    chaos(&["--rounds", "1", "--only", "cancel", "--targets", "mariadb"]);
}

/// Scenario: All hosts lose power and their page caches, under SQL, Redis and S3 writes. The tier returns by itself with every
/// acknowledged write.
#[test]
fn a_power_cut_of_all_hosts_loses_nothing() {
    chaos_from("0", &["--power-cuts", "--rounds", "1", "--heal", "180"]);
}

/// Scenario: One host or all lose power during a reshard, a volume repair, a vacuum, a rebuild, a backup and a model push.
#[test]
fn power_cuts_during_operations_lose_nothing() {
    chaos(&["--power-cuts", "--rounds", "7"]);
}

/// Scenario: On a generated site, a host's disk hangs, a host loses packets, or a link between two hosts breaks. The status
/// reports each outage with its host. Once it is healthy again, the site survives the loss of a host with every acknowledged write.
#[test]
fn grey_faults_of_hosts_are_reported_and_survived() {
    chaos(&[
        "--hosts",
        "--rounds",
        "3",
        "--faults",
        "hung-disk,packet-loss,broken-link",
    ]);
}

fn chaos(arguments: &[&str]) {
    chaos_from(
        &std::env::var("QUORATE_SEED").unwrap_or_else(|_| "41".to_owned()),
        arguments,
    );
}

fn chaos_from(seed: &str, arguments: &[&str]) {
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let json = tempfile::NamedTempFile::new().unwrap();
    // The exit code shows whether data was lost or a node needs an operator. Times are printed but not checked.
    let status = Command::new(env!("CARGO_BIN_EXE_chaos"))
        .args(arguments)
        .arg("--seed")
        .arg(seed)
        .arg("--binary")
        .arg(binary().unwrap())
        .arg("--json")
        .arg(json.path())
        .status()
        .unwrap();
    assert!(
        status.success(),
        "the lines above show which round failed and how to repeat it"
    );
}
