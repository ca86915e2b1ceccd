//! Quorate's own accounts are restored at every start of the server.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use quorate_mariadb::doctor::{Role, run_checks};
use quorate_mariadb::install::init_file_sql;
use quorate_mariadb::secrets::Password;

use crate::support::{LIMIT, Node, secrets};

/// Damage that statements on the primary replicate to all nodes at once.
const DAMAGES: [&str; 8] = [
    // The routers' privileges before agents read the binlog and checked passwords for them.
    "GRANT SELECT ON mysql.global_priv TO quorate_router@localhost",
    "GRANT REPLICATION SLAVE, BINLOG MONITOR ON *.* TO quorate_router@localhost",
    "REVOKE ALL PRIVILEGES, GRANT OPTION FROM quorate_agent@localhost",
    "REVOKE SELECT ON mysql.global_priv FROM quorate_agent@localhost",
    "DROP USER quorate_agent@localhost, quorate_repl@localhost, quorate_router@localhost",
    "ALTER USER quorate_agent@localhost IDENTIFIED BY 'some other password'",
    "ALTER USER quorate_agent@localhost ACCOUNT LOCK",
    "RENAME USER quorate_repl@localhost TO somebody@localhost",
];

/// Scenario: The accounts of agents, replicas and routers are dropped, locked or changed on every node.
#[tokio::test(flavor = "multi_thread")]
async fn an_account_that_all_nodes_lack_is_back_at_the_next_start() {
    let mut node = Node::started("m1", 1).await;
    for damage in DAMAGES {
        node.open_for_test().await;
        let mut admin = node.admin().await;
        admin.query_drop("SET sql_log_bin=0").await.unwrap();
        admin.query_drop(damage).await.unwrap();
        node.kill().await;
        node.start().await;
        let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
            .await
            .unwrap();
        assert_eq!(findings, [], "{damage}");
        node.client("quorate_repl", "repl-secret").await;
        let mut router = node.client("quorate_router", "router-secret").await;
        let grants: Vec<String> = router.query("SHOW GRANTS").await.unwrap();
        for excess in ["REPLICATION SLAVE", "BINLOG MONITOR", "global_priv"] {
            assert!(!grants.concat().contains(excess), "{grants:?}");
        }
        let observation = node.observe().await;
        assert!(
            observation.binlog_state.is_empty() && observation.local.is_empty(),
            "the restoration is not logged: {observation:?}"
        );
    }
}

/// A password validation policy rejects hashes, because it cannot judge their strength.
#[tokio::test(flavor = "multi_thread")]
async fn a_password_policy_does_not_prevent_restoring_an_account() {
    let mut node = Node::prepared("m1", 1);
    let rule = node.layout.home().join("rule.cnf");
    std::fs::write(&rule, "[mariadbd]\nplugin_load_add = simple_password_check\n").unwrap();
    node.config.include = Some(rule);
    node.start().await;
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin.query_drop("SET sql_log_bin=0").await.unwrap();
    admin.query_drop("DROP USER quorate_repl@localhost").await.unwrap();
    node.kill().await;
    node.start().await;
    node.client("quorate_repl", "repl-secret").await;
    let strict: Option<bool> = node
        .admin()
        .await
        .query_first("SELECT @@strict_password_validation")
        .await
        .unwrap();
    assert_eq!(strict, Some(true), "the policy still applies to other accounts");
}

/// Scenario: The passwords of `app` and of the replicas are rotated. An operator has earlier changed that of `app` by hand.
#[tokio::test(flavor = "multi_thread")]
async fn a_server_accepts_both_passwords_during_a_rotation_and_only_the_new_one_after_it() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let by_hand = "SET sql_log_bin=0; ALTER USER app@localhost IDENTIFIED BY 'set by hand'";
    node.admin().await.query_drop(by_hand).await.unwrap();
    let tried = ["set by hand", "the old one", "the new one"];
    for (accepted, expected) in [
        (&tried[1..], [true, false, true]),
        (&tried[1..], [true, false, true]),
        (&tried[2..], [false, false, true]),
    ] {
        let mut secrets = secrets();
        secrets.replication.password = Password::new(accepted[0], "test").unwrap();
        for user in ["app", "quorate_repl", "missing"] {
            secrets.rotated.accept(user, accepted.iter().copied());
        }
        node.kill().await;
        node.config.init_sql = init_file_sql(&secrets);
        node.start().await;
        for (password, is_expected) in tried.into_iter().zip(expected) {
            let socket = Some(node.layout.socket().display().to_string());
            let login = OptsBuilder::default()
                .socket(socket)
                .user(Some("app"))
                .pass(Some(password));
            assert_eq!(
                Conn::new(login).await.is_ok(),
                is_expected,
                "{password} with {accepted:?}"
            );
        }
        let findings = run_checks(node.session(), Role::Replica, &secrets, LIMIT)
            .await
            .unwrap();
        assert!(findings.is_empty(), "{findings:#?}");
    }
    let mut secrets = secrets();
    secrets.rotated.accept("app", ["not the one that the server has"]);
    let findings = run_checks(node.session(), Role::Replica, &secrets, LIMIT)
        .await
        .unwrap();
    assert!(
        findings.iter().any(|it| it.code.as_str() == "account.rotated"),
        "{findings:#?}"
    );
}

/// Scenario: An application's migration creates a trigger and a function, as MLflow's first start does.
#[tokio::test(flavor = "multi_thread")]
async fn an_application_can_create_triggers_and_functions() {
    let node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut app = node.app().await;
    for sql in [
        "CREATE DATABASE IF NOT EXISTS app",
        "CREATE TABLE app.migrated (n INT)",
        "CREATE FUNCTION app.seven() RETURNS INT RETURN 7",
        "CREATE TRIGGER app.fill BEFORE INSERT ON app.migrated FOR EACH ROW SET NEW.n = app.seven()",
        "INSERT INTO app.migrated VALUES (0)",
    ] {
        app.query_drop(sql).await.unwrap();
    }
    assert_eq!(node.query::<u8>("SELECT n FROM app.migrated").await, [7]);
}
