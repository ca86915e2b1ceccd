//! From nothing to open, and through the loss of a primary.

use std::time::Duration;

use quorate_api::rest::{
    MemberRole, NodeRoleView, NodeStateView, PauseRequest, PhaseView, ReasonRequest, StatusView, SwitchoverRequest,
};
use quorate_api::tls::Role;
use quorate_model::mariadb::{Progress, RouteTable};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::TaskTracker;

use crate::fake_agents::{Agents, route};
use crate::group::{Group, TIMEOUT};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_primary_is_replaced_and_comes_back_as_a_replica() {
    let mut group = Group::new(3);
    group.start();
    let agents = Agents::start(&group);
    let status = group.until("epoch 1 open with both replicas", |status| {
        status.clusters[0].phase == PhaseView::Open && status.clusters[0].ack_set.len() == 2
    });
    let status = status.await;
    let old = status.clusters[0].primary.clone().unwrap();

    let killed = Instant::now();
    agents.kill(&old);
    let status = group.until_open(2).await;
    println!("open again after {:?}", killed.elapsed());
    let cluster = &status.clusters[0];
    assert_ne!(cluster.primary.as_ref(), Some(&old));
    group
        .until("the old primary follows", |status| {
            let nodes = &status.clusters[0].nodes;
            nodes.iter().any(|node| {
                node.id == old && node.role == NodeRoleView::Replica && node.state == NodeStateView::Healthy
            })
        })
        .await;

    let client = group.client("viewer");
    let epoch = client.epoch(2).await.unwrap();
    assert!(
        !epoch.evidence.is_empty() && epoch.previous_primary.as_ref() == Some(&old),
        "{epoch:?}"
    );
    let kinds: Vec<String> = client
        .events(None, None)
        .await
        .unwrap()
        .events
        .into_iter()
        .map(|event| event.kind)
        .collect();
    for kind in ["policy_changed", "node_registered", "begin", "elect", "open"] {
        assert!(kinds.iter().any(|it| it == kind), "{kind} in {kinds:?}");
    }
    assert!(*agents.leases.lock().unwrap() > 0);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_switchover_hands_over_and_a_pause_stops_it() {
    let mut group = Group::new(1);
    group.start();
    let agents = Agents::start(&group);
    let tasks = TaskTracker::new();
    let (tables, mut seen) = watch::channel(None);
    group
        .until("both replicas", |status| status.clusters[0].ack_set.len() == 2)
        .await;
    let routing = tasks.spawn(route(
        group.issue(Role::Router, "r1"),
        group.links()[0].clone(),
        "r1".to_owned(),
        tables,
    ));
    group
        .until("the router is admitted", |status| status.clusters[0].routers.len() == 1)
        .await;

    group.until_open(1).await;
    let client = group.client("operator");
    let switchover_to = |to: &str, dry_run| SwitchoverRequest {
        to: Some(to.to_owned()),
        why: "test".to_owned(),
        dry_run,
        ..SwitchoverRequest::default()
    };
    let follows = |status: &StatusView| {
        let mut nodes = status.clusters[0].nodes.iter();
        nodes.all(|node| node.state == NodeStateView::Healthy)
    };
    group.until("all replicas follow", follows).await;
    let primary = client.status().await.unwrap().clusters[0].primary.clone().unwrap();
    let to = if primary == "m2" { "m3" } else { "m2" };
    let preview = client.switchover(&switchover_to(to, true)).await.unwrap();
    assert!(!preview.committed && preview.plan.unwrap().to == to);
    let begun = client.switchover(&switchover_to(to, false)).await.unwrap();
    assert!(begun.committed && begun.epoch == 2, "{begun:?}");
    let status = group.until_open(2).await;
    assert_eq!(status.clusters[0].primary.as_deref(), Some(to));
    let names =
        |table: &RouteTable| table.epoch.0 == 2 && table.writable.as_ref().is_some_and(|it| it.node == to.into());
    seen.wait_for(|table| table.as_ref().is_some_and(names)).await.unwrap();
    group
        .until("the new primary serves", |_| {
            matches!(agents.progress(to), Progress::Serving { .. })
        })
        .await;

    let why = ReasonRequest {
        cluster: None,
        why: "maintenance".to_owned(),
        dry_run: false,
    };
    let pause = PauseRequest {
        dry_run: false,
        cluster: None,
        why: why.why.clone(),
        for_ms: None,
    };
    client.pause(&pause).await.unwrap();
    let error = client.switchover(&switchover_to(&primary, false)).await.unwrap_err();
    assert!(error.to_string().contains("paused by operator: maintenance"), "{error}");
    // During a pause, a failure causes no failover.
    agents.kill(to);
    sleep(Duration::from_millis(500)).await;
    assert_eq!(client.status().await.unwrap().clusters[0].epoch, 2);
    client.resume(&why).await.unwrap();
    group.until_open(3).await;
    routing.abort();
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_continues_where_the_last_one_stopped() {
    let mut group = Group::new(3);
    group.start();
    let agents = Agents::start(&group);
    let status = group
        .until("both replicas", |status| status.clusters[0].ack_set.len() == 2)
        .await;
    let primary = status.clusters[0].primary.clone().unwrap();
    agents.kill(&primary);
    group.stop_one(&status.answered_by).await;
    // Perhaps under the old primary itself, if it was revoked in time: it holds as much as the others.
    group.until_open(2).await;
    group.stop().await;
}

/// A named pipe without a reader stands in for the disk: opening it never returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_supervisor_whose_disk_hangs_is_reported() {
    /// Lets the write return, also after a panic: the runtime would wait for it.
    struct Pipe(std::path::PathBuf);
    impl Drop for Pipe {
        fn drop(&mut self) {
            let _reader = std::fs::File::options().read(true).write(true).open(&self.0);
            let _ = std::fs::remove_file(&self.0);
        }
    }
    let mut group = Group::new(3);
    group.start();
    group.until("a leader", |_| true).await;
    let (made, pipe) = (
        group.dir.path().join("pipe"),
        Pipe(group.configs["s1"].data_dir.join("probe")),
    );
    assert!(
        std::process::Command::new("mkfifo")
            .arg(&made)
            .status()
            .unwrap()
            .success()
    );
    std::fs::rename(&made, &pipe.0).unwrap();
    let is_expected =
        |doctor: &quorate_api::rest::DoctorView| doctor.cluster.iter().any(|it| it.problem.ends_with("s1 hangs"));
    crate::certificates::until(&group, "the disk hangs", is_expected).await;
    group
        .until("an alarm while the others still decide", |status| {
            let cluster = &status.clusters[0];
            cluster.quorum && cluster.alarms.iter().any(|it| it.ends_with("s1 hangs"))
        })
        .await;
    drop(pipe);
    crate::certificates::until(&group, "it works again", |doctor| !is_expected(doctor)).await;
    group.stop().await;
}

/// If it kept leading, no failover would be possible, although the other two supervisors reach all agents.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_agent_reports_steps_down() {
    let mut group = Group::new(3);
    group.start();
    let leader = group.until("a leader", |_| true).await.answered_by;
    let others = group.configs.values().filter(|config| config.id != leader);
    let links: Vec<String> = others.map(|config| config.listen.link.to_string()).collect();
    let agents = Agents::linked_to(&group, &links);
    let cluster = group.until_open(1).await.clusters.swap_remove(0);
    agents.kill(cluster.primary.as_deref().unwrap());
    group.until_open(cluster.epoch + 1).await;
    group.stop().await;
}

/// With only Raft reachable, the leader cannot learn that a peer reaches the agents, so a crashed primary would stay
/// down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_no_link_reaches_steps_down() {
    let mut group = Group::new(3);
    let links: Vec<String> = group.links();
    let listen_at = |group: &mut Group, id: &str, host: u8| {
        let config = group.configs.get_mut(id).unwrap();
        config.listen.link.set_ip([127, 0, 0, host].into());
    };
    for id in ["s1", "s2", "s3"] {
        listen_at(&mut group, id, 2);
    }
    group.start();
    let client = group.client("viewer");
    let leader = timeout(TIMEOUT, async {
        loop {
            match client.raft().await.ok().and_then(|raft| raft.leader) {
                Some(leader) => break leader,
                None => sleep(Duration::from_millis(50)).await,
            }
        }
    });
    let follower = if leader.await.unwrap() == "s1" { "s2" } else { "s1" };
    group.stop_one(follower).await;
    listen_at(&mut group, follower, 1);
    group.start_one(follower);
    let _agents = Agents::linked_to(&group, &links);
    assert_eq!(group.until_open(1).await.answered_by, follower);
    group.stop().await;
}

/// It does not count towards the quorum, so the loss of one more supervisor would stop failovers. The doctor must
/// report it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_supervisor_that_only_its_links_reach_is_no_follower() {
    let mut group = Group::new(3);
    group.start();
    let _agents = Agents::start(&group);
    let role = |status: &StatusView| status.clusters[0].supervisors[0].role;
    let votes = |status: &StatusView| role(status).votes();
    group.until_open(1).await;
    group.until("s1 votes", votes).await;
    group.stop_one("s1").await;
    let config = group.configs.get_mut("s1").unwrap();
    config.listen.raft.set_ip([127, 0, 0, 2].into());
    group.start_one("s1");
    let is_reporting = |status: &StatusView| status.clusters[0].supervisors[0].silent_ms.is_some_and(|ms| ms < 1000);
    let is_unreachable = |status: &StatusView| role(status) == MemberRole::Unreachable && is_reporting(status);
    group.until("s1 reports, but is not a follower", is_unreachable).await;
    group.stop().await;
}

/// Its view is stale: it would answer a successful switchover with "there is no epoch".
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_supervisor_that_is_cut_off_does_not_answer_for_the_others() {
    let mut group = Group::new(3);
    group.start();
    let agents = Agents::start(&group);
    let whole = group.until("both replicas and all voters", |status| {
        let cluster = &status.clusters[0];
        cluster.ack_set.len() == 2
            && cluster
                .supervisors
                .iter()
                .filter(|it| it.role == MemberRole::Follower)
                .count()
                == 2
    });
    let before = whole.await.clusters.swap_remove(0);
    group.stop_one("s1").await;
    // The supervisor that clients contact first, placed where no leader can reach it.
    group
        .configs
        .get_mut("s1")
        .unwrap()
        .listen
        .raft
        .set_ip([127, 0, 0, 2].into());
    group.start_one("s1");
    agents.kill(before.primary.as_deref().unwrap());
    let epoch = group.until_open(before.epoch + 1).await.clusters[0].epoch;
    let (first, ca) = (
        &group.configs["s1"].peers[0].api,
        std::fs::read(&group.configs["s1"].tls.ca).unwrap(),
    );
    let alone = quorate_api::client::Client::new(vec![first.clone()], "viewer", &ca).unwrap();
    alone.epoch(epoch).await.unwrap_err();
    let client = group.client("viewer");
    client.epoch(epoch).await.unwrap();
    assert!(client.explain().await.unwrap().epoch >= epoch);
    group.stop().await;
}

/// Otherwise a router would never receive a new epoch, although it is linked to both other supervisors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_no_router_reaches_steps_down() {
    let mut group = Group::new(3);
    group.start();
    let _agents = Agents::start(&group);
    let leader = group.until_open(1).await.answered_by;
    let follower = group.configs.keys().position(|id| *id != leader).unwrap();
    let (tables, mut seen) = watch::channel(None);
    let (tls, link) = (group.issue(Role::Router, "r1"), group.links().swap_remove(follower));
    let has_table = async { seen.wait_for(Option::is_some).await.is_ok() };
    let first_table = tokio::select! {
        () = route(tls, link, "r1".to_owned(), tables) => false,
        () = sleep(Duration::from_secs(60)) => false,
        first_table = has_table => first_table,
    };
    assert!(first_table, "the router got no table");
    group.stop().await;
}
