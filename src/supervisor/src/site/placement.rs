//! Finds the host of each server, and the state of each host.
//!
//! A process that has not linked since this supervisor started has no host name. It is placed with the servers that
//! have the same address, or else under that address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_api::rest::{
    HostState, HostView, HostedRole, HostedServer, InferencePodState, MemberRole, NodeRoleView, NodeStateView,
    RouterStatus, ServerRole, ServerView, Service, StatusView,
};
use quorate_model::mariadb::RouterReport;

/// A server before it is assigned to a host.
struct Found<'a> {
    server: HostedServer,
    host: Option<&'a str>,
    /// Its address, without the port.
    address: &'a str,
    /// Whether it or its agent responds, which shows that the machine runs.
    responds: bool,
}

/// The hosts by name, without forecasts.
pub(crate) fn hosts(status: &StatusView) -> Vec<HostView> {
    let found = [supervisors, mariadb, redis_and_seaweedfs, others].map(|find| find(status));
    let found = Vec::from_iter(found.into_iter().flatten());
    let mut names: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for it in &found {
        names.entry(it.address).or_default().extend(it.host);
    }
    let mut hosts: BTreeMap<&str, Vec<Found<'_>>> = BTreeMap::new();
    for it in found {
        if let Some(host) = it.host.or_else(|| by_address(it.address, &names)) {
            hosts.entry(host).or_default().push(it);
        }
    }
    let views = hosts.into_iter().map(|(name, found)| HostView {
        name: name.to_owned(),
        state: state(&found),
        servers: found.into_iter().map(|it| it.server).collect(),
        forecast: Vec::new(),
    });
    views.collect()
}

/// A loopback address says nothing about the host.
fn by_address<'a>(address: &'a str, names: &BTreeMap<&str, BTreeSet<&'a str>>) -> Option<&'a str> {
    let ip = address.trim_matches(['[', ']']).parse::<IpAddr>();
    if address.is_empty() || address == "localhost" || ip.is_ok_and(|ip| ip.is_loopback()) {
        return None;
    }
    let names = names.get(address).filter(|names| names.len() == 1);
    names.and_then(|names| names.first().copied()).or(Some(address))
}

fn state(found: &[Found<'_>]) -> HostState {
    let servers = || found.iter().map(|it| &it.server);
    // Filers and gateways do not enter maintenance mode with their host.
    let has_data = |it: &&HostedServer| {
        it.service.engine().is_some() && !matches!(it.role, HostedRole::Filer | HostedRole::Gateway)
    };
    let mut data = servers().filter(has_data).peekable();
    // Routers come and go with their applications.
    let is_fine = |it: &HostedServer| it.state == NodeStateView::Healthy || it.role == HostedRole::Router;
    if !found.iter().any(|it| it.responds) {
        HostState::Down
    } else if data.peek().is_some() && data.all(|it| it.maintenance) {
        HostState::Maintenance
    } else if servers().all(is_fine) {
        HostState::Healthy
    } else {
        HostState::Degraded
    }
}

pub(super) fn without_port(address: &str) -> &str {
    let address = address.strip_prefix("https://").unwrap_or(address);
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn server(service: Service, cluster: &str, name: &str, role: HostedRole, state: NodeStateView) -> HostedServer {
    HostedServer {
        service,
        cluster: cluster.to_owned(),
        name: name.to_owned(),
        role,
        state,
        maintenance: false,
    }
}

const fn healthy_if(responds: bool) -> NodeStateView {
    if responds {
        NodeStateView::Healthy
    } else {
        NodeStateView::Silent
    }
}

fn supervisors(status: &StatusView) -> Vec<Found<'_>> {
    let all = status.supervisors().iter().map(|it| {
        let (role, state) = match it.role {
            MemberRole::Leader => (HostedRole::Leader, NodeStateView::Healthy),
            MemberRole::Follower if !it.rewound => (HostedRole::Follower, NodeStateView::Healthy),
            MemberRole::Follower | MemberRole::Learner => (HostedRole::Follower, NodeStateView::Joining),
            MemberRole::Absent | MemberRole::Unreachable => (HostedRole::Follower, NodeStateView::Silent),
        };
        Found {
            server: server(Service::Supervision, "", &it.id, role, state),
            host: it.host.as_deref(),
            address: without_port(&it.api),
            responds: state != NodeStateView::Silent || it.id == status.answered_by,
        }
    });
    all.collect()
}

fn mariadb(status: &StatusView) -> Vec<Found<'_>> {
    let nodes = (status.clusters.iter()).flat_map(|cluster| cluster.nodes.iter().map(move |node| (cluster, node)));
    let all = nodes.map(|(cluster, node)| {
        let role = match node.role {
            NodeRoleView::Primary => HostedRole::Primary,
            NodeRoleView::Replica | NodeRoleView::None => HostedRole::Replica,
        };
        Found {
            server: HostedServer {
                maintenance: node.maintenance.is_some(),
                ..server(Service::Sql, &cluster.name, &node.id, role, node.state)
            },
            host: node.host.as_deref(),
            address: without_port(&node.proxy_address),
            responds: !matches!(node.state, NodeStateView::Silent | NodeStateView::Unknown),
        }
    });
    all.collect()
}

fn redis_and_seaweedfs(status: &StatusView) -> Vec<Found<'_>> {
    let redis = status.redis.iter().map(|it| (Service::Redis, &it.name, &it.members));
    let seaweedfs = status.seaweedfs.iter().map(|it| (Service::S3, &it.name, &it.members));
    let all = (redis.chain(seaweedfs))
        .flat_map(|(service, cluster, members)| members.iter().map(move |it| member(service, cluster, it)));
    all.collect()
}

fn member<'a>(service: Service, cluster: &str, it: &'a ServerView) -> Found<'a> {
    let role = match it.role {
        ServerRole::Master => HostedRole::Master,
        ServerRole::Replica => HostedRole::Replica,
        ServerRole::Volume => HostedRole::Volume,
        ServerRole::Filer => HostedRole::Filer,
        ServerRole::Gateway => HostedRole::Gateway,
    };
    let address = without_port(&it.address);
    Found {
        server: HostedServer {
            maintenance: it.maintenance,
            ..server(service, cluster, &it.name, role, it.state)
        },
        host: Some(it.host.as_str()).filter(|host| !host.is_empty() && *host != address),
        address,
        responds: match it.state {
            NodeStateView::Healthy | NodeStateView::Joining | NodeStateView::Lagging => true,
            // A stuck Redis server answers with an error, and a stuck SeaweedFS server not at all.
            NodeStateView::Stuck => service == Service::Redis,
            _ => false,
        },
    }
}

/// Whether the router has reported in the last few seconds.
pub(crate) fn is_reporting(router: &RouterStatus) -> bool {
    (router.silent_ms).is_some_and(|ms| u128::from(ms) <= RouterReport::AGE_MAX.as_millis())
}

/// Triton servers, the backup worker and the routers.
fn others(status: &StatusView) -> Vec<Found<'_>> {
    let pods = status.inference.iter().flat_map(|it| &it.pods).map(|pod| {
        let (responds, pool) = (pod.state != InferencePodState::Down, pod.pool.as_deref());
        let (pool, state) = (pool.unwrap_or_default(), healthy_if(responds));
        Found {
            server: server(Service::Inference, pool, &pod.name, HostedRole::Triton, state),
            host: pod.host.as_deref(),
            address: without_port(&pod.address),
            responds: responds || pod.registry_up.is_some(),
        }
    });
    let worker = status.backup.iter().filter_map(|it| {
        let state = healthy_if(it.connected);
        Some(Found {
            server: server(Service::Backups, "", it.worker.as_ref()?, HostedRole::Backup, state),
            host: it.host.as_deref(),
            address: "",
            responds: it.connected,
        })
    });
    let routers = status.clusters.iter().flat_map(|it| &it.routers).chain(&status.routers);
    let routers = routers.map(|it| {
        let responds = is_reporting(it);
        Found {
            server: server(
                Service::Applications,
                "",
                &it.id,
                HostedRole::Router,
                healthy_if(responds),
            ),
            host: it.host.as_deref(),
            address: "",
            responds,
        }
    });
    pods.chain(worker).chain(routers).collect()
}
