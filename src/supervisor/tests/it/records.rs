//! Redis and SeaweedFS records in a tier without MariaDB. The clusters' servers are down throughout.

use std::time::Duration;

use quorate_api::link::{FromSupervisor, Peer, RefusalCode, ToSupervisor, Welcome, receive, send};
use quorate_api::rest::DoctorView;
use quorate_api::tls::Role;
use quorate_model::redis::{AgentOrder, AgentReport};
use quorate_supervisor::config::{RepairConfig, SeaweedfsConfig};
use quorate_testkit::free_port;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::certificates::until;
use crate::fake_agents::greet;
use crate::group::{Group, TIMEOUT};

pub(crate) fn without_mariadb(supervisors: usize) -> Group {
    let mut group = Group::new(supervisors);
    let down = format!("127.0.0.1:{}", free_port().unwrap());
    let master = format!("{down}.{}", free_port().unwrap());
    for config in group.configs.values_mut() {
        config.clusters.clear();
        config.tier = Some("test".to_owned());
        config.redis.insert(
            "cache".to_owned(),
            serde_json::from_value(json!({"nodes": [down]})).unwrap(),
        );
        config
            .seaweedfs
            .insert("store".to_owned(), SeaweedfsConfig::with_masters(vec![master.clone()]));
    }
    group
}

pub(crate) fn about_cache<T: DeserializeOwned>() -> T {
    serde_json::from_value(json!({"cluster": "cache", "why": "a test"})).unwrap()
}

fn finds(doctor: &DoctorView, code: &str) -> bool {
    doctor.cluster.iter().any(|finding| finding.code.as_str() == code)
}

fn redis_agent(cluster: Option<&str>, node: &str) -> Peer {
    Peer::RedisAgent {
        cluster: cluster.map(str::to_owned),
        node: node.to_owned(),
    }
}

async fn until_declared(group: &Group) {
    let client = group.client("viewer").with_cluster("cache".to_owned());
    let declared = async {
        while !client
            .events(None, None)
            .await
            .is_ok_and(|page| page.events.iter().any(|event| event.kind == "declared"))
        {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, declared).await.unwrap();
}

/// The order that the leader sends to a Redis agent that has just linked.
async fn first_order(group: &Group) -> AgentOrder {
    let tls = group.issue(Role::Redis, "c1");
    let report = ToSupervisor::RedisAgent(Box::new(AgentReport {
        node: "c1".to_owned(),
        ..AgentReport::default()
    }));
    for _ in 0..10 {
        let leader = group.until("a quorum", |status| status.has_quorum()).await.answered_by;
        let address = group.configs[&leader].listen.link.to_string();
        let (mut link, _) = greet(&tls, &address, "test", redis_agent(None, "c1")).await.unwrap();
        send(&mut link, &report).await.unwrap();
        // The leader may have changed meanwhile.
        if let Ok(Ok(FromSupervisor::RedisOrder(order))) = timeout(TIMEOUT / 10, receive(&mut link)).await {
            return *order;
        }
    }
    panic!("the agent received no order");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_and_the_majoritys_settings_reach_agents_after_a_restart() {
    let mut group = without_mariadb(3);
    for id in ["s2", "s3"] {
        group
            .configs
            .get_mut(id)
            .unwrap()
            .redis
            .get_mut("cache")
            .unwrap()
            .repair = RepairConfig::Manual;
    }
    group.start();
    until_declared(&group).await;
    until(&group, "different files", |doctor| finds(doctor, "config.differs")).await;
    let before = first_order(&group).await;
    assert!(before.manual && before.paused.is_none(), "{before:?}");

    group.client("operator").pause(&about_cache()).await.unwrap();
    group.restart().await;
    let after = first_order(&group).await;
    assert!(
        after.manual && after.paused.is_some() && after.index > before.index,
        "{after:?}"
    );
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_is_removed_only_after_its_configuration() {
    let mut group = without_mariadb(1);
    group.start();
    until_declared(&group).await;
    let refused = group.client("admin").remove_cluster(&about_cache()).await.unwrap_err();
    assert!(format!("{refused:?}").contains("Unfit"), "{refused:?}");

    group.configs.get_mut("s1").unwrap().redis.clear();
    group.restart().await;
    until(&group, "an orphan", |doctor| finds(doctor, "config.orphaned")).await;
    group.until("a quorum", |status| status.has_quorum()).await;
    group.client("admin").remove_cluster(&about_cache()).await.unwrap();
    until(&group, "no orphan", |doctor| !finds(doctor, "config.orphaned")).await;
    let events = group.client("viewer").events(None, None).await.unwrap().events;
    assert!(events.iter().any(|event| event.kind == "removed"), "{events:?}");
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_need_the_right_role_name_and_cluster() {
    use RefusalCode::{ForeignCluster, UnknownPeer, WrongName};
    let mut group = without_mariadb(1);
    group.start();
    group.until("a leader", |_| true).await;
    let storage_agent = |node: &str| Peer::SeaweedfsAgent {
        cluster: None,
        node: node.to_owned(),
    };
    for (role, tier, peer, expected) in [
        (Role::Redis, "test", redis_agent(Some("cache"), "n1"), None),
        (Role::Redis, "other", redis_agent(None, "n1"), Some(ForeignCluster)),
        (
            Role::Redis,
            "test",
            redis_agent(Some("store"), "n1"),
            Some(ForeignCluster),
        ),
        (Role::Redis, "test", redis_agent(None, "n2"), Some(WrongName)),
        (Role::Seaweedfs, "test", redis_agent(None, "n1"), Some(WrongName)),
        (Role::Seaweedfs, "test", storage_agent("volume-0"), None),
        (Role::Seaweedfs, "test", storage_agent("a\nb"), Some(WrongName)),
        (Role::Router, "test", storage_agent("n1"), Some(WrongName)),
        (Role::Router, "test", Peer::Router { router: "n1".into() }, None),
        (
            Role::Agent,
            "test",
            Peer::Agent { node: "n1".into() },
            Some(UnknownPeer),
        ),
    ] {
        let refusal = match greet(&group.issue(role, "n1"), &group.links()[0], tier, peer.clone())
            .await
            .unwrap()
            .1
        {
            Welcome::Accepted { .. } => None,
            Welcome::Refused { code, .. } => Some(code),
        };
        assert_eq!(refusal, expected, "{role:?} as {peer:?} in {tier}");
    }
    group.stop().await;
}
