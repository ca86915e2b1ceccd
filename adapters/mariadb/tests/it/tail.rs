//! Truncating a stopped server's binlog.

use std::fs;

use mysql_async::prelude::Queryable as _;
use quorate_mariadb::parse::groups::binlog_end;
use quorate_mariadb::parse::index::log_files;
use quorate_mariadb::tail::{Tail, cut, truncate_torn_transaction};
use quorate_model::mariadb::GtidSet;

use crate::support::Node;

/// Executes the statements in order and kills the server. Returns the position before each, and after the last.
async fn killed_after(statements: &[&str]) -> (Node, Vec<GtidSet>) {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    // As on a primary.
    let mut agent = node.client("quorate_agent", "agent-secret").await;
    agent.query_drop("SET GLOBAL gtid_domain_id = 0").await.unwrap();
    let mut admin = node.admin().await;
    let mut ends = vec![GtidSet::new()];
    for statement in statements {
        admin.query_drop(*statement).await.unwrap();
        let end: String = admin.query_first("SELECT @@gtid_binlog_pos").await.unwrap().unwrap();
        ends.push(end.parse().unwrap());
    }
    node.kill().await;
    (node, ends)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_binlog_ends_with_the_last_transaction_that_others_have() {
    let insert = "INSERT INTO test.t VALUES (1)";
    let (node, ends) = killed_after(&[
        "CREATE DATABASE test",
        "CREATE TABLE test.t (id INT)",
        insert,
        insert,
        insert,
    ])
    .await;
    let index = node.layout.binlog_index();
    assert_eq!(cut(&index, &ends[5]).unwrap(), Tail::NothingToTruncate);
    assert!(matches!(cut(&index, &ends[3]).unwrap(), Tail::Truncated(_)));
    assert_eq!(binlog_end(&index).unwrap(), ends[3]);
    assert_eq!(cut(&index, &ends[3]).unwrap(), Tail::NothingToTruncate);
}

/// The storage engine cannot roll back DDL.
#[tokio::test(flavor = "multi_thread")]
async fn ddl_is_not_truncated() {
    let (node, ends) = killed_after(&[
        "CREATE DATABASE test",
        "CREATE TABLE test.t (id INT)",
        "INSERT INTO test.t VALUES (1)",
        "ALTER TABLE test.t ADD COLUMN n INT",
    ])
    .await;
    let index = node.layout.binlog_index();
    assert_eq!(cut(&index, &ends[2]).unwrap(), Tail::NonTransactional);
    assert_eq!(binlog_end(&index).unwrap(), ends[4], "nothing was truncated");
}

#[tokio::test(flavor = "multi_thread")]
async fn wherever_the_binlog_is_torn_only_a_part_of_a_transaction_is_trimmed() {
    let statements = [
        "CREATE DATABASE test",
        "CREATE TABLE test.t (id INT)",
        "INSERT INTO test.t VALUES (1)",
    ];
    let (node, _) = killed_after(&statements).await;
    let index = node.layout.binlog_index();
    let file = log_files(&index).unwrap().pop().unwrap();
    let whole = fs::read(&file).unwrap();
    assert_eq!(truncate_torn_transaction(&index).unwrap(), None);
    let mut trimmed = 0;
    for length in (0..whole.len()).step_by(7) {
        fs::write(&file, &whole[..length]).unwrap();
        let before = binlog_end(&index).unwrap();
        trimmed += usize::from(truncate_torn_transaction(&index).unwrap().is_some());
        assert_eq!(binlog_end(&index).unwrap(), before, "{length}");
        assert_eq!(truncate_torn_transaction(&index).unwrap(), None, "{length}");
    }
    assert!(trimmed > 10, "{trimmed}");
}
