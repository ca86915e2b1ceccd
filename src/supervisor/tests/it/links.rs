//! Who may have a link, and what a supervisor refuses to start with.

use quorate_api::chain;
use quorate_api::link::{FromSupervisor, Hello, Peer, RefusalCode, Welcome, receive};
use quorate_api::pki::Authority;
use quorate_api::rest::StatusView;
use quorate_api::tls::{Role, Tls};
use quorate_model::NodeId;
use tokio::io::AsyncReadExt;

use crate::fake_agents::{greet, greet_with};
use crate::group::{Group, missing, process, refused};

fn agent(node: &str) -> Peer {
    Peer::Agent {
        node: NodeId::from(node),
    }
}

/// After packet loss, a peer reconnects while its old connection is still open here.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_reconnects_is_not_reported_as_two() {
    let mut group = Group::new(1);
    group.start();
    group.until("a leader", |_| true).await;
    let (link, mut open) = (&group.links()[0], Vec::new());
    for (node, nonces) in [("m1", [Some(1); 2]), ("m2", [Some(1), Some(2)]), ("m3", [None; 2])] {
        let tls = group.issue(Role::Agent, node);
        for nonce in nonces.repeat(3) {
            let hello = Hello {
                nonce,
                ..process(node).hello("test".into(), agent(node))
            };
            open.push(greet_with(&tls, link, &hello).await.unwrap());
        }
    }
    let is_twice = |status: &StatusView, node: &str| {
        let mut alarms = status.clusters[0].alarms.iter();
        alarms.any(|it| it.contains(&format!("two processes run as {node}.")))
    };
    let status = group.until("an alarm for an earlier release", |status| is_twice(status, "m3"));
    let status = status.await;
    assert!(is_twice(&status, "m2") && !is_twice(&status, "m1"));
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_peers_are_refused_by_name() {
    let mut group = Group::new(1);
    group.start();
    group.client("viewer").status().await.ok();
    group.until("a leader", |_| true).await;
    let link = &group.links()[0];
    let m1 = group.issue(Role::Agent, "m1");
    for (tls, cluster, peer, code, words) in [
        (
            &m1,
            "other",
            agent("m1"),
            RefusalCode::ForeignCluster,
            "cluster `other` is not supervised here, `test` is",
        ),
        (
            &m1,
            "test",
            agent("m2"),
            RefusalCode::WrongName,
            "for m1.agent.quorate, not for m2.agent.quorate",
        ),
        (
            &group.issue(Role::Router, "m1"),
            "test",
            agent("m1"),
            RefusalCode::WrongName,
            "m1.router.quorate",
        ),
        (
            &group.issue(Role::Agent, "m9"),
            "test",
            agent("m9"),
            RefusalCode::UnknownPeer,
            "m9.agent.quorate is not declared",
        ),
    ] {
        match greet(tls, link, cluster, peer).await.unwrap().1 {
            Welcome::Refused { code: found, why } => {
                assert_eq!(found, code, "{why}");
                assert!(why.contains(words), "{why}");
            }
            Welcome::Accepted { .. } => panic!("{words}"),
        }
    }
    let foreign = Authority::create(&group.dir.path().join("foreign"), "foreign").unwrap();
    let foreign = Tls::load(&foreign.issue(Role::Agent, "m1", &[]).unwrap()).unwrap();
    assert!(
        greet(&foreign, link, "test", agent("m1")).await.is_err(),
        "a certificate of another authority"
    );
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_link_of_a_peer_replaces_its_old_one() {
    let mut group = Group::new(1);
    group.start();
    group.until("a leader", |_| true).await;
    let m1 = group.issue(Role::Agent, "m1");
    let (mut old, _) = greet(&m1, &group.links()[0], "test", agent("m1")).await.unwrap();
    assert!(matches!(receive(&mut old).await, Ok(FromSupervisor::ProxyAddresses(_))));
    let (mut new, _) = greet(&m1, &group.links()[0], "test", agent("m1")).await.unwrap();
    assert!(matches!(receive(&mut new).await, Ok(FromSupervisor::ProxyAddresses(_))));
    let ended = old.read_u8().await.unwrap_err();
    assert_eq!(ended.kind(), std::io::ErrorKind::UnexpectedEof);
    // The new link stays open until it sends an invalid frame.
    quorate_api::link::send(&mut new, &"not a report").await.unwrap();
    assert!(receive::<FromSupervisor>(&mut new).await.unwrap_err().is_closed());
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_errors_are_named() {
    let group = Group::new(2);
    let config = group.configs["s1"].clone();

    let mut wrong = config.clone();
    wrong.tls = group.configs["s2"].tls.clone();
    let error = chain(&refused(wrong).await);
    assert!(
        error.contains("for s2.supervisor.quorate, but this is s1.supervisor.quorate"),
        "{error}"
    );

    let mut wrong = config.clone();
    wrong.tls.cert = missing(&wrong.tls);
    assert!(chain(&refused(wrong).await).contains("s1.gone"));

    let mut wrong = config.clone();
    wrong.tokens_file = missing(&wrong.tls);
    assert!(chain(&refused(wrong).await).contains("tokens file"));

    let taken = std::net::TcpListener::bind(config.listen.link).unwrap();
    let error = chain(&refused(config.clone()).await);
    assert!(
        error.contains(&format!("{} (listen.link)", config.listen.link)) && error.contains("in use"),
        "{error}"
    );
    drop(taken);

    // The directory belongs to it since the attempt above.
    let mut wrong = group.configs["s2"].clone();
    wrong.data_dir = config.data_dir.clone();
    let error = chain(&refused(wrong).await);
    assert!(error.contains("belongs to supervisor s1, but this is s2"), "{error}");
    let mut wrong = config.clone();
    let declared = wrong.clusters.get_mut("test").unwrap();
    declared.id = Some("other".to_owned());
    let error = chain(&refused(wrong).await);
    assert!(
        error.contains("of cluster `test`, but this is s1.supervisor.quorate of cluster `other`"),
        "{error}"
    );

    let mut wrong = config;
    wrong.id = "s7".to_owned();
    assert!(chain(&refused(wrong).await).contains("`s7` is not among `peers`"));
}
