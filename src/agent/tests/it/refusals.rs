//! Bad input: each gets an error that names the problem and the remedy.

use mysql_async::prelude::Queryable as _;
use quorate_agent::{Error, run};
use quorate_api::link::{ProxyWelcome, Purpose, RefusalCode};
use quorate_model::Epoch;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use crate::support::{Cluster, MiniRouter};

async fn refused(config: quorate_agent::Config) -> (Error, String) {
    let error = run(config, CancellationToken::new()).await.unwrap_err();
    let mut text = error.to_string();
    let mut cause: Option<&dyn std::error::Error> = std::error::Error::source(&error);
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    println!("{text}");
    (error, text)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_that_cannot_start_reports_why() {
    let cluster = Cluster::gated(&[]).await;
    let good = cluster.config("m1", 1);

    let mut config = good.clone();
    config.relay.listen = "0.0.0.0:1".parse().unwrap();
    config.node = "m_1".to_owned();
    let (_, text) = refused(config).await;
    assert!(text.contains("relay.listen") && text.contains("node: `m_1`"));

    let mut config = good.clone();
    config.node = "m2".to_owned();
    assert!(refused(config).await.1.contains("m1.agent.quorate"));

    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut config = good.clone();
    config.door.listen = taken.local_addr().unwrap();
    assert!(refused(config).await.1.contains("door.listen"));

    let mut config = good.clone();
    config.server.mariadbd = Some("/nonexistent/mariadbd".into());
    assert!(refused(config).await.1.contains("mariadbd"));

    let mut config = good.clone();
    config.server.home = cluster.home.path().join("x".repeat(120));
    assert!(refused(config).await.1.contains("107 bytes"));

    let mut config = good.clone();
    config.secrets_dir = cluster.home.path().join("nowhere");
    assert!(refused(config).await.1.contains("nowhere"));
}

/// Scenario: A node is started with another node's data directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_data_directory_with_foreign_or_bad_state_is_not_touched() {
    let mut cluster = Cluster::gated(&["m1"]).await;
    cluster.request_stop("m1");
    cluster.stopped("m1").await.unwrap();
    let home = cluster.agents["m1"].config.server.home.clone();

    let mut other = cluster.config("m2", 2);
    other.server.home = home.clone();
    let (_, text) = refused(other).await;
    assert!(text.contains("belongs to node `m1`"), "{text}");

    let mut foreign = cluster.agents["m1"].config.clone();
    foreign.cluster = "other".to_owned();
    let (_, text) = refused(foreign).await;
    assert!(text.contains("cluster `test`"), "{text}");

    std::fs::remove_file(home.join("quorate-agent.json")).unwrap();
    let (error, text) = refused(cluster.agents["m1"].config.clone()).await;
    assert!(matches!(error, Error::StateFile(_)), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proxy_refuses_unknown_peers_with_an_error_code() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let proxy_address = cluster.proxy_address("m1");
    let router = &cluster.router;
    let unknown_router = MiniRouter::new(&cluster.authority, "r9");
    let good = router.hello(1, true);
    let mut cases = vec![
        (
            router,
            {
                let mut hello = good.clone();
                hello.protocol = 99;
                hello
            },
            RefusalCode::Protocol,
        ),
        (
            router,
            {
                let mut hello = good.clone();
                hello.cluster = "other".into();
                hello
            },
            RefusalCode::ForeignCluster,
        ),
        (router, router.hello(0, true), RefusalCode::StaleEpoch),
        (router, router.hello(2, true), RefusalCode::NotOpen),
        (router, unknown_router.hello(1, true), RefusalCode::WrongName),
    ];
    let mut as_agent = good.clone();
    as_agent.purpose = Purpose::Replicate { node: "m2".into() };
    cases.push((router, as_agent, RefusalCode::WrongName));
    for (who, hello, wanted) in cases {
        let (_, welcome) = who.dial("m1", &proxy_address, &hello).await;
        let ProxyWelcome::Refused { code, epoch, why } = welcome else {
            panic!("{hello:?} was admitted")
        };
        println!("{code:?}: {why}");
        assert_eq!((code, epoch), (wanted, Epoch(1)));
    }
    let (_, welcome) = unknown_router
        .dial("m1", &proxy_address, &unknown_router.hello(1, true))
        .await;
    assert!(matches!(
        welcome,
        ProxyWelcome::Refused {
            code: RefusalCode::NotAdmitted,
            ..
        }
    ));
}

/// Scenario: A router's key is stolen, and its certificate is revoked at run time. Its connections close, a new one is
/// refused, and other clients are unaffected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_router_is_disconnected_from_a_running_proxy() {
    let mut cluster = Cluster::open(&["m1", "m2"]).await;
    let stolen = cluster.port("m1", 1).await;
    let mut app = stolen.app().await.unwrap();
    let name = quorate_api::tls::PeerName {
        role: quorate_api::tls::Role::Router,
        name: "r1".to_owned(),
    };
    cluster
        .authority
        .revoke(&quorate_api::pki::RevocationTarget::Name(name))
        .unwrap();
    let ended = async { while app.query_drop("SELECT 1").await.is_ok() {} };
    tokio::time::timeout(std::time::Duration::from_secs(30), ended)
        .await
        .unwrap();
    assert!(stolen.app().await.is_err());

    let renewed = std::sync::Arc::new(MiniRouter::new(&cluster.authority, "r1"));
    let port = renewed.port("m1", &cluster.proxy_address("m1"), 1).await;
    let mut app = port.app().await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (7)").await.unwrap();
    cluster.until_rows("m2", &[7]).await;

    // Where routers are declared, no other one gets that far.
    let mut config = cluster.config("m3", 3);
    config.door.routers = Some(["r2".to_owned()].into());
    cluster.start(config);
    cluster
        .supervisor
        .until("m3", "vouches", |report| report.vouch.then_some(()))
        .await;
    let (_, welcome) = renewed
        .dial("m3", &cluster.proxy_address("m3"), &renewed.hello(1, true))
        .await;
    let ProxyWelcome::Refused { code, why, .. } = welcome else {
        panic!("r1 was admitted")
    };
    assert!(
        code == RefusalCode::UnknownPeer && why.contains("door.routers"),
        "{why}"
    );
}

/// Half-open connections must not keep routers and replicas from the proxy port. Clients must not log in with the
/// agents' accounts or declare their own address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_can_neither_exhaust_the_proxy_nor_impersonate_others() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut held = Vec::new();
    for _ in 0..700 {
        held.push(TcpStream::connect(cluster.proxy_address("m1")).await.unwrap());
    }
    let port = cluster.port("m1", 1).await;
    port.app().await.unwrap();
    drop(held);

    for (user, password) in [
        ("quorate_agent", "agent-secret"),
        ("quorate_repl", "repl-secret"),
        ("quorate_router", "router-secret"),
        ("'quorate_repl'", "repl-secret"),
    ] {
        let refused = port.login(user, password).await.unwrap_err().to_string();
        assert!(
            refused.contains("1045") && refused.contains("Quorate's own"),
            "{refused}"
        );
    }

    let mut forger = port.raw().await;
    forger.write_all(b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n").await.unwrap();
    let mut received = Vec::new();
    forger.read_to_end(&mut received).await.unwrap();
    let received = String::from_utf8_lossy(&received);
    assert!(received.contains("a PROXY header is accepted from"), "{received}");
}

/// The relay leads to the primary past its other checks, and its port is open to every process of the host.
///
/// Scenario: Another process on a replica's host dials the port through which its server replicates. It gets
/// nothing, and replication goes on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_server_reaches_the_primary_through_a_replicas_relay() {
    let cluster = Cluster::open(&["m1", "m2"]).await;
    let mut other_process = TcpStream::connect(cluster.agents["m2"].config.relay.listen)
        .await
        .unwrap();
    let greeting = other_process.read_u8().await;
    assert!(greeting.is_err(), "the primary greets: {greeting:?}");
    let mut app = cluster.port("m1", 1).await.app().await.unwrap();
    app.query_drop("INSERT INTO app.t VALUES (1)").await.unwrap();
}
