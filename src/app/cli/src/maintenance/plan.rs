//! The decisions of a host's maintenance, from one status. No IO.

use std::collections::BTreeMap;

use quorate_api::rest::{
    HostState, HostView, HostedRole, HostedServer, NodeStateView, OperationReply, Outcome, PhaseView, RedisStatus,
    ServerView, Service, ServiceForecast, StatusView,
};

fn hosts(status: &StatusView) -> impl Iterator<Item = &HostView> {
    status.site.iter().flat_map(|site| &site.hosts)
}

fn describe(it: &ServiceForecast) -> String {
    let name = format!("{} {}", it.service, it.cluster);
    format!("{} would stop: {}", name.trim_end(), it.note)
}

const fn stops(it: &ServiceForecast) -> bool {
    matches!(it.outcome, Outcome::Stops | Outcome::SinglePoint)
}

/// Why the host must not be switched off now. Its own applications and backups may stop.
pub(super) fn obstacles(status: &StatusView, host: &HostView) -> Vec<String> {
    if host.state == HostState::Down {
        return Vec::new();
    }
    let needed = |it: &&ServiceForecast| match it.service {
        // One supervisor can only be restarted with a gap.
        Service::Supervision => it.outcome == Outcome::Stops,
        service => stops(it) && Service::FOR_CLIENTS.contains(&service),
    };
    let mut found = Vec::from_iter(host.forecast.iter().filter(needed).map(describe));
    let shares_cluster = |server: &HostedServer| {
        let mut own = host.servers.iter();
        own.any(|it| (it.service, &it.cluster) == (server.service, &server.cluster))
    };
    // The forecast has already left out what is switched off.
    let may_stop = |it: &HostedServer| it.maintenance && it.state == NodeStateView::Healthy && shares_cluster(it);
    let others = hosts(status).filter(|it| it.name != host.name && it.servers.iter().any(may_stop));
    found.extend(others.map(|it| format!("{} has servers in maintenance mode, which may be stopped too", it.name)));
    let is_unknown = |it: &&ServiceForecast| {
        it.outcome == Outcome::Unknown && host.servers.iter().any(|server| server.service == it.service)
    };
    let unknown = host.forecast.iter().filter(is_unknown);
    found.extend(unknown.map(|it| format!("{} may need this host to recover: {}", it.service, it.note)));
    found
}

/// The servers that must enter or leave maintenance mode with their host. Filers and gateways do not enter it: they have
/// no data, so Kubernetes moves them to another host, where the mode would stay on.
pub(super) fn servers_to_change(host: &HostView, on: bool) -> impl Iterator<Item = &HostedServer> {
    let changed = host.servers.iter().filter(move |it| it.maintenance != on);
    changed.filter(move |it| !(on && matches!(it.role, HostedRole::Filer | HostedRole::Gateway)))
}

/// How a request names a server. A Redis server is named by its node id, because a pod that restarts gets a new address.
pub(super) fn stable_name<'a>(status: &'a StatusView, server: &'a HostedServer) -> &'a str {
    let is_own = |it: &&RedisStatus| server.service == Service::Redis && it.name == server.cluster;
    let mut members = status.redis.iter().filter(is_own).flat_map(|it| &it.members);
    let id = members
        .find(|it| it.name == server.name)
        .and_then(|it| it.id.as_deref());
    id.unwrap_or(&server.name)
}

/// What would stop with the host of a node that enters maintenance mode.
pub(super) fn node_warnings(status: &StatusView, reply: &OperationReply, node: &str) -> Vec<String> {
    let members =
        (status.redis.iter().flat_map(|it| &it.members)).chain(status.seaweedfs.iter().flat_map(|it| &it.members));
    let name = members.into_iter().find(|it| it.is(node)).map_or(node, |it| &it.name);
    let is_cluster =
        |service: Service, cluster: &str| service.engine() == Some(reply.engine) && cluster == reply.cluster;
    let has_node =
        |host: &&HostView| (host.servers.iter()).any(|it| it.name == name && is_cluster(it.service, &it.cluster));
    let Some(host) = hosts(status).find(has_node).filter(|it| it.state != HostState::Down) else {
        return Vec::new();
    };
    let stopped = host
        .forecast
        .iter()
        .filter(|it| stops(it) && is_cluster(it.service, &it.cluster));
    stopped
        .map(|it| format!("without {}, {}", host.name, describe(it)))
        .collect()
}

/// What a running host still does that must move before it is switched off.
pub(super) fn remaining_work(status: &StatusView, host: &HostView) -> Option<String> {
    let has = |service: Service, cluster: &str, name: &str| {
        let mut servers = host.servers.iter();
        servers.any(|it| it.service == service && it.cluster == cluster && it.name == name)
    };
    for cluster in &status.clusters {
        let is_primary = |node: &String| has(Service::Sql, &cluster.name, node);
        let is_here = cluster.nodes.iter().any(|it| is_primary(&it.id));
        if is_here && (cluster.phase != PhaseView::Open || cluster.primary.as_ref().is_some_and(is_primary)) {
            return Some(format!("the primary of {}", cluster.name));
        }
    }
    for cluster in &status.redis {
        let member = |address: &String| cluster.members.iter().find(|it| it.address == *address);
        let is_here = |it: &ServerView| has(Service::Redis, &cluster.name, &it.name);
        let mut shards = cluster.shards.iter();
        if shards.any(|it| !it.serves || it.master.as_ref().and_then(member).is_some_and(is_here)) {
            return Some(format!("the masters of {}", cluster.name));
        }
    }
    // The new primary and masters need their replicas before the old ones stop.
    let is_pending = |it: &&ServiceForecast| it.outcome != Outcome::Continues && it.service.engine().is_some();
    let pending = host.forecast.iter().find(is_pending);
    pending.map(|it| format!("{} {}: {}", it.service, it.cluster, it.note))
}

/// A supervisor on another host that can lead, if this host has the leader.
pub(super) fn next_leader<'a>(status: &'a StatusView, host: &HostView) -> Option<&'a str> {
    host.servers.iter().find(|it| it.role == HostedRole::Leader)?;
    let others = hosts(status).filter(|it| it.name != host.name && it.state != HostState::Maintenance);
    let mut servers = others.flat_map(|it| &it.servers);
    let follower = servers.find(|it| it.role == HostedRole::Follower && it.state == NodeStateView::Healthy);
    follower.map(|it| it.name.as_str())
}

/// What still keeps a host that has left maintenance from giving the site its redundancy.
pub(super) fn missing_redundancy(status: &StatusView, host: &HostView) -> Option<String> {
    let is_back =
        |it: &HostedServer| it.role == HostedRole::Router || (it.state == NodeStateView::Healthy && !it.maintenance);
    if let Some(server) = host.servers.iter().find(|it| !is_back(it)) {
        return Some(format!("{} {} on {}", server.role, server.name, host.name));
    }
    if host.state == HostState::Down {
        return Some(host.name.clone());
    }
    if let Some(cluster) = status.seaweedfs.iter().find(|it| it.vitals.lag != Some(0)) {
        return Some(format!("all copies of the volumes of {}", cluster.name));
    }
    let running = hosts(status).filter(|it| it.state != HostState::Down);
    let mut forecasts = running.flat_map(|host| host.forecast.iter().map(move |it| (host, it)));
    let (host, it) = forecasts.find(|(_, it)| matches!(it.outcome, Outcome::Stops | Outcome::Unknown))?;
    Some(format!("redundancy of {} without {}", it.service, host.name))
}

/// A switchover that spreads the Redis masters more evenly: the cluster, the master and its replica.
pub(super) fn next_switchover(status: &StatusView) -> Option<(&str, &ServerView, &ServerView)> {
    status.redis.iter().find_map(|cluster| {
        let member = |address: &String| cluster.members.iter().find(|it| it.address == *address);
        let mut masters: BTreeMap<&str, usize> = BTreeMap::new();
        let mut moves = Vec::new();
        for shard in &cluster.shards {
            let master = shard.master.as_ref().and_then(member)?;
            *masters.entry(&master.host).or_default() += 1;
            let replicas = shard.replicas.iter().filter_map(member);
            let eligible = replicas.filter(|it| it.state == NodeStateView::Healthy && !it.maintenance);
            moves.extend(eligible.map(|replica| (master, replica)));
        }
        let load = |it: &ServerView| masters.get(it.host.as_str()).copied().unwrap_or_default();
        let is_relief = |(master, replica): &&(&ServerView, &ServerView)| load(master) >= load(replica) + 2;
        // Otherwise a host with room takes a master from a second one, which can then relieve the fullest.
        let makes_room = |(master, replica): &&(&ServerView, &ServerView)| {
            let can_relieve =
                |(full, next): &(&ServerView, &ServerView)| next.host == master.host && load(full) > load(master);
            load(master) > load(replica) && moves.iter().any(can_relieve)
        };
        let (master, replica) = moves.iter().find(is_relief).or_else(|| moves.iter().find(makes_room))?;
        Some((cluster.name.as_str(), *master, *replica))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn servers_that_can_move_to_another_host_never_enter_maintenance() {
        let changed = |on: bool| {
            let servers = ["volume", "filer", "gateway"].map(|role| {
                json!({"service": "s3", "cluster": "c", "name": role, "role": role, "state": "healthy", "maintenance": !on})
            });
            let host = json!({"name": "n1", "state": "healthy", "servers": servers, "forecast": []});
            let host = serde_json::from_value(host).unwrap();
            Vec::from_iter(servers_to_change(&host, on).map(|it| it.name.clone()))
        };
        assert_eq!(changed(true), ["volume"]);
        assert_eq!(changed(false), ["volume", "filer", "gateway"]);
    }

    #[test]
    fn a_redis_server_is_named_by_its_id_and_not_by_its_address() {
        let cluster = |name: &str, id: &str| {
            let member = json!({
                "name": "10.0.0.8:6379", "id": id, "address": "10.0.0.8:6379", "host": "n1", "role": "replica",
                "state": "down", "detail": "", "maintenance": true,
            });
            json!({
                "name": name, "served": 16384, "shards": [], "members": [member], "troubles": [], "automatic": true,
                "repairs": [], "at_unix_ms": 0,
            })
        };
        let redis = [cluster("cache", "aaaa"), cluster("queues", "bbbb")];
        let status = json!({"answered_by": "s1", "from_leader": true, "clusters": [], "redis": redis});
        let status: StatusView = serde_json::from_value(status).unwrap();
        let name = |service: &str, cluster: &str, name: &str| {
            let server = json!({
                "service": service, "cluster": cluster, "name": name, "role": "replica", "state": "down", "maintenance": true,
            });
            stable_name(&status, &serde_json::from_value(server).unwrap()).to_owned()
        };
        assert_eq!(name("redis", "cache", "10.0.0.8:6379"), "aaaa");
        assert_eq!(name("redis", "queues", "10.0.0.8:6379"), "bbbb");
        assert_eq!(name("sql", "cache", "db1"), "db1");
    }
}
