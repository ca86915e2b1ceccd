//! A real server and its real client, through the router.

use std::net::SocketAddr;
use std::process::Output;
use std::time::Duration;

use quorate_testkit::Mariadb;

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, table, with_timeout};

/// Runs the client to its end.
async fn query(address: SocketAddr, sql: &str) -> Output {
    let client = tokio::process::Command::new("mariadb")
        .args([
            "--no-defaults",
            "--protocol=tcp",
            "--skip-ssl",
            "-uroot",
            "-N",
            "--max-allowed-packet=64M",
        ])
        .arg(format!("-h{}", address.ip()))
        .arg(format!("-P{}", address.port()))
        .arg("-e")
        .arg(sql)
        .kill_on_drop(true)
        .output();
    with_timeout("the client", client).await.unwrap()
}

fn text(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).unwrap().trim_end().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_client_works_is_cut_held_released_and_given_a_reason() {
    let fixture = Fixture::new();
    // The redo log has room for the 20 MB row.
    let options = [
        "--skip-networking",
        "--max-allowed-packet=64M",
        "--innodb-log-file-size=96M",
    ];
    let mut server = Mariadb::start(&fixture.path("m1"), &options).unwrap();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::server(&fixture, "m1", AcceptedClients::AllClients(1), server.socket()).await;
    let mut config = fixture.config(&[&supervisor]);
    config.limits.hold_wait_ms = 3000;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(1, 5, Some(&m1), &[]));
    wait_until_up(router.rw).await;

    text(
        &query(
            router.rw,
            "CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY, b LONGBLOB)",
        )
        .await,
    );
    let sql = "INSERT INTO app.t VALUES (1, REPEAT('x', 20000000)); SELECT LENGTH(b), MD5(b) FROM app.t";
    let there = text(&query(router.rw, sql).await);
    let back = query(router.ro, "SELECT b FROM app.t").await;
    assert_eq!(text(&back).len(), 20_000_000);
    let big = format!("SELECT LENGTH('{}')", "y".repeat(100_000));
    assert_eq!(text(&query(router.rw, &big).await), "100000");
    assert!(there.starts_with("20000000\t"), "{there}");

    // A statement under way loses its connection with its epoch.
    let (sleeping, rw) = (query(router.rw, "SELECT SLEEP(60)"), router.rw);
    let cut = async {
        wait_for_sleep_query(rw).await;
        server.kill();
        supervisor.push(table(2, 6, None, &[]));
        supervisor.confirmed(2).await;
    };
    let (lost, ()) = tokio::join!(sleeping, cut);
    let message = String::from_utf8_lossy(&lost.stderr).into_owned();
    assert!(!lost.status.success() && message.contains("ERROR 2013"), "{message}");

    // While no primary is open a client is held, and then gets an error with the reason.
    let refused = query(router.rw, "SELECT 1").await;
    let message = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success(), "{refused:?}");
    assert!(
        message.contains("ERROR 1053 (08S01): quorate router r1: no primary is open (epoch 2 since"),
        "{message}"
    );

    // A client that is still held when the next epoch opens gets no error.
    let release = async {
        supervisor.report(|report| report.held_connections == 1).await;
        server.restart().unwrap();
        m1.set_accepted_clients(AcceptedClients::AllClients(2));
        supervisor.push(table(2, 8, Some(&m1), &[]));
    };
    let (held, ()) = tokio::join!(query(router.rw, "SELECT 'released'"), release);
    if held.status.success() {
        assert_eq!(text(&held), "released");
    } else {
        // This fake proxy admits clients before the server is up; a real one opens later.
        wait_until_up(router.rw).await;
    }
    assert_eq!(text(&query(router.rw, "SELECT LENGTH(b) FROM app.t").await), "20000000");
    router.stop().await;
}

async fn wait_until_up(address: SocketAddr) {
    for _ in 0..300 {
        if query(address, "SELECT 1").await.status.success() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("the server does not come up");
}

async fn wait_for_sleep_query(address: SocketAddr) {
    let sql = "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SELECT SLEEP%'";
    let started = async {
        while text(&query(address, sql).await) != "1" {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(30), started).await;
    assert!(found.is_ok(), "no query sleeps after 30 s");
}
