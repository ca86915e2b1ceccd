//! Agents' proxy ports that cannot be reached, or do not answer.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::{ClusterStatus, Lab};
use quorate_chaos::nemesis;
use quorate_chaos::wait::until;
use quorate_chaos::wire::{Login, Session};
use quorate_model::mariadb::RouterReport;

use super::{Alone, RECOVERY};

/// Declares proxy addresses for these nodes at which nothing listens.
fn misdeclare(lab: &Lab, nodes: &[String]) {
    for id in ["s1", "s2", "s3"] {
        let path = lab.dir().join(format!("conf/{id}.yaml"));
        let mut text = fs::read_to_string(&path).unwrap();
        let config: quorate_supervisor::Config = serde_saphyr::from_str(&text).unwrap();
        for (nth, node) in (1..).zip(nodes) {
            let door = &config.clusters.values().next().unwrap().nodes[node].door;
            text = text.replace(door, &format!("127.0.0.{nth}:9"));
        }
        fs::write(&path, text).unwrap();
        nemesis::kill_supervisor(lab, id).unwrap();
    }
}

/// Scenario: The replicas cannot connect to each other. Before any failure, the forecast shows that no replica could
/// take over.
#[test]
fn replicas_that_cannot_reach_each_other_are_no_successors() {
    let alone = Alone::up(&[]);
    misdeclare(&alone.lab, &alone.lab.status().unwrap().ack_set);
    alone
        .lab
        .await_output(
            &["doctor"],
            "no replica could acknowledge the next primary's writes",
            RECOVERY,
        )
        .unwrap();
}

/// Scenario: Clients of `tunnel` and `ro` forge their address with a PROXY header, or log in with Quorate's own accounts.
#[test]
fn clients_can_neither_forge_their_address_nor_use_internal_accounts() {
    let alone = Alone::up(&[]);
    let router = alone.lab.info().unwrap().routers.swap_remove(0);
    for address in [router.tunnel, router.ro] {
        let mut forger = TcpStream::connect(&address).unwrap();
        forger.set_read_timeout(Some(RECOVERY)).unwrap();
        forger.write_all(b"PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n").unwrap();
        let mut response = Vec::new();
        forger.read_to_end(&mut response).unwrap();
        let response = String::from_utf8_lossy(&response);
        assert!(response.contains("a PROXY header is accepted from"), "{response}");
        for user in ["quorate_router", "quorate_agent", "'quorate_repl'"] {
            let login = Login {
                address: address.clone(),
                user: user.to_owned(),
                password: "any".to_owned(),
                database: None,
                caps: 0,
                collation: None,
            };
            let refused = Session::open(&login).map(drop).unwrap_err().to_string();
            assert!(refused.contains("Quorate's own"), "{refused}");
        }
    }
}

/// Regression: the node appeared healthy, was elected, and stayed elected although no replica could acknowledge.
///
/// Scenario: The declared address of a replica's proxy port is wrong. `doctor` reports it, and if the node is elected
/// anyway, another one takes over.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_unreachable_proxy_is_reported_and_does_not_stay_elected() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let hidden = lab.status().unwrap().ack_set.swap_remove(0);
    misdeclare(lab, std::slice::from_ref(&hidden));
    lab.await_output(
        &["status", "--verbose"],
        &format!("cannot connect to {hidden} at 127.0.0.1:9"),
        RECOVERY,
    )
    .unwrap();
    let before = lab.wait_healthy(RECOVERY).unwrap();
    assert!(
        lab.must(&["events"])
            .unwrap()
            .contains(&format!("{hidden} at 127.0.0.1:9"))
    );
    let switchover = ["switchover", "--to", &hidden];
    let refused = lab.must(&switchover).unwrap_err().to_string();
    assert!(refused.contains("cannot reach the agent"), "{refused}");

    // Without the router's report, the supervisors have no evidence against the node.
    let workload = alone.load().await;
    nemesis::freeze_router(lab, "r1").unwrap();
    tokio::time::sleep(RouterReport::AGE_MAX * 3 / 2).await;
    lab.run(&switchover).unwrap();
    nemesis::thaw_router(lab, "r1").unwrap();
    let another = |status: &ClusterStatus| {
        status.epoch > before.epoch && status.is_whole() && status.primary.as_ref() != Some(&hidden)
    };
    lab.wait("another primary", RECOVERY, another).unwrap();
    alone.goes_on_without_loss(workload).await;
}

/// Regression: no application could write until an operator requested a switchover.
///
/// Scenario: No router can connect to the primary, but all reach its replicas. It hands over automatically.
#[tokio::test(flavor = "multi_thread")]
async fn a_primary_that_no_router_reaches_hands_over() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    // Its proxy admits replicas, but none of the existing routers.
    let hidden = lab.status().unwrap().ack_set.swap_remove(0);
    let path = lab.dir().join(format!("conf/{hidden}.yaml"));
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("\ndoor:\n", "\ndoor:\n  routers: [another]\n")).unwrap();
    nemesis::kill_agent(lab, &hidden).unwrap();
    let shut_out = format!("cannot connect to {hidden}");
    lab.await_output(&["status", "--verbose"], &shut_out, RECOVERY).unwrap();
    lab.wait_healthy(RECOVERY).unwrap();
    // Without the router's report, the supervisors have no evidence against the node.
    nemesis::freeze_router(lab, "r1").unwrap();
    let switchover = ["switchover", "--to", &hidden];
    until("a switchover", || Ok(lab.run(&switchover)?.status.success())).unwrap();
    nemesis::thaw_router(lab, "r1").unwrap();

    let handover = format!("no router can connect to {hidden}");
    lab.await_output(&["events"], &handover, RECOVERY).unwrap();
    let another = |status: &ClusterStatus| status.is_whole() && status.primary.as_ref() != Some(&hidden);
    lab.wait("another primary", RECOVERY, another).unwrap();
    alone.goes_on_without_loss(alone.load().await).await;
}

/// The read must not wait until the replica resumes.
///
/// Scenario: A replica freezes with its agent while it executes a read. Another server answers.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_at_a_frozen_replica_is_answered_elsewhere() {
    read_at_frozen_replica(nemesis::freeze, &[]).await;
    // Without a quorum, no route table removes the frozen replica.
    read_at_frozen_replica(nemesis::freeze, &["s1", "s2"]).await;
}

/// A refusal from the agent is no evidence that its server is alive.
///
/// Scenario: A replica's server freezes without its agent while it executes a read. Another server answers.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_at_a_frozen_server_whose_agent_runs_is_answered_elsewhere() {
    read_at_frozen_replica(nemesis::freeze_server, &[]).await;
}

async fn read_at_frozen_replica(freeze: fn(&Lab, &str) -> anyhow::Result<()>, frozen_supervisors: &[&str]) {
    let alone = Alone::up(&[]);
    let mut conn = Conn::new(alone.options()).await.unwrap();
    let mut replicas = Vec::new();
    for node in alone.lab.status().unwrap().ack_set {
        replicas.push((alone.bypass_proxy(&node).await, node));
    }
    let is_frozen = std::cell::Cell::new(false);
    let reading = async {
        while !is_frozen.get() {
            conn.query_drop("SELECT SLEEP(3)").await.unwrap();
        }
    };
    let freezing = async {
        let begun = "SELECT 1 FROM information_schema.processlist WHERE state = 'User sleep' AND time_ms < 1000";
        let busy = 'search: loop {
            for (direct, node) in &mut replicas {
                if direct.query_first::<u8, _>(begun).await.unwrap().is_some() {
                    break 'search node.clone();
                }
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        };
        for supervisor in frozen_supervisors {
            nemesis::freeze_supervisor(&alone.lab, supervisor).unwrap();
        }
        freeze(&alone.lab, &busy).unwrap();
        is_frozen.set(true);
    };
    let ended = tokio::time::timeout(RECOVERY, async { tokio::join!(reading, freezing) }).await;
    assert!(ended.is_ok(), "a read hangs; a replica is frozen: {}", is_frozen.get());
}

/// A client of `ro` must not wait for the greeting of a hung replica.
///
/// Scenario: There is no quorum, and a replica's server hangs. New clients of `ro` are served by another one.
#[test]
fn without_a_quorum_readers_avoid_a_replica_that_hangs() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let hung = lab.status().unwrap().ack_set.swap_remove(0);
    for supervisor in ["s2", "s3"] {
        nemesis::freeze_supervisor(lab, supervisor).unwrap();
    }
    lab.await_output(&["status", "--verbose"], "no failover is possible", RECOVERY)
        .unwrap();
    nemesis::freeze_server(lab, &hung).unwrap();
    lab.await_output(&["status", "--verbose"], "has not answered", RECOVERY)
        .unwrap();
    assert_eq!(lab.status().unwrap().leader(), None);
    let ro = lab.info().unwrap().routers.swap_remove(0).ro;
    let clients = [(); 4].map(|()| TcpStream::connect(&ro).unwrap());
    for mut client in &clients {
        let mut greeting = [0; 5];
        client.set_read_timeout(Some(RECOVERY)).unwrap();
        client.read_exact(&mut greeting).unwrap();
        assert_eq!(greeting[4], 10, "the protocol's version");
    }
}
