//! A killed primary's binlog after its restart.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_mariadb::Layout;
use quorate_mariadb::backup::{Tools, find_lost, write_lost};
use quorate_mariadb::parse::index::log_files;
use quorate_mariadb::tail::cut;
use quorate_model::mariadb::{AgentReport, GtidSet, ServerState, Task};
use tokio_util::task::TaskTracker;

use crate::support::{Cluster, kill, observation};

/// Row 1 is acknowledged, row 2 is on `m2` without an acknowledgement; what it received is returned. It receives nothing more.
async fn one_received(writers: &TaskTracker) -> (Cluster, GtidSet) {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    cluster.serve("m1", 1, &[]).await;
    let cut = |report: &AgentReport| report.accepts_acks_from.is_empty().then_some(());
    cluster.supervisor.until("m1", "cut", cut).await;
    writers.spawn(async move { app.query_drop("INSERT INTO app.t VALUES (2)").await });
    cluster.until_rows("m2", &[1, 2]).await;
    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let received = cluster.revoked("m2", 2).await.received;
    (cluster, received)
}

fn datadir(cluster: &Cluster) -> PathBuf {
    Layout::below(&cluster.agents["m1"].config.server.home).datadir()
}

/// Kills the primary and restarts it with `received` as the position that other nodes have. Returns its divergence
/// mark, if any.
async fn comes_back(cluster: &Cluster, received: GtidSet) -> Option<String> {
    let supervisor = &cluster.supervisor;
    supervisor
        .order_as("m1", 2, Task::Revoke, |order| order.keep_binlog_until = Some(received))
        .await;
    cluster.revoked("m1", 2).await;
    observation(&supervisor.last("m1").unwrap()).unwrap().local_change
}

/// By itself the server would truncate row 2, and could not lead before its replicas had applied all that came before it.
///
/// Scenario: A primary is killed with a transaction in its binlog that a replica has received and not acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_keeps_transactions_that_replicas_received() {
    let writers = TaskTracker::new();
    let (cluster, received) = one_received(&writers).await;
    assert_eq!(comes_back(&cluster, received).await, None);
    assert_eq!(cluster.rows("m1").await, [1, 2]);
}

/// Scenario: A primary is killed with a transaction in its binlog that no replica has received.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_drops_transactions_that_no_replica_received() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let received = cluster.revoked("m2", 2).await.received;
    let writers = TaskTracker::new();
    writers.spawn(async move { app.query_drop("INSERT INTO app.t VALUES (2)").await });
    let more = |report: &AgentReport| observation(report).filter(|observed| !received.covers(&observed.binlog_pos));
    cluster.supervisor.until("m1", "has more than m2", more).await;
    assert_eq!(comes_back(&cluster, received.clone()).await, None);
    assert_eq!(cluster.rows("m1").await, [1]);
    assert_eq!(find_lost(&datadir(&cluster), &received).unwrap().count, 0);
    assert_eq!(
        cluster
            .supervisor
            .last("m1")
            .map(|report| observation(&report).unwrap().binlog_pos),
        Some(received)
    );
}

/// The server cannot truncate DDL, and refuses to start if an earlier transaction must be truncated. The node will be
/// rebuilt, but it has to start and report its position.
///
/// Scenario: A primary is killed with a transaction and a DDL statement in its binlog that no replica has received.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_starts_with_ddl_that_no_replica_received() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    let mut other = cluster.port("m1", 1).await.app().await.unwrap();
    // Behind a commit that waits for its replica, the server logs only one more group of commits. The lock keeps the agent's
    // heartbeats from taking either place.
    let mut holder = cluster.admin("m1").await;
    holder.query_drop("LOCK TABLES quorate.heartbeat READ").await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let received = cluster.revoked("m2", 2).await.received;
    let writers = TaskTracker::new();
    let more_than = |than: GtidSet| {
        move |report: &AgentReport| {
            let position = observation(report)?.binlog_pos;
            (!than.covers(&position)).then_some(position)
        }
    };
    writers.spawn(async move { app.query_drop("INSERT INTO app.t VALUES (2)").await });
    let supervisor = &cluster.supervisor;
    let one = supervisor
        .until("m1", "has a row more", more_than(received.clone()))
        .await;
    writers.spawn(async move { other.query_drop("CREATE TABLE app.later (id INT PRIMARY KEY)").await });
    let both = supervisor.until("m1", "has a table more", more_than(one)).await;
    comes_back(&cluster, received).await;
    let kept = observation(&supervisor.last("m1").unwrap()).unwrap().binlog_pos;
    assert!(kept.covers(&both), "{kept} of {both}");
    assert_eq!(cluster.rows("m1").await, [1, 2]);
}

/// A commit whose session is killed during its semi-sync wait is in the tables without an acknowledgement. No position
/// shows it once the binlog is truncated.
///
/// Scenario: An operator kills sessions whose commits wait for a replica, then the primary crashes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_commit_without_an_acknowledgement_marks_the_node_as_diverged() {
    let writers = TaskTracker::new();
    let (cluster, received) = one_received(&writers).await;
    let mut late = cluster.port("m1", 1).await.app().await.unwrap();
    writers.spawn(async move { late.query_drop("INSERT INTO app.t VALUES (3)").await });
    let mut admin = cluster.admin("m1").await;
    for _ in 0..1000 {
        if cluster.rows("m1").await.contains(&3) {
            break;
        }
        let waiting = "SELECT id FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%'";
        for id in admin.query::<u64, _>(waiting).await.unwrap() {
            // It may be gone meanwhile.
            let _gone = admin.query_drop(format!("KILL {id}")).await;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let only_here = comes_back(&cluster, received.clone()).await;
    assert_eq!(cluster.rows("m1").await, [1, 2, 3]);
    assert!(only_here.is_some_and(|why| why.contains("nobody acknowledged")));

    let lost = find_lost(&datadir(&cluster), &received).unwrap();
    let path = cluster.home.path().join("lost.sql");
    write_lost(&Tools::discover().unwrap(), &lost, &path).await.unwrap();
    let sql = std::fs::read_to_string(path).unwrap();
    assert!(sql.contains("VALUES (3)") && !sql.contains("VALUES (2)"), "{sql}");
}

/// If the partial event stayed in the binlog, every replica's stream would end there, and the epoch would never open.
///
/// Scenario: A primary ends amid a write to its binlog, as on a full disk, and leads again. A replica that is behind catches up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_reads_past_a_partially_written_transaction() {
    let cluster = Cluster::open(&["m1", "m2", "m3"]).await;
    cluster.supervisor.order("m3", 2, Task::Revoke).await;
    cluster.revoked("m3", 2).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let received = cluster.revoked("m2", 2).await.received;
    kill(cluster.pid("m1"));
    let down = |report: &AgentReport| matches!(report.server, ServerState::Down { .. }).then_some(());
    cluster.supervisor.until("m1", "is down", down).await;
    let index = Layout::below(&cluster.agents["m1"].config.server.home).binlog_index();
    // Remove the unreplicated heartbeats, and append the first bytes of an event in their place.
    cut(&index, &received).unwrap();
    let last = log_files(&index).unwrap().pop().unwrap();
    let mut last = OpenOptions::new().append(true).open(last).unwrap();
    last.write_all(&[1; 10]).unwrap();

    assert_eq!(comes_back(&cluster, received.clone()).await, None);
    cluster.elect("m1", 2, &["m3"], &["m3"], &received).await;
    cluster.until_rows("m3", &[1]).await;
}
