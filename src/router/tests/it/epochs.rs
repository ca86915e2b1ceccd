//! Tests that a connection lasts exactly as long as the epoch under which it was opened.

use quorate_model::Epoch;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, greeting, rest, table, with_timeout};

#[tokio::test]
async fn connections_are_cut_with_their_epoch_and_new_ones_wait_for_the_next() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::AllClients(2)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 5, Some(&m1), &[]));

    let mut client = connect(router.rw).await;
    assert_eq!(greeting(&mut client).await, "m1");
    client.write_all(b"ping").await.unwrap();
    let mut echo = [0; 4];
    with_timeout("an echo", client.read_exact(&mut echo)).await.unwrap();
    assert_eq!(&echo, b"ping");
    supervisor.report(|report| report.connections == 1).await;

    supervisor.push(table(2, 6, None, &[]));
    assert_eq!(rest(&mut client).await, b"");
    let mut held = connect(router.rw).await;
    let report = supervisor.report(|report| report.held_connections == 1).await;
    assert_eq!((report.confirmed, report.index), (Epoch(2), 6));

    supervisor.push(table(2, 8, Some(&m2), &[]));
    assert_eq!(greeting(&mut held).await, "m2");
    router.stop().await;
}

#[tokio::test]
async fn an_epoch_is_confirmed_only_when_every_older_connection_is_closed() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 5, Some(&m1), &[&m1]));
    let mut clients = Vec::new();
    for at in 0..40 {
        let mut client = connect(if at % 2 == 0 { router.rw } else { router.ro }).await;
        assert_eq!(greeting(&mut client).await, "m1");
        clients.push(client);
    }
    assert_eq!(supervisor.confirmed(1).await.confirmed, Epoch(1));
    assert!(!m1.all_closed());
    supervisor.push(table(2, 6, None, &[]));
    supervisor.confirmed(2).await;
    assert!(m1.all_closed());
}

#[tokio::test]
async fn an_epoch_is_not_confirmed_before_it_is_on_disk_but_followed_at_once() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(2)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 5, None, &[]));
    supervisor.confirmed(1).await;

    std::fs::remove_dir_all(fixture.path("state")).unwrap();
    supervisor.push(table(2, 8, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    let report = supervisor.report(|report| report.index == 8).await;
    assert_eq!(report.confirmed, Epoch(1));

    std::fs::create_dir(fixture.path("state")).unwrap();
    supervisor.confirmed(2).await;
}

/// A full disk must be reported before it can slow a failover.
#[tokio::test]
async fn a_disk_that_takes_no_table_is_reported_before_the_next_one_comes() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let _router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 5, None, &[]));
    assert_eq!(supervisor.confirmed(1).await.disk_fault, None);

    // Every write to `/dev/full` fails as on a full disk.
    std::os::unix::fs::symlink("/dev/full", fixture.path("state/r1.routes.probe")).unwrap();
    let report = supervisor.report(|report| report.disk_fault.is_some()).await;
    assert!(report.disk_fault.unwrap().contains("No space left"));
    supervisor.report(|report| report.disk_fault.is_none()).await;
}

#[tokio::test]
async fn serves_from_disk_with_no_supervisor_and_never_goes_back() {
    let fixture = Fixture::new();
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(4)).await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::AllClients(3)).await;
    let first = Supervisor::start(&fixture, "s1").await;
    let router = fixture.router(&[&first]).await;
    first.push(table(4, 9, Some(&m1), &[]));
    first.confirmed(4).await;
    let mut client = connect(router.rw).await;
    assert_eq!(greeting(&mut client).await, "m1");

    drop(first);
    client.write_all(b"ping").await.unwrap();
    with_timeout("an echo", client.read_exact(&mut [0; 4])).await.unwrap();
    router.stop().await;

    let router = fixture.router(&[]).await;
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    router.stop().await;

    let late = Supervisor::start(&fixture, "s1").await;
    let router = fixture.router(&[&late]).await;
    late.push(table(3, 99, Some(&m2), &[]));
    let report = late.report(|_| true).await;
    assert_eq!((report.confirmed, report.index), (Epoch(4), 9));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    assert_eq!(m2.hello_count(), 0);
}

#[tokio::test]
async fn a_proxy_that_is_not_open_yet_is_tried_until_it_is() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::NoClients).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(7, 20, Some(&m1), &[]));
    let mut client = connect(router.rw).await;
    m1.wait_for_hellos(3).await;
    m1.set_accepted_clients(AcceptedClients::AllClients(6));
    m1.wait_for_hellos(m1.hello_count() + 3).await;
    m1.set_accepted_clients(AcceptedClients::AllClients(7));
    assert_eq!(greeting(&mut client).await, "m1");
}

#[tokio::test]
async fn tables_from_any_supervisor_are_followed() {
    let fixture = Fixture::new();
    let (one, two) = (
        Supervisor::start(&fixture, "s1").await,
        Supervisor::start(&fixture, "s2").await,
    );
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(2)).await;
    let router = fixture.router(&[&one, &two]).await;
    one.push(table(1, 5, None, &[]));
    two.confirmed(1).await;
    drop(one);
    two.push(table(2, 8, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.rw).await).await, "m1");
    two.confirmed(2).await;
    assert_eq!(two.last().map(|report| report.index), Some(8));
    router.stop().await;
}

#[tokio::test]
async fn a_stopping_router_lets_its_clients_finish_for_a_while() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let mut config = fixture.config(&[&supervisor]);
    config.limits.drain_ms = 60_000;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(1, 5, Some(&m1), &[]));
    let mut client = connect(router.rw).await;
    assert_eq!(greeting(&mut client).await, "m1");
    router.request_stop();
    client.write_all(b"ping").await.unwrap();
    with_timeout("an echo", client.read_exact(&mut [0; 4])).await.unwrap();
    drop(client);
    router.stopped().await;
}
