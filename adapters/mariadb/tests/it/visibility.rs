//! The positions behind monotonic reads.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use quorate_mariadb::SqlError;
use quorate_mariadb::act::stop_receiving;
use quorate_mariadb::visibility::{await_commits, received};

use crate::support::{Cluster, LIMIT, until};

#[tokio::test(flavor = "multi_thread")]
async fn the_commit_position_waits_for_a_logged_transaction_to_become_visible() {
    let mut cluster = Cluster::of(2).await;
    // A rotation moves the end of the binlog without a commit.
    cluster.nodes[0]
        .admin()
        .await
        .query_drop("FLUSH BINARY LOGS")
        .await
        .unwrap();
    // The rotation's checkpoint is written later, and would move the commit position past a waiting transaction.
    let primary = &cluster.nodes[0];
    let status: Vec<(String, u64, String, String)> = primary.query("SHOW MASTER STATUS").await;
    let file = &status[0].0;
    until("the binlog checkpoint", || async {
        let events: Vec<(String, u64, String, u64, u64, String)> =
            primary.query(&format!("SHOW BINLOG EVENTS IN '{file}'")).await;
        events.iter().any(|it| it.2 == "Binlog_checkpoint" && it.5 == *file)
    })
    .await;
    let before = await_commits(cluster.nodes[0].session(), LIMIT).await.unwrap();
    stop_receiving(cluster.nodes[1].session(), LIMIT).await.unwrap();
    let waiting = cluster.unacknowledged(1).await;
    let mut session = cluster.nodes[0].connector.connect(LIMIT).await.unwrap();
    let early = await_commits(&mut session, Duration::from_millis(200)).await;
    assert!(matches!(early, Err(SqlError::Timeout { .. })), "{early:?}");

    let mut replica = cluster.nodes[1].admin().await;
    replica
        .query_drop("STOP SLAVE SQL_THREAD; START SLAVE IO_THREAD")
        .await
        .unwrap();
    assert_eq!(
        await_commits(cluster.nodes[0].session(), LIMIT).await.unwrap(),
        before + 1
    );
    assert_eq!(cluster.nodes[0].rows().await, [1]);
    assert_eq!(received(cluster.nodes[1].session(), LIMIT).await.unwrap(), before + 1);
    waiting.await.unwrap().unwrap();
}
