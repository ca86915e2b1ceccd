//! Tests how the router monitors replicas, as seen in its metrics and reports.

use std::time::Duration;

use quorate_router::ServiceAccount;
use tokio::io::AsyncReadExt as _;
use tokio::task::spawn_blocking;

use crate::limits::get;
use crate::pair::{ACCOUNT, Pair};
use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, endpoint, greeting, table, with_timeout, write_file};

fn account(fixture: &Fixture) -> ServiceAccount {
    write_file(&fixture.path("secrets/router"), ACCOUNT.1);
    ServiceAccount {
        user: ACCOUNT.0.to_owned(),
        password_file: fixture.path("secrets/router"),
        refresh_ms: 60_000,
    }
}

/// Closing the connections to an unreachable primary must not end the monitoring of the replicas. None would be read
/// from again in that epoch, and a switchover could pick one that no router reaches.
#[tokio::test]
async fn replicas_are_still_watched_after_the_primary_was_given_up() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let mut config = fixture.config(&[&supervisor]);
    config.service = Some(account(&fixture));
    config.limits.hold_wait_ms = 50;
    config.limits.dial_timeout_ms = 300;
    let _router = RunningRouter::start(config).await;
    // The kernel accepts connections, but no process responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent_endpoint = |node| endpoint(node, silent.local_addr().unwrap());
    let mut routes = table(1, 5, None, &[]);
    (routes.writable, routes.readable) = (Some(silent_endpoint("m1")), vec![silent_endpoint("m2")]);
    supervisor.push(routes);
    supervisor.report(|report| report.unreachable.len() == 2).await;
}

/// A refused dial counts as a failure, like a timeout. Otherwise a statement hangs until TCP times out, behind a
/// rejecting firewall or when a lost machine is reported unreachable.
#[tokio::test]
async fn connections_to_a_node_that_refuses_new_ones_are_given_up() {
    connections_are_given_up(FakeProxy::stop_listening).await;
}

/// One failed handshake must not end the monitoring.
#[tokio::test]
async fn connections_to_a_former_replica_whose_address_is_reused_are_given_up() {
    connections_are_given_up(FakeProxy::fail_handshakes).await;
}

/// The primary and a replica refuse connections. `lose` happens to another replica, which leaves the table.
async fn connections_are_given_up(lose: fn(&FakeProxy)) {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let primary = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let listed = FakeProxy::echo(&fixture, "m2", AcceptedClients::Readers(1)).await;
    let unlisted = FakeProxy::echo(&fixture, "m3", AcceptedClients::Readers(1)).await;
    let mut config = fixture.config(&[&supervisor]);
    config.service = Some(account(&fixture));
    config.limits.hold_wait_ms = 3000;
    let router = RunningRouter::start(config).await;
    let mut clients = Vec::new();
    // Without replicas, readers go to the primary.
    let tables = [
        (&primary, &[][..]),
        (&listed, &[&listed]),
        (&unlisted, &[&listed, &unlisted]),
    ];
    for (index, (proxy, readable)) in (5..).zip(tables) {
        supervisor.push(table(1, index, Some(&primary), readable));
        let reader = async {
            loop {
                let mut client = connect(router.ro).await;
                if greeting(&mut client).await == proxy.node {
                    return client;
                }
            }
        };
        clients.push((&proxy.node, with_timeout(&proxy.node, reader).await));
    }
    primary.stop_listening();
    listed.stop_listening();
    lose(&unlisted);
    supervisor.push(table(1, 8, Some(&primary), &[&listed]));
    for (node, mut client) in clients {
        let _closed_or_reset = with_timeout(node, client.read_to_end(&mut Vec::new())).await;
    }
}

/// Waits until so many replicas are in this state.
async fn replicas(router: &RunningRouter, state: &str, count: u32) {
    let expected = format!("quorate_router_replicas{{state=\"{state}\"}} {count}");
    let mut last = String::new();
    for _ in 0..300 {
        last = get(router, "/metrics").await;
        if last.contains(&expected) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let seen: Vec<_> = last
        .lines()
        .filter(|line| line.contains("replica") && !line.starts_with('#'))
        .collect();
    panic!("never `{expected}`: {seen:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_is_fit_falls_behind_catches_up_dies_and_returns() {
    let fixture = Fixture::new();
    let dir = fixture.path("servers");
    std::fs::create_dir(&dir).unwrap();
    let mut pair = spawn_blocking(move || Pair::start(&dir)).await.unwrap();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::server(&fixture, "m1", AcceptedClients::AllClients(1), pair.primary.socket()).await;
    let m2 = FakeProxy::server(&fixture, "m2", AcceptedClients::Readers(1), pair.replica.socket()).await;
    let mut config = fixture.config(&[&supervisor]);
    config.service = Some(account(&fixture));
    config.reads.max_lag_ms = 1500;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(1, 5, Some(&m1), &[&m2]));
    replicas(&router, "fit", 1).await;

    // A stopped replica lags only if the primary writes.
    pair.replica.sql("STOP SLAVE SQL_THREAD");
    replicas(&router, "fit", 1).await;
    pair.primary.sql("INSERT INTO quorate.t VALUES (1)");
    replicas(&router, "lagging", 1).await;
    pair.replica.sql("START SLAVE");
    replicas(&router, "fit", 1).await;

    pair.replica.kill();
    replicas(&router, "fit", 0).await;
    let mut replica = pair.replica;
    let replica = spawn_blocking(move || {
        replica.restart();
        replica
    })
    .await
    .unwrap();
    replicas(&router, "fit", 1).await;

    // A server whose GTID position moves backwards is treated as a different server, even under the same name.
    replica.sql("STOP SLAVE; SET GLOBAL gtid_slave_pos=''");
    for _ in 0..300 {
        let metrics = get(&router, "/metrics").await;
        if metrics.contains("quorate_router_monitor_failures_total{cause=\"went_back\"} 1") {
            router.stop().await;
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the monitor did not detect that the position moved backwards");
}
