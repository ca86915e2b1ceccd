//! The replicated state of a tier, and the dispatch of each committed command to its cluster.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::backup::Backup;
use crate::cluster::{Engine, Note, Origin, RECORD_FORMAT, Record, RecordChange, Records, Shared};
use crate::mariadb::{EventLogEntry, State};
use crate::redis::{Map, MapUpdate, Redis};
use crate::seaweedfs::Seaweedfs;
use crate::{Change, ClusterId, Command, Epoch, OperationId, Refusal, Reply, UnixMillis};

/// The first [log format](crate::FORMAT) with [`Change::RedisMapped`], which stores a Redis cluster's topology (its
/// *map*).
const FORMAT_OF_MAPS: u32 = 2;

/// The replicated state. Changed only by [`Tier::apply`] and [`Tier::record_new_leader`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// Log index of the last command, whatever its cluster.
    pub index: u64,
    /// The MariaDB clusters. Each is shared until it changes.
    pub clusters: BTreeMap<ClusterId, ClusterState>,
    /// Tombstones of removed MariaDB clusters. Their ids are never reused.
    pub removed: BTreeMap<ClusterId, Removed>,
    /// The node maps of Redis clusters, by cluster name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub redis: BTreeMap<ClusterId, SharedMap>,
    /// The committed [format](crate::FORMAT) from 3 on; 0 before. Older builds refuse a snapshot with this field or the following ones.
    #[serde(default, skip_serializing_if = "is_default")]
    pub format: u32,
    /// The records of Redis clusters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub redis_records: Records<Redis>,
    /// The records of SeaweedFS clusters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seaweedfs_records: Records<Seaweedfs>,
    /// The backup record, under [`backup::NAME`](crate::backup::NAME).
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub backup_records: Records<Backup>,
    /// The latest events that belong to no cluster's event log, oldest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub events: Shared<VecDeque<EventLogEntry>>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A map that is shared until it changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SharedMap(#[serde(with = "shared")] Arc<Map>);

/// The state of one cluster, by its engine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClusterState {
    /// A MariaDB primary and its replicas.
    Mariadb(#[serde(with = "shared")] Arc<State>),
}

impl ClusterState {
    /// The current epoch.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        match self {
            Self::Mariadb(state) => state.epoch,
        }
    }

    fn apply(&mut self, index: u64, command: &Command) -> Reply {
        match self {
            Self::Mariadb(state) => Arc::make_mut(state).apply(index, command),
        }
    }

    fn record_new_leader(&mut self, index: u64) {
        match self {
            Self::Mariadb(state) => Arc::make_mut(state).index = index,
        }
    }

    /// Creates a cluster's initial state if `change` is a declaration.
    fn begin(change: &Change, format: u32) -> Option<Self> {
        match change {
            Change::PolicyChanged { .. } => Some(Self::Mariadb(Arc::new(State {
                format,
                ..State::default()
            }))),
            _ => None,
        }
    }
}

/// The tombstone of a removed cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// Its last epoch.
    pub epoch: Epoch,
    /// The command that removed it.
    pub key: OperationId,
    /// That command's log index.
    pub index: u64,
    /// The operator who removed it.
    pub by: String,
    /// The operator's reason.
    pub why: String,
    /// When it was removed.
    pub at: UnixMillis,
}

impl Tier {
    /// Applies a committed command to its cluster. Only a declaration creates a cluster.
    pub fn apply(&mut self, index: u64, command: &Command) -> Reply {
        self.index = index;
        if let Some(first) = self.events.back().filter(|event| event.key == command.key) {
            return Reply::Repeated { index: first.index };
        }
        let origin = |why| Origin {
            index,
            key: &command.key,
            at: command.at,
            by: &command.by,
            why,
        };
        let (name, has_records) = (&command.cluster, self.format >= RECORD_FORMAT);
        match &command.change {
            Change::RedisMapped { update } => self.update_map(index, name, update),
            Change::FormatRaised { format } if *format >= RECORD_FORMAT => {
                self.raise_format(&origin(None), command, *format)
            }
            Change::Redis { .. } | Change::Seaweedfs { .. } | Change::Backup { .. } if !has_records => {
                let why = format!("records need log format {RECORD_FORMAT}; upgrade all supervisors");
                refused(Refusal::WrongPhase { why })
            }
            Change::Redis { change, why } => {
                if matches!(**change, RecordChange::Removed) {
                    self.redis.remove(name);
                }
                change_record(
                    &mut self.redis_records,
                    &mut self.events,
                    name,
                    &origin(why.as_deref()),
                    change,
                )
            }
            Change::Seaweedfs { change, why } => change_record(
                &mut self.seaweedfs_records,
                &mut self.events,
                name,
                &origin(why.as_deref()),
                change,
            ),
            Change::Backup { change, why } => change_record(
                &mut self.backup_records,
                &mut self.events,
                name,
                &origin(why.as_deref()),
                change,
            ),
            Change::Noted { what, why } if has_records && self.clusters.is_empty() => {
                origin(Some(why.as_str())).log(&mut self.events, Note::new("noted", what));
                Reply::Applied { index }
            }
            _ => self.apply_to_mariadb(index, command),
        }
    }

    /// Whether no command has ever taken effect.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.format == 0 && self.clusters.is_empty() && self.removed.is_empty()
    }

    fn raise_format(&mut self, origin: &Origin<'_>, command: &Command, format: u32) -> Reply {
        if self.format >= format {
            return refused(Refusal::NoChange);
        }
        if self.clusters.is_empty() && !self.is_empty() {
            let what = format!("all supervisors write format {format} now; a rollback is no longer possible");
            origin.log(&mut self.events, Note::new("format_raised", what));
        }
        self.format = format;
        for cluster in self.clusters.values_mut() {
            cluster.apply(origin.index, command);
        }
        Reply::Applied { index: origin.index }
    }

    fn apply_to_mariadb(&mut self, index: u64, command: &Command) -> Reply {
        let id = &self.cluster_of(command);
        if let Some(removed) = self.removed.get(id) {
            return if removed.key == command.key {
                Reply::Repeated { index: removed.index }
            } else {
                refused(Refusal::Removed { cluster: id.clone() })
            };
        }
        match (self.clusters.get_mut(id), &command.change) {
            (Some(cluster), Change::Removed { why }) => {
                let removed = Removed {
                    epoch: cluster.epoch(),
                    key: command.key.clone(),
                    index,
                    by: command.by.clone(),
                    why: why.clone(),
                    at: command.at,
                };
                self.clusters.remove(id);
                self.removed.insert(id.clone(), removed);
                Reply::Applied { index }
            }
            (Some(cluster), _) => cluster.apply(index, command),
            (None, change) => {
                let Some(mut cluster) = ClusterState::begin(change, self.format) else {
                    return refused(Refusal::UnknownCluster { cluster: id.clone() });
                };
                let reply = cluster.apply(index, command);
                if matches!(reply, Reply::Applied { .. }) {
                    self.clusters.insert(id.clone(), cluster);
                }
                reply
            }
        }
    }

    fn update_map(&mut self, index: u64, name: &ClusterId, update: &MapUpdate) -> Reply {
        let SharedMap(map) = self.redis.entry(name.clone()).or_default();
        let applied = Arc::make_mut(map).apply(index, update);
        applied.map_or_else(refused, |()| Reply::Applied { index })
    }

    /// The map of a Redis Cluster, empty before its first update. None until every supervisor understands maps.
    #[must_use]
    pub fn redis_map(&self, name: &ClusterId) -> Option<Arc<Map>> {
        let mut states = self.clusters.keys().filter_map(|id| self.mariadb(id));
        let is_supported = self.format >= FORMAT_OF_MAPS || states.any(|state| state.format >= FORMAT_OF_MAPS);
        let committed = self.redis.get(name).map(|SharedMap(map)| map.clone());
        committed.or_else(|| is_supported.then(Arc::default))
    }

    /// Converts the single-cluster state that early releases stored.
    #[must_use]
    pub fn from_single_cluster(state: State) -> Self {
        let (id, index) = (state.spec.as_ref().map(|spec| spec.cluster.clone()), state.index);
        let state = Arc::new(state);
        let clusters = id.into_iter().map(|id| (id, ClusterState::Mariadb(state.clone())));
        Self {
            index,
            clusters: clusters.collect(),
            ..Self::default()
        }
    }

    /// The command's cluster. Commands from single-cluster releases name none, and go to the declared or only cluster.
    fn cluster_of(&self, command: &Command) -> ClusterId {
        let named = Some(&command.cluster).filter(|id| !id.as_str().is_empty());
        let declared = match &command.change {
            Change::PolicyChanged { spec } => Some(&spec.cluster),
            _ => None,
        };
        let only = self.clusters.keys().next();
        named.or(declared).or(only).cloned().unwrap_or_default()
    }

    /// Records a new leader's first committed entry. Its orders then carry a higher index than its predecessor's, so
    /// agents reject a delayed order even if nothing else was committed in between (I3 and I16 in docs/protocol.md).
    pub fn record_new_leader(&mut self, index: u64) {
        self.index = index;
        self.clusters
            .values_mut()
            .for_each(|cluster| cluster.record_new_leader(index));
    }

    /// The state of a MariaDB cluster.
    #[must_use]
    pub fn mariadb(&self, cluster: &ClusterId) -> Option<&Arc<State>> {
        match self.clusters.get(cluster)? {
            ClusterState::Mariadb(state) => Some(state),
        }
    }
}

fn change_record<E: Engine>(
    records: &mut Records<E>,
    tier_events: &mut Shared<VecDeque<EventLogEntry>>,
    name: &ClusterId,
    origin: &Origin<'_>,
    change: &RecordChange<E>,
) -> Reply {
    match change {
        RecordChange::Removed => {
            records.remove(name);
            origin.log(
                tier_events,
                Note::new("removed", format!("{} removed", E::KIND.subject(name.as_str()))),
            );
            Reply::Applied { index: origin.index }
        }
        RecordChange::Declared { spec } => {
            let record = records
                .entry(name.clone())
                .or_insert_with(|| Shared::new(Record::new(spec.clone())));
            record.apply(origin, change)
        }
        _ => match records.get_mut(name) {
            Some(record) => record.apply(origin, change),
            None => refused(Refusal::UnknownCluster { cluster: name.clone() }),
        },
    }
}

const fn refused(why: Refusal) -> Reply {
    Reply::Refused { why }
}

mod shared {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<T: Serialize, S: Serializer>(value: &Arc<T>, to: S) -> Result<S::Ok, S::Error> {
        T::serialize(value, to)
    }

    pub(super) fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Arc<T>, D::Error> {
        T::deserialize(from).map(Arc::new)
    }
}

#[cfg(test)]
#[path = "clusters_test.rs"]
mod tests;
