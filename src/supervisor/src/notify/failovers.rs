//! Notices completed failovers, by comparing each status with the one before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::rest::{HostedRole, NodeStateView, PhaseView, Service, StatusView};
use quorate_model::Moment;

/// A Redis master that is replaced within this time of a failure did not hand over as planned.
const FAILED_WITHIN: Duration = Duration::from_secs(10);

/// A completed failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failover {
    pub(super) at: Moment,
    /// The host of the server that failed.
    pub(super) host: Option<String>,
    pub(super) text: String,
}

#[derive(Debug, Default)]
pub(super) struct Failovers {
    /// The server that last took the writes, by service, cluster and slots.
    writers: BTreeMap<(Service, String, String), String>,
    /// When each Redis master was last seen to have failed.
    failed: BTreeMap<(String, String), Moment>,
}

impl Failovers {
    /// `unplanned` has the MariaDB clusters whose current epoch did not begin with a switchover.
    pub(super) fn observe(&mut self, status: &StatusView, unplanned: &BTreeSet<String>, now: Moment) -> Vec<Failover> {
        let hosts = || status.site.iter().flat_map(|site| &site.hosts);
        self.failed.retain(|_, at| now.since(*at) < FAILED_WITHIN);
        for server in hosts()
            .flat_map(|it| &it.servers)
            .filter(|it| it.service == Service::Redis)
        {
            let is_gone = matches!(server.state, NodeStateView::Down | NodeStateView::Silent);
            if !server.maintenance
                && (is_gone || (server.role, server.state) == (HostedRole::Master, NodeStateView::Stuck))
            {
                self.failed.insert((server.cluster.clone(), server.name.clone()), now);
            }
        }
        let mut found = Vec::new();
        for (key, writer) in writers(status) {
            let (service, cluster) = (key.0, key.1.clone());
            let Some(former) = self.writers.insert(key, writer.clone()).filter(|it| *it != writer) else {
                continue;
            };
            let is_failover = match service {
                Service::Sql => unplanned.contains(&cluster),
                _ => self.failed.contains_key(&(cluster.clone(), former.clone())),
            };
            let host = |name: &str| {
                let key = (service, cluster.as_str(), name);
                let host =
                    hosts().find(|host| (host.servers.iter()).any(|it| (it.service, &*it.cluster, &*it.name) == key));
                host.map(|it| it.name.clone())
            };
            let placed = |name: &str| host(name).map_or_else(|| name.to_owned(), |host| format!("{name} on {host}"));
            found.extend(is_failover.then(|| Failover {
                at: now,
                host: host(&former),
                text: format!(
                    "{service} {cluster} failed over from {} to {}",
                    placed(&former),
                    placed(&writer)
                ),
            }));
        }
        // Resharding changes the slots.
        self.writers.retain(|(service, cluster, slots), _| {
            let shards = status
                .redis
                .iter()
                .filter(|it| it.name == *cluster)
                .flat_map(|it| &it.shards);
            let mut shards = shards.peekable();
            *service == Service::Sql || shards.peek().is_none() || shards.any(|it| it.slots == *slots)
        });
        found
    }
}

/// The servers that take writes now.
fn writers(status: &StatusView) -> impl Iterator<Item = ((Service, String, String), String)> {
    let open = status.clusters.iter().filter(|it| it.phase == PhaseView::Open);
    let primaries = open.filter_map(|it| Some(((Service::Sql, it.name.clone(), String::new()), it.primary.clone()?)));
    let masters = status.redis.iter().flat_map(|cluster| {
        cluster.shards.iter().filter(|it| it.serves).filter_map(|shard| {
            let master = cluster
                .members
                .iter()
                .find(|it| Some(&it.address) == shard.master.as_ref())?;
            let key = (Service::Redis, cluster.name.clone(), shard.slots.clone());
            Some((key, master.name.clone()))
        })
    });
    primaries.chain(masters)
}
