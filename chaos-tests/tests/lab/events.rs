//! Scheduled events run on exactly one node, through every change of the primary.

use std::collections::BTreeSet;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, OptsBuilder};

use super::{Alone, RECOVERY};

/// The poll interval.
const POLL: Duration = Duration::from_millis(200);

/// Waits until each of `wanted` has run twice since now, on whichever node: long enough for any other event to have run as well.
/// Returns the name of each event that ran, with the `server_id` where it did.
async fn ran(alone: &Alone, wanted: &[&str]) -> BTreeSet<(String, u32)> {
    let mut conn = Conn::new(alone.options()).await.unwrap();
    conn.query_drop("DELETE FROM app.ran").await.unwrap();
    let sql = "/* quorate route to primary */ SELECT event, server, COUNT(*) FROM app.ran GROUP BY event, server";
    let all_ran = async {
        loop {
            let rows: Vec<(String, u32, u32)> = conn.query(sql).await.unwrap();
            let twice = |name: &&str| rows.iter().any(|(event, _, times)| event == name && *times > 1);
            if wanted.iter().all(twice) {
                return rows.into_iter().map(|(event, server, _)| (event, server)).collect();
            }
            tokio::time::sleep(POLL).await;
        }
    };
    let ran = tokio::time::timeout(RECOVERY, all_ran).await;
    ran.map_err(|_| format!("{wanted:?} do not all run")).unwrap()
}

fn names(ran: &BTreeSet<(String, u32)>) -> BTreeSet<&str> {
    ran.iter().map(|(event, _)| event.as_str()).collect()
}

/// At the servers themselves: whether events may run, and which are enabled.
async fn schedulers(alone: &Alone) -> Vec<(String, bool)> {
    let info = alone.lab.info().unwrap();
    let account = &info.accounts["app"];
    let mut found = Vec::new();
    for node in &info.mariadb {
        let around = OptsBuilder::default()
            .socket(node.socket.to_str())
            .user(Some(&account.user))
            .pass(Some(&account.password));
        let mut conn = Conn::new(around).await.unwrap();
        let on: Option<String> = conn.query_first("SELECT @@GLOBAL.event_scheduler").await.unwrap();
        found.push((node.id.clone(), on.as_deref() == Some("ON")));
    }
    found
}

/// Scenario: The primary of a cluster with scheduled events dies, twice, right after some events were changed.
#[tokio::test(flavor = "multi_thread")]
async fn exactly_the_enabled_events_run_on_exactly_the_primary_after_each_failover() {
    let alone = Alone::up(&[]);
    let mut conn = Conn::new(alone.options()).await.unwrap();
    let event = |name: &str, state: &str| {
        format!(
            "CREATE EVENT {name} ON SCHEDULE EVERY 1 SECOND {state} DO INSERT INTO ran VALUES ('{name}', @@server_id, @@sql_mode)"
        )
    };
    for sql in [
        "CREATE DATABASE IF NOT EXISTS app".to_owned(),
        "USE app".to_owned(),
        "CREATE TABLE ran (event VARCHAR(64), server INT UNSIGNED, mode TEXT)".to_owned(),
        "SET sql_mode = 'ANSI_QUOTES'".to_owned(),
        event("runs", ""),
        event("off", "DISABLE"),
        event("switched_off", "ENABLE"),
    ] {
        conn.query_drop(sql).await.unwrap();
    }
    assert_eq!(
        names(&ran(&alone, &["runs", "switched_off"]).await),
        ["runs", "switched_off"].into()
    );

    // This last statement exists only in the binlog when the primary dies.
    conn.query_drop("ALTER EVENT switched_off DISABLE").await.unwrap();
    conn.query_drop(event("late", "")).await.unwrap();
    for _ in 0..2 {
        let old = alone.primary();
        let status = alone.loses_its_primary();
        assert_ne!(status.primary.as_ref(), Some(&old));
        let ran = ran(&alone, &["late", "runs"]).await;
        assert_eq!(names(&ran), ["late", "runs"].into(), "after {old} was killed");
        let servers: BTreeSet<u32> = ran.iter().map(|(_, server)| *server).collect();
        assert_eq!(servers.len(), 1, "{ran:?}");
        for (node, runs) in schedulers(&alone).await {
            assert_eq!(runs, Some(&node) == status.primary.as_ref(), "scheduler of {node}");
        }
    }
    let mode: Option<String> = conn
        .query_first("/* quorate route to primary */ SELECT DISTINCT mode FROM app.ran WHERE event = 'runs'")
        .await
        .unwrap();
    assert_eq!(mode.as_deref(), Some("ANSI_QUOTES"));
}
