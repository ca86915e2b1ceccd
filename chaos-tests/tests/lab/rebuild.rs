//! A node that cannot come back as it is gets another node's data, by itself or by hand, while writes go on.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::lab::{ClusterStatus, Lab, NodeStatus};
use quorate_chaos::nemesis;
use quorate_chaos::workloads::SetWorkload;

use super::{Alone, RECOVERY};

/// Clients that write meanwhile.
const WRITERS: u64 = 2;
/// A row that only a diverged node has.
const STRAY: u64 = 7;
/// READ ONLY ADMIN in `mysql.global_priv`. The lab's accounts for people lack it, for the reason that the first test shows.
const READ_ONLY_ADMIN: u64 = 1 << 33;

/// A session of a user who may write to a replica.
async fn local_writer(alone: &Alone, primary: &str, replica: &str) -> Conn {
    let mut granting = alone.bypass_proxy(primary).await;
    let access = format!("JSON_VALUE(Priv, '$.access') | {READ_ONLY_ADMIN}");
    for sql in [
        format!("UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.access', {access}) WHERE User = 'admin'"),
        "FLUSH PRIVILEGES".to_owned(),
    ] {
        granting.query_drop(sql).await.unwrap();
    }
    let granted: String = granting.query_first("SELECT @@last_gtid").await.unwrap().unwrap();
    let mut waiting = alone.bypass_proxy(replica).await;
    let arrives = format!("SELECT MASTER_GTID_WAIT('{granted}', {})", RECOVERY.as_secs());
    assert_eq!(waiting.query_first::<i32, _>(arrives).await.unwrap(), Some(0));
    alone.bypass_proxy(replica).await
}

/// Writes to a replica with all privileges, into the history that all nodes share.
async fn write_bypassing_proxy(alone: &Alone, primary: &str, replica: &str, sql: &str) {
    let mut local_writer = local_writer(alone, primary, replica).await;
    local_writer.query_drop("SET SESSION gtid_domain_id = 0").await.unwrap();
    local_writer.query_drop(sql).await.unwrap();
}

async fn server_id(alone: &Alone, node: &str) -> u32 {
    let mut conn = alone.bypass_proxy(node).await;
    conn.query_first("SELECT @@server_id").await.unwrap().unwrap()
}

async fn holds(alone: &Alone, node: &str, id: u64) -> bool {
    let sql = format!("SELECT id FROM app.set_writes WHERE id = {id}");
    let found: Option<u64> = alone.bypass_proxy(node).await.query_first(sql).await.unwrap();
    found.is_some()
}

fn node<'a>(status: &'a ClusterStatus, node: &str) -> &'a NodeStatus {
    status.nodes.iter().find(|it| it.id == node).unwrap()
}

/// Data directories that were replaced and are kept.
fn quarantine(alone: &Alone, node: &str) -> Vec<PathBuf> {
    let folder = alone.lab.dir().join("data").join(node).join("quarantine");
    let entries = fs::read_dir(folder).into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Scenario: A user who may write to a read-only server writes to a replica, bypassing the agent's proxy.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_diverged_is_rebuilt_by_itself_while_writes_go_on() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let replica = before.ack_set[0].as_str();
    let old_id = server_id(&alone, replica).await;
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();

    let primary = before.primary.as_deref().unwrap();
    let stray = format!("INSERT INTO app.set_writes VALUES ({STRAY}, 0)");
    write_bypassing_proxy(&alone, primary, replica, &stray).await;

    let copying = |status: &ClusterStatus| {
        let rebuild = node(status, replica).rebuild.as_ref();
        rebuild.is_some_and(|rebuild| rebuild.copied > 0 && rebuild.total > 0)
    };
    let during = lab.wait("the copy's progress", RECOVERY, copying).unwrap();
    assert!(!during.ack_set.iter().any(|member| member == replica), "{during:?}");
    let from = node(&during, replica).rebuild.as_ref().unwrap().from.as_ref();
    assert_eq!(from, Some(&before.ack_set[1]), "the primary has enough to do");
    workload.wait_for(50, RECOVERY).await.unwrap();

    let after = lab.wait_healthy(RECOVERY).unwrap();
    assert_eq!((after.epoch, &after.primary), (before.epoch, &before.primary));
    workload.wait_for(50, RECOVERY).await.unwrap();
    let history = workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&alone.options()).await.unwrap());
    assert!(loss.acknowledged > 150 && loss.lost.is_empty(), "{loss:?}");
    assert!(loss.phantoms.is_empty(), "{loss:?}");

    assert_ne!(
        server_id(&alone, replica).await,
        old_id,
        "an id of its own for each history"
    );
    assert!(!holds(&alone, replica, STRAY).await);
    let [kept] = &quarantine(&alone, replica)[..] else {
        panic!("one directory was replaced")
    };
    let lost = kept.join("lost.sql");
    assert_eq!(fs::metadata(&lost).unwrap().permissions().mode() & 0o777, 0o600);
    let text = fs::read_to_string(&lost).unwrap();
    assert!(
        text.contains("-- 1 transactions") && text.contains("set_writes"),
        "{text}"
    );

    lab.await_output(&["doctor"], lost.to_str().unwrap(), RECOVERY).unwrap();

    // Outside the shared history this time. What was known of the old directory is not held against the new one: it
    // would be rebuilt again and again.
    let made = server_id(&alone, replica).await;
    let mut local_writer = alone.bypass_proxy(replica).await;
    local_writer.query_drop("CREATE TABLE app.mine (id INT)").await.unwrap();
    let is_rebuilt = |status: &ClusterStatus| node(status, replica).rebuild.is_some();
    lab.wait("the second rebuild", RECOVERY, is_rebuilt).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    assert_ne!(server_id(&alone, replica).await, made);
}

/// Scenario: An operator rebuilds a node by hand, first to see what it would do, then from a source of their choice.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_rebuilt_manually_after_a_dry_run() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let replica = before.ack_set[0].as_str();
    let old_id = server_id(&alone, replica).await;
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();

    let primary = before.primary.as_deref().unwrap();
    let refused = lab.run(&["rebuild", primary]).unwrap();
    assert!(!refused.status.success(), "{refused:?}");
    let would = lab.must(&["rebuild", replica, "--dry-run"]).unwrap();
    let expected = format!(
        "would replace the data directory of {replica} by a copy of {}",
        before.ack_set[1]
    );
    assert!(would.contains(&expected), "{would}");
    assert_eq!(
        server_id(&alone, replica).await,
        old_id,
        "a dry run must change nothing"
    );

    let done = lab
        .must(&["rebuild", replica, "--from", primary, "--why", "a new disk"])
        .unwrap();
    assert!(done.contains(&format!("{replica} is rebuilt and healthy")), "{done}");
    let after = lab.wait_healthy(RECOVERY).unwrap();
    assert_eq!((after.epoch, &after.primary), (before.epoch, &before.primary));
    workload.wait_for(50, RECOVERY).await.unwrap();
    let history = workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&alone.options()).await.unwrap());
    assert!(loss.acknowledged > 100 && loss.lost.is_empty(), "{loss:?}");
    assert_ne!(server_id(&alone, replica).await, old_id);
    let events = lab.must(&["events"]).unwrap();
    assert!(events.contains("a new disk"), "{events}");
}

/// For the time of a copy there are two nodes, of which one dies.
///
/// Scenario: The primary crashes while another node is rebuilt from it.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_dies_while_it_is_copied_costs_neither_writes_nor_the_rebuild() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (primary, replica) = (before.primary.as_deref().unwrap(), before.ack_set[0].as_str());
    let old_id = server_id(&alone, replica).await;
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();

    lab.must(&["rebuild", replica, "--from", primary, "--detach"]).unwrap();
    let began = |status: &ClusterStatus| {
        let rebuild = node(status, replica).rebuild.as_ref();
        rebuild.is_some_and(|rebuild| rebuild.copied > 0)
    };
    lab.wait("the copy to begin", RECOVERY, began).unwrap();
    nemesis::kill_server(lab, primary).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();

    let after = lab.wait_healthy(RECOVERY).unwrap();
    assert!(after.epoch > before.epoch, "{after:?}");
    let history = workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&alone.options()).await.unwrap());
    assert!(loss.acknowledged > 100 && loss.lost.is_empty(), "{loss:?}");
    assert_ne!(server_id(&alone, replica).await, old_id);
}

/// Kills an agent and its server, and takes away everything that they had on disk.
fn lose_the_disk(alone: &Alone, node: &str) {
    let home = alone.lab.dir().join("data").join(node);
    nemesis::kill_agent(&alone.lab, node).unwrap();
    for entry in fs::read_dir(&home).unwrap() {
        let path = entry.unwrap().path();
        let removed = if path.is_dir() {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        removed.unwrap();
    }
}

/// Scenario: Both replicas lose their disks at once.
#[tokio::test(flavor = "multi_thread")]
async fn both_replicas_get_the_data_of_the_primary_after_they_lost_their_disks() {
    let alone = Alone::up(&["--restart-delay", "2s"]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();
    for replica in &before.ack_set {
        lose_the_disk(&alone, replica);
    }
    let events = |words: &str| lab.must(&["events"]).unwrap().matches(words).count();
    let is_rebuilt = |_: &ClusterStatus| events("has data directory") == 5;
    lab.wait("both new directories", RECOVERY, is_rebuilt).unwrap();
    let after = lab.wait_healthy(RECOVERY).unwrap();
    assert_eq!((after.epoch, &after.primary), (before.epoch, &before.primary));
    let both = |status: &ClusterStatus| status.ack_set.len() == 2;
    lab.wait("both in the ack set", RECOVERY, both).unwrap();
    survives(&alone, workload, &before).await;
}

/// A healthy tier, as it was when writers began.
pub(super) async fn under_load() -> (Alone, ClusterStatus, SetWorkload) {
    let alone = Alone::up(&[]);
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    workload.wait_for(50, RECOVERY).await.unwrap();
    (alone, before, workload)
}

/// Replicas that have both received, and cannot execute, the new name of a temporary table that only the primary ever
/// had.
struct Stopped {
    alone: Alone,
    before: ClusterStatus,
    workload: SetWorkload,
    /// Its end would drop the table.
    _session: Conn,
}

impl Stopped {
    async fn new() -> Self {
        let (alone, before, workload) = under_load().await;
        let mut session = Conn::new(alone.options()).await.unwrap();
        for sql in ["CREATE TEMPORARY TABLE app.a (x INT)", "RENAME TABLE app.a TO app.b"] {
            session.query_drop(sql).await.unwrap();
        }
        Self {
            alone,
            before,
            workload,
            _session: session,
        }
    }
}

/// The server logs the rename of a temporary table that the replicas never had. Both keep receiving, so they can be
/// rebuilt in turn.
///
/// Scenario: A client renames a temporary table, and both replicas stop permanently.
#[tokio::test(flavor = "multi_thread")]
async fn two_replicas_that_cannot_go_on_are_rebuilt_one_after_the_other() {
    let stopped = Stopped::new().await;
    let (alone, lab, before) = (&stopped.alone, &stopped.alone.lab, &stopped.before);
    let replaced = |status: &ClusterStatus| {
        let quarantined = before.ack_set.iter().all(|id| !quarantine(alone, id).is_empty());
        quarantined && status.is_whole() && status.ack_set.len() == 2
    };
    let after = lab.wait("both to be rebuilt", 2 * RECOVERY, replaced).unwrap();
    assert_eq!((after.epoch, &after.primary), (before.epoch, &before.primary));
    survives(alone, stopped.workload, before).await;
}

/// No other node can apply everything, so it becomes primary again. Its replicas can still receive and acknowledge, and
/// are then rebuilt.
///
/// Scenario: Both replicas stop permanently, and the primary crashes before they are rebuilt.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_crashes_while_both_replicas_cannot_go_on_leads_again() {
    let stopped = Stopped::new().await;
    let (alone, lab, before) = (&stopped.alone, &stopped.alone.lab, &stopped.before);
    // Acknowledged, so both have received it.
    nemesis::kill_server(lab, before.primary.as_ref().unwrap()).unwrap();
    let replaced = |status: &ClusterStatus| {
        let quarantined = before.ack_set.iter().all(|id| !quarantine(alone, id).is_empty());
        quarantined && status.is_whole() && status.ack_set.len() == 2 && status.epoch > before.epoch
    };
    let after = lab.wait("both to be rebuilt", 3 * RECOVERY, replaced).unwrap();
    survives(alone, stopped.workload, &after).await;
}

/// No replica is left to acknowledge, which cannot resolve itself: an operator lets the primary continue alone.
///
/// Scenario: The data files of both replicas are damaged at once.
#[tokio::test(flavor = "multi_thread")]
async fn two_damaged_replicas_are_rebuilt_once_an_operator_agrees() {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    for replica in &before.ack_set {
        let datadir = lab.dir().join("data").join(replica).join("data");
        fs::write(datadir.join("ibdata1"), "damaged").unwrap();
        nemesis::kill_server(lab, replica).unwrap();
    }
    let down = |status: &ClusterStatus| before.ack_set.iter().all(|id| node(status, id).state == "down");
    lab.wait("both to be down", RECOVERY, down).unwrap();

    let [first, second] = &before.ack_set[..] else {
        panic!("{before:?}")
    };
    let refused = lab.run(&["rebuild", first, "--detach"]).unwrap();
    let output = String::from_utf8_lossy(&refused.stderr);
    assert!(
        !refused.status.success() && output.contains("--unprotected"),
        "{output}"
    );
    lab.must(&["rebuild", first, "--unprotected", "--detach"]).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    lab.wait("the first to acknowledge", RECOVERY, |status| {
        status.ack_set == [first.clone()]
    })
    .unwrap();
    lab.must(&["rebuild", second, "--detach"]).unwrap();
    let both = |status: &ClusterStatus| status.ack_set.len() == 2;
    lab.wait("both in the ack set", RECOVERY, both).unwrap();
    survives(&alone, workload, &before).await;
}

/// Regression: the primary was killed because the only replica that could acknowledge was not replicating, and no node
/// could replace it.
///
/// Scenario: One replica has lost a table's file, and then the data directory of the other one is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_whose_replicas_are_both_damaged_stays_and_goes_on_once_an_operator_agrees() {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    let [first, last] = &before.ack_set[..] else {
        panic!("{before:?}")
    };
    let datadir = |node: &str| lab.dir().join("data").join(node).join("data");
    fs::write(datadir(first).join("ibdata1"), "damaged").unwrap();
    nemesis::kill_server(lab, first).unwrap();
    lab.wait("one to acknowledge", RECOVERY, |status| {
        status.ack_set == [last.clone()]
    })
    .unwrap();
    fs::remove_dir_all(datadir(last)).unwrap();
    lab.await_output(&["doctor"], "--unprotected", RECOVERY).unwrap();
    lab.must(&["rebuild", first, "--unprotected", "--detach"]).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    let both = |status: &ClusterStatus| status.ack_set.len() == 2;
    lab.wait("both in the ack set", RECOVERY, both).unwrap();
    let now = lab.status().unwrap();
    assert_eq!((now.epoch, &now.primary), (before.epoch, &before.primary));
    survives(&alone, workload, &before).await;
}

/// One replica is out of the ack set by `first`, and then `second` hits the primary. Of the two faults one is a server
/// that hangs beside its agent, and the other a machine that hangs. That server must come back, to acknowledge the last
/// replica's writes.
async fn a_hung_server_is_restarted(
    first: fn(&Lab, &str) -> anyhow::Result<()>,
    second: fn(&Lab, &str) -> anyhow::Result<()>,
) {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    let (primary, [other, last]) = (
        before.primary.as_ref().unwrap(),
        [&before.ack_set[0], &before.ack_set[1]],
    );
    first(lab, other).unwrap();
    lab.wait("one to acknowledge", RECOVERY, |status| {
        status.ack_set == [last.clone()]
    })
    .unwrap();
    second(lab, primary).unwrap();
    let is_protected = |status: &ClusterStatus| {
        status.phase == "open" && status.primary.as_ref() == Some(last) && status.ack_set.len() == 1
    };
    let now = lab.wait("the last replica to lead", RECOVERY, is_protected).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    let frozen = if now.ack_set[0] == *other { primary } else { other };
    nemesis::thaw(lab, frozen).unwrap();
    let after = lab.wait_healthy(2 * RECOVERY).unwrap();
    survives(&alone, workload, &after).await;
}

/// Scenario: One machine hangs, and then the primary's server. The last replica takes over, and that server comes back to acknowledge.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_whose_server_hangs_is_replaced_by_the_last_replica() {
    a_hung_server_is_restarted(nemesis::freeze, nemesis::freeze_server).await;
}

/// Scenario: A replica's server hangs, and then the primary's machine. The other replica takes over, and that server comes back to acknowledge.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_server_hangs_is_restarted_when_the_primary_is_lost() {
    a_hung_server_is_restarted(nemesis::freeze_server, nemesis::freeze).await;
}

/// The last node has all data but no replica to acknowledge its writes. Regression: it waited indefinitely, even with
/// an operator's consent.
///
/// Scenario: Two of three machines are lost one after the other, the primary's last; they come back much later.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_machine_opens_alone_once_an_operator_agrees() {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    let ([first, last], Some(primary)) = (&before.ack_set[..], &before.primary) else {
        panic!("{before:?}")
    };
    nemesis::freeze(lab, first).unwrap();
    lab.wait("one to acknowledge", RECOVERY, |status| {
        status.ack_set == [last.clone()]
    })
    .unwrap();
    nemesis::freeze(lab, primary).unwrap();
    let output = lab.await_output(&["doctor"], "--unprotected", RECOVERY).unwrap();
    assert!(
        output.contains(primary.as_str()) || output.contains(first.as_str()),
        "{output}"
    );
    lab.must(&["rebuild", first, "--unprotected", "--detach"]).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    let status = lab.status().unwrap();
    assert_eq!((&status.primary, status.ack_set.len()), (&Some(last.clone()), 0));

    nemesis::thaw(lab, primary).unwrap();
    nemesis::thaw(lab, first).unwrap();
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    survives(&alone, workload, &after).await;
}

/// No agent has seen where the primary's binlog ends. The election must still finish once all nodes are back.
///
/// Scenario: The primary goes on alone by consent, and then its machine is lost too. All three come back.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_led_alone_and_lost_its_machine_leads_again() {
    let (alone, before, workload) = under_load().await;
    let (lab, primary) = (&alone.lab, before.primary.as_ref().unwrap());
    for replica in &before.ack_set {
        nemesis::freeze(lab, replica).unwrap();
    }
    lab.await_output(&["doctor"], "--unprotected", RECOVERY).unwrap();
    lab.must(&["rebuild", &before.ack_set[0], "--unprotected", "--detach"])
        .unwrap();
    lab.wait("an empty ack set", RECOVERY, |status| status.ack_set.is_empty())
        .unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();

    nemesis::kill_agent(lab, primary).unwrap();
    lab.wait("another epoch", RECOVERY, |status| status.epoch > before.epoch)
        .unwrap();
    for replica in &before.ack_set {
        nemesis::thaw(lab, replica).unwrap();
    }
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    survives(&alone, workload, &after).await;
}

/// The advice of `doctor` must work without the primary, and must not name a replica that cannot be promoted.
///
/// Scenario: Both replicas lack a row that the primary changes, and then the primary's machine is lost.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_stop_at_a_transaction_lead_once_they_pass_over_it() {
    let (alone, before, workload) = under_load().await;
    let (lab, primary) = (&alone.lab, before.primary.as_ref().unwrap());
    let mut writer = alone.bypass_proxy(primary).await;
    for sql in [
        "CREATE TABLE app.odd (id INT PRIMARY KEY, v INT)",
        "INSERT INTO app.odd VALUES (1, 1)",
    ] {
        writer.query_drop(sql).await.unwrap();
    }
    for replica in &before.ack_set {
        let mut local_writer = local_writer(&alone, primary, replica).await;
        local_writer.query_drop("SET SESSION sql_log_bin = 0").await.unwrap();
        local_writer.query_drop("DELETE FROM app.odd").await.unwrap();
    }
    writer.query_drop("UPDATE app.odd SET v = 2").await.unwrap();
    nemesis::freeze(lab, primary).unwrap();
    let output = lab
        .await_output(&["doctor"], "sql_slave_skip_counter", RECOVERY)
        .unwrap();
    let able = |node: &&String| output.contains(&format!("{node} has received everything"));
    let leader = before.ack_set.iter().find(able).unwrap();
    let mut operator = alone.bypass_proxy(leader).await;
    for sql in [
        "STOP SLAVE SQL_THREAD",
        "SET GLOBAL sql_slave_skip_counter = 1",
        "START SLAVE SQL_THREAD",
    ] {
        operator.query_drop(sql).await.unwrap();
    }
    workload.wait_for(50, RECOVERY).await.unwrap();
    nemesis::thaw(lab, primary).unwrap();
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    survives(&alone, workload, &after).await;
}

/// Regression: its tail was truncated at its start, because it was unknown which nodes had it; then the tail was
/// required, and no node could become primary.
///
/// Scenario: The data directories of both replicas are deleted under load, and then the primary's server is killed.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_is_all_that_is_left_comes_back_with_everything() {
    let (alone, before, workload) = under_load().await;
    let (lab, primary) = (&alone.lab, before.primary.as_ref().unwrap());
    for replica in &before.ack_set {
        fs::remove_dir_all(lab.dir().join("data").join(replica).join("data")).unwrap();
        nemesis::kill_server(lab, replica).unwrap();
    }
    nemesis::kill_server(lab, primary).unwrap();
    lab.await_output(&["doctor"], "--unprotected", RECOVERY).unwrap();
    lab.must(&["rebuild", &before.ack_set[0], "--unprotected", "--detach"])
        .unwrap();
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    assert_eq!(&after.primary, &before.primary);
    survives(&alone, workload, &after).await;
}

/// Regression: the waiting commits were truncated at its start and then required, so there was no primary until its
/// agent was restarted.
///
/// Scenario: One replica is down and the other loses its disk, so that the ack set is empty. Then the primary's server
/// is killed, and the first comes back.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_crashes_with_an_empty_ack_set_leads_again() {
    let alone = Alone::up(&["--restart-delay", "2s"]);
    let lab = &alone.lab;
    SetWorkload::prepare(&alone.options()).await.unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let [away, wiped] = &before.ack_set[..] else {
        panic!("{before:?}")
    };
    let workload = SetWorkload::start(&alone.options(), WRITERS, 1);
    nemesis::freeze(lab, away).unwrap();
    let only = |status: &ClusterStatus| status.ack_set == [wiped.clone()];
    lab.wait("one to acknowledge", RECOVERY, only).unwrap();
    workload.wait_for(100, RECOVERY).await.unwrap();
    lose_the_disk(&alone, wiped);
    let is_rebuilt = |_: &ClusterStatus| lab.must(&["events"]).unwrap().matches("has data directory").count() >= 4;
    lab.wait("the new directory", RECOVERY, is_rebuilt).unwrap();
    nemesis::kill_server(lab, before.primary.as_ref().unwrap()).unwrap();
    // What waits in its sockets goes with it.
    nemesis::kill_agent(lab, away).unwrap();
    let both = |status: &ClusterStatus| status.epoch > before.epoch && status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    survives(&alone, workload, &after).await;
}

/// Scenario: The machines of the primary and of a replica are lost at once and permanently: an operator gives them up,
/// and the last one leads.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_machine_leads_once_the_others_are_given_up() {
    let (alone, before, workload) = under_load().await;
    let lab = &alone.lab;
    let ([lost, last], Some(primary)) = (&before.ack_set[..], &before.primary) else {
        panic!("{before:?}")
    };
    let give_up = |node: &str| {
        lab.run(&["rebuild", node, "--accept-loss", "--why", "burnt down"])
            .unwrap()
    };
    assert!(!give_up(lost).status.success(), "while writes go on");
    nemesis::freeze(lab, lost).unwrap();
    nemesis::freeze(lab, primary).unwrap();
    let output = lab.await_output(&["doctor"], "--accept-loss", RECOVERY).unwrap();
    assert!(
        output.contains(lost.as_str()) && output.contains(primary.as_str()),
        "{output}"
    );
    assert!(!give_up(last).status.success(), "it is there");
    let first = give_up(lost);
    let output = String::from_utf8_lossy(&first.stdout).into_owned();
    let next = format!("`quorate rebuild {primary} --accept-loss`");
    assert!(first.status.success() && output.contains(&next), "{first:?}");
    assert!(lab.status().unwrap().phase != "open");
    let second = give_up(primary);
    let output = String::from_utf8_lossy(&second.stdout).into_owned();
    assert!(
        output.contains(&format!("{last} is the primary in epoch")),
        "{output}{}",
        String::from_utf8_lossy(&second.stderr)
    );
    workload.wait_for(50, RECOVERY).await.unwrap();

    // They were only asleep: whatever only they had does not come back into the history.
    nemesis::thaw(lab, primary).unwrap();
    nemesis::thaw(lab, lost).unwrap();
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 3 * RECOVERY, both).unwrap();
    assert_eq!(&after.primary, &Some(last.clone()));
    let written = workload.finish().await.unwrap();
    assert!(lost_writes(&written, &stored_ids(&alone.options()).await.unwrap()).acknowledged > 100);
}

/// A server that continues without a binlog would acknowledge rows that no replica has.
///
/// Scenario: The data directory of the primary is deleted, and it cannot begin its next binlog file.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_loses_its_binlog_confirms_nothing_more() {
    let (alone, before, workload) = under_load().await;
    let (lab, old) = (&alone.lab, before.primary.as_ref().unwrap());
    let mut admin = alone.bypass_proxy(old).await;
    fs::remove_dir_all(lab.dir().join("data").join(old).join("data")).unwrap();
    // It fails, and so does all that waits for it.
    let _ = admin.query_drop("FLUSH BINARY LOGS").await;
    lab.wait("another primary", RECOVERY, |status| {
        status.phase == "open" && status.primary.as_ref() != Some(old)
    })
    .unwrap();
    let both = |status: &ClusterStatus| status.is_whole() && status.ack_set.len() == 2;
    let after = lab.wait("both in the ack set", 2 * RECOVERY, both).unwrap();
    let log = fs::read_to_string(lab.dir().join("log").join(format!("{old}.log"))).unwrap();
    assert!(log.contains("killed by its agent, since it"), "{log}");
    survives(&alone, workload, &after).await;
}

/// What was written meanwhile is on the others by now: the primary may die.
pub(super) async fn survives(alone: &Alone, workload: SetWorkload, before: &ClusterStatus) {
    workload.wait_for(50, RECOVERY).await.unwrap();
    nemesis::kill_server(&alone.lab, before.primary.as_deref().unwrap()).unwrap();
    workload.wait_for(50, RECOVERY).await.unwrap();
    let history = workload.finish().await.unwrap();
    let loss = lost_writes(&history, &stored_ids(&alone.options()).await.unwrap());
    assert!(loss.acknowledged > 150 && loss.lost.is_empty(), "{loss:?}");
}
