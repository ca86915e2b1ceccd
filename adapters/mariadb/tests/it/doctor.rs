//! Each fault is reported with the guarantee that it breaks.

use mysql_async::prelude::Queryable;
use quorate_mariadb::doctor::{Role, restore, run_checks, settings};
use quorate_model::mariadb::UNIFORM_SETTINGS;

use crate::support::{LIMIT, Node, secrets};

async fn codes(node: &mut Node, role: Role) -> Vec<String> {
    let findings = run_checks(node.session(), role, &secrets(), LIMIT).await.unwrap();
    findings.into_iter().map(|finding| finding.code.to_string()).collect()
}

/// Scenario: An administrator changes a server setting on which a guarantee depends.
#[tokio::test(flavor = "multi_thread")]
async fn a_changed_variable_is_found_with_the_guarantee_it_costs() {
    let mut node = Node::started("m1", 1).await;
    node.admin().await.query_drop("SET GLOBAL sync_binlog=0").await.unwrap();
    let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
        .await
        .unwrap();
    assert_eq!(findings.len(), 1, "{findings:#?}");
    assert_eq!(findings[0].code.as_str(), "variable.sync_binlog");
    assert!(findings[0].lost_guarantee.contains("power cut"), "{findings:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_setting_that_nodes_have_in_common_is_read() {
    let mut node = Node::started("m1", 1).await;
    let before = settings(node.session(), LIMIT).await.unwrap();
    assert_eq!(before.len(), UNIFORM_SETTINGS.len(), "{before:?}");
    let set = "SET GLOBAL log_bin_trust_function_creators = 0, sql_mode = ''";
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin.query_drop(set).await.unwrap();
    admin.query_drop("INSTALL SONAME 'auth_ed25519'").await.unwrap();
    let after = settings(node.session(), LIMIT).await.unwrap();
    let changed = UNIFORM_SETTINGS
        .iter()
        .filter(|alike| before[alike.variable] != after[alike.variable]);
    let changed: Vec<_> = changed.map(|alike| alike.variable).collect();
    assert_eq!(
        changed,
        ["log_bin_trust_function_creators", "plugins", "sql_mode"],
        "{after:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_without_semi_sync_is_found() {
    let mut node = Node::started("m1", 1).await;
    assert_eq!(
        codes(&mut node, Role::SemiSyncEnabled).await,
        ["variable.rpl_semi_sync_master_enabled", "variable.gtid_domain_id"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn dangerous_accounts_are_found() {
    let mut node = Node::started("m1", 1).await;
    // As the agent, because no other account may write behind the boot gate.
    let mut agent = node.client("quorate_agent", "agent-secret").await;
    let denied = agent.query_drop("CREATE USER x@localhost").await;
    assert!(denied.is_err(), "the agent must not be able to create accounts");
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin
        .query_drop("CREATE USER ops@localhost IDENTIFIED VIA unix_socket")
        .await
        .unwrap();
    // The admin cannot grant a privilege that it lacks.
    assert!(
        admin
            .query_drop("GRANT READ ONLY ADMIN ON *.* TO ops@localhost")
            .await
            .is_err()
    );
    admin.query_drop("UPDATE mysql.global_priv SET Priv=JSON_SET(Priv, '$.access', \
        (SELECT CAST(JSON_VALUE(Priv, '$.access') AS UNSIGNED) FROM mysql.global_priv WHERE User='quorate_agent')) WHERE User='ops'").await.unwrap();
    admin.query_drop("FLUSH PRIVILEGES").await.unwrap();
    let found = codes(&mut node, Role::Replica).await;
    for code in ["account.unix_socket", "account.read_only_admin", "account.gtid_domain"] {
        assert!(found.iter().any(|c| c == code), "{code} not in {found:?}");
    }
    // Only the accounts of this test: neither the admin nor the application is reported.
    assert_eq!(
        found.iter().filter(|code| code.starts_with("account.")).count(),
        3,
        "{found:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn manually_changed_variables_are_restored() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut admin = node.admin().await;
    for sql in [
        "SET GLOBAL rpl_semi_sync_master_timeout=10, GLOBAL rpl_semi_sync_master_wait_point=AFTER_COMMIT",
        "SET GLOBAL rpl_semi_sync_master_wait_no_slave=0, GLOBAL gtid_strict_mode=0, GLOBAL binlog_format='STATEMENT'",
        "SET GLOBAL sync_binlog=0, GLOBAL innodb_flush_log_at_trx_commit=0",
        "SET GLOBAL binlog_checksum='NONE', GLOBAL relay_log_purge=0, GLOBAL slave_net_timeout=60",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
        .await
        .unwrap();
    let restored = restore(node.session(), Role::Replica, &findings, LIMIT).await.unwrap();
    assert_eq!(restored.len(), 10, "{findings:?}");
    let left = codes(&mut node, Role::Replica).await;
    assert!(
        !left.iter().any(|code| restored.iter().any(|name| code.ends_with(name))),
        "{left:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_privilege_is_found() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin
        .query_drop("REVOKE RELOAD ON *.* FROM quorate_agent@localhost")
        .await
        .unwrap();
    let found = codes(&mut node, Role::Replica).await;
    assert!(found.iter().any(|code| code == "privilege.reload"), "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_account_of_the_agent_is_found() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin.query_drop("DROP USER quorate_agent@localhost").await.unwrap();
    let found = codes(&mut node, Role::Replica).await;
    assert!(found.iter().any(|code| code == "account.agent"), "{found:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_that_are_not_crash_or_restart_safe_are_found() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut app = node.app().await;
    app.query_drop("CREATE DATABASE app").await.unwrap();
    for (name, engine) in [("a", "Aria"), ("m", "MyISAM"), ("i", "InnoDB"), ("h", "MEMORY")] {
        app.query_drop(format!("CREATE TABLE app.{name} (id INT) ENGINE={engine}"))
            .await
            .unwrap();
    }
    app.query_drop("CREATE VIEW app.v AS SELECT 1").await.unwrap();
    app.query_drop("CREATE TABLE app.p (id INT) PARTITION BY HASH (id) PARTITIONS 2")
        .await
        .unwrap();
    for (name, key) in [("nokey", "INDEX (id)"), ("withkey", "PRIMARY KEY (id)")] {
        let (columns, rows) = (
            format!("id INT NOT NULL, pad CHAR(200), {key}"),
            "SELECT seq, 'x' FROM app.seq_1_to_20000",
        );
        for sql in [
            format!("CREATE TABLE app.{name} ({columns})"),
            format!("INSERT INTO app.{name} {rows}"),
        ] {
            app.query_drop(sql).await.unwrap();
        }
    }
    for sql in [
        "CREATE SEQUENCE app.s",
        "CREATE TABLE app.parent (id INT PRIMARY KEY DEFAULT NEXT VALUE FOR app.s)",
        "CREATE TABLE app.child (id INT PRIMARY KEY DEFAULT NEXTVAL(app.s), p INT REFERENCES app.parent (id))",
        "CREATE TABLE app.audited (id INT PRIMARY KEY DEFAULT NEXTVAL(app.s))",
        "CREATE TRIGGER app.audit AFTER INSERT ON app.audited FOR EACH ROW DELETE FROM app.child",
    ] {
        app.query_drop(sql).await.unwrap();
    }
    let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
        .await
        .unwrap();
    let unlogged = findings.iter().find(|it| it.code.as_str() == "table.unlogged_sequence");
    let tables = unlogged.map(|it| it.problem.rsplit_once(": ").unwrap().1);
    assert_eq!(
        tables,
        (app.server_version().0 == 10).then_some("app.audited, app.parent")
    );
    for (code, tables) in [
        ("table.no_key", ": app.nokey"),
        ("table.non_transactional", ": app.a, app.m"),
        ("table.memory", ": app.h"),
    ] {
        let found = findings.iter().find(|finding| finding.code.as_str() == code).unwrap();
        assert!(found.problem.ends_with(tables), "{found:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_router_account_is_read_only_and_its_absence_is_reported() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut router = node.client("quorate_router", "router-secret").await;
    for sql in [
        "SELECT epoch FROM quorate.epoch",
        "SELECT id FROM information_schema.processlist",
        "SELECT @@gtid_binlog_pos, @@gtid_slave_pos",
    ] {
        router.query_drop(sql).await.unwrap();
    }
    for sql in [
        "DELETE FROM quorate.epoch",
        "SELECT * FROM mysql.user",
        "SELECT Priv FROM mysql.global_priv",
        "SHOW CREATE USER admin@localhost",
        "SHOW GRANTS FOR admin@localhost",
        "SHOW BINLOG EVENTS LIMIT 1",
        "SHOW RELAYLOG EVENTS LIMIT 1",
        "CREATE DATABASE app",
    ] {
        assert!(router.query_drop(sql).await.is_err(), "{sql}");
    }
    let mut admin = node.admin().await;
    admin
        .query_drop("REVOKE PROCESS ON *.* FROM quorate_router@localhost")
        .await
        .unwrap();
    assert_eq!(
        codes(&mut node, Role::Primary)
            .await
            .iter()
            .filter(|code| code.starts_with("account."))
            .collect::<Vec<_>>(),
        ["account.router_privileges"]
    );
    admin.query_drop("DROP USER quorate_router@localhost").await.unwrap();
    let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
        .await
        .unwrap();
    let found = findings
        .iter()
        .find(|it| it.code.as_str() == "account.router_missing")
        .unwrap();
    // Run the remedy exactly as printed.
    for sql in found.remedy.trim_start_matches("on the primary: ").split("; ") {
        let sql = match sql.split_once(" IDENTIFIED BY ") {
            Some((create, _)) => format!("{create} IDENTIFIED BY 'router-secret'"),
            None => sql.to_owned(),
        };
        admin.query_drop(sql).await.unwrap();
    }
    let found = codes(&mut node, Role::Replica).await;
    assert!(!found.iter().any(|code| code.starts_with("account.")), "{found:?}");
}
