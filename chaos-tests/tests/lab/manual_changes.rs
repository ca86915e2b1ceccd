//! Manual changes on a server that bypass the supervisors.

use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};

use quorate_chaos::lab::ClusterStatus;
use quorate_chaos::nemesis;

use super::disks::go_on_alone;
use super::{Alone, RECOVERY};

const ROWS: u64 = 20;

async fn insert(client: &mut Conn) {
    for _ in 0..ROWS {
        client.query_drop("INSERT INTO app.hands () VALUES ()").await.unwrap();
    }
}

async fn count(alone: &Alone, node: &str) -> u64 {
    let mut conn = alone.bypass_proxy(node).await;
    conn.query_first("SELECT COUNT(*) FROM app.hands")
        .await
        .unwrap()
        .unwrap()
}

/// Uses `how` to make a replica skip rows, which its position does not reveal. It must be rebuilt and then have all
/// rows.
async fn left_out(how: &str, named: &str) {
    let alone = Alone::up(&[]);
    let mut client = Conn::new(alone.options()).await.unwrap();
    client.query_drop("CREATE DATABASE IF NOT EXISTS app").await.unwrap();
    let table = "CREATE TABLE app.hands (id INT AUTO_INCREMENT PRIMARY KEY)";
    client.query_drop(table).await.unwrap();
    insert(&mut client).await;
    let status = alone.lab.wait_healthy(RECOVERY).unwrap();
    let replica = status.ack_set.first().unwrap().clone();
    let mut door = alone.bypass_proxy(&replica).await;
    for sql in ["STOP SLAVE SQL_THREAD", how] {
        door.query_drop(sql).await.unwrap();
    }
    // They wait for the applier, which is to leave them out.
    insert(&mut client).await;
    // The agent may already have noticed the setting and stopped the server for the rebuild. The event below confirms
    // that cause.
    let started = door.query_drop("START SLAVE SQL_THREAD").await;
    assert!(
        matches!(started, Ok(()) | Err(mysql_async::Error::Io(_))),
        "{started:?}"
    );
    insert(&mut client).await;
    alone.lab.await_output(&["events"], named, RECOVERY).unwrap();
    alone.lab.wait_healthy(RECOVERY).unwrap();
    let epoch = alone.lab.status().unwrap().epoch;
    assert_eq!(epoch, status.epoch, "the epoch must not change");
    for node in ["m1", "m2", "m3"] {
        let there = async {
            while count(&alone, node).await < 3 * ROWS {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(RECOVERY, there).await.unwrap();
    }
}

/// Scenario: An administrator sets a replication filter on a replica.
#[tokio::test]
async fn a_replica_with_a_filter_is_rebuilt() {
    left_out(
        "SET GLOBAL replicate_ignore_db='app'",
        "an administrator set replicate_ignore_db=app",
    )
    .await;
}

/// Scenario: An administrator makes a replica ignore changes that do not fit its data.
#[tokio::test]
async fn a_replica_in_idempotent_mode_is_rebuilt() {
    left_out(
        "SET GLOBAL slave_exec_mode='IDEMPOTENT'",
        "slave_exec_mode=IDEMPOTENT was set",
    )
    .await;
}

/// Scenario: An administrator makes a replica skip transactions.
#[tokio::test]
async fn a_replica_that_skipped_transactions_is_rebuilt() {
    left_out(
        "SET GLOBAL sql_slave_skip_counter=10",
        "an administrator set sql_slave_skip_counter",
    )
    .await;
}

/// Scenario: An administrator makes the primary read-only.
#[tokio::test]
async fn a_primary_that_was_made_read_only_takes_writes_again() {
    let alone = Alone::up(&[]);
    let before = alone.lab.status().unwrap();
    let info = alone.lab.info().unwrap();
    let password = std::fs::read_to_string(alone.lab.dir().join("secrets/agent")).unwrap();
    let agent = OptsBuilder::default()
        .socket(info.node(&alone.primary()).unwrap().socket.to_str())
        .user(Some("quorate_agent"))
        .pass(Some(password.trim()));
    let mut conn = Conn::new(agent).await.unwrap();
    conn.query_drop("SET GLOBAL read_only=1").await.unwrap();
    let writable = async {
        while conn.query_first("SELECT @@read_only").await.unwrap() != Some(0_u8) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(RECOVERY, writable).await.unwrap();
    let mut client = Conn::new(alone.options()).await.unwrap();
    client.query_drop("CREATE DATABASE IF NOT EXISTS app").await.unwrap();
    client
        .query_drop("CREATE TABLE app.hands (id INT PRIMARY KEY)")
        .await
        .unwrap();
    let after = alone.lab.status().unwrap();
    assert_eq!((after.epoch, after.primary), (before.epoch, before.primary));
}

/// Loses the primary's machine. The successor must accept writes.
async fn must_fail_over(alone: &Alone) {
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let lost = before.primary.clone().unwrap();
    alone.lab.must(&["lab", "freeze", &lost]).unwrap();
    let other = |status: &ClusterStatus| status.phase == "open" && status.epoch > before.epoch;
    alone.lab.wait("another primary", RECOVERY, other).unwrap();
    let mut client = Conn::new(alone.options()).await.unwrap();
    client
        .query_drop("CREATE TABLE app.after (id INT PRIMARY KEY)")
        .await
        .unwrap();
    client.query_drop("DROP TABLE app.after").await.unwrap();
    alone.lab.must(&["lab", "thaw", &lost]).unwrap();
    alone.lab.wait_healthy(RECOVERY).unwrap();
}

/// Scenario: An administrator replays another cluster's binlog on the primary, or drops the database `quorate`, and the
/// primary is lost.
#[tokio::test]
async fn foreign_server_ids_and_a_dropped_database_do_not_block_promotion() {
    let alone = Alone::up(&[]);
    let mut admin = alone.bypass_proxy(&alone.primary()).await;
    for sql in [
        "CREATE DATABASE IF NOT EXISTS app",
        "CREATE TABLE app.hands (id INT PRIMARY KEY)",
        "SET SESSION server_id=1",
        "INSERT INTO app.hands VALUES (1)",
        "SET SESSION server_id=12, gtid_seq_no=7000000000577",
        "INSERT INTO app.hands VALUES (2)",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    alone
        .lab
        .await_output(&["doctor"], "another cluster's binlog", RECOVERY)
        .unwrap();
    must_fail_over(&alone).await;
    let mut admin = alone.bypass_proxy(&alone.primary()).await;
    admin.query_drop("SET SESSION server_id=11").await.unwrap();
    admin.query_drop("INSERT INTO app.hands VALUES (3)").await.unwrap();
    admin.query_drop("DROP DATABASE quorate").await.unwrap();
    must_fail_over(&alone).await;
    for node in ["m1", "m2", "m3"] {
        assert_eq!(count(&alone, node).await, 3, "{node}");
    }
}

/// Scenario: A statement that logins execute throws the replicas out, and replicas wait an hour before they apply
/// anything.
#[tokio::test]
async fn init_connect_and_a_delay_of_the_replicas_hold_up_no_failover() {
    let alone = Alone::up(&[]);
    let mut client = Conn::new(alone.options()).await.unwrap();
    client.query_drop("CREATE DATABASE IF NOT EXISTS app").await.unwrap();
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    for node in ["m1", "m2", "m3"] {
        let mut door = alone.bypass_proxy(node).await;
        let init = "SET GLOBAL init_connect='INSERT INTO app.audit VALUES (CURRENT_USER())'";
        door.query_drop(init).await.unwrap();
        if node == "m1" {
            alone
                .lab
                .await_output(&["doctor"], "only once that node leads", RECOVERY)
                .unwrap();
        }
        if before.ack_set.iter().any(|member| member == node) {
            for sql in ["STOP SLAVE", "CHANGE MASTER TO MASTER_DELAY=3600", "START SLAVE"] {
                door.query_drop(sql).await.unwrap();
            }
        }
    }
    client
        .query_drop("CREATE TABLE app.hands (id INT AUTO_INCREMENT PRIMARY KEY)")
        .await
        .unwrap();
    insert(&mut client).await;
    // Regression: replicas that had stalled for two seconds counted as busy, and none was elected until the delay was
    // over.
    alone.lab.await_output(&["doctor"], "MASTER_DELAY", RECOVERY).unwrap();
    let lost = before.primary.clone().unwrap();
    alone.lab.must(&["lab", "freeze", &lost]).unwrap();
    let other = |status: &ClusterStatus| status.phase == "open" && status.epoch > before.epoch;
    alone.lab.wait("another primary", RECOVERY, other).unwrap();
    assert_eq!(count(&alone, &alone.primary()).await, ROWS);
}

/// Scenario: An administrator changes `server_id` and `tx_read_only` on the primary, drops the database `quorate`, and
/// leaves an XA transaction prepared.
#[tokio::test]
async fn manual_changes_on_the_primary_are_reverted() {
    let alone = Alone::up(&[]);
    let before = alone.lab.status().unwrap();
    let mut admin = alone.bypass_proxy(&alone.primary()).await;
    let own: Option<u32> = admin.query_first("SELECT @@GLOBAL.server_id").await.unwrap();
    for sql in [
        "CREATE DATABASE IF NOT EXISTS app",
        "CREATE TABLE app.hands (id INT PRIMARY KEY)",
        "XA START 'left'",
        "INSERT INTO app.hands VALUES (1)",
        "XA END 'left'",
        "XA PREPARE 'left'",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    let mut admin = alone.bypass_proxy(&alone.primary()).await;
    for sql in [
        "DROP DATABASE quorate",
        "SET GLOBAL server_id=99",
        "SET GLOBAL tx_read_only=1",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    let given_back = async {
        let sql = "SELECT @@GLOBAL.server_id, CAST(@@GLOBAL.tx_read_only AS UNSIGNED), \
                   (SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA='quorate')";
        while admin.query_first::<(u32, u8, u32), _>(sql).await.unwrap() != own.map(|own| (own, 0, 4)) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(RECOVERY, given_back).await.unwrap();
    alone
        .lab
        .await_output(
            &["doctor"],
            "XA transactions are prepared but not completed: left",
            RECOVERY,
        )
        .unwrap();
    let after = alone.lab.wait_healthy(RECOVERY).unwrap();
    assert_eq!((after.epoch, after.primary), (before.epoch, before.primary));
}

/// Regression: the setting silently stopped replication.
///
/// Scenario: An administrator enables `slave_compressed_protocol` on both replicas. Writes continue.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_that_request_compression_keep_acknowledging() {
    let alone = Alone::up(&[]);
    let workload = alone.load().await;
    for replica in alone.lab.status().unwrap().ack_set {
        let set = "SET GLOBAL slave_compressed_protocol=ON; STOP SLAVE IO_THREAD; START SLAVE IO_THREAD";
        alone.bypass_proxy(&replica).await.query_drop(set).await.unwrap();
    }
    alone.goes_on_without_loss(workload).await;
}

/// `--unprotected` must take effect before the epoch is open, too.
///
/// Scenario: A replica is elected, and the only other one is lost before it acknowledges the first row. The alarm's command lets it open alone.
#[tokio::test(flavor = "multi_thread")]
async fn an_elected_primary_without_replicas_opens_alone_once_an_operator_agrees() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let supervisors = ["s1", "s2", "s3"];
    supervisors
        .iter()
        .try_for_each(|id| nemesis::freeze_supervisor(lab, id))
        .unwrap();
    nemesis::freeze(lab, before.primary.as_deref().unwrap()).unwrap();
    // The epoch row waits for company, so that there is time for the second failure.
    for replica in &before.ack_set {
        let mut door = alone.bypass_proxy(replica).await;
        let slow = "SET GLOBAL binlog_commit_wait_count = 2, binlog_commit_wait_usec = 8000000";
        door.query_drop(slow).await.unwrap();
    }
    supervisors
        .iter()
        .try_for_each(|id| nemesis::thaw_supervisor(lab, id))
        .unwrap();
    let is_elected = |status: &ClusterStatus| status.epoch > before.epoch && status.primary.is_some();
    let elected = lab.wait("an election", RECOVERY, is_elected).unwrap();
    nemesis::freeze(lab, &elected.ack_set[0]).unwrap();
    let mut door = alone.bypass_proxy(elected.primary.as_deref().unwrap()).await;
    door.query_drop("SET GLOBAL binlog_commit_wait_count = 0")
        .await
        .unwrap();
    let output = go_on_alone(lab);
    assert!(output.contains("waiting for the epoch row"), "{output}");
}

/// Regression: the cluster was reported healthy, and then no primary could open.
///
/// Scenario: A migration alters Quorate's own tables. An extra column does not affect failover; other changes are
/// reported, with advice that works.
#[tokio::test]
async fn own_tables_that_were_altered_are_written_or_reported() {
    let alone = Alone::up(&[]);
    let mut admin = alone.bypass_proxy(&alone.primary()).await;
    for sql in [
        "CREATE DATABASE IF NOT EXISTS app",
        "ALTER TABLE quorate.epoch DROP node",
        "ALTER TABLE quorate.probe ADD CHECK (id < 9)",
        "CREATE TRIGGER quorate.audit BEFORE INSERT ON quorate.schedule FOR EACH ROW DO 1",
    ] {
        admin.query_drop(sql).await.unwrap();
    }
    let advice = "DROP TABLE quorate.epoch, quorate.probe, quorate.schedule";
    alone.lab.await_output(&["doctor"], advice, RECOVERY).unwrap();
    alone
        .lab
        .await_output(&["status", "--verbose"], "but the next failover may not open", RECOVERY)
        .unwrap();
    admin.query_drop(advice).await.unwrap();
    let migrated = async {
        for table in ["epoch", "heartbeat", "schedule"] {
            let add = format!("ALTER TABLE quorate.{table} ADD tenant INT NOT NULL");
            while admin.query_drop(&add).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    };
    tokio::time::timeout(RECOVERY, migrated).await.unwrap();
    must_fail_over(&alone).await;
    alone.lab.wait_sound(RECOVERY).unwrap();
}
