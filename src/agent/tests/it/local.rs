use mysql_async::prelude::Queryable as _;
use quorate_model::mariadb::AgentReport;

use crate::support::{Cluster, observation, timed};

/// Such an insert returns OK although no replica has the row, and no replication check shows a fault.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_that_replicas_acknowledge_and_ignore_ends_the_term() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let boot = cluster.supervisor.last("m1").unwrap().boot_nonce;
    let mut admin = cluster.admin("m1").await;
    admin.query_drop("SET SESSION gtid_domain_id=1000000000").await.unwrap();
    let _confirmed_or_lost_with_the_server = admin.query_drop("INSERT INTO app.t VALUES (1)").await;
    let named = |report: &AgentReport| {
        let alarm = report
            .findings
            .iter()
            .any(|finding| finding.code.as_str() == "primary.local_write");
        (report.boot_nonce > boot && alarm)
            .then(|| observation(report)?.local_change)
            .flatten()
    };
    let what = "m1: local write → killed, booted behind the gate, the statement named";
    let divergence = timed(what, cluster.supervisor.until("m1", "named", named)).await;
    assert!(divergence.contains("INSERT INTO app.t"), "{divergence}");
    assert!(cluster.rows("m2").await.is_empty());
}

/// Otherwise the statement would stop both replicas permanently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ddl_that_strict_mode_refuses_reaches_the_replicas() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let port = cluster.port("m1", 1).await;
    let mut app = port.app().await.unwrap();
    let strict: Option<u8> = app.query_first("SELECT @@innodb_strict_mode").await.unwrap();
    assert_eq!(
        strict,
        Some(1),
        "clients of a primary have what the server was configured with"
    );
    let create = "CREATE TABLE app.odd (id INT PRIMARY KEY) KEY_BLOCK_SIZE=64";
    app.query_drop(create).await.unwrap_err();
    app.query_drop("SET SESSION innodb_strict_mode=0").await.unwrap();
    app.query_drop(create).await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    cluster.until_rows("m2", &[1]).await;
}
