//! Disks that are full or hang. A node has a small file system of its own, which takes the right to mount one.

use std::path::PathBuf;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_chaos::lab::{ClusterStatus, Lab, fill, free};
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;
use quorate_testkit::{FaultyDisk, enter_mount_namespace};

use super::acks::session;
use super::{Alone, RECOVERY};

/// A server with a full disk retries after a minute, and recovery must not wait for that.
const SLEEP: Duration = Duration::from_secs(40);
/// Longer than a failover takes, several times.
const A_WHILE: Duration = Duration::from_secs(8);

fn home(lab: &Lab, node: &str) -> PathBuf {
    lab.dir().join("data").join(node)
}

/// Sequence number of the last transaction that `node` has.
fn applied(status: &ClusterStatus, node: &str) -> u64 {
    let node = status.nodes.iter().find(|other| other.id == node).unwrap();
    let sequence = node.gtid.rsplit('-').next().unwrap();
    sequence.parse().unwrap_or_default()
}

/// Scenario: The disk of the primary hangs under load. A replica takes over, no write is lost, and the node rejoins after
/// its disk recovers.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_with_a_hung_disk_is_replaced_and_loses_nothing() {
    enter_mount_namespace().unwrap();
    let mut alone = Alone::up(&[]);
    let node = alone.primary();
    alone.lab.must(&["lab", "down"]).unwrap();
    let mut disk = FaultyDisk::of_size(&alone.lab.dir().join("faulty"), 2 << 30).unwrap();
    disk.hold(&home(&alone.lab, &node)).unwrap();
    alone.lab.up_again().unwrap();
    let lab = &alone.lab;
    if lab.wait_healthy(RECOVERY).unwrap().primary.as_ref() != Some(&node) {
        lab.must(&["switchover", "--to", &node]).unwrap();
    }
    let workload = alone.load().await;
    assert_eq!(alone.primary(), node);

    disk.hang();
    let is_replaced = |status: &ClusterStatus| status.phase == "open" && status.primary.as_ref() != Some(&node);
    lab.wait("another primary", RECOVERY, is_replaced).unwrap();
    alone.goes_on_without_loss(workload).await;
    assert!(
        !lab.run(&["status", "--verbose"]).unwrap().status.success(),
        "healthy with a hung disk"
    );
    disk.heal();
    lab.wait_healthy(RECOVERY).unwrap();
    // The disk cannot be unmounted while the node uses it.
    lab.must(&["lab", "down"]).unwrap();
}

/// Scenario: The disk of a replica is full, then the primary's, then every other one as well.
#[test]
fn a_full_disk_costs_neither_writes_nor_epochs() {
    let alone = Alone::up_on_own_disks();
    let lab = &alone.lab;
    let before = lab.status().unwrap();
    let old = before.primary.clone().unwrap();

    let replica = &before.ack_set[0];
    fill(&home(lab, replica)).unwrap();
    lab.wait("the full replica leaves the ack set", RECOVERY, |status| {
        !status.ack_set.contains(replica)
    })
    .unwrap();
    free(&home(lab, replica)).unwrap();
    let missed = applied(&lab.status().unwrap(), &old);
    lab.wait("the replica to catch up", SLEEP, |status| {
        status.is_whole() && applied(status, replica) >= missed
    })
    .unwrap();
    let status = lab.status().unwrap();
    assert_eq!((status.epoch, status.primary.as_ref()), (before.epoch, Some(&old)));

    let since = Clock.now();
    fill(&home(lab, &old)).unwrap();
    let status = lab
        .wait("another primary", RECOVERY, |status| {
            status.phase == "open" && status.primary.as_ref() != Some(&old)
        })
        .unwrap();
    println!(
        "the primary's disk was full: another one after {:?}",
        Clock.now().since(since)
    );
    lab.await_output(&["status", "--verbose"], "disk full: ", RECOVERY)
        .unwrap();
    lab.await_output(&["doctor"], "disk.full", RECOVERY).unwrap();
    let info = lab.info().unwrap();
    session(&info, &info.routers[0].rw)
        .run("CREATE DATABASE disks")
        .unwrap();

    for node in info.mariadb.iter().filter(|node| node.id != old) {
        fill(&home(lab, &node.id)).unwrap();
    }
    std::thread::sleep(A_WHILE);
    assert_eq!(
        lab.status().unwrap().epoch,
        status.epoch,
        "no other node could write either"
    );
    for node in &info.mariadb {
        free(&home(lab, &node.id)).unwrap();
    }
    lab.wait_healthy(RECOVERY).unwrap();
    let info = lab.info().unwrap();
    session(&info, &info.routers[0].rw)
        .run("CREATE TABLE disks.t (id INT)")
        .unwrap();
}

/// Regression: the supervisors exited halfway, and a healthy primary was given up.
///
/// Scenario: The disks of two supervisors are full, and an operator requests a switchover: it is refused.
#[test]
fn a_switchover_is_refused_while_most_supervisors_have_no_room() {
    let alone = Alone::up_on_own_disks();
    let lab = &alone.lab;
    lab.wait_healthy(RECOVERY).unwrap();
    let full = ["s1", "s2"].map(|id| home(lab, id));
    full.iter().try_for_each(|folder| fill(folder)).unwrap();
    until("the refusal", || {
        let dry_run = lab.run(&["switchover", "--dry-run"])?;
        Ok(!dry_run.status.success() && String::from_utf8(dry_run.stderr)?.contains("could stop halfway"))
    })
    .unwrap();
    full.iter().try_for_each(|folder| free(folder)).unwrap();
    lab.await_output(&["switchover", "--dry-run"], "would hand over", RECOVERY)
        .unwrap();
}

/// Regression: the alarm claimed indefinitely that the supervisors were acting. Either the primary's binlog ended in a
/// partial event that the replica never got past, or only the third node might have had the last transaction, which was
/// not reported.
///
/// Scenario: All disks fill up, one after the other, and two get free space again. Writes continue, or the alarm names
/// the third disk.
#[test]
fn with_room_on_two_disks_writes_continue_or_the_alarm_names_the_third() {
    let alone = Alone::up_on_own_disks();
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (primary, [behind, other]) = (before.primary.unwrap(), [&before.ack_set[0], &before.ack_set[1]]);
    fill(&home(lab, behind)).unwrap();
    let left = |status: &ClusterStatus| !status.ack_set.contains(behind);
    lab.wait("the full replica to leave the ack set", RECOVERY, left)
        .unwrap();
    for node in [&primary, other] {
        fill(&home(lab, node)).unwrap();
    }
    lab.await_output(&["status", "--verbose"], "no write is acknowledged", RECOVERY)
        .unwrap();
    std::thread::sleep(A_WHILE);
    for node in [&primary, behind] {
        free(&home(lab, node)).unwrap();
    }
    // It may lead as well, if nothing was written after it left.
    let takes_part = |status: &ClusterStatus| {
        status.phase == "open" && status.ack_set.iter().chain(&status.primary).any(|node| node == behind)
    };
    let advice = format!("first free space on the disk of {other}");
    until("writes, or that advice", || {
        let status = String::from_utf8(lab.run(&["status", "--verbose"])?.stdout)?;
        let is_advised = status.replace("\n  ", " ").contains(&advice);
        if is_advised {
            free(&home(lab, other))?;
        }
        Ok(is_advised || takes_part(&lab.status()?))
    })
    .unwrap();
    lab.wait("the replica to take part", RECOVERY, takes_part).unwrap();
    let info = lab.info().unwrap();
    session(&info, &info.routers[0].rw).run("CREATE DATABASE room").unwrap();
}

/// Waits for the alarm's `--unprotected` command and runs it as printed; then a client writes. Returns the status
/// output.
pub(crate) fn go_on_alone(lab: &Lab) -> String {
    let output = lab
        .await_output(&["status", "--verbose"], "--unprotected` lets", RECOVERY)
        .unwrap();
    let advice = output.split('`').find(|part| part.ends_with("--unprotected")).unwrap();
    let words: Vec<&str> = advice.split(' ').skip(1).chain(["--detach"]).collect();
    lab.must(&words).unwrap();
    let is_alone = |status: &ClusterStatus| status.phase == "open" && status.ack_set.is_empty();
    lab.wait("one to open alone", RECOVERY, is_alone).unwrap();
    let info = lab.info().unwrap();
    session(&info, &info.routers[0].rw)
        .run("CREATE DATABASE alone")
        .unwrap();
    output
}

/// Scenario: The disks of the primary and of one replica are full. The alarm's command lets the other replica go on alone.
#[test]
fn the_advice_gets_past_a_primary_that_lives_on_a_full_disk() {
    let alone = Alone::up_on_own_disks();
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (primary, [full, sound]) = (before.primary.unwrap(), [&before.ack_set[0], &before.ack_set[1]]);
    fill(&home(lab, full)).unwrap();
    let left = |status: &ClusterStatus| !status.ack_set.contains(full);
    lab.wait("the full replica to leave the ack set", RECOVERY, left)
        .unwrap();
    fill(&home(lab, &primary)).unwrap();
    go_on_alone(lab);
    assert_eq!(lab.status().unwrap().primary.as_ref(), Some(sound));
}

/// The alarm must give advice, and the command that it names must be accepted.
///
/// Scenario: A primary dies with a full disk, and so is that of one replica. The alarm's command lets the other one go on alone.
#[test]
fn the_advice_lets_the_only_node_with_room_go_on_alone() {
    let alone = Alone::up_on_own_disks();
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (primary, [full, sound]) = (before.primary.unwrap(), [&before.ack_set[0], &before.ack_set[1]]);
    fill(&home(lab, full)).unwrap();
    let left = |status: &ClusterStatus| !status.ack_set.contains(full);
    lab.wait("the full replica to leave the ack set", RECOVERY, left)
        .unwrap();
    fill(&home(lab, &primary)).unwrap();
    nemesis::kill_server(lab, &primary).unwrap();
    go_on_alone(lab);
    assert_eq!(lab.status().unwrap().primary.as_ref(), Some(sound));
}

/// Scenario: Updates write more binlogs than a fifth of the disk. The oldest are purged, and the replicas still follow. With less
/// free space, `doctor` warns before a rebuild stops fitting.
#[test]
fn binlogs_keep_to_their_share_of_the_disk() {
    let alone = Alone::up_on_own_disks();
    let (lab, info) = (&alone.lab, alone.lab.info().unwrap());
    let mut client = session(&info, &info.routers[0].tunnel);
    client.run("CREATE DATABASE logs").unwrap();
    client
        .run("CREATE TABLE logs.t (id INT PRIMARY KEY, n INT, b LONGBLOB) SELECT 1 id, 0 n, REPEAT('x', 4 << 20) b")
        .unwrap();
    for _ in 0..70 {
        client.run("UPDATE logs.t SET n = n + 1").unwrap();
    }
    for node in &info.mariadb {
        let mut server = session(&info, &node.direct);
        until("fewer binlogs", || {
            anyhow::ensure!(server.value("SELECT n FROM logs.t")? == "70");
            let logs = server.rows("SHOW BINARY LOGS")?;
            let mib = logs
                .iter()
                .flat_map(|row| row[1].as_ref()?.parse::<u64>().ok())
                .sum::<u64>()
                >> 20;
            anyhow::ensure!((300..410).contains(&mib), "{mib} MiB");
            Ok(true)
        })
        .unwrap();
    }
    lab.wait_healthy(RECOVERY).unwrap();

    let folder = home(lab, &info.mariadb[0].id);
    let spare = quorate_api::files::disk_space(&folder).unwrap().free - (300 << 20);
    let ballast = std::fs::File::create(folder.join("ballast")).unwrap();
    rustix::fs::fallocate(ballast, rustix::fs::FallocateFlags::empty(), 0, spare).unwrap();
    lab.await_output(&["doctor"], "disk.rebuild", RECOVERY).unwrap();
}
