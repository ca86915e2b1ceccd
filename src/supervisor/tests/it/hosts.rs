//! The hosts of the components in the status.

use quorate_api::rest::StatusView;
use quorate_api::tls::Role;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::fake_agents::{Agents, route};
use crate::group::Group;

/// The id, host and link state of each supervisor, node and router. A build is shown only while the link is up.
fn components(status: &StatusView) -> Vec<(&str, Option<&str>, bool)> {
    let cluster = &status.clusters[0];
    let supervisors = status.supervisors().iter().map(|it| (&it.id, &it.host, &it.build));
    let nodes = cluster.nodes.iter().map(|it| (&it.id, &it.host, &it.build));
    let routers = cluster.routers.iter().map(|it| (&it.id, &it.host, &it.build));
    let all = supervisors.chain(nodes).chain(routers);
    all.map(|(id, host, build)| (id.as_str(), host.as_deref(), build.is_some()))
        .collect()
}

async fn assert_hosts_when_linked(group: &Group, count: usize) -> StatusView {
    let has_links =
        |status: &StatusView| components(status).iter().filter(|(.., is_linked)| *is_linked).count() == count;
    let status = group.until("the links", has_links).await;
    let components = components(&status);
    assert_eq!(components.len(), 7, "{components:?}");
    for (id, host, _) in components {
        assert_eq!(host, Some(format!("host-of-{id}").as_str()));
    }
    status
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_reach_the_status_and_outlive_their_components() {
    let mut group = Group::new(3);
    group.start();
    let agents = Agents::start(&group);
    group.until_open(1).await;
    let (tls, mut router) = (group.issue(Role::Router, "r1"), JoinSet::new());
    for link in group.links() {
        router.spawn(route(tls.clone(), link, "r1".to_owned(), watch::Sender::new(None)));
    }
    let leader = assert_hosts_when_linked(&group, 7).await.answered_by;

    drop((agents, router));
    group.stop_one(if leader == "s1" { "s2" } else { "s1" }).await;
    assert_hosts_when_linked(&group, 2).await;
    group.stop().await;
}
