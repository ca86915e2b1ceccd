//! Tests that a new router process takes over the sockets of a running one, and that no client notices.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_api::link;
use quorate_model::Epoch;
use quorate_router::{Config, Error, Router};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio_util::task::TaskTracker;

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, greeting, refusal, rest, table, with_timeout};

/// The same router's configuration, with the ports that it was given.
fn config_with_same_ports(mut config: Config, router: &RunningRouter) -> Config {
    config.listen.rw = router.rw;
    config.listen.ro = router.ro;
    config.listen.admin = router.admin;
    config
}

/// Sends a word and reads it back.
async fn echo(client: &mut TcpStream) -> std::io::Result<()> {
    client.write_all(b"word").await?;
    let mut received = [0; 4];
    client.read_exact(&mut received).await?;
    assert_eq!(&received, b"word");
    Ok(())
}

/// Repeatedly connects, reads the greeting, exchanges data and disconnects. Returns the failures.
async fn reconnect_repeatedly(address: SocketAddr, on: Arc<AtomicBool>, done: Arc<AtomicU64>) -> Vec<String> {
    let mut failures = Vec::new();
    while on.load(Ordering::Relaxed) {
        let visit = async {
            let mut client = TcpStream::connect(address).await?;
            let mut name = [0; 6];
            client.read_exact(&mut name).await?;
            assert_eq!(&name[4..], b"m1");
            echo(&mut client).await
        };
        match visit.await {
            Ok(()) => {
                done.fetch_add(1, Ordering::Relaxed);
            }
            Err(error) => failures.push(error.to_string()),
        }
    }
    failures
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_takeover_under_load_is_invisible_to_clients() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let config = fixture.config(&[&supervisor]);
    let mut serving = RunningRouter::start(config.clone()).await;
    let config = config_with_same_ports(config, &serving);
    supervisor.push(table(1, 5, Some(&m1), &[]));
    supervisor.confirmed(1).await;

    let (on, done, tasks) = (
        Arc::new(AtomicBool::new(true)),
        Arc::new(AtomicU64::new(0)),
        TaskTracker::new(),
    );
    let load: Vec<_> = (0..8)
        .map(|_| tasks.spawn(reconnect_repeatedly(serving.rw, on.clone(), done.clone())))
        .collect();
    for _ in 0..5 {
        let mut stays = connect(serving.rw).await;
        assert_eq!(greeting(&mut stays).await, "m1");
        let before = done.load(Ordering::Relaxed);
        let next = RunningRouter::of(Router::take_over(config.clone()).await.unwrap());
        assert_eq!((next.rw, next.ro, next.admin), (serving.rw, serving.ro, serving.admin));
        while done.load(Ordering::Relaxed) < before + 50 {
            tokio::task::yield_now().await;
        }
        // A client that stayed connected continues with the old router, which exits when its last client has left.
        with_timeout("an echo through the old router", echo(&mut stays))
            .await
            .unwrap();
        drop(stays);
        serving.stopped().await;
        serving = next;
    }
    on.store(false, Ordering::Relaxed);
    for client in load {
        assert_eq!(client.await.unwrap(), Vec::<String>::new());
    }
    serving.stop().await;
    assert!(!fixture.path("state/r1.routes.handover").exists());
}

#[tokio::test]
async fn the_old_router_leaves_an_epoch_when_the_new_one_learns_of_it() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let config = fixture.config(&[&supervisor]);
    let old = RunningRouter::start(config.clone()).await;
    let config = config_with_same_ports(config, &old);
    supervisor.push(table(1, 5, Some(&m1), &[]));
    let mut client = connect(old.rw).await;
    assert_eq!(greeting(&mut client).await, "m1");
    let new = RunningRouter::of(Router::take_over(config).await.unwrap());
    supervisor.push(table(2, 6, None, &[]));
    assert!(rest(&mut client).await.is_empty());
    supervisor.confirmed(2).await;
    old.stopped().await;
    new.stop().await;
}

/// An old router without clients must not exit before it has handed over.
#[tokio::test]
async fn an_idle_router_hands_over_before_it_ends() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let config = fixture.config(&[&supervisor]);
    let mut serving = RunningRouter::start(config.clone()).await;
    let config = config_with_same_ports(config, &serving);
    supervisor.push(table(1, 5, None, &[]));
    supervisor.confirmed(1).await;
    for _ in 0..20 {
        let next = Router::take_over(config.clone()).await.unwrap();
        serving.stopped().await;
        serving = RunningRouter::of(next);
        while !fixture.path("state/r1.routes.handover").exists() {
            tokio::task::yield_now().await;
        }
    }
    serving.stop().await;
}

/// A fake predecessor that the test controls.
struct Predecessor(UnixListener);

impl Predecessor {
    fn start(fixture: &Fixture) -> (Self, PathBuf) {
        let path = fixture.path("state/r1.routes.handover");
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        (Self(UnixListener::bind(&path).unwrap()), path)
    }

    /// Completes a takeover without passing any socket.
    async fn hand_over(self, path: PathBuf, table: Value) -> UnixStream {
        let (mut stream, _) = self.0.accept().await.unwrap();
        let _who: Value = link::receive(&mut stream).await.unwrap();
        link::send(&mut stream, &json!({"Offered": []})).await.unwrap();
        stream.write_all(&[0]).await.unwrap();
        let _take: Value = link::receive(&mut stream).await.unwrap();
        std::fs::remove_file(path).unwrap();
        link::send(&mut stream, &json!({"table": table})).await.unwrap();
        stream
    }
}

#[tokio::test]
async fn no_epoch_is_confirmed_that_the_old_one_has_not_left() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let (old, path) = Predecessor::start(&fixture);
    let followed = serde_json::to_value(table(3, 9, None, &[])).unwrap();
    let config = fixture.config(&[&supervisor]);
    let (router, mut old) = tokio::join!(Router::take_over(config), old.hand_over(path, followed));
    let router = RunningRouter::of(router.unwrap());
    // The new router never goes back below the old one's table, and forwards the tables that it follows.
    supervisor.push(table(2, 20, None, &[]));
    supervisor.push(table(4, 21, None, &[]));
    loop {
        let forwarded: quorate_model::mariadb::RouteTable =
            with_timeout("a table", link::receive(&mut old)).await.unwrap();
        assert!(forwarded.epoch >= Epoch(3));
        if forwarded.epoch == Epoch(4) {
            break;
        }
    }
    let mut reports = 0;
    while reports < 3 {
        supervisor
            .report(|report| {
                assert!(report.confirmed < Epoch(4));
                report.index == 21
            })
            .await;
        reports += 1;
    }
    link::send(&mut old, &json!({"below": 4})).await.unwrap();
    supervisor.confirmed(4).await;
    supervisor.push(table(5, 22, None, &[]));
    supervisor.report(|report| report.index == 22).await;
    drop(old);
    supervisor.confirmed(5).await;
    router.stop().await;
}

#[tokio::test]
async fn an_unfinished_or_foreign_takeover_gets_no_sockets() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let config = fixture.config(&[&supervisor]);
    let router = RunningRouter::start(config.clone()).await;
    supervisor.push(table(1, 5, Some(&m1), &[]));
    supervisor.confirmed(1).await;
    let mut other = config_with_same_ports(config.clone(), &router);
    other.cluster = "other".into();
    let error = Router::take_over(other).await.unwrap_err();
    assert!(matches!(error, Error::TakeOver { .. }), "{error}");

    let mut claimant = UnixStream::connect(fixture.path("state/r1.routes.handover"))
        .await
        .unwrap();
    let who = json!({"version": 1, "router": "r1", "cluster": "lab"});
    link::send(&mut claimant, &who).await.unwrap();
    let offered: Value = link::receive(&mut claimant).await.unwrap();
    assert_eq!(offered["Offered"].as_array().unwrap().len(), 3);
    drop(claimant);

    let mut client = connect(router.rw).await;
    assert_eq!(greeting(&mut client).await, "m1");
    // Sockets that the successor does not claim are closed: `ro` moves to another address.
    let mut moved = config_with_same_ports(config, &router);
    moved.listen.ro.set_port(0);
    moved.listen.ro.set_ip([127, 0, 0, 2].into());
    let new = RunningRouter::of(Router::take_over(moved).await.unwrap());
    assert!(TcpStream::connect(router.ro).await.is_err());
    assert_eq!((new.rw, new.ro.ip().to_string().as_str()), (router.rw, "127.0.0.2"));
    drop(client);
    router.stopped().await;
}

#[tokio::test]
async fn without_a_running_one_it_is_an_ordinary_start() {
    let fixture = Fixture::new();
    let router = RunningRouter::of(Router::take_over(fixture.config(&[])).await.unwrap());
    router.stop().await;
    // The socket file of a killed router does not prevent a start.
    drop(UnixListener::bind(fixture.path("state/r1.routes.handover")).unwrap());
    let router = RunningRouter::of(Router::take_over(fixture.config(&[])).await.unwrap());
    router.stop().await;
}

#[tokio::test]
async fn limits_change_while_it_serves_and_unusable_ones_do_not() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let mut config = fixture.config(&[]);
    config.limits.max_connections = 1;
    let (changed, changes) = tokio::sync::watch::channel(config.clone());
    let router = RunningRouter::changing(Router::bind(config.clone()).await.unwrap(), changes);
    // A supervisor that was not configured at the start is linked.
    config.supervisors = fixture.config(&[&supervisor]).supervisors;
    changed.send_replace(config.clone());
    supervisor.push(table(1, 5, Some(&m1), &[]));
    supervisor.confirmed(1).await;

    let mut first = connect(router.rw).await;
    assert_eq!(greeting(&mut first).await, "m1");
    assert_eq!(refusal(&mut connect(router.rw).await).await.0, 1040);
    config.limits.max_connections = 0;
    changed.send_replace(config.clone());
    config.limits.max_connections = 2;
    changed.send_replace(config);
    for _ in 0..500 {
        let mut second = connect(router.rw).await;
        let mut received = [0; 6];
        with_timeout("an answer", second.read_exact(&mut received))
            .await
            .unwrap();
        if &received[4..] == b"m1" {
            return router.stop().await;
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    panic!("the new limit never took effect");
}
