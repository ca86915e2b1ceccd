//! The read-only port: replicas in turn, the next one if a proxy fails, and the primary if none is left.

use std::collections::BTreeSet;

use quorate_router::{ProxyProtocol, ReadPrimary};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::proxy::{AcceptedClients, FakeProxy};
use crate::supervisor::Supervisor;
use crate::world::{Fixture, RunningRouter, connect, endpoint, greeting, refusal, table, with_timeout};

#[tokio::test]
async fn readers_spread_over_the_replicas() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::Readers(1)).await;
    let m3 = FakeProxy::echo(&fixture, "m3", AcceptedClients::Readers(1)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(1, 5, Some(&m1), &[&m2, &m3]));
    let (mut one, mut two) = (connect(router.ro).await, connect(router.ro).await);
    let names = BTreeSet::from([greeting(&mut one).await, greeting(&mut two).await]);
    assert_eq!(names, BTreeSet::from(["m2".to_owned(), "m3".to_owned()]));
    assert_eq!(m1.hello_count(), 0);
}

#[tokio::test]
async fn a_failing_replica_is_passed_over() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::NoClients).await;
    let vacated = quorate_testkit::free_address().unwrap();
    let router = fixture.router(&[&supervisor]).await;
    let mut routes = table(1, 5, Some(&m1), &[&m2]);
    routes.readable.insert(0, endpoint("m3", vacated));
    supervisor.push(routes);
    for _ in 0..3 {
        assert_eq!(greeting(&mut connect(router.ro).await).await, "m1");
    }
    m2.set_accepted_clients(AcceptedClients::Readers(1));
    let mut again = String::new();
    // It is tried last for a moment after it failed.
    while again != "m2" {
        again = greeting(&mut connect(router.ro).await).await;
    }
}

#[tokio::test]
async fn replicas_can_be_read_while_no_primary_is_open() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::Readers(3)).await;
    let router = fixture.router(&[&supervisor]).await;
    supervisor.push(table(3, 5, None, &[&m2]));
    assert_eq!(greeting(&mut connect(router.ro).await).await, "m2");
}

#[tokio::test]
async fn readers_are_kept_from_the_primary_if_reads_primary_is_never() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m1 = FakeProxy::echo(&fixture, "m1", AcceptedClients::AllClients(1)).await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::NoClients).await;
    let mut config = fixture.config(&[&supervisor]);
    config.reads.primary = ReadPrimary::Never;
    config.limits.hold_wait_ms = 2000;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(1, 5, Some(&m1), &[&m2]));
    let (code, text) = refusal(&mut connect(router.ro).await).await;
    assert_eq!(code, 1053, "{text}");
    assert!(text.contains("`reads.primary` is `never`"), "{text}");
    assert_eq!(m1.hello_count(), 0);
    // Without replicas, the primary serves the reads.
    supervisor.push(table(1, 6, Some(&m1), &[]));
    assert_eq!(greeting(&mut connect(router.ro).await).await, "m1");
}

#[tokio::test]
async fn a_header_identifies_a_reader_to_the_server() {
    let fixture = Fixture::new();
    let supervisor = Supervisor::start(&fixture, "s1").await;
    let m2 = FakeProxy::echo(&fixture, "m2", AcceptedClients::Readers(1)).await;
    let mut config = fixture.config(&[&supervisor]);
    config.listen.proxy_from = vec!["127.0.0.0/8".to_owned()];
    config.server.proxy_protocol = ProxyProtocol::V1;
    let router = RunningRouter::start(config).await;
    supervisor.push(table(1, 5, None, &[&m2]));
    let mut client = connect(router.ro).await;
    client
        .write_all(b"PROXY TCP4 10.1.2.3 127.0.0.1 4711 3307\r\nhello")
        .await
        .unwrap();
    let port = router.ro.port();
    let expected = format!("\x02\0\0\0m2PROXY TCP4 10.1.2.3 127.0.0.1 4711 {port}\r\nhello");
    let mut received = vec![0; expected.len()];
    with_timeout("the bytes that the server received", client.read_exact(&mut received))
        .await
        .unwrap();
    assert_eq!(String::from_utf8(received).unwrap(), expected);
    // A client from that network is not served without a PROXY header.
    let mut silent = connect(router.ro).await;
    silent
        .write_all(b"no header at all, but long enough\r\n")
        .await
        .unwrap();
    let mut nothing = Vec::new();
    let _reset_or_closed = silent.read_to_end(&mut nothing).await;
    assert!(nothing.is_empty(), "{nothing:?}");
}
