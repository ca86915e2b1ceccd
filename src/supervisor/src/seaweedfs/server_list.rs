//! The servers of all roles for the status, including dead ones.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::rest::{NodeStateView, ServerRole, ServerView};
use quorate_model::seaweedfs::{KnownAgent, KnownServers};
use quorate_planner::seaweedfs::VolumeInventory;
use quorate_seaweedfs::{grpc_address, http_address};

use super::frontends::{FrontendHealth, ServerGroup};
use super::survey::ClusterView;

/// Lists all known servers. `view` is the latest survey, and none while no master answers. `health` has the masters,
/// filers and gateways.
pub(super) fn list(
    view: Option<&ClusterView>,
    known_servers: &KnownServers,
    health: &FrontendHealth,
    inventory: &VolumeInventory,
    drained: &BTreeSet<String>,
) -> Vec<ServerView> {
    let mut servers = Vec::new();
    for (master, responds) in health.masters.responds.iter().flatten() {
        let state = if *responds {
            NodeStateView::Healthy
        } else {
            NodeStateView::Down
        };
        let is_leader = view.is_some_and(|view| grpc_address(master).is_ok_and(|it| it == view.listed.leader));
        let detail = if is_leader { "leader" } else { "" }.to_owned();
        servers.push(ServerView {
            detail,
            ..server(known_servers, ServerRole::Master, http_address(master), state)
        });
    }
    let unlisted = if view.is_some_and(|view| !view.is_partial) {
        NodeStateView::Down
    } else {
        NodeStateView::Unknown
    };
    let mut volume_servers = inventory.servers_with_missing_copies();
    // A drained server that has stopped has left the cluster.
    let has_left = |it: &String| drained.contains(it) && view.is_some_and(|view| !view.listed.servers.contains_key(it));
    volume_servers.extend(known_servers.volume_servers.keys().filter(|it| !has_left(it)));
    for address in volume_servers {
        let mut entry = server(known_servers, ServerRole::Volume, address, unlisted);
        if let Some(view) = view
            && let Some(listed) = view.listed.servers.get(address)
        {
            let usable = view
                .usable
                .servers
                .get(address)
                .filter(|_| !view.outliers.contains(address));
            let draining = if view.restrictions.draining.contains(address) {
                ", draining"
            } else {
                ""
            };
            entry.state = usable.map_or(NodeStateView::Stuck, |_| NodeStateView::Healthy);
            entry.detail = format!(
                "{} volumes, {} free slots{draining}",
                listed.volumes.len(),
                usable.map_or(0, |it| it.free)
            );
            entry.requests = Some(listed.volumes.values().map(|copy| copy.counters.objects).sum());
        }
        servers.push(entry);
    }
    let groups = [
        (
            ServerRole::Filer,
            &health.filers,
            known_servers.filers.keys().cloned().collect(),
        ),
        (
            ServerRole::Gateway,
            &health.gateways,
            health.known_gateways(known_servers),
        ),
    ];
    for (role, group, known) in &groups {
        servers.extend(
            states(group, known, unlisted)
                .into_iter()
                .map(|(address, state)| server(known_servers, *role, address, state)),
        );
    }
    servers
}

fn states<'a>(
    group: &'a ServerGroup,
    known: &'a BTreeSet<String>,
    unlisted: NodeStateView,
) -> BTreeMap<&'a String, NodeStateView> {
    let unlisted = group.responds.as_ref().map_or(NodeStateView::Unknown, |_| unlisted);
    let mut states: BTreeMap<_, _> = known.iter().map(|address| (address, unlisted)).collect();
    for (address, responds) in group.responds.iter().flatten() {
        let silent = if known.contains(address) {
            NodeStateView::Stuck
        } else {
            NodeStateView::Unknown
        };
        states.insert(address, if *responds { NodeStateView::Healthy } else { silent });
    }
    states
}

fn server(known_servers: &KnownServers, role: ServerRole, address: &str, state: NodeStateView) -> ServerView {
    let agent = agent_of(known_servers, role, address);
    let host = agent
        .map(|(_, agent)| agent.host.as_str())
        .filter(|host| !host.is_empty());
    // Clients know a gateway by its HTTP address. The agent of an embedded one reports its filer's or volume server's instead.
    let is_separate =
        |it: &&str| !known_servers.filers.contains_key(*it) && !known_servers.volume_servers.contains_key(*it);
    let address = agent
        .map(|(_, agent)| agent.address.as_str())
        .filter(is_separate)
        .unwrap_or(address);
    ServerView {
        name: agent.map_or(address, |(name, _)| name).to_owned(),
        address: address.to_owned(),
        host: host.unwrap_or_else(|| host_and_port(address).0).to_owned(),
        role,
        state,
        detail: String::new(),
        maintenance: false,
        id: None,
        requests: None,
    }
}

fn agent_of<'a>(
    known_servers: &'a KnownServers,
    role: ServerRole,
    address: &str,
) -> Option<(&'a String, &'a KnownAgent)> {
    if role != ServerRole::Gateway {
        return known_servers.agents.iter().find(|(_, agent)| agent.address == address);
    }
    // Gateways register their gRPC port, and agents report the HTTP port: by default 10000 less, or else usually the next below.
    let (host, grpc) = host_and_port(address);
    let gateways = || known_servers.agents.iter().filter(|(_, agent)| agent.is_gateway);
    let distance = |(_, agent): &(&String, &KnownAgent)| grpc.wrapping_sub(host_and_port(&agent.address).1) % 10_000;
    let local = gateways().filter(|(_, agent)| host_and_port(&agent.address).0 == host);
    // A gateway may also register another address of its machine. Then only an unambiguous port identifies it.
    let mut by_port = gateways().filter(|agent| distance(agent) <= 1);
    local
        .min_by_key(distance)
        .or_else(|| by_port.next().filter(|_| by_port.next().is_none()))
}

fn host_and_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (host, port.parse().unwrap_or_default())
}

/// A server's key in the record's maintenance list: the address by which its agent knows it.
pub(super) fn maintenance_key<'a>(known_servers: &'a KnownServers, server: &'a ServerView) -> &'a str {
    known_servers
        .agents
        .get(&server.name)
        .map_or(&server.address, |agent| &agent.address)
}
