//! Unauthenticated connections must not lock out legitimate peers.

use std::net::SocketAddr;

use quorate_api::files::raise_file_limit;
use quorate_api::link::{Peer, Welcome};
use quorate_api::tls::{Role, server_name};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::fake_agents::greet;
use crate::group::{Group, TIMEOUT};

/// More than a supervisor's connection limit.
const FLOOD: usize = 1100;

async fn silent(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    let mut held = Vec::new();
    for _ in 0..count {
        held.push(TcpStream::connect(to).await.unwrap());
    }
    held
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_idle_connections_block_no_supervisor() {
    raise_file_limit();
    let mut group = Group::new(3);
    group.start();
    group.until("a leader", |_| true).await;
    let listen = group.configs["s1"].listen;
    let m1 = group.issue(Role::Agent, "m1");

    // A connection that goes as far as possible without a token, and then stays silent.
    let stream = TcpStream::connect(listen.api).await.unwrap();
    let name = server_name(Role::Supervisor, Some("s1")).unwrap();
    let mut idle = TlsConnector::from(m1.client()).connect(name, stream).await.unwrap();

    let mut held = Vec::new();
    for port in [listen.link, listen.api, listen.raft] {
        held.push(silent(port, FLOOD).await);
    }
    let peer = Peer::Agent { node: "m1".into() };
    let (_link, welcome) = greet(&m1, &listen.link.to_string(), "test", peer).await.unwrap();
    assert!(matches!(welcome, Welcome::Accepted { .. }), "{welcome:?}");
    let status = group.client("viewer").status().await.unwrap();
    assert_eq!(status.clusters.len(), 1);
    group.until("a leader still", |_| true).await;
    let ended = timeout(TIMEOUT, idle.read_u8()).await;
    assert!(
        ended.is_ok_and(|read| read.is_err()),
        "an idle connection is held for ever"
    );
    group.stop().await;
}
