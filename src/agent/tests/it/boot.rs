use mysql_async::prelude::Queryable as _;
use quorate_model::Epoch;
use quorate_model::mariadb::{Progress, ProxyState, ServerState, Task};

use crate::support::{Cluster, LIMIT, timed};

/// Scenario: A node starts with an empty data directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_directory_becomes_a_server_behind_the_gate() {
    let cluster = Cluster::gated(&["m1"]).await;
    let report = cluster.supervisor.last("m1").unwrap();
    assert!(report.pristine && report.vouch, "{report:?}");
    assert_eq!(report.progress, Progress::Idle);
    assert_eq!(report.proxy_state, ProxyState::Closed);
    assert_eq!(report.boot_nonce, 1);
    let ServerState::Running { facts, .. } = report.server else {
        panic!("not running")
    };
    assert!(facts.read_only && !facts.semi_sync_primary_on);
}

/// Scenario: A replica's server is killed while it has received more than it applied.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_replica_comes_back_by_itself_and_vouches_after_its_salvage() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let boot = cluster.supervisor.last("m2").unwrap().boot_nonce;
    crate::support::kill(cluster.pid("m2"));
    // A slow test may see the server only after its restart.
    let died = |report: &quorate_model::mariadb::AgentReport| {
        (report.boot_nonce > boot || matches!(report.server, ServerState::Down { .. })).then_some(())
    };
    timed(
        "m2: SIGKILL of the server → death reported",
        cluster.supervisor.until("m2", "died", died),
    )
    .await;
    let back = |report: &quorate_model::mariadb::AgentReport| {
        let follows = matches!(report.progress, Progress::Following { epoch: Epoch(1), .. });
        (report.boot_nonce > boot && report.vouch && follows).then_some(())
    };
    timed(
        "m2: death → following again",
        cluster.supervisor.until("m2", "follows again", back),
    )
    .await;
    cluster.attached("m2").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_promise_outlives_the_agent() {
    let mut cluster = Cluster::gated(&["m1"]).await;
    cluster.supervisor.order("m1", 5, Task::Revoke).await;
    timed("m1: Revoke ordered → Revoked reported", cluster.revoked("m1", 5)).await;
    cluster.request_stop("m1");
    timed("m1: stop requested → exited", cluster.stopped("m1"))
        .await
        .unwrap();
    let boot = cluster.supervisor.last("m1").unwrap().boot_nonce;
    let config = cluster.agents["m1"].config.clone();
    cluster.start(config);
    let again = |report: &quorate_model::mariadb::AgentReport| {
        (report.boot_nonce > boot && report.vouch).then_some(report.clone())
    };
    let report = cluster.supervisor.until("m1", "back", again).await;
    assert_eq!(report.promised, Epoch(5));
    cluster.follow("m1", 4, "m1").await;
    cluster.supervisor.order("m1", 5, Task::Revoke).await;
    cluster.revoked("m1", 5).await;
}

/// Scenario: The primary's pod or service is stopped in good order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_primary_hands_over_before_a_planned_stop() {
    let mut cluster = Cluster::open(&["m1", "m2", "m3"]).await;
    cluster.request_stop("m1");
    cluster
        .supervisor
        .until("m1", "wants a handover", |report| report.wants_handover.then_some(()))
        .await;
    let limit = std::time::Duration::from_secs(5);
    cluster.supervisor.order("m1", 2, Task::Freeze { limit }).await;
    let frozen = |report: &quorate_model::mariadb::AgentReport| match &report.progress {
        Progress::Frozen {
            epoch: Epoch(2),
            position,
        } => Some(position.clone()),
        _ => None,
    };
    let position = timed(
        "m1: Freeze ordered → Frozen reported",
        cluster.supervisor.until("m1", "frozen", frozen),
    )
    .await;
    let reached = |report: &quorate_model::mariadb::AgentReport| {
        crate::support::observation(report).filter(|observed| observed.received.covers(&position))
    };
    timed(
        "m2: has what was frozen",
        cluster.supervisor.until("m2", "caught up", reached),
    )
    .await;
    cluster.promote("m2", 2, &["m3"], &position).await;
    cluster.follow("m1", 2, "m2").await;
    cluster.follow("m3", 2, "m2").await;
    cluster
        .supervisor
        .until("m1", "fenced", |report| (report.fenced == Epoch(2)).then_some(()))
        .await;
    tokio::time::timeout(LIMIT, cluster.stopped("m1"))
        .await
        .unwrap()
        .unwrap();
    let ready =
        |report: &quorate_model::mariadb::AgentReport| matches!(report.progress, Progress::Ready { .. }).then_some(());
    cluster.supervisor.until("m2", "ready", ready).await;
    cluster.open_under("m2", 2, &["m3"]).await;
}

/// Starts a node whose `server.include` has `options`, or is missing, and returns the values of `variables`.
async fn variables_with_include(options: Option<&str>, variables: &str) -> String {
    let dir = quorate_testkit::scratch().unwrap();
    let include = dir.path().join("my.cnf");
    if let Some(options) = options {
        std::fs::write(&include, options).unwrap();
    }
    let mut cluster = Cluster::gated(&[]).await;
    let mut config = cluster.config("m1", 1);
    config.server.include = Some(include);
    config.server.sizes = serde_json::from_str(r#"{"binlog_mib": 2}"#).unwrap();
    cluster.start(config);
    cluster
        .supervisor
        .until("m1", "starts", |report| report.vouch.then_some(()))
        .await;
    let query = format!("SELECT CONCAT_WS(' ', {variables})");
    cluster.admin("m1").await.query_first(query).await.unwrap().unwrap()
}

/// Scenario: The operator tunes the server in `server.include`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn include_overrides_defaults_but_not_explicit_sizes_or_guarantees() {
    let options = "[mysqld]\ninnodb-buffer-pool-size = 256M\nmax_connections=2000\nexpire_logs_days=1\n\
                   character-set-server=latin1\nmax_binlog_size=1G\nsync_binlog=0\n";
    let variables = "@@innodb_buffer_pool_size >> 20, @@max_connections, @@binlog_expire_logs_seconds, \
                     @@global.character_set_server, @@max_binlog_size >> 20, @@sync_binlog";
    assert_eq!(
        variables_with_include(Some(options), variables).await,
        "256 2000 86400 latin1 2 1"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn include_mistakes_that_releases_tolerated_still_start() {
    let unusable = "[mysqld]\ninnodb_buffer_pool_size=900T\ntmpdir=/nonexistent\ncharacter_set_server=utf-8\n";
    for options in [None, Some(unusable)] {
        let variables = "@@innodb_buffer_pool_size >> 20, @@global.character_set_server";
        assert_eq!(variables_with_include(options, variables).await, "48 utf8mb4");
    }
}
