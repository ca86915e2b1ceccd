//! Several clusters under the same supervisors.

use mysql_async::Opts;
use quorate_chaos::checkers::{lost_writes, stored_ids};
use quorate_chaos::lab::{ClusterStatus, Lab};
use quorate_chaos::nemesis;
use quorate_chaos::workloads::SetWorkload;

use super::{Alone, RECOVERY};

/// Of each cluster.
const WRITERS: u64 = 2;

/// One cluster of the lab, under load.
struct Loaded {
    lab: Lab,
    options: Opts,
    workload: SetWorkload,
    before: ClusterStatus,
}

impl Loaded {
    async fn new(alone: &Alone, name: &str) -> Self {
        let (lab, info) = (alone.lab.of_cluster(name), alone.lab.info().unwrap());
        let before = lab.wait_healthy(RECOVERY).unwrap();
        let mut routers = info.routers.iter();
        let router = routers.find(|router| router.cluster.as_deref() == Some(name)).unwrap();
        let options = SetWorkload::options(&info, &router.rw).unwrap();
        SetWorkload::prepare(&options).await.unwrap();
        let workload = SetWorkload::start(&options, WRITERS, 1);
        workload.wait_for(50, RECOVERY).await.unwrap();
        Self {
            lab,
            options,
            workload,
            before,
        }
    }

    async fn heals_and_loses_nothing(self) {
        let Self {
            lab, workload, before, ..
        } = self;
        let wanted = |status: &ClusterStatus| status.is_whole() && status.epoch > before.epoch;
        let after = lab.wait("another primary", RECOVERY, wanted).unwrap();
        assert_ne!(after.primary, before.primary);
        workload.wait_for(50, RECOVERY).await.unwrap();
        let history = workload.finish().await.unwrap();
        let loss = lost_writes(&history, &stored_ids(&self.options).await.unwrap());
        assert!(loss.acknowledged >= 100 && loss.lost.is_empty(), "{loss:?}");
    }
}

/// Scenario: Two clusters under the same supervisors lose their primaries at the same moment.
#[tokio::test(flavor = "multi_thread")]
async fn two_primaries_that_die_at_once_are_both_replaced_and_nothing_is_lost() {
    let alone = Alone::up(&["--cluster", "main", "--cluster", "billing"]);
    let main = Loaded::new(&alone, "main").await;
    let billing = Loaded::new(&alone, "billing").await;
    assert_ne!(main.before.primary, billing.before.primary);
    for cluster in [&main, &billing] {
        nemesis::kill_server(&alone.lab, cluster.before.primary.as_deref().unwrap()).unwrap();
    }
    main.heals_and_loses_nothing().await;
    billing.heals_and_loses_nothing().await;
    each_has_its_own_pause(&alone.lab);
}

fn each_has_its_own_pause(lab: &Lab) {
    let unclear = lab.run(&["pause"]).unwrap();
    let output = String::from_utf8_lossy(&unclear.stderr).into_owned();
    assert!(
        unclear.status.code() == Some(2) && output.contains("billing, main"),
        "{output}"
    );
    let (main, billing) = (lab.of_cluster("main"), lab.of_cluster("billing"));
    billing.must(&["pause"]).unwrap();
    assert!(main.must(&["switchover"]).is_ok());
    assert!(billing.must(&["switchover"]).is_err(), "it is paused");
    billing.must(&["resume"]).unwrap();
}

/// Scenario: An operator removes a cluster: first while its agents run, which is refused, then after they were stopped.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_removed_once_its_agents_are_stopped_and_the_other_goes_on() {
    let two = ["--cluster", "main", "--cluster", "billing", "--mariadb", "2"];
    let alone = Alone::up(&[&two[..], &["--restart-delay", "never"]].concat());
    let (main, remove) = (alone.lab.of_cluster("main"), ["cluster", "remove", "billing"]);
    let nodes: Vec<String> = alone
        .lab
        .of_cluster("billing")
        .status()
        .unwrap()
        .nodes
        .into_iter()
        .map(|it| it.id)
        .collect();
    let refused = alone.lab.must(&remove).unwrap_err().to_string();
    assert!(nodes.iter().all(|node| refused.contains(node)), "{refused}");
    for node in &nodes {
        alone.lab.must(&["lab", "kill", "--all", node]).unwrap();
    }
    alone
        .lab
        .await_output(&remove, "not supervised any more", RECOVERY)
        .unwrap();
    assert!(alone.lab.of_cluster("billing").must(&["status"]).is_err(), "it is gone");
    main.await_output(&["doctor"], "config.removed", RECOVERY).unwrap();
    main.wait_healthy(RECOVERY).unwrap();
    main.must(&["switchover"]).unwrap();
}
