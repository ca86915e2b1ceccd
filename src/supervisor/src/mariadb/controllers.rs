//! One independent controller per MariaDB cluster, so that no cluster waits for another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use quorate_api::link::{FromSupervisor, LinkError, encode};
use quorate_model::mariadb::{ClusterSpec, RouteTable, State, Timestamped, VoterView};
use quorate_model::{ClusterId, Moment, NodeId, SupervisorId, Tier};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::engines::Engines;
use crate::group::SILENT_AFTER;
use crate::mariadb::machine::{Machine, Settings};
use crate::runner::Voter as _;
use crate::tier::TierMachine;

/// The cluster list that the links and the API use.
pub(crate) type Directory = BTreeMap<ClusterId, DirectoryEntry>;

/// A route table as it is published: encoded once, however many routers follow.
#[derive(Debug, Clone)]
pub(crate) struct EncodedRouteTable {
    /// The table.
    pub(crate) table: RouteTable,
    /// The frame that carries it.
    pub(crate) frame: Bytes,
}

impl EncodedRouteTable {
    /// Encodes the table for sending.
    pub(crate) fn new(table: RouteTable) -> Result<Self, LinkError> {
        let frame = encode(&FromSupervisor::Routes(table.clone()))?.into();
        Ok(Self { table, frame })
    }
}

/// One cluster in the directory.
#[derive(Debug, Clone)]
pub(crate) struct DirectoryEntry {
    /// Its display name.
    pub(crate) name: String,
    /// Declared nodes.
    pub(crate) nodes: BTreeSet<String>,
    /// `host:port` of each committed node's proxy port.
    pub(crate) proxies: BTreeMap<NodeId, String>,
    /// Routers, if they are declared.
    pub(crate) routers: Option<BTreeSet<String>>,
    /// Its current route table.
    pub(crate) routes: watch::Receiver<Option<EncodedRouteTable>>,
}

/// One cluster's state machine and published route table.
#[derive(Debug)]
pub(crate) struct ClusterController {
    /// The state machine.
    pub(crate) machine: Machine,
    /// The channel that publishes route tables.
    pub(crate) routes: watch::Sender<Option<EncodedRouteTable>>,
    routers: Option<BTreeSet<String>>,
}

/// The controllers of all clusters, whether configured here or only committed in Raft.
#[derive(Debug)]
pub(crate) struct ClusterControllers {
    all: BTreeMap<ClusterId, ClusterController>,
    tier: TierMachine,
    directory: Arc<ArcSwap<Directory>>,
    /// Clusters that have no controller here but are in another supervisor's file, with the supervisor that last
    /// reported each.
    undeclared: BTreeMap<ClusterId, Timestamped<SupervisorId>>,
    /// Clusters of this supervisor's file that an operator has removed.
    removed: Vec<ClusterId>,
    engines: Arc<Engines>,
}

/// A MariaDB cluster in this supervisor's file.
#[derive(Debug)]
pub(crate) struct Declared {
    pub(crate) spec: ClusterSpec,
    /// A hash of the declaration. None if the file does not have the cluster, and `spec` is the committed one.
    pub(crate) digest: Option<String>,
    /// The routers that may link, if they are listed.
    pub(crate) routers: Option<BTreeSet<String>>,
}

impl ClusterControllers {
    /// Creates controllers for the declared MariaDB clusters.
    pub(crate) fn new(tier: TierMachine, declared: Vec<Declared>, engines: Arc<Engines>, now: Moment) -> Self {
        let controllers = declared.into_iter().map(|declared| {
            (
                declared.spec.cluster.clone(),
                ClusterController::new(&tier, declared, now),
            )
        });
        let controllers = Self {
            all: controllers.collect(),
            tier,
            directory: Arc::default(),
            undeclared: BTreeMap::new(),
            removed: Vec::new(),
            engines,
        };
        controllers.rebuild_directory(&Tier::default());
        controllers
    }

    /// The directory, kept up to date.
    pub(crate) fn directory(&self) -> Arc<ArcSwap<Directory>> {
        self.directory.clone()
    }

    /// The Redis and SeaweedFS clusters.
    pub(crate) const fn engines(&self) -> &Arc<Engines> {
        &self.engines
    }

    /// The state machine for decisions that belong to no cluster.
    pub(crate) const fn tier(&self) -> &TierMachine {
        &self.tier
    }

    pub(crate) const fn tier_mut(&mut self) -> &mut TierMachine {
        &mut self.tier
    }

    pub(crate) fn has_mariadb(&self) -> bool {
        !self.all.is_empty()
    }

    /// Creates and removes controllers to match the committed tier, and returns the clusters whose state has changed.
    pub(crate) fn sync_with_tier(&mut self, tier: &Tier, now: Moment) -> Vec<(ClusterId, Arc<State>)> {
        let before = self.all.len();
        self.all.retain(|id, controller| {
            let removed = tier.removed.contains_key(id);
            if removed && controller.machine.settings().spec_digest.is_some() {
                self.removed.push(id.clone());
                warn!(cluster = %id, "removed by an operator; take it out of `clusters`, or give a new one an id of its own");
            }
            !removed
        });
        let mut directory_changed = self.all.len() != before;
        let mut changed = Vec::new();
        for id in tier.clusters.keys() {
            let Some(state) = tier.mariadb(id) else { continue };
            let Some(spec) = &state.spec else { continue };
            let controller = self.all.entry(id.clone()).or_insert_with(|| {
                info!(cluster = %id, "agreed, though this supervisor's file does not declare it");
                let declared = Declared {
                    spec: spec.clone(),
                    digest: None,
                    routers: None,
                };
                ClusterController::new(&self.tier, declared, now)
            });
            if !Arc::ptr_eq(controller.machine.state(), state) {
                directory_changed |= controller.machine.state().spec != state.spec;
                changed.push((id.clone(), state.clone()));
            }
        }
        if directory_changed {
            self.rebuild_directory(tier);
        }
        changed
    }

    /// One cluster's controller.
    pub(crate) fn get(&self, cluster: &ClusterId) -> Option<&ClusterController> {
        self.all.get(cluster)
    }

    /// One cluster's controller.
    pub(crate) fn get_mut(&mut self, cluster: &ClusterId) -> Option<&mut ClusterController> {
        self.all.get_mut(cluster)
    }

    /// Records another supervisor's periodic report on a cluster (`VoterView`) if that cluster is unknown here.
    pub(crate) fn record_peer_view(&mut self, view: &VoterView, now: Moment) {
        if !self.all.contains_key(&view.cluster) {
            self.undeclared.retain(|_, seen| now.since(seen.at) < SILENT_AFTER);
            self.undeclared.insert(
                view.cluster.clone(),
                Timestamped {
                    at: now,
                    value: view.voter.clone(),
                },
            );
        }
    }

    /// Clusters that are only in other supervisors' files, each with one of those supervisors.
    pub(crate) fn undeclared(&self, now: Moment) -> impl Iterator<Item = (&ClusterId, &SupervisorId)> {
        let recent = self
            .undeclared
            .iter()
            .filter(move |(_, seen)| now.since(seen.at) < SILENT_AFTER);
        recent.map(|(cluster, seen)| (cluster, &seen.value))
    }

    /// Clusters that were removed, and are still in this supervisor's file.
    pub(crate) fn removed(&self) -> impl Iterator<Item = &ClusterId> {
        self.removed.iter()
    }

    /// The clusters.
    pub(crate) fn ids(&self) -> Vec<ClusterId> {
        self.all.keys().cloned().collect()
    }

    /// The machines, in the order of their clusters' ids.
    pub(crate) fn machines(&mut self) -> impl Iterator<Item = &mut Machine> {
        self.all.values_mut().map(|controller| &mut controller.machine)
    }

    /// Rebuilds the directory. It reads `tier`, which is newer than the controllers' state.
    fn rebuild_directory(&self, tier: &Tier) {
        let entry = self.all.iter().map(|(id, controller)| {
            let committed = tier.mariadb(id).and_then(|state| state.spec.as_ref());
            let declared = &controller.machine.settings().spec;
            let spec = committed.unwrap_or(declared);
            // A new node may connect before its declaration is committed.
            let nodes = spec.nodes.keys().chain(declared.nodes.keys());
            let entry = DirectoryEntry {
                name: spec.name.clone(),
                nodes: nodes.map(ToString::to_string).collect(),
                proxies: spec
                    .nodes
                    .iter()
                    .map(|(id, node)| (id.clone(), node.door.clone()))
                    .collect(),
                routers: controller.routers.clone(),
                routes: controller.routes.subscribe(),
            };
            (id.clone(), entry)
        });
        self.directory.store(Arc::new(entry.collect()));
    }
}

impl ClusterController {
    fn new(tier: &TierMachine, Declared { spec, digest, routers }: Declared, now: Moment) -> Self {
        let group = &tier.authority().settings;
        let settings = Settings {
            me: group.me.clone(),
            spec,
            spec_digest: digest,
            supervisors: group.supervisors,
            nonce: group.nonce,
            authority: group.authority,
        };
        Self {
            machine: Machine::new(settings, now),
            routes: watch::channel(None).0,
            routers,
        }
    }
}
