//! Outages that were never answered, or answered again and again.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::{ClusterStatus, Lab};
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;
use tokio::task::JoinSet;

use super::{Alone, RECOVERY};

/// Either lets an agent arm semi-sync, in some versions of the server.
const ARMS: &str = "SUPER, REPLICATION MASTER ADMIN";

fn open_again(before: &ClusterStatus) -> impl Fn(&ClusterStatus) -> bool + use<> {
    let epoch = before.epoch;
    move |status| status.phase == "open" && status.epoch > epoch
}

/// What the first router answers at `/readyz`.
fn readiness(lab: &Lab) -> anyhow::Result<String> {
    let config = std::fs::read_to_string(lab.dir().join("conf/r1.yaml"))?;
    let address = config.lines().find_map(|line| line.trim().strip_prefix("admin: "));
    let (mut admin, mut answer) = (TcpStream::connect(address.unwrap_or_default())?, String::new());
    admin.write_all(b"GET /readyz HTTP/1.0\r\n\r\n")?;
    admin.read_to_string(&mut answer)?;
    Ok(answer)
}

async fn write(alone: &Alone, sql: &str) {
    let mut conn = Conn::new(alone.options()).await.unwrap();
    conn.query_drop(sql).await.unwrap();
}

/// Three machines, each with a supervisor and a database.
///
/// Scenario: A machine restarts after a power cut, and the primary's machine freezes before the restarted supervisor
/// has had a report from it.
#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_was_restarted_helps_to_replace_a_frozen_primary() {
    let alone = Alone::up(&["--restart-delay", "2s"]);
    let led = |status: &ClusterStatus| status.leader().is_some() && status.followers().len() == 2;
    let before = alone.lab.wait("a leader and two followers", RECOVERY, led).unwrap();
    let old = before.primary.clone().unwrap();
    let [restarted, beside] = before.followers()[..] else {
        panic!("{before:?}")
    };
    nemesis::kill_supervisor(&alone.lab, restarted).unwrap();
    nemesis::freeze(&alone.lab, &old).unwrap();
    nemesis::freeze_supervisor(&alone.lab, beside).unwrap();
    let after = alone
        .lab
        .wait("another primary", RECOVERY, open_again(&before))
        .unwrap();
    assert_ne!(after.primary.as_ref(), Some(&old));
    nemesis::thaw(&alone.lab, &old).unwrap();
    nemesis::thaw_supervisor(&alone.lab, beside).unwrap();
    alone.lab.wait_healthy(RECOVERY).unwrap();
}

/// 20,000 rows without a key: 0.2 s on the primary, minutes on each replica. Of what was being written when it died, they have received some.
///
/// Scenario: The primary crashes right after a large UPDATE of a table without a key, while others write.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_is_back_leads_again_while_the_replicas_apply_for_minutes() {
    let alone = Alone::up(&[]);
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    write(&alone, "CREATE TABLE app.heavy (a INT, b INT)").await;
    write(&alone, "INSERT INTO app.heavy SELECT seq, 0 FROM app.seq_1_to_20000").await;
    write(&alone, "CREATE TABLE app.light (a INT AUTO_INCREMENT PRIMARY KEY)").await;
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let mut writers = JoinSet::new();
    for _ in 0..4 {
        let mut conn = Conn::new(alone.options()).await.unwrap();
        writers.spawn(async move { while conn.query_drop("INSERT INTO app.light VALUES ()").await.is_ok() {} });
    }
    write(&alone, "UPDATE app.heavy SET b = a").await;
    nemesis::kill_server(&alone.lab, before.primary.as_ref().unwrap()).unwrap();
    alone
        .lab
        .wait("an open primary", RECOVERY, open_again(&before))
        .unwrap();
    write(&alone, "INSERT INTO app.heavy VALUES (0, 0)").await;
    let mut conn = Conn::new(alone.options()).await.unwrap();
    let read = "/* quorate route to primary */ SELECT COUNT(*) FROM app.heavy WHERE a = b";
    assert_eq!(conn.query_first::<u64, _>(read).await.unwrap(), Some(20_001));
}

/// A privilege that is revoked on the primary is revoked everywhere, and cannot be granted without a primary. So each
/// server restores it when it starts.
///
/// Scenario: The agents' account lacks a privilege on every node when the primary crashes.
#[tokio::test(flavor = "multi_thread")]
async fn a_privilege_that_all_nodes_lack_is_back_after_a_restart_and_blocks_no_failover() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.status().unwrap();
    let old = before.primary.clone().unwrap();
    let mut conn = alone.bypass_proxy(&old).await;
    let find = "SELECT CONCAT(QUOTE(User), '@', QUOTE(Host)) FROM mysql.user WHERE User LIKE '%agent%'";
    let agent: String = conn.query_first(find).await.unwrap().unwrap();
    conn.query_drop(format!("REVOKE {ARMS} ON *.* FROM {agent}"))
        .await
        .unwrap();
    // Sessions keep the privileges that they began with.
    for replica in &before.ack_set {
        let running = lab.info().unwrap().node(replica).unwrap().pid;
        nemesis::kill_server(lab, replica).unwrap();
        let restarted = || {
            lab.info()
                .unwrap()
                .node(replica)
                .unwrap()
                .pid
                .is_some_and(|pid| Some(pid) != running)
        };
        lab.wait("a restarted replica", RECOVERY, |status| {
            restarted() && status.is_whole()
        })
        .unwrap();
    }
    nemesis::kill_server(lab, &old).unwrap();
    lab.wait("an open primary", RECOVERY, open_again(&before)).unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    lab.wait_healthy(RECOVERY).unwrap();
    // What the doctor found before the restart is reported until its next check.
    lab.wait_sound(RECOVERY).unwrap();
}

/// Regression: the elected node could not open, because no replica could log in and a read-only server accepts no new
/// accounts.
///
/// Scenario: An administrator drops the accounts of replicas and routers on the primary, which crashes later.
#[tokio::test(flavor = "multi_thread")]
async fn a_failover_without_the_account_of_the_replicas_ends_by_itself() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let old = before.primary.clone().unwrap();
    let mut conn = alone.bypass_proxy(&old).await;
    conn.query_drop("DROP USER quorate_repl@localhost, quorate_router@localhost")
        .await
        .unwrap();
    let text = "quorate_repl@localhost does not exist";
    let doctor = lab.await_output(&["doctor"], text, RECOVERY).unwrap();
    assert!(doctor.contains("Restart nothing before that"), "{doctor}");
    nemesis::kill_server(lab, &old).unwrap();
    lab.wait("an open primary", RECOVERY, open_again(&before)).unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
}

/// The server reports semi-sync as on, but it is off until the IO thread restarts. Regression: the next loss of a node
/// stopped all writes.
///
/// Scenario: An administrator restarts a replica's IO thread while its acknowledgements are switched off.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_receives_without_acknowledging_is_reattached() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let (deaf, other) = (&before.ack_set[0], &before.ack_set[1]);
    let mut conn = alone.bypass_proxy(deaf).await;
    for sql in [
        "SET GLOBAL rpl_semi_sync_slave_enabled = 0",
        "STOP SLAVE IO_THREAD",
        "START SLAVE IO_THREAD",
        "DO SLEEP(0.5)",
        "SET GLOBAL rpl_semi_sync_slave_enabled = 1",
    ] {
        conn.query_drop(sql).await.unwrap();
    }
    let status = "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'Rpl_semi_sync_slave_status'";
    let on = async {
        while conn.query_first(status).await.unwrap() != Some("ON".to_owned()) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(RECOVERY, on).await.unwrap();
    nemesis::freeze(lab, other).unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    nemesis::thaw(lab, other).unwrap();
}

/// The replicas have received all acknowledged writes but applied none, and no other node has them.
///
/// Scenario: An administrator has stopped the appliers of both replicas, and the primary's machine freezes.
#[tokio::test(flavor = "multi_thread")]
async fn manually_stopped_appliers_resume_when_the_primary_is_gone() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    write(&alone, "CREATE TABLE app.t (a INT)").await;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    for replica in &before.ack_set {
        let mut conn = alone.bypass_proxy(replica).await;
        conn.query_drop("STOP SLAVE SQL_THREAD").await.unwrap();
    }
    write(&alone, "INSERT INTO app.t VALUES (1)").await;
    let old = before.primary.as_deref().unwrap();
    nemesis::freeze(lab, old).unwrap();
    lab.wait("another primary", RECOVERY, open_again(&before)).unwrap();
    let mut conn = Conn::new(alone.options()).await.unwrap();
    let rows: Option<u32> = conn.query_first("SELECT COUNT(*) FROM app.t").await.unwrap();
    assert_eq!(rows, Some(1));
    nemesis::thaw(lab, old).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
}

/// Scenario: The primary crashes while automatic action is paused.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_dies_in_a_pause_opens_again_and_the_pause_ends_by_itself() {
    let alone = Alone::up(&[]);
    let before = alone.lab.status().unwrap();
    let status = || alone.lab.must(&["status", "--json"]);
    // A status that is not healthy is an error with the same text in it.
    let paused = || status().unwrap_or_else(|error| error.to_string());
    alone
        .lab
        .must(&["pause", "--why", "maintenance", "--for", "2m"])
        .unwrap();
    nemesis::kill_server(&alone.lab, before.primary.as_ref().unwrap()).unwrap();
    let after = alone
        .lab
        .wait("an open primary", RECOVERY, open_again(&before))
        .unwrap();
    assert_eq!(after.primary, before.primary);
    assert!(paused().contains("maintenance"), "it is paused still");
    alone.lab.must(&["pause", "--why", "shorter", "--for", "1s"]).unwrap();
    for _ in 0..300 {
        if !paused().contains("shorter") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let events = alone.lab.must(&["events"]).unwrap();
    assert!(events.contains("requested duration has passed"), "{events}");
}

/// Scenario: Two of three nodes are gone.
#[tokio::test(flavor = "multi_thread")]
async fn two_lost_replicas_are_reported_as_lost() {
    let alone = Alone::up(&["--restart-delay", "never"]);
    let before = alone.lab.status().unwrap();
    for replica in &before.ack_set {
        nemesis::kill_agent(&alone.lab, replica).unwrap();
    }
    alone
        .lab
        .wait("the truth", RECOVERY, |status| status.phase == "blocked")
        .unwrap();
    let output = alone.lab.run(&["status", "--verbose"]).unwrap();
    let text = String::from_utf8_lossy(&output.stdout).replace("\n  ", " ");
    assert_eq!(output.status.code(), Some(4), "{text}");
    assert!(text.contains("every replica is missing"), "{text}");
}

/// Connected clients are still served, so `SELECT 1` on an existing connection does not detect this.
///
/// Scenario: The primary has no file descriptor left for a new client.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_refuses_all_connections_is_replaced() {
    let alone = Alone::up(&[]);
    let before = alone.lab.status().unwrap();
    nemesis::take_file_descriptors(&alone.lab, before.primary.as_deref().unwrap()).unwrap();
    alone
        .lab
        .wait("another primary", RECOVERY, open_again(&before))
        .unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    alone.lab.wait_healthy(RECOVERY).unwrap();
}

/// The server then looks hung to its agent, and healthy to its replicas.
///
/// Scenario: The primary has no file descriptor left, and its agent loses the connection on which it polls the server.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_refuses_its_agents_polling_connection_is_replaced() {
    let alone = Alone::up(&[]);
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let primary = before.primary.as_deref().unwrap();
    let mut admin = alone.bypass_proxy(primary).await;
    let log = "SET GLOBAL log_output = 'TABLE', general_log = ON; DO SLEEP(3); SET GLOBAL general_log = OFF";
    admin.query_drop(log).await.unwrap();
    let polls = "SELECT thread_id FROM mysql.general_log WHERE argument LIKE 'SELECT @@server_id AS server_id%' \
                 GROUP BY thread_id ORDER BY COUNT(*) DESC";
    let polling: u64 = admin.query_first(polls).await.unwrap().unwrap();
    nemesis::take_file_descriptors(&alone.lab, primary).unwrap();
    admin.query_drop(format!("KILL {polling}")).await.unwrap();
    alone
        .lab
        .wait("another primary", RECOVERY, open_again(&before))
        .unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    alone.lab.wait_healthy(RECOVERY).unwrap();
}

/// Regression: the agent killed the server only while one of its sessions answered.
///
/// Scenario: The primary has no file descriptor left, and its agent loses all its connections.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_locks_out_its_agent_is_replaced() {
    let alone = Alone::up(&[]);
    let before = alone.lab.wait_healthy(RECOVERY).unwrap();
    let primary = before.primary.as_deref().unwrap();
    let mut admin = alone.bypass_proxy(primary).await;
    nemesis::take_file_descriptors(&alone.lab, primary).unwrap();
    admin.query_drop("KILL USER quorate_agent").await.unwrap();
    alone
        .lab
        .wait("another primary", RECOVERY, open_again(&before))
        .unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
}

/// Scenario: An administrator lowers `max_connections` on the primary below its current number of connections.
#[tokio::test(flavor = "multi_thread")]
async fn a_limit_that_blocks_all_connections_is_lifted() {
    let alone = Alone::up(&[]);
    let before = alone.lab.status().unwrap();
    let primary = before.primary.as_deref().unwrap();
    let mut admin = alone.bypass_proxy(primary).await;
    // Ten is the least that a server accepts.
    let mut others = Vec::new();
    for _ in 0..10 {
        others.push(alone.bypass_proxy(primary).await);
    }
    admin.query_drop("SET GLOBAL max_connections = 1").await.unwrap();
    let mut max = Some(10);
    for _ in 0..300 {
        if max == Some(500) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        max = admin.query_first("SELECT @@max_connections").await.unwrap();
    }
    assert_eq!(max, Some(500));
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
    assert_eq!(
        alone.lab.status().unwrap().epoch,
        before.epoch,
        "the primary must not be deposed"
    );
}

/// Regression: the cluster was reported healthy; then the successor waited for replicas whose logins it refused, until
/// an operator intervened.
///
/// Scenario: An administrator changes the passwords of the accounts of replicas and routers on the primary, which
/// crashes later.
#[tokio::test(flavor = "multi_thread")]
async fn a_failover_with_another_password_of_the_replicas_ends_by_itself() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let before = lab.wait_healthy(RECOVERY).unwrap();
    let old = before.primary.clone().unwrap();
    let mut conn = alone.bypass_proxy(&old).await;
    for account in ["quorate_repl", "quorate_router"] {
        let change = format!("ALTER USER {account}@localhost IDENTIFIED BY 'another'");
        conn.query_drop(change).await.unwrap();
    }
    for text in [
        "quorate_repl@localhost has another password",
        "quorate_router@localhost has another password",
    ] {
        lab.await_output(&["doctor"], text, RECOVERY).unwrap();
    }
    lab.must(&["lab", "restart", "r1"]).unwrap();
    until("the router's own report", || {
        Ok(readiness(lab)?.contains("accounts cannot be read"))
    })
    .unwrap();
    nemesis::kill_server(lab, &old).unwrap();
    lab.wait("an open primary", RECOVERY, open_again(&before)).unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
}

/// Regression: no client could log in, and `doctor` reported no finding.
///
/// Scenario: The routers' account is locked, and a router is restarted. `status` and `doctor` report both until it is
/// unlocked.
#[tokio::test(flavor = "multi_thread")]
async fn a_router_that_cannot_log_in_is_reported() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let mut conn = alone.bypass_proxy(&alone.primary()).await;
    conn.query_drop("ALTER USER quorate_router@localhost ACCOUNT LOCK")
        .await
        .unwrap();
    lab.await_output(&["doctor"], "ACCOUNT UNLOCK", RECOVERY).unwrap();
    lab.must(&["lab", "restart", "r1"]).unwrap();
    lab.await_output(
        &["status", "--verbose"],
        "router r1 cannot check clients' logins",
        RECOVERY,
    )
    .unwrap();
    lab.await_output(&["doctor"], "router.login", RECOVERY).unwrap();
    conn.query_drop("ALTER USER quorate_router@localhost ACCOUNT UNLOCK")
        .await
        .unwrap();
    lab.wait_sound(RECOVERY).unwrap();
    write(&alone, "CREATE DATABASE IF NOT EXISTS app").await;
}
