//! Configurations that keep writes out of the binlog.

use mysql_async::prelude::Queryable as _;
use quorate_model::mariadb::{AgentReport, GtidSet};

use crate::support::Cluster;

/// Scenario: An operator sets `door.allow_unlogged_writes`, and a client uses it. `doctor` reports both, and binlog filters too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowed_unlogged_writes_are_reported() {
    let mut cluster = Cluster::gated(&["m2"]).await;
    let mut config = cluster.config("m1", 2);
    let include = cluster.home.path().join("filter.cnf");
    std::fs::write(&include, "[mariadbd]\nbinlog_ignore_db=scratch\n").unwrap();
    config.server.include = Some(include);
    config.door.allow_unlogged_writes = true;
    cluster.start(config);
    let reported = async |code: &str| {
        let has = |report: &AgentReport| {
            report
                .findings
                .iter()
                .any(|found| found.code.as_str() == code)
                .then_some(())
        };
        cluster.supervisor.until("m1", code, has).await;
    };
    reported("binlog.bypass_allowed").await;
    reported("binlog.filtered").await;
    cluster.elect("m1", 1, &["m2"], &["m2"], &GtidSet::new()).await;
    cluster.open_under("m1", 1, &["m2"]).await;

    let port = cluster.port("m1", 1).await;
    let mut admin = port.login("admin", "admin-secret").await.unwrap();
    for sql in [
        "CREATE DATABASE app",
        "CREATE TABLE app.t (id INT PRIMARY KEY)",
        "SET sql_log_bin=0",
        "INSERT INTO app.t VALUES (1)",
        "SET sql_log_bin=1",
        "INSERT INTO app.t VALUES (2)",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    cluster.until_rows("m2", &[2]).await;
    assert_eq!(cluster.rows("m1").await, [1, 2]);
    reported("binlog.bypassed").await;
}
