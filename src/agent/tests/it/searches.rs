//! What a router is shown of the binlog.

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_api::binlog::{Key, Search};
use quorate_api::link::{ProxyHello, ProxyWelcome, Purpose, send};
use quorate_model::mariadb::{Gtid, Task};
use tokio::io::AsyncReadExt as _;

use crate::support::{Cluster, kill, timed};

/// Application hosts must not have an account that can read the whole binlog.
///
/// Scenario: A router searches for a statement whose reply was lost. It receives its own statements and no others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_is_shown_its_own_statements_only() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("CREATE TABLE app.s (id INT PRIMARY KEY, s TEXT)")
        .await
        .unwrap();
    let after = last(&mut app).await;
    let (ours, theirs) = (Key::new(1), Key::new(2));
    for (key, text) in [(ours, "our own"), (theirs, "a secret")] {
        let sql = format!(
            "/*q:{:016x}*/INSERT INTO app.s VALUES ({}, '{text}')",
            key.marker(),
            key.marker() >> 40
        );
        app.query_drop(sql).await.unwrap();
    }
    app.query_drop("INSERT INTO app.s VALUES (-1, 'another secret')")
        .await
        .unwrap();

    let search = |after, keys| run_search(&cluster, ("m1", 1), Search { after, keys });
    let shown = timed("a search", search(after, vec![ours])).await;
    assert_eq!(shown.matches("our own").count(), 2, "its text and its row: {shown}");
    assert!(!shown.contains("secret"), "{shown}");
    assert!(!shown.contains(&format!("{:016x}", theirs.marker())), "{shown}");
    // Markers are visible in the process list, but a marker does not reveal its key.
    let guessed = search(after, vec![Key::new(u128::from(theirs.marker()))]).await;
    assert!(!guessed.contains("secret"), "{guessed}");
    let missing = Gtid {
        seq: after.seq + 1000,
        ..after
    };
    let refused = search(missing, vec![ours]).await;
    assert!(refused.contains("HY000") && !refused.contains("our own"), "{refused}");
}

/// `FLUSH TABLES` on a replica is logged only in its own binlog. Purging that part must not make searches fail (1236,
/// "Could not find GTID state"), which would leave the outcome of clients' writes unknown.
///
/// Scenario: A replica logs a local transaction, is promoted, and purges its old binlogs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_needs_no_binlog_of_local_changes() {
    let cluster = Cluster::open(&["m1", "m2", "m3"]).await;
    for replica in ["m2", "m3"] {
        cluster.attached(replica).await;
        cluster.admin(replica).await.query_drop("FLUSH TABLES").await.unwrap();
    }
    kill(cluster.pid("m1"));
    cluster.supervisor.no_lease();
    for replica in ["m2", "m3"] {
        cluster.supervisor.order(replica, 2, Task::Revoke).await;
    }
    let (m2, m3) = tokio::join!(cluster.revoked("m2", 2), cluster.revoked("m3", 2));
    assert!(!m2.local_position.is_empty(), "{m2:?}");
    let (winner, other, required) = if m2.received.covers(&m3.received) {
        ("m2", "m3", m2.received)
    } else {
        ("m3", "m2", m3.received)
    };
    cluster.elect(winner, 2, &[other], &[other], &required).await;
    cluster.open_under(winner, 2, &[other]).await;

    let mut admin = cluster.admin(winner).await;
    admin.query_drop("FLUSH BINARY LOGS").await.unwrap();
    let status: mysql_async::Row = admin.query_first("SHOW MASTER STATUS").await.unwrap().unwrap();
    let file: String = status.get(0).unwrap();
    let after = last(&mut admin).await;
    admin
        .query_drop(format!("PURGE BINARY LOGS TO '{file}'"))
        .await
        .unwrap();
    let key = Key::new(1);
    let mut app = cluster.port(winner, 2).await.app().await.unwrap();
    let sql = format!("/*q:{:016x}*/CREATE TABLE app.found (id INT)", key.marker());
    app.query_drop(sql).await.unwrap();
    let keys = vec![key];
    let shown = run_search(&cluster, (winner, 2), Search { after, keys }).await;
    assert!(shown.contains("app.found"), "{shown}");
}

/// The last transaction that every node has.
async fn last(conn: &mut Conn) -> Gtid {
    let position = conn.query_first("SELECT @@GLOBAL.gtid_binlog_pos").await;
    let position: String = position.unwrap().unwrap();
    let history = position.split(',').find(|gtid| gtid.starts_with("0-"));
    history.unwrap().parse().unwrap()
}

/// Returns the complete result of a search.
async fn run_search(cluster: &Cluster, (primary, epoch): (&str, u64), search: Search) -> String {
    let mut hello = cluster.router.hello(epoch, true);
    if let ProxyHello {
        purpose: Purpose::Client {
            wants_binlog_search, ..
        },
        ..
    } = &mut hello
    {
        *wants_binlog_search = true;
    }
    let (mut stream, welcome) = cluster
        .router
        .dial(primary, &cluster.proxy_address(primary), &hello)
        .await;
    assert!(matches!(welcome, ProxyWelcome::BinlogSearch { .. }), "{welcome:?}");
    send(&mut stream, &search).await.unwrap();
    let mut shown = Vec::new();
    stream.read_to_end(&mut shown).await.unwrap();
    String::from_utf8_lossy(&shown).into_owned()
}
