//! The host that the demo kills, and the roles that its servers have at that moment.

use anyhow::Context as _;
use quorate_api::rest::{ServerRole, ServerView, StatusView};
use quorate_output::Problem;

use super::mariadb;
use crate::inventory::Inventory;

/// The host of the MariaDB primary.
#[derive(Debug)]
pub(super) struct Victim {
    pub(super) host: String,
    pub(super) primary: String,
    pub(super) redis: Vec<Server>,
    pub(super) seaweedfs: Vec<Server>,
}

/// A server's role and id.
pub(super) type Server = (ServerRole, String);

impl Victim {
    pub(super) fn choose(inventory: &Inventory, status: &StatusView) -> anyhow::Result<Self> {
        let primary = mariadb::primary(status)?;
        let node = inventory.processes().find(|it| it.id == primary);
        let host = node.and_then(|it| it.host).context("the primary has no host")?;
        let id_on_host = |name: &str| {
            let mut servers = inventory.servers();
            let server = servers.find(|it| it.id == name || it.address == name)?;
            (server.host.as_deref() == Some(host)).then(|| server.id.clone())
        };
        // An earlier release paired the Redis servers at random.
        let mut shards = status.redis.iter().flat_map(|cluster| &cluster.shards);
        if shards.any(|it| {
            it.master
                .iter()
                .chain(&it.replicas)
                .all(|server| id_on_host(server).is_some())
        }) {
            let what =
                format!("all reachable servers of a Redis shard are on {host}, so the lab cannot survive its loss");
            return Err(Problem::usage(what, "run the demo in a new folder").into());
        }
        let servers = |members: Vec<&ServerView>| {
            let mut servers = Vec::from_iter(members.iter().filter_map(|it| Some((it.role, id_on_host(&it.name)?))));
            servers.sort();
            servers
        };
        Ok(Self {
            host: host.to_owned(),
            primary,
            redis: servers(status.redis.iter().flat_map(|it| &it.members).collect()),
            seaweedfs: servers(status.seaweedfs.iter().flat_map(|it| &it.members).collect()),
        })
    }
}

/// The id of the first server with this role, or else of the first server.
pub(super) fn name(servers: &[Server], role: ServerRole) -> String {
    let server = servers.iter().find(|(own, _)| *own == role).or_else(|| servers.first());
    server.map(|(_, id)| id.clone()).unwrap_or_default()
}

/// For example `master c1, replica c6`.
pub(super) fn describe(servers: &[Server]) -> String {
    let described = servers.iter().map(|(role, id)| match role {
        ServerRole::Master => format!("master {id}"),
        ServerRole::Replica => format!("replica {id}"),
        ServerRole::Volume => format!("volume {id}"),
        ServerRole::Filer => format!("filer {id}"),
        ServerRole::Gateway => format!("gateway {id}"),
    });
    Vec::from_iter(described).join(", ")
}
