//! Tables with `ENGINE=MEMORY`: a process that ends takes their rows with it, on its server alone.

use std::time::Duration;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::nemesis;
use tokio::time::{Instant, sleep};

use super::{Alone, RECOVERY};

const NODES: [&str; 3] = ["m1", "m2", "m3"];
const POLL: Duration = Duration::from_millis(200);
const ROWS: u64 = 1000;

/// Every type that such a table can have, in its own character set, with what is easily lost: signs, fractions, empty texts, bytes, invalid times.
const TABLES: [&str; 5] = [
    "CREATE DATABASE IF NOT EXISTS app",
    "CREATE TABLE app.sessions (id INT PRIMARY KEY, visits INT) ENGINE=MEMORY",
    "CREATE TABLE app.`a-b ``ü` (id INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, d DOUBLE, b BIT(9), e ENUM('x','y'), s SET('a','b'), \
     ts TIMESTAMP(3) NULL, y YEAR, dt DATETIME, ti TIME(2), v VARCHAR(40) CHARSET latin1, vb VARBINARY(20), n DECIMAL(10,3), \
     c VARCHAR(10) CHARSET utf16) ENGINE=MEMORY",
    "SET SESSION sql_mode=''",
    "INSERT INTO app.`a-b ``ü` (f, d, b, e, s, ts, y, dt, ti, v, vb, n, c) VALUES \
     (0.1, 0.1, b'101000001', 'y', 'a,b', NOW(3), 2020, NOW(), '-10:11:12.34', 'caf\\'é', x'00ff27', -1.234, 'ü'), \
     (NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL), \
     (0, 0, 0, 'none', '', 0, 0, 0, 0, '', '', 0, '')",
];

/// What the tables hold on a server.
async fn sums(alone: &Alone, node: &str) -> Vec<Option<u64>> {
    let mut conn = alone.bypass_proxy(node).await;
    let sums: Vec<(String, Option<u64>)> = conn
        .query("CHECKSUM TABLE app.sessions, app.`a-b ``ü` EXTENDED")
        .await
        .unwrap();
    sums.into_iter().map(|(_, sum)| sum).collect()
}

/// Waits until they hold the same everywhere; returns it.
async fn the_same(alone: &Alone) -> Vec<Option<u64>> {
    let until = Instant::now() + RECOVERY;
    loop {
        let mut all = Vec::new();
        for node in NODES {
            all.push(sums(alone, node).await);
        }
        if all.iter().all(|sums| *sums == all[0]) {
            return all.remove(0);
        }
        assert!(Instant::now() < until, "{all:?}");
        sleep(POLL).await;
    }
}

/// Changes rows that were there before: a replica without them would stop.
async fn change(alone: &Alone) {
    let mut conn = Conn::new(alone.options()).await.unwrap();
    for sql in [
        "UPDATE app.sessions SET visits = visits + 1 WHERE id < 10",
        "DELETE FROM app.sessions WHERE id = 11",
        "REPLACE INTO app.sessions VALUES (11, 0), (12, 0)",
    ] {
        conn.query_drop(sql).await.unwrap();
    }
}

/// Scenario: Replicas restart and the primary dies while an application keeps rows in tables with `ENGINE=MEMORY`: they have them again, and no node is rebuilt.
#[tokio::test(flavor = "multi_thread")]
async fn tables_in_memory_survive_the_end_of_any_server() {
    let alone = Alone::up(&[]);
    let mut conn = Conn::new(alone.options()).await.unwrap();
    for sql in TABLES {
        conn.query_drop(sql).await.unwrap();
    }
    let fill = format!("INSERT INTO app.sessions SELECT seq, seq FROM app.seq_1_to_{ROWS}");
    conn.query_drop(fill).await.unwrap();
    let before = the_same(&alone).await;

    let replicas = alone.lab.status().unwrap().ack_set;
    for replica in &replicas {
        alone.lab.must(&["lab", "restart", replica]).unwrap();
        alone.lab.wait_healthy(RECOVERY).unwrap();
        assert_eq!(the_same(&alone).await, before, "after a restart of {replica}");
        change(&alone).await;
        conn.query_drop(format!("UPDATE app.sessions SET visits = id WHERE id <= {ROWS}"))
            .await
            .unwrap();
        assert_eq!(the_same(&alone).await, before, "after changes");
    }
    alone.loses_its_primary();
    assert_eq!(the_same(&alone).await, before, "after a crash of the primary");
    change(&alone).await;
    the_same(&alone).await;
    let events = alone.lab.must(&["events"]).unwrap();
    assert!(!events.contains("rebuild_began"), "{events}");
}

/// Scenario: The primary dies just after both replicas have started, so neither has the rows of a table with
/// `ENGINE=MEMORY`: all servers agree that it is empty, and `doctor` reports it.
#[tokio::test(flavor = "multi_thread")]
async fn rows_that_no_server_has_any_more_are_gone_everywhere() {
    let alone = Alone::up(&[]);
    let mut conn = Conn::new(alone.options()).await.unwrap();
    for sql in &TABLES[..2] {
        conn.query_drop(*sql).await.unwrap();
    }
    conn.query_drop("INSERT INTO app.sessions VALUES (1, 1)").await.unwrap();
    the_same(&alone).await;
    let (primary, replicas) = (alone.primary(), alone.lab.status().unwrap().ack_set);
    // It holds what they would copy, so they do not get it.
    let mut holder = alone.bypass_proxy(&primary).await;
    holder.query_drop("LOCK TABLES app.sessions WRITE").await.unwrap();
    for replica in &replicas {
        alone.lab.must(&["lab", "restart", replica]).unwrap();
        alone.lab.wait_healthy(RECOVERY).unwrap();
    }
    alone
        .lab
        .await_output(&["doctor"], "table.lacks_rows", RECOVERY)
        .unwrap();
    nemesis::kill_server(&alone.lab, &primary).unwrap();
    alone.lab.await_output(&["doctor"], "table.emptied", RECOVERY).unwrap();
    alone.lab.wait_healthy(RECOVERY).unwrap();
    conn.query_drop("INSERT INTO app.sessions VALUES (1, 2)").await.unwrap();
    the_same(&alone).await;
    let events = alone.lab.must(&["events"]).unwrap();
    assert!(!events.contains("rebuild_began"), "{events}");
}
