//! Doors that cannot be reached, or do not answer.

use std::fs;

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_chaos::lab::ClusterStatus;
use quorate_chaos::nemesis;
use quorate_model::RouterReport;

use super::{Alone, RECOVERY};

/// It looked healthy, was elected, and stayed elected for good while no replica could acknowledge.
///
/// Scenario: The declared address of a replica's door is wrong. The doctor says so, and if it is elected all the same, another node takes over.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_unreachable_door_is_reported_and_does_not_stay_elected() {
    let alone = Alone::up(&[]);
    let lab = &alone.lab;
    let hidden = lab.status().unwrap().ack_set.swap_remove(0);
    for id in ["s1", "s2", "s3"] {
        let path = lab.dir().join(format!("conf/{id}.yaml"));
        let text = fs::read_to_string(&path).unwrap();
        let config: quorate_supervisor::Config = serde_saphyr::from_str(&text).unwrap();
        let door = &config.clusters.values().next().unwrap().nodes[&hidden].door;
        fs::write(&path, text.replace(door, "127.0.0.1:9")).unwrap();
        nemesis::kill_supervisor(lab, id).unwrap();
    }
    lab.must_say(
        &["status"],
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
    assert!(refused.contains("cannot reach the door"), "{refused}");

    // Without the router's word nothing speaks against it.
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

/// It waited for as long as the replica was frozen.
///
/// Scenario: A replica freezes with its agent just before a read is sent to it. Another server answers.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_at_a_frozen_replica_is_answered_elsewhere() {
    read_at_frozen_replica(&[]).await;
    // Then no table says that it is gone.
    read_at_frozen_replica(&["s1", "s2"]).await;
}

async fn read_at_frozen_replica(frozen_supervisors: &[&str]) {
    let alone = Alone::up(&[]);
    let mut conn = Conn::new(alone.options()).await.unwrap();
    let reading = async {
        let replica = loop {
            conn.query_drop("SELECT 1").await.unwrap();
            let route: Vec<(String, String)> = conn.query("EXPLAIN ROUTE SELECT 1").await.unwrap();
            let (_, target) = route.iter().find(|(item, _)| item == "target").unwrap();
            if let Some(replica) = target.strip_prefix("replica ") {
                break replica.split([',', ' ']).next().unwrap().to_owned();
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        };
        for supervisor in frozen_supervisors {
            nemesis::freeze_supervisor(&alone.lab, supervisor).unwrap();
        }
        nemesis::freeze(&alone.lab, &replica).unwrap();
        // The router may choose the other replica for some of them.
        for _ in 0..20 {
            conn.query_drop("SELECT 1").await.unwrap();
        }
    };
    assert!(tokio::time::timeout(RECOVERY, reading).await.is_ok(), "a read hangs");
}
