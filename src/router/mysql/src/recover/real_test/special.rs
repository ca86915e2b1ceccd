//! Checks that unprovable outcomes are reported as such, and that the resolver waits for unfinished writes.

use std::time::Duration;

use super::client::Session;
use super::lab::{TestCluster, TestPrimary};
use super::results::resolver;
use crate::recover::marker::TargetTable;
use crate::recover::verdict::{LookupKind, OutcomeQuery, Verdict};

const BRIEFLY: Duration = Duration::from_millis(400);

fn current_primary(cluster: &TestCluster, replicated: u64) -> TestPrimary {
    TestPrimary {
        socket: cluster.primary.socket(),
        replicated,
        epoch: cluster.epoch,
    }
}

fn outcome_query(cluster: &TestCluster, session: &Session, after: u64) -> OutcomeQuery {
    OutcomeQuery {
        key: session.key,
        after,
        kind: LookupKind::Statement { found_rows: false },
        target: TargetTable::named(b"t"),
        epoch: cluster.epoch,
        thread: session.thread,
    }
}

/// Opens a session and creates `app.t`.
async fn with_table(cluster: &TestCluster) -> Session {
    let mut session = Session::open(&cluster.primary.socket(), false).await;
    session.run("CREATE DATABASE app").await.unwrap();
    session
        .run("CREATE TABLE app.t (id INT PRIMARY KEY, v INT)")
        .await
        .unwrap();
    session
}

fn is_unprovable(verdict: &Verdict, why: &str) -> bool {
    matches!(verdict, Verdict::Unprovable { why: given } if given.contains(why))
}

#[tokio::test]
async fn nothing_is_claimed_that_the_binlog_does_not_prove() {
    let mut cluster = TestCluster::start().await;
    let mut session = with_table(&cluster).await;
    let start = session
        .run("INSERT INTO app.t VALUES (1, 1)")
        .await
        .unwrap()
        .seq
        .unwrap();

    // While its connection exists, the write may still commit.
    let (short_timeout, _tasks) = resolver(current_primary(&cluster, u64::MAX), BRIEFLY);
    let verdict = short_timeout.resolve(outcome_query(&cluster, &session, start)).await;
    assert!(is_unprovable(&verdict, "still active"), "{verdict:?}");

    // A commit that waits for its replica outlives its client, and is not durable before the replica has it.
    cluster.replica.query_column("STOP SLAVE IO_THREAD").await;
    let lookup = outcome_query(&cluster, &session, start);
    let sent = tokio::time::timeout(BRIEFLY, session.marked("UPDATE app.t SET v = v + 1")).await;
    assert!(sent.is_err(), "it must wait for the replica");
    drop(session);
    let verdict = short_timeout.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "still active"), "{verdict:?}");
    cluster.replica.query_column("START SLAVE").await;
    let (long_timeout, _tasks) = resolver(current_primary(&cluster, u64::MAX), Duration::from_secs(20));
    let verdict = long_timeout.resolve(lookup).await;
    assert!(matches!(verdict, Verdict::Committed { affected: 1, .. }), "{verdict:?}");
    let (unreplicated, _tasks) = resolver(current_primary(&cluster, start), BRIEFLY);
    let verdict = unreplicated.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "on no replica yet"), "{verdict:?}");

    // Rows without an annotation could belong to any session.
    let mut other = Session::open(&cluster.primary.socket(), false).await;
    let before = other.run("UPDATE app.t SET v = v + 1").await.unwrap().seq.unwrap();
    other.run("SET SESSION binlog_annotate_row_events = OFF").await.unwrap();
    let unannotated = other.run("UPDATE app.t SET v = v + 1").await.unwrap().seq.unwrap();
    let lookup = outcome_query(&cluster, &Session::open(&cluster.primary.socket(), false).await, before);
    let verdict = long_timeout.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "does not carry"), "{verdict:?}");
    let beyond = OutcomeQuery {
        after: unannotated,
        ..lookup
    };
    assert_eq!(long_timeout.resolve(beyond).await, Verdict::NotCommitted);

    // A position beyond the binlog's end is unprovable until the next epoch has begun.
    let next = OutcomeQuery {
        epoch: cluster.epoch,
        after: unannotated + 5,
        ..lookup
    };
    let verdict = resolver(current_primary(&cluster, 0), BRIEFLY).0.resolve(next).await;
    assert!(is_unprovable(&verdict, "before the next epoch"), "{verdict:?}");
    cluster.epoch = cluster.epoch.next();
    cluster.write_epoch().await;
    assert_eq!(
        resolver(current_primary(&cluster, 0), BRIEFLY).0.resolve(next).await,
        Verdict::NotCommitted
    );

    // A purged binlog proves nothing.
    cluster.primary.query_column("FLUSH BINARY LOGS").await;
    other.run("UPDATE app.t SET v = v + 1").await.unwrap();
    cluster.primary.query_column("FLUSH BINARY LOGS").await;
    let log = cluster.primary.query_column("SHOW BINARY LOGS").await.pop().unwrap();
    cluster.wait_for_replica().await;
    cluster
        .primary
        .query_column(&format!("PURGE BINARY LOGS TO '{log}'"))
        .await;
    let verdict = long_timeout.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "purged"), "{verdict:?}");
}

/// A rebuilt node never had the other domain's transactions, and any other node may have purged them.
#[tokio::test]
async fn old_writes_in_another_domain_need_not_be_present() {
    let cluster = TestCluster::start().await;
    let mut session = Session::open(&cluster.primary.socket(), false).await;
    session.run("CREATE DATABASE app").await.unwrap();
    session.run("CREATE TABLE app.t (id INT PRIMARY KEY)").await.unwrap();
    session.run("SET SESSION gtid_domain_id = 7").await.unwrap();
    session.run("INSERT INTO app.t VALUES (1)").await.unwrap();
    session.run("SET SESSION gtid_domain_id = 0").await.unwrap();
    cluster.primary.query_column("FLUSH BINARY LOGS").await;
    let log = cluster.primary.query_column("SHOW BINARY LOGS").await.pop().unwrap();
    cluster.wait_for_replica().await;
    cluster
        .primary
        .query_column(&format!("PURGE BINARY LOGS TO '{log}'"))
        .await;
    let start = session.run("INSERT INTO app.t VALUES (2)").await.unwrap().seq.unwrap();
    session.marked("INSERT INTO app.t VALUES (3)").await.unwrap();
    let lookup = outcome_query(&cluster, &session, start);
    drop(session);
    let (resolver, _tasks) = resolver(current_primary(&cluster, u64::MAX), Duration::from_secs(20));
    let verdict = resolver.resolve(lookup).await;
    assert!(matches!(verdict, Verdict::Committed { affected: 1, .. }), "{verdict:?}");
}

#[tokio::test]
async fn a_transaction_is_found_by_any_of_its_statements() {
    let cluster = TestCluster::start().await;
    let mut session = Session::open(&cluster.primary.socket(), false).await;
    session.run("CREATE DATABASE app").await.unwrap();
    let start = session
        .run("CREATE TABLE app.t (id INT PRIMARY KEY, v INT)")
        .await
        .unwrap()
        .seq
        .unwrap();
    session.run("BEGIN").await.unwrap();
    session.marked("INSERT INTO app.t VALUES (1, 1)").await.unwrap();
    session.run("SAVEPOINT a").await.unwrap();
    session.marked("INSERT INTO app.t VALUES (2, 1)").await.unwrap();
    session.run("ROLLBACK TO a").await.unwrap();
    session.marked("UPDATE app.t SET v = 2").await.unwrap();
    let seq = session.run("COMMIT").await.unwrap().seq.unwrap();
    session.run("BEGIN").await.unwrap();
    session.marked("UPDATE app.t SET v = 3").await.unwrap();
    session.run("ROLLBACK").await.unwrap();
    let lookup = OutcomeQuery {
        kind: LookupKind::Transaction,
        ..outcome_query(&cluster, &session, start)
    };
    drop(session);
    let (resolver, _tasks) = resolver(current_primary(&cluster, u64::MAX), Duration::from_secs(20));
    let expected = Verdict::Committed {
        affected: 0,
        last_insert_id: 0,
        is_generated: false,
        seq,
    };
    let later = OutcomeQuery { after: seq, ..lookup };
    assert_eq!(resolver.resolve(lookup).await, expected);
    assert_eq!(resolver.resolve(later).await, Verdict::NotCommitted);
}

/// The server runs an UPDATE with an array of parameters as one transaction per row.
#[tokio::test]
async fn several_transactions_of_one_statement_are_not_taken_for_all_of_it() {
    let cluster = TestCluster::start().await;
    let mut session = with_table(&cluster).await;
    let start = session
        .run("INSERT INTO app.t VALUES (1, 1)")
        .await
        .unwrap()
        .seq
        .unwrap();
    session.marked("UPDATE app.t SET v = v + 1").await.unwrap();
    session.marked("UPDATE app.t SET v = v + 1").await.unwrap();
    let lookup = outcome_query(&cluster, &session, start);
    drop(session);
    let (resolver, _tasks) = resolver(current_primary(&cluster, u64::MAX), Duration::from_secs(20));
    let verdict = resolver.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "row by row"), "{verdict:?}");
}

/// A transaction with such a number would pass for one of a later epoch, count as not committed, and be executed again.
#[tokio::test]
async fn sequence_numbers_of_another_cluster_prove_nothing() {
    let cluster = TestCluster::start().await;
    let mut session = with_table(&cluster).await;
    let mut import = Session::open(&cluster.primary.socket(), false).await;
    import.run("SET SESSION gtid_seq_no = 7000000000577").await.unwrap();
    let last = import
        .run("INSERT INTO app.t VALUES (1, 1)")
        .await
        .unwrap()
        .seq
        .unwrap();
    let lookup = outcome_query(&cluster, &session, last);
    session.marked("UPDATE app.t SET v = v + 1").await.unwrap();
    drop(session);
    let (resolver, _tasks) = resolver(current_primary(&cluster, u64::MAX), Duration::from_secs(20));
    let verdict = resolver.resolve(lookup).await;
    assert!(is_unprovable(&verdict, "another cluster's binlog"), "{verdict:?}");
}
