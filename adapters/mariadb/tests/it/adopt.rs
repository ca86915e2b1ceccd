//! A copy of another node's data becomes a data directory.

use std::fs;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use quorate_mariadb::act::arm_semi_sync;
use quorate_mariadb::backup::{Adoption, adopt};
use quorate_model::mariadb::GtidSet;

use crate::support::{LIMIT, Node, secrets};

/// A replica that applies in parallel prepares transactions before it is their turn, and so does a primary whose commits wait.
#[tokio::test(flavor = "multi_thread")]
async fn prepared_transactions_in_a_copy_are_rolled_back() {
    let mut node = Node::started("m1", 1).await;
    node.open_for_test().await;
    let mut admin = node.admin().await;
    admin.query_drop("CREATE DATABASE test").await.unwrap();
    admin.query_drop("CREATE TABLE test.t (id INT)").await.unwrap();
    admin.query_drop("INSERT INTO test.t VALUES (1)").await.unwrap();
    let state: String = admin.query_first("SELECT @@gtid_binlog_pos").await.unwrap().unwrap();
    let state: GtidSet = state.parse().unwrap();
    arm_semi_sync(node.session(), LIMIT).await.unwrap();
    // No replica acknowledges it.
    node.epoch_row(1, Duration::from_millis(300)).await.unwrap_err();
    node.kill().await;
    // A copy has no binlog.
    for entry in fs::read_dir(node.layout.datadir()).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().unwrap().to_str().unwrap().starts_with("binlog") {
            fs::remove_file(path).unwrap();
        }
    }
    let adoption = Adoption {
        launch: &node.launch(),
        config: &node.config,
        account: &secrets().agent,
        state: &state,
        limit: LIMIT,
    };
    adopt(adoption).await.unwrap();
    node.start().await;
    assert_eq!(node.query::<u32>("SELECT id FROM test.t").await, [1]);
    assert_eq!(node.query::<u32>("SELECT COUNT(*) FROM quorate.epoch").await, [0]);
}
