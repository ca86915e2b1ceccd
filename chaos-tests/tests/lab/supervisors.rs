//! Faults of the supervisors.

use std::time::Duration;

use quorate_chaos::bench::without_supervisors;
use quorate_chaos::lab::Lab;
use quorate_chaos::nemesis;
use quorate_chaos::workloads::SetWorkload;

use super::{Alone, RECOVERY, SUPERVISORS};

/// Scenario: All three supervisors are gone.
#[tokio::test(flavor = "multi_thread")]
async fn writes_go_on_without_any_supervisor() {
    let alone = Alone::up(&["--restart-delay", "never"]);
    without_supervisors(&alone.lab, 1).await.unwrap();
}

/// Scenario: The leading supervisor crashes.
#[tokio::test(flavor = "multi_thread")]
async fn one_supervisor_less_changes_nothing_and_writes_keep_their_connections() {
    let alone = Alone::up(&[]);
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = alone.lab.status().unwrap();
    let workload = SetWorkload::start(&alone.options(), 4, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();
    // The leader is the one that is missed most.
    nemesis::kill_supervisor(&alone.lab, before.leader().unwrap()).unwrap();
    workload.wait_for(200, RECOVERY).await.unwrap();
    let history = workload.finish().await.unwrap();
    assert_eq!(history.redials, 4, "a client lost its connection");
    let after = alone.lab.wait_healthy(RECOVERY).unwrap();
    assert_eq!((after.epoch, after.primary), (before.epoch, before.primary));
}

/// No election is safe while a member of the ack set is missing and the end of the old primary's binlog is unknown. So
/// the failover stays in its first phase regardless of the machine's speed, and the next leader continues from the log.
///
/// Scenario: The leading supervisor dies in the middle of a failover, before a new primary is chosen.
#[tokio::test(flavor = "multi_thread")]
async fn a_failover_whose_leader_dies_while_revoking_is_completed_by_the_next() {
    let alone = Alone::up(&["--restart-delay", "never"]);
    let lab = &alone.lab;
    let restart = |node: &str| lab.must(&["lab", "restart", node]).unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let old = before.primary.as_ref().unwrap();
    // All members: one may leave the set before the primary dies, the last one never does.
    for node in before.ack_set.iter().chain([old]) {
        nemesis::kill_agent(lab, node).unwrap();
    }
    restart(old);
    let begun = lab
        .wait("the failover", RECOVERY, |status| {
            status.epoch > before.epoch && status.leader().is_some() && !status.ack_set.is_empty()
        })
        .unwrap();
    let missing = begun.ack_set.last().unwrap();
    restart(before.ack_set.iter().find(|node| *node != missing).unwrap());

    nemesis::kill_supervisor(lab, begun.leader().unwrap()).unwrap();
    let taken_over = lab
        .wait("another leader", RECOVERY, |status| {
            status.epoch > before.epoch && status.leader().is_some_and(|leader| Some(leader) != begun.leader())
        })
        .unwrap();
    assert_eq!(taken_over.primary, None, "elected without {missing}:\n{}", lab.events());
    restart(missing);
    assert!(lab.wait_healthy(RECOVERY).unwrap().epoch > before.epoch);
}

/// With the old primary and the router frozen, neither confirms that its readers are gone, so the elected primary waits
/// for the lease to expire. A failpoint keeps the epoch from opening until the leader is dead, however slow the machine
/// is.
///
/// Scenario: The leading supervisor dies in the middle of a failover, after a new primary was chosen.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(debug_assertions), ignore = "failpoints need a build with debug assertions")]
async fn a_failover_whose_leader_dies_while_elected_is_completed_by_the_next() {
    let dir = quorate_testkit::scratch().unwrap();
    let hold = dir.path().join("hold");
    let failpoint = [("QUORATE_FAILPOINT_BEFORE_OPEN", hold.to_str().unwrap())];
    let alone = Alone::start(|binary| Lab::up_where(binary, &["--restart-delay", "never"], &failpoint));
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let old = before.primary.clone().unwrap();
    std::fs::write(&hold, "").unwrap();
    nemesis::freeze_router(lab, "r1").unwrap();
    nemesis::freeze(lab, &old).unwrap();
    let elected = lab
        .wait("an election", RECOVERY, |status| {
            status.epoch > before.epoch && status.phase == "elected" && status.leader().is_some()
        })
        .unwrap();

    nemesis::kill_supervisor(lab, elected.leader().unwrap()).unwrap();
    let taken_over = lab
        .wait("another leader", RECOVERY, |status| {
            status.epoch > before.epoch && status.leader().is_some_and(|leader| Some(leader) != elected.leader())
        })
        .unwrap();
    assert_ne!(taken_over.phase, "open", "the failpoint did not hold");
    std::fs::remove_file(&hold).unwrap();
    lab.wait("the epoch to open", RECOVERY, |status| {
        status.phase == "open" && status.epoch > before.epoch
    })
    .unwrap();
    lab.must(&["lab", "restart", elected.leader().unwrap()]).unwrap();
    nemesis::thaw(lab, &old).unwrap();
    nemesis::thaw_router(lab, "r1").unwrap();
    assert_ne!(lab.wait_healthy(RECOVERY).unwrap().primary, Some(old));
}

/// Regression: it reported the cluster as blocked or forming, and advised restoring Raft logs. Its reply was even
/// preferred to that of a better informed supervisor.
///
/// Scenario: A supervisor that has missed a switchover, or lost its disk, reaches the agents and no other supervisor.
#[tokio::test(flavor = "multi_thread")]
async fn a_supervisor_whose_log_is_behind_reports_an_unknown_state() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let leader = before.leader().unwrap();
    let followers: Vec<&str> = SUPERVISORS.into_iter().filter(|id| *id != leader).collect();
    let (late, other) = (followers[0], followers[1]);
    let api = |id| lab.info().unwrap().supervisor(id).unwrap().api.clone();
    let (late_api, other_api) = (api(late), api(other));

    nemesis::freeze_supervisor(lab, late).unwrap();
    lab.must(&["--api", &other_api, "switchover"]).unwrap();
    // The other follower learns with the next heartbeat that the last entry is committed.
    std::thread::sleep(Duration::from_secs(2));
    nemesis::freeze_supervisor(lab, leader).unwrap();
    nemesis::freeze_supervisor(lab, other).unwrap();
    let status_shows = |text: &str| {
        let status = lab
            .await_output(&["--api", &late_api, "status", "--verbose"], text, RECOVERY)
            .unwrap();
        assert!(status.contains("UNKNOWN"), "{status}");
        let doctor = lab.run(&["--api", &late_api, "--json", "doctor"]).unwrap().stdout;
        let output = status + &String::from_utf8_lossy(&doctor);
        for wrong in [
            "no write is acknowledged",
            "restore",
            "--accept-loss",
            "joining",
            "numbers.foreign",
        ] {
            assert!(!output.contains(wrong), "{output}");
        }
    };
    // The entries that wait in its sockets go with it.
    nemesis::kill_supervisor(lab, late).unwrap();
    status_shows("has reached epoch");

    nemesis::freeze_supervisor(lab, late).unwrap();
    std::fs::remove_dir_all(lab.dir().join("data").join(late)).unwrap();
    nemesis::kill_supervisor(lab, late).unwrap();
    status_shows("is empty, and m");

    nemesis::thaw_supervisor(lab, other).unwrap();
    let both = ["--api", &late_api, "--api", &other_api, "status", "--verbose"];
    lab.await_output(&both, "writes continue meanwhile", RECOVERY).unwrap();
    nemesis::thaw_supervisor(lab, leader).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
}
