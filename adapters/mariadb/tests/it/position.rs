//! A client's changes to `mysql.gtid_slave_pos`, such as loading a dump of all databases, change no node's position.

use mysql_async::prelude::Queryable as _;
use quorate_mariadb::act::{repair_slave_position, reset_replication};
use quorate_mariadb::doctor::{Role, run_checks};

use crate::support::{Cluster, LIMIT, Relay, secrets};

/// As `mariadb-dump --all-databases` writes it, for a server with a much higher position.
const DUMP: [&str; 6] = [
    "USE mysql",
    "DROP TABLE IF EXISTS gtid_slave_pos",
    "CREATE TABLE gtid_slave_pos (domain_id INT UNSIGNED NOT NULL, sub_id BIGINT UNSIGNED NOT NULL, server_id INT UNSIGNED NOT NULL, \
     seq_no BIGINT UNSIGNED NOT NULL, PRIMARY KEY (domain_id, sub_id)) ENGINE=InnoDB",
    "LOCK TABLES gtid_slave_pos WRITE",
    "INSERT INTO gtid_slave_pos VALUES (0, 1000000, 3, 9000000000000000), (1, 1000001, 3, 7)",
    "UNLOCK TABLES",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_with_another_servers_position_moves_no_node() {
    let Cluster { mut nodes, relays } = Cluster::of(3).await;
    let mut admin = nodes[0].admin().await;
    for sql in DUMP {
        admin.query_drop(sql).await.unwrap();
    }
    admin.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
    let primary = nodes[0].observe().await;
    for node in &mut nodes[1..] {
        node.caught_up(&primary).await;
        assert_eq!(node.rows().await, [1], "{}", node.name);
        let findings = run_checks(node.session(), Role::Replica, &secrets(), LIMIT)
            .await
            .unwrap();
        assert!(findings.is_empty(), "{findings:#?}");
    }

    // The old primary reads the foreign position at its next start.
    nodes[0].kill().await;
    nodes[0].start().await;
    let claims = nodes[0].observe().await.applied();
    assert!(
        !primary.binlog_pos.covers(&claims),
        "the restart did not load the foreign position: {claims}"
    );
    repair_slave_position(nodes[0].session(), LIMIT).await.unwrap();
    assert_eq!(nodes[0].observe().await.applied(), primary.binlog_pos);

    // And follows the next one.
    drop(relays);
    let relay = Relay::to(nodes[1].layout.socket()).await;
    nodes[2].follow(&relay).await;
    nodes[0].follow(&relay).await;
    nodes[1].promote(2).await;
    let new = nodes[1].observe().await;
    nodes[0].caught_up(&new).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_lost_its_table_of_positions_can_follow_another() {
    let Cluster { mut nodes, relays } = Cluster::of(2).await;
    let mut admin = nodes[0].admin().await;
    admin.query_drop("DROP TABLE mysql.gtid_slave_pos").await.unwrap();
    let primary = nodes[0].observe().await;
    nodes[1].caught_up(&primary).await;
    nodes[0].kill().await;
    nodes[0].start().await;
    repair_slave_position(nodes[0].session(), LIMIT).await.unwrap();
    assert_eq!(nodes[0].observe().await.applied(), primary.binlog_pos);
    drop(relays);
    reset_replication(nodes[1].session(), LIMIT).await.unwrap();
    let relay = Relay::to(nodes[1].layout.socket()).await;
    nodes[0].follow(&relay).await;
    nodes[1].promote(2).await;
    let new = nodes[1].observe().await;
    nodes[0].caught_up(&new).await;
}
