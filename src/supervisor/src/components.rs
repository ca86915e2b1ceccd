//! The build and host of each component, as it reported them when it linked. They are kept in memory, and never
//! committed.
//!
//! A build is known while the link is up. A host is also remembered afterwards, so that a dead component can be located.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_api::link::{Hello, Peer};
use quorate_api::rest::{
    BackupStatus, PendingRestart, RedisStatus, RotationView, RouterStatus, StatusView, SupervisorStatus,
};
use quorate_api::{BuildInfo, HostName, ProcessInfo, restart};
use quorate_model::redis::NodeId;

/// A longer version or commit is not kept: there may be thousands of peers.
const FIELD_MAX_BYTES: usize = 64;
/// How many routers without a link are remembered, and how many other components.
const DEPARTED_MAX: usize = 1024;

/// A process that links to the supervisors. An agent's `id` is its node name. `cluster` is the id of a MariaDB cluster or
/// of the tier, or the name of a Redis or SeaweedFS cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Component {
    Supervisor { id: String },
    MariadbAgent { cluster: String, id: String },
    RedisAgent { cluster: String, id: String },
    SeaweedfsAgent { cluster: String, id: String },
    Router { cluster: String, id: String },
    BackupWorker { id: String },
}

/// This supervisor and its peers.
#[derive(Debug)]
pub(crate) struct Components {
    me: Component,
    own: ProcessInfo,
    peers: Mutex<Peers>,
}

#[derive(Debug, Default)]
struct Peers {
    linked: BTreeMap<Component, Entry>,
    /// Oldest first.
    departed_servers: VecDeque<(Component, Entry)>,
    /// A separate queue, because routers come and go with their applications and must not displace a dead server.
    departed_routers: VecDeque<(Component, Entry)>,
}

/// The facts from a peer's latest connection.
#[derive(Debug)]
struct Entry {
    connection: u64,
    build: Option<BuildInfo>,
    host: Option<HostName>,
    /// The node id of a Redis agent's server.
    redis_node: Option<NodeId>,
    restart: Option<restart::Report>,
}

/// Marks a peer as departed when its connection ends.
#[derive(Debug)]
pub(crate) struct Registration {
    components: Arc<Components>,
    component: Component,
    connection: u64,
}

impl Component {
    pub(crate) fn id(&self) -> &str {
        match self {
            Self::Supervisor { id }
            | Self::MariadbAgent { id, .. }
            | Self::RedisAgent { id, .. }
            | Self::SeaweedfsAgent { id, .. }
            | Self::Router { id, .. }
            | Self::BackupWorker { id } => id,
        }
    }

    fn of(hello: &Hello) -> Self {
        let cluster = hello.cluster.to_string();
        match hello.peer.clone() {
            Peer::Supervisor { supervisor } => Self::Supervisor {
                id: supervisor.to_string(),
            },
            Peer::Agent { node } => Self::MariadbAgent {
                cluster,
                id: node.to_string(),
            },
            Peer::RedisAgent { node: id, .. } => Self::RedisAgent { cluster, id },
            Peer::SeaweedfsAgent { node: id, .. } => Self::SeaweedfsAgent { cluster, id },
            Peer::Backup { worker: id } => Self::BackupWorker { id },
            Peer::Router { router } => Self::Router {
                cluster,
                id: router.to_string(),
            },
        }
    }
}

impl Components {
    pub(crate) fn new(me: String, own: ProcessInfo) -> Arc<Self> {
        Arc::new(Self {
            me: Component::Supervisor { id: me },
            own,
            peers: Mutex::default(),
        })
    }

    /// This supervisor.
    pub(crate) const fn me(&self) -> &Component {
        &self.me
    }

    /// Records an accepted hello. It replaces that of the peer's previous connection even if it has no host, because
    /// the peer may have moved.
    pub(crate) fn register(self: &Arc<Self>, connection: u64, hello: &Hello) -> Registration {
        let component = Component::of(hello);
        let entry = Entry {
            connection,
            build: hello.build.clone().filter(|build| {
                let commit = build.commit.as_deref().unwrap_or_default();
                build.version.len().max(commit.len()) <= FIELD_MAX_BYTES
            }),
            host: hello.host.as_deref().and_then(|host| host.parse().ok()),
            redis_node: None,
            restart: None,
        };
        let mut peers = self.peers();
        peers.departed(&component).retain(|(other, _)| *other != component);
        peers.linked.insert(component.clone(), entry);
        Registration {
            components: self.clone(),
            component,
            connection,
        }
    }

    /// Records which server a linked Redis agent runs, because the status lists Redis servers by node id.
    pub(crate) fn set_redis_node(&self, cluster: &str, agent: &str, node: Option<NodeId>) {
        let (cluster, id) = (cluster.to_owned(), agent.to_owned());
        if let Some(entry) = self.peers().linked.get_mut(&Component::RedisAgent { cluster, id }) {
            entry.redis_node = node;
        }
    }

    /// Records whether the peer on this connection needs a restart.
    pub(crate) fn set_restart(&self, connection: u64, mut report: restart::Report) {
        report.unit.take_if(|unit| unit.len() > FIELD_MAX_BYTES);
        if let Some(entry) = self.peers().linked.values_mut().find(|it| it.connection == connection) {
            entry.restart = Some(report);
        }
    }

    /// This supervisor and its linked peers, as far as they need a restart.
    pub(crate) fn pending_restarts(&self) -> Vec<PendingRestart> {
        let (peers, own) = (self.peers(), self.own.restart.report());
        let linked = peers.linked.iter();
        let linked = linked.filter_map(|(component, it)| Some((component, &it.host, it.restart.as_ref()?)));
        let all = linked.chain([(&self.me, &self.own.host, &own)]);
        let pending = all.filter(|(.., report)| report.pending);
        let mut pending = Vec::from_iter(pending.map(|(component, host, report)| PendingRestart {
            host: host.as_ref().map(HostName::to_string),
            unit: report.unit.clone(),
            name: component.id().to_owned(),
        }));
        pending.sort();
        pending
    }

    /// The rotations that this supervisor has, each with the linked peers that are behind.
    pub(crate) fn rotations(&self) -> Vec<RotationView> {
        let peers = self.peers();
        let rotations = self.own.restart.report().rotations.into_iter().map(|rotation| {
            let outdated = peers.linked.iter().filter(|(component, entry)| {
                let installed = entry.restart.as_ref().map_or(&[][..], |it| &it.rotations);
                match component {
                    Component::Router { .. } => rotation.is_awaiting_router(installed),
                    Component::Supervisor { .. } => !installed.contains(&rotation),
                    _ => false,
                }
            });
            let outdated = outdated.map(|(component, _)| component.id().to_owned()).collect();
            RotationView { rotation, outdated }
        });
        rotations.collect()
    }

    /// The routers that have passed a Redis script without keys to one master unchecked.
    pub(crate) fn routers_with_unguarded_scripts(&self) -> Vec<String> {
        let peers = self.peers();
        let linked = peers.linked.iter();
        let found = linked.filter(|(_, it)| it.restart.as_ref().is_some_and(|it| it.unguarded_scripts));
        found.map(|(component, _)| component.id().to_owned()).collect()
    }

    /// The machine that a component runs on, or last ran on.
    pub(crate) fn host(&self, component: &Component) -> Option<HostName> {
        if *component == self.me {
            return self.own.host.clone();
        }
        let mut peers = self.peers();
        if let Some(entry) = peers.linked.get(component) {
            return entry.host.clone();
        }
        let (_, entry) = peers.departed(component).iter().find(|(other, _)| other == component)?;
        entry.host.clone()
    }

    fn build(&self, component: &Component) -> Option<BuildInfo> {
        if *component == self.me {
            return Some(self.own.build.clone());
        }
        self.peers().linked.get(component)?.build.clone()
    }

    /// Fills in the builds and hosts. SeaweedFS servers already have their host, from the cluster's record.
    pub(crate) fn annotate(&self, status: &mut StatusView, tier_id: &str) {
        for it in &mut status.clusters {
            self.annotate_supervisors(&mut it.supervisors);
            self.annotate_routers(&mut it.routers, &it.cluster);
            for node in &mut it.nodes {
                let (cluster, id) = (it.cluster.clone(), node.id.clone());
                (node.build, node.host) = self.describe(&Component::MariadbAgent { cluster, id });
            }
        }
        if let Some(overview) = &mut status.overview {
            self.annotate_supervisors(&mut overview.supervisors);
        }
        self.annotate_routers(&mut status.routers, tier_id);
        status.redis.iter_mut().for_each(|it| self.annotate_redis(it));
        status.backup.iter_mut().for_each(|it| self.annotate_backup(it));
    }

    pub(crate) fn annotate_backup(&self, status: &mut BackupStatus) {
        let worker = status.worker.clone().map(|id| Component::BackupWorker { id });
        status.host = worker.and_then(|worker| self.describe(&worker).1);
    }

    /// A host that an agent was given replaces the one that was derived from its server's announcement or address.
    pub(crate) fn annotate_redis(&self, status: &mut RedisStatus) {
        let peers = self.peers();
        let departed = peers
            .departed_servers
            .iter()
            .map(|(component, entry)| (component, entry));
        // The last entry for a node wins, so a linked agent overrides a departed one.
        let hosts: BTreeMap<&str, &HostName> = departed
            .chain(&peers.linked)
            .filter(|(it, _)| matches!(it, Component::RedisAgent { cluster, .. } if *cluster == status.name))
            .filter_map(|(_, entry)| Some((entry.redis_node.as_ref()?.as_str(), entry.host.as_ref()?)))
            .collect();
        for member in &mut status.members {
            if let Some(host) = member.id.as_deref().and_then(|id| hosts.get(id)) {
                member.host = host.to_string();
            }
        }
    }

    fn annotate_supervisors(&self, supervisors: &mut [SupervisorStatus]) {
        for it in supervisors {
            (it.build, it.host) = self.describe(&Component::Supervisor { id: it.id.clone() });
        }
    }

    fn annotate_routers(&self, routers: &mut [RouterStatus], cluster: &str) {
        for it in routers {
            let (cluster, id) = (cluster.to_owned(), it.id.clone());
            (it.build, it.host) = self.describe(&Component::Router { cluster, id });
        }
    }

    fn describe(&self, component: &Component) -> (Option<BuildInfo>, Option<String>) {
        (self.build(component), self.host(component).map(|host| host.to_string()))
    }

    fn peers(&self) -> MutexGuard<'_, Peers> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Peers {
    /// The queue for this kind of component.
    const fn departed(&mut self, component: &Component) -> &mut VecDeque<(Component, Entry)> {
        if matches!(component, Component::Router { .. }) {
            &mut self.departed_routers
        } else {
            &mut self.departed_servers
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut peers = self.components.peers();
        let is_latest = |entry: &Entry| entry.connection == self.connection;
        if peers.linked.get(&self.component).is_some_and(is_latest)
            && let Some(entry) = peers.linked.remove(&self.component)
            && entry.host.is_some()
        {
            let departed = peers.departed(&self.component);
            if departed.len() == DEPARTED_MAX {
                departed.pop_front();
            }
            departed.push_back((self.component.clone(), entry));
        }
    }
}

#[cfg(test)]
#[path = "components_test.rs"]
mod tests;
