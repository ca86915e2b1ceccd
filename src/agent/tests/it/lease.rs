use mysql_async::prelude::Queryable as _;
use quorate_model::Epoch;
use quorate_model::mariadb::{AgentReport, LeaseKind, Progress, ProxyState, Task};

use crate::support::{Cluster, timed};

/// Scenario: The primary can reach neither supervisors nor replicas.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_lease_clients_are_disconnected_and_replication_continues() {
    let mut cluster = Cluster::open(&["m1", "m2"]).await;
    let port = cluster.port("m1", 1).await;
    let mut client = port.app().await.unwrap();
    // The only ack set member stops, so no node can grant a failsafe lease.
    cluster.request_stop("m2");
    cluster.stopped("m2").await.unwrap();
    cluster.supervisor.no_lease();
    let closed =
        |report: &AgentReport| (report.proxy_state == ProxyState::Replicas { epoch: Epoch(1) }).then_some(report.lease);
    let lease = timed(
        "m1: last lease → clients disconnected",
        cluster.supervisor.until("m1", "closed", closed),
    )
    .await;
    assert_eq!(lease, LeaseKind::None);
    assert!(client.query_drop("SELECT 1").await.is_err());
    cluster.supervisor.lease("m1", 1);
    let open = |report: &AgentReport| (report.proxy_state == ProxyState::Open { epoch: Epoch(1) }).then_some(());
    cluster.supervisor.until("m1", "open again", open).await;
    port.app().await.unwrap().query_drop("SELECT 1").await.unwrap();
}

/// Scenario: The primary can reach a replica but no supervisor.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_keeps_the_proxy_open_and_then_delays_its_revocation() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let port = cluster.port("m1", 1).await;
    let mut client = port.app().await.unwrap();
    cluster.supervisor.no_lease();
    let failsafe = |report: &AgentReport| (report.lease == LeaseKind::Failsafe).then_some(());
    timed(
        "m1: last lease → failsafe lease",
        cluster.supervisor.until("m1", "failsafe", failsafe),
    )
    .await;
    for id in 1..=30_u64 {
        client
            .query_drop(format!("INSERT INTO app.t VALUES ({id})"))
            .await
            .unwrap();
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    assert_eq!(
        cluster.supervisor.last("m1").unwrap().proxy_state,
        ProxyState::Open { epoch: Epoch(1) }
    );

    cluster.supervisor.order("m2", 2, Task::Revoke).await;
    let busy = |report: &AgentReport| {
        matches!(&report.progress, Progress::Busy { epoch: Epoch(2), activity } if activity.contains("failsafe"))
            .then_some(())
    };
    cluster
        .supervisor
        .until("m2", "waits for the end of its grant", busy)
        .await;
    let revoked = timed(
        "m2: Revoke ordered → confirmed after the grant",
        cluster.revoked("m2", 2),
    )
    .await;
    assert!(
        client.query_drop("SELECT 1").await.is_err(),
        "clients are disconnected before the grantor confirms"
    );
    assert_eq!(revoked.io_thread, quorate_model::mariadb::IoThread::No);
    // Its own report takes another link, and may come later.
    let closed = |report: &AgentReport| (report.proxy_state == ProxyState::Replicas { epoch: Epoch(1) }).then_some(());
    cluster.supervisor.until("m1", "closed", closed).await;
}
