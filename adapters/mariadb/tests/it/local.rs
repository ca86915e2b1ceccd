//! Local changes, which a server logs while it is not the primary: they stop no replication, and they are checked.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use quorate_mariadb::act::{arm_semi_sync, salvage, set_semi_sync, stop_receiving};
use quorate_mariadb::doctor::{Role, run_checks};
use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};

use crate::support::{Cluster, LIMIT, Node, Relay, secrets, until};

/// The other nodes replicate `id`, written on the first.
async fn replicates_to_all(nodes: &mut [Node], id: u64) {
    let insert = format!("INSERT INTO app.t VALUES ({id})");
    nodes[0].app().await.query_drop(insert).await.unwrap();
    let observation = nodes[0].observe().await;
    for node in &mut nodes[1..] {
        node.caught_up(&observation).await;
        assert!(node.rows().await.contains(&id), "{}", node.name);
    }
}

/// The replicas are restarted in turn, as in an upgrade, and the table is read on each.
#[tokio::test(flavor = "multi_thread")]
async fn reading_a_memory_table_after_a_restart_breaks_no_replica() {
    let Cluster { mut nodes, relays } = Cluster::of(3).await;
    let mut app = nodes[0].app().await;
    for sql in [
        "CREATE TABLE app.m (id INT) ENGINE=MEMORY",
        "INSERT INTO app.m VALUES (1)",
    ] {
        app.query_drop(sql).await.unwrap();
    }
    let observation = nodes[0].observe().await;
    for (at, relay) in relays.iter().enumerate() {
        let node = &mut nodes[at + 1];
        node.caught_up(&observation).await;
        node.kill().await;
        node.start().await;
        salvage(node.session(), LIMIT).await.unwrap();
        node.follow(relay).await;
        assert!(node.query::<u32>("SELECT id FROM app.m").await.is_empty());
        let observation = node.observe().await;
        assert!(!observation.local.is_empty(), "{observation:?}");
        assert_eq!(
            (observation.divergence, observation.binlog_state),
            (None, observation.binlog_pos)
        );
    }
    replicates_to_all(&mut nodes, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_on_temporary_tables_breaks_no_replica() {
    let Cluster {
        mut nodes,
        relays: _relays,
    } = Cluster::of(2).await;
    let mut app = nodes[1].app().await;
    for sql in [
        "CREATE TEMPORARY TABLE app.r SELECT * FROM app.t",
        "INSERT INTO app.r VALUES (7)",
        "ANALYZE TABLE app.r",
        "OPTIMIZE TABLE app.r",
        "REPAIR TABLE app.r",
        "ANALYZE TABLE app.t PERSISTENT FOR ALL",
        "DROP TEMPORARY TABLE app.r",
    ] {
        app.query_drop(sql).await.unwrap();
    }
    let mut admin = nodes[1].admin().await;
    for sql in ["FLUSH TABLES", "FLUSH PRIVILEGES", "FLUSH STATUS"] {
        admin.query_drop(sql).await.unwrap();
    }
    let observation = nodes[1].observe().await;
    assert!(observation.local.iter().any(|gtid| gtid.seq >= 7), "{observation:?}");
    assert_eq!(observation.divergence, None);
    replicates_to_all(&mut nodes, 1).await;
}

/// Crash recovery completes a DDL statement under a local GTID if it changed the table but did not reach the binlog.
#[tokio::test(flavor = "multi_thread")]
async fn ddl_that_only_this_server_completed_is_reported() {
    let mut node = Node::started("m1", 1).await;
    open_alone(&node).await;
    let mut app = node.app().await;
    for sql in [
        "CREATE DATABASE app",
        "CREATE TABLE app.p (id INT PRIMARY KEY)",
        "CREATE TABLE app.f (id INT PRIMARY KEY, p INT)",
    ] {
        app.query_drop(sql).await.unwrap();
    }
    // Without a replica the first commit waits, and the second holds the binlog's lock while it queues behind it.
    set_semi_sync(node.session(), true, LIMIT).await.unwrap();
    let (clients, mut blocked) = (tokio_util::task::TaskTracker::new(), Vec::new());
    for (sql, state) in [
        ("INSERT INTO app.p VALUES (1)", "Waiting for semi-sync ACK%"),
        ("INSERT INTO app.p VALUES (2)", "Commit"),
        (
            "ALTER TABLE app.f ADD COLUMN c INT DEFAULT 1, ALGORITHM=COPY",
            "Writing to binlog",
        ),
    ] {
        let (mut app, size) = (node.app().await, binlog_size(&node));
        blocked.push(clients.spawn(async move { app.query_drop(sql).await }));
        let find =
            format!("SELECT id FROM information_schema.processlist WHERE info = '{sql}' AND state LIKE '{state}'");
        until(state, || async {
            let has_lock = state != "Commit" || binlog_size(&node) > size;
            has_lock && !node.query::<u64>(&find).await.is_empty()
        })
        .await;
    }
    node.kill().await;
    for statement in blocked {
        assert!(statement.await.unwrap().is_err());
    }
    node.start().await;
    let observation = node.observe().await;
    let divergence = observation.divergence.expect("crash recovery completes the statement");
    assert!(
        divergence.starts_with("carried out 1000000000-1-") && divergence.contains("ALTER TABLE app.f"),
        "{divergence}"
    );
    assert_eq!(observation.binlog_state.iter().next().unwrap().domain, HISTORY_DOMAIN);
    // Still reported after its binlog is purged.
    node.admin().await.query_drop("FLUSH BINARY LOGS").await.unwrap();
    node.kill().await;
    node.start().await;
    assert_eq!(node.observe().await.divergence, Some(divergence));
}

/// The bytes in all binlog files. `SHOW MASTER STATUS` would wait for the binlog's lock.
fn binlog_size(node: &Node) -> u64 {
    let index = std::fs::read_to_string(node.layout.binlog_index()).unwrap();
    let size = |file| node.layout.datadir().join(file).metadata().unwrap().len();
    index.lines().map(size).sum()
}

/// Opens the server as an unprotected primary.
async fn open_alone(node: &Node) {
    node.open_for_test().await;
    let mut agent = node.client("quorate_agent", "agent-secret").await;
    agent.query_drop("SET GLOBAL gtid_domain_id=0").await.unwrap();
}

/// Replicas acknowledge the local domain without storing it, so no session that writes there may survive the promotion.
#[tokio::test(flavor = "multi_thread")]
async fn no_session_that_is_older_than_the_promotion_writes_on_the_primary() {
    let mut node = Node::started("m1", 1).await;
    let mut older = node.app().await;
    let mut busy = node.app().await;
    let sleeping = tokio_util::task::TaskTracker::new().spawn(async move { busy.query_drop("DO SLEEP(60)").await });
    until("it sleeps", || async {
        let states: Vec<String> = node
            .query("SELECT info FROM information_schema.processlist WHERE info LIKE 'DO SLEEP%'")
            .await;
        !states.is_empty()
    })
    .await;
    arm_semi_sync(node.session(), LIMIT).await.unwrap();
    assert!(older.query_drop("SELECT 1").await.is_err());
    assert!(sleeping.await.unwrap().is_err());
    let domains: Vec<u32> = node.query("SELECT @@gtid_domain_id").await;
    assert_eq!(domains, [HISTORY_DOMAIN]);
}

/// A replica that is not yet reading the binlog looks like a client. Killing its session would stop it with error 1595.
#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_does_not_cut_off_a_replica_that_is_just_connecting() {
    let mut node = Node::started("m1", 1).await;
    let mut connecting = node.client("quorate_repl", "repl-secret").await;
    arm_semi_sync(node.session(), LIMIT).await.unwrap();
    connecting.query_drop("SELECT 1").await.unwrap();
}

/// Both the old and the new primary have local changes, and the new one has purged the binlog that held its own.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_skip_the_local_changes_of_a_new_primary() {
    let Cluster { mut nodes, relays } = Cluster::of(3).await;
    let mut admin = nodes[1].admin().await;
    for sql in [
        "FLUSH STATUS",
        "FLUSH BINARY LOGS",
        "FLUSH STATUS",
        "PURGE BINARY LOGS TO 'binlog.000002'",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    for node in &mut nodes[1..] {
        stop_receiving(node.session(), LIMIT).await.unwrap();
    }
    drop(relays);
    nodes[0].kill().await;
    nodes[0].start().await;
    nodes[0].admin().await.query_drop("FLUSH STATUS").await.unwrap();

    let (to_m2, local) = (
        Relay::to(nodes[1].layout.socket()).await,
        nodes[1].observe().await.local,
    );
    assert_eq!(local.to_string(), "1000000000-2-2");
    for at in [0, 2] {
        nodes[at].follow_after(&to_m2, local.clone()).await;
    }
    nodes[1].promote(2).await;
    nodes[1].open().await;
    nodes.swap(0, 1);
    replicates_to_all(&mut nodes, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_only_this_server_has_are_named_without_passwords() {
    let mut node = Node::started("m1", 1).await;
    let mut agent = node.client("quorate_agent", "agent-secret").await;
    agent
        .query_drop("INSERT INTO quorate.epoch VALUES (1, 'identified by', 'geheim', '', 1)")
        .await
        .unwrap();
    let observation = node.observe().await;
    assert_eq!(
        (&observation.binlog_pos, &observation.applied()),
        (&GtidSet::new(), &GtidSet::new())
    );
    let divergence = observation.divergence.unwrap();
    assert!(
        divergence.contains("INSERT INTO quorate.epoch") && !divergence.contains("geheim"),
        "{divergence}"
    );
    let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
        .await
        .unwrap();
    assert!(
        findings.iter().any(|finding| finding.code.as_str() == "data.strayed"),
        "{findings:#?}"
    );
}

/// The replica's error number, a part of its message, and the statements that cause it.
fn unreplicable_statements() -> [(u32, &'static str, Vec<String>); 4] {
    // Longer than the 8126 bytes that a row may have.
    let long = (0..40)
        .map(|n| format!("c{n} CHAR(255)"))
        .collect::<Vec<_>>()
        .join(", ");
    [
        (
            1146,
            "RENAME TABLE",
            vec![
                "CREATE TEMPORARY TABLE app.a (id INT)".to_owned(),
                "RENAME TABLE app.a TO app.b".to_owned(),
            ],
        ),
        (
            1396,
            "CREATE USER u",
            vec![
                "CREATE USER u".to_owned(),
                "CREATE OR REPLACE USER u IDENTIFIED WITH no_such_plugin".to_owned(),
                // That dropped the old one, and was not logged.
                "CREATE USER u".to_owned(),
            ],
        ),
        (
            1118,
            "CREATE TABLE",
            vec![
                "SET SESSION innodb_strict_mode=0".to_owned(),
                format!("CREATE TABLE app.w ({long}) CHARSET=latin1 ROW_FORMAT=COMPACT"),
            ],
        ),
        (
            1032,
            "column_stats",
            vec![
                "SET SESSION sql_log_bin=0".to_owned(),
                "ANALYZE TABLE app.t PERSISTENT FOR ALL".to_owned(),
                "SET SESSION sql_log_bin=1".to_owned(),
                "DELETE FROM mysql.column_stats".to_owned(),
            ],
        ),
    ]
}

/// Statements that succeed on the primary and fail on every replica must produce a finding.
#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_replicas_cannot_apply_is_reported_with_its_text() {
    let mut cluster = Cluster::of(2).await;
    for (code, text, statements) in unreplicable_statements() {
        let mut admin = cluster.nodes[0].admin().await;
        for sql in statements {
            let _one_fails_here_too = admin.query_drop(sql).await;
        }
        let replica = &mut cluster.nodes[1];
        let finding = async {
            loop {
                let findings = run_checks(replica.session(), Role::Replica, &secrets(), LIMIT)
                    .await
                    .unwrap();
                if let Some(found) = findings
                    .into_iter()
                    .find(|finding| finding.code.as_str() == "replication.stuck")
                {
                    return found;
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let found = tokio::time::timeout(LIMIT, finding).await;
        let found = found.unwrap_or_else(|_| panic!("error {code} is not found"));
        assert!(found.problem.contains(&format!("error {code}")), "{found:?}");
        assert!(found.problem.contains(text), "{found:?}");
        assert!(replica.observe().await.report(None).apply_failure.is_some());
        let end = cluster.nodes[0].observe().await.binlog_pos;
        let skip = format!("STOP SLAVE; SET GLOBAL gtid_slave_pos='{end}'; START SLAVE");
        // Only the agent may set a position behind the gate.
        let mut agent = cluster.nodes[1].client("quorate_agent", "agent-secret").await;
        agent.query_drop(skip).await.unwrap();
    }
}
