//! Commits can be frozen and thawed, and a freeze that times out leaves no lock behind.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use quorate_mariadb::act::{ActError, freeze, stop_receiving};
use quorate_mariadb::probe::{ProbeResult, Target, WriteProbe, newest_heartbeat};
use tokio_util::task::TaskTracker;

use crate::support::{Cluster, LIMIT, timed};

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_holds_commits_until_it_is_thawed() {
    let cluster = Cluster::of(2).await;
    let primary = &cluster.nodes[0];
    let mut app = primary.app().await;
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    let frozen = timed("freeze", freeze(&primary.connector, LIMIT)).await.unwrap();
    let held = TaskTracker::new().spawn(async move { app.query_drop("INSERT INTO app.t VALUES (2)").await });
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!held.is_finished());
    let position: Vec<String> = primary.query("SELECT @@gtid_binlog_pos").await;
    assert_eq!(position, [frozen.position().to_string()]);
    timed("thaw", frozen.thaw(LIMIT)).await.unwrap();
    held.await.unwrap().unwrap();
    assert_eq!(primary.rows().await, [1, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn dropping_a_freeze_thaws_it() {
    let cluster = Cluster::of(2).await;
    let frozen = freeze(&cluster.nodes[0].connector, LIMIT).await.unwrap();
    drop(frozen);
    timed(
        "dropped to next commit",
        cluster.nodes[0].app().await.query_drop("INSERT INTO app.t VALUES (1)"),
    )
    .await
    .unwrap();
}

/// Scenario: A switchover is requested while a commit hangs.
#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_behind_an_unacknowledged_commit_times_out_and_unblocks_other_sessions() {
    let mut cluster = Cluster::of(2).await;
    stop_receiving(cluster.nodes[1].session(), LIMIT).await.unwrap();
    let waiting = cluster.unacknowledged(1).await;
    let error = timed(
        "give up a freeze of 300 ms",
        freeze(&cluster.nodes[0].connector, Duration::from_millis(300)),
    )
    .await
    .unwrap_err();
    assert!(matches!(error, ActError::NotFrozen { .. }), "{error:?}");
    // The waiting commit was not killed: it succeeds when its replica is back, as do all later ones.
    assert!(!waiting.is_finished());
    cluster.nodes[1]
        .admin()
        .await
        .query_drop("START SLAVE IO_THREAD")
        .await
        .unwrap();
    waiting.await.unwrap().unwrap();
    cluster.nodes[0]
        .app()
        .await
        .query_drop("INSERT INTO app.t VALUES (2)")
        .await
        .unwrap();
    assert_eq!(cluster.nodes[0].observe().await.semi_sync.no_tx, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_write_and_hang_where_they_should() {
    let mut cluster = Cluster::of(2).await;
    let probe = |cluster: &Cluster, node: usize, target| WriteProbe::new(cluster.nodes[node].connector.clone(), target);
    let mut commit = probe(&cluster, 0, Target::CommitPath { epoch: 1 });
    for beat in 1..=3 {
        assert!(matches!(
            timed("commit-path probe", commit.beat(beat, LIMIT)).await,
            ProbeResult::Written
        ));
    }
    let observation = cluster.nodes[0].observe().await;
    cluster.nodes[1].caught_up(&observation).await;
    assert_eq!(
        newest_heartbeat(cluster.nodes[1].session(), LIMIT).await.unwrap(),
        Some((1, 3))
    );

    stop_receiving(cluster.nodes[1].session(), LIMIT).await.unwrap();
    let short = Duration::from_millis(200);
    assert!(matches!(commit.beat(4, short).await, ProbeResult::Hanging));
    assert!(matches!(commit.beat(5, short).await, ProbeResult::Hanging));
    crate::support::until("the heartbeat waits", || async {
        let sql = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_wait_sessions'";
        cluster.nodes[0].query::<(String, u64)>(sql).await[0].1 > 0
    })
    .await;
    // Two hanging heartbeats are one waiting commit.
    assert_eq!(cluster.nodes[0].observe().await.semi_sync.wait_sessions, 1);
    cluster.nodes[1]
        .admin()
        .await
        .query_drop("START SLAVE IO_THREAD")
        .await
        .unwrap();
    assert!(matches!(commit.beat(6, LIMIT).await, ProbeResult::Written));
}
