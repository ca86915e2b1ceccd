//! Everything that one group of supervisors has agreed on: a state for each cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::redis::{Map, MapUpdate};
use crate::{Change, ClusterId, Command, Epoch, OperationId, Refusal, Reply, State, UnixMillis};

/// The first [format](crate::FORMAT) with [`Change::RedisMapped`].
const FORMAT_OF_MAPS: u32 = 2;

/// The replicated state. Changed only by [`Tier::apply`] and [`Tier::lead`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// Log index of the last command, whatever its cluster.
    pub index: u64,
    /// The clusters. Each is shared until it changes.
    pub clusters: BTreeMap<ClusterId, ClusterState>,
    /// What was removed; none of these ids is ever used again.
    pub removed: BTreeMap<ClusterId, Removed>,
    /// The maps of Redis Clusters, by their names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub redis: BTreeMap<ClusterId, SharedMap>,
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
    /// The smallest engine.
    #[cfg(feature = "next")]
    Tally(crate::tally::State),
}

impl ClusterState {
    /// The epoch that was begun last.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        match self {
            Self::Mariadb(state) => state.epoch,
            #[cfg(feature = "next")]
            Self::Tally(state) => state.epoch(),
        }
    }

    fn apply(&mut self, index: u64, command: &Command) -> Reply {
        match self {
            Self::Mariadb(state) => Arc::make_mut(state).apply(index, command),
            #[cfg(feature = "next")]
            Self::Tally(state) => state.apply(index, command),
        }
    }

    fn lead(&mut self, index: u64) {
        match self {
            Self::Mariadb(state) => Arc::make_mut(state).index = index,
            #[cfg(feature = "next")]
            Self::Tally(state) => state.index = index,
        }
    }

    /// What the first command of a new cluster makes, if it can begin one.
    fn begin(change: &Change) -> Option<Self> {
        match change {
            Change::PolicyChanged { .. } => Some(Self::Mariadb(Arc::default())),
            #[cfg(feature = "next")]
            Change::Tally { .. } => Some(Self::Tally(crate::tally::State::default())),
            _ => None,
        }
    }
}

/// What is left of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Removed {
    /// Its last epoch.
    pub epoch: Epoch,
    /// The command that removed it.
    pub key: OperationId,
    /// That command's log index.
    pub index: u64,
    /// Who asked.
    pub by: String,
    /// Why.
    pub why: String,
    /// When.
    pub at: UnixMillis,
}

impl Tier {
    /// Applies a committed command to its cluster. Only a declaration begins a new one.
    pub fn apply(&mut self, index: u64, command: &Command) -> Reply {
        self.index = index;
        if let Change::RedisMapped { update } = &command.change {
            return self.update_map(index, &command.cluster, update);
        }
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
                let Some(mut cluster) = ClusterState::begin(change) else {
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
        let is_understood = states.any(|state| state.format >= FORMAT_OF_MAPS);
        let committed = self.redis.get(name).map(|SharedMap(map)| map.clone());
        committed.or_else(|| is_understood.then(Arc::default))
    }

    /// The state of a supervisor from before there were several clusters.
    #[must_use]
    pub fn of_one(state: State) -> Self {
        let (id, index) = (state.spec.as_ref().map(|spec| spec.cluster.clone()), state.index);
        let state = Arc::new(state);
        let clusters = id.into_iter().map(|id| (id, ClusterState::Mariadb(state.clone())));
        Self {
            index,
            clusters: clusters.collect(),
            ..Self::default()
        }
    }

    fn cluster_of(&self, command: &Command) -> ClusterId {
        let named = Some(&command.cluster).filter(|id| !id.as_str().is_empty());
        let declared = match &command.change {
            Change::PolicyChanged { spec } => Some(&spec.cluster),
            _ => None,
        };
        let only = self.clusters.keys().next();
        named.or(declared).or(only).cloned().unwrap_or_default()
    }

    /// A new leader has committed its first entry. From here on its orders carry a higher index than its predecessor's, so that a late one
    /// of those bounces even when nothing else was committed in between (invariants I3, I16).
    pub fn lead(&mut self, index: u64) {
        self.index = index;
        self.clusters.values_mut().for_each(|cluster| cluster.lead(index));
    }

    /// The state of a MariaDB cluster.
    #[must_use]
    pub fn mariadb(&self, cluster: &ClusterId) -> Option<&Arc<State>> {
        match self.clusters.get(cluster)? {
            ClusterState::Mariadb(state) => Some(state),
            #[cfg(feature = "next")]
            ClusterState::Tally(_) => None,
        }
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
mod tests {
    use super::*;
    use crate::{ClusterSpec, Policy};

    fn command(cluster: &str, key: &str, change: Change) -> Command {
        Command {
            key: key.into(),
            cluster: cluster.into(),
            at: UnixMillis(1),
            by: "test".to_owned(),
            change,
        }
    }

    fn declare(tier: &mut Tier, index: u64, cluster: &str) -> Reply {
        let spec = ClusterSpec {
            cluster: cluster.into(),
            name: cluster.to_owned(),
            nodes: BTreeMap::new(),
            policy: Policy::default(),
        };
        let change = Change::PolicyChanged { spec };
        tier.apply(index, &command(cluster, &format!("declare-{index}"), change))
    }

    fn note() -> Change {
        Change::Noted {
            what: "something".to_owned(),
            why: "a test".to_owned(),
        }
    }

    #[test]
    fn a_command_changes_its_own_cluster_only() {
        let mut tier = Tier::default();
        declare(&mut tier, 1, "main");
        declare(&mut tier, 2, "billing");
        let before = tier.mariadb(&"main".into()).unwrap().clone();
        assert_eq!(
            tier.apply(3, &command("billing", "k", note())),
            Reply::Applied { index: 3 }
        );
        assert!(Arc::ptr_eq(&before, tier.mariadb(&"main".into()).unwrap()));
        assert!(matches!(
            tier.apply(4, &command("other", "l", note())),
            Reply::Refused {
                why: Refusal::UnknownCluster { .. }
            }
        ));
        tier.lead(5);
        assert_eq!(tier.mariadb(&"main".into()).unwrap().index, 5);
    }

    /// An older supervisor stands still at an entry or a field that it does not know.
    #[test]
    fn maps_are_written_only_once_their_format_is_agreed() {
        let (mut tier, name) = (Tier::default(), ClusterId::from("cache"));
        declare(&mut tier, 1, "main");
        tier.apply(2, &command("main", "k", Change::FormatRaised { format: 1 }));
        assert_eq!(tier.redis_map(&name), None);
        assert_eq!(serde_json::to_value(&tier).unwrap().get("redis"), None);

        tier.apply(3, &command("main", "l", Change::FormatRaised { format: 2 }));
        let update = MapUpdate {
            after: tier.redis_map(&name).unwrap().index,
            members: Some(BTreeMap::new()),
            incidents: Vec::new(),
        };
        let reply = tier.apply(4, &command("cache", "m", Change::RedisMapped { update }));
        assert_eq!(reply, Reply::Applied { index: 4 });
        let restored: Tier = serde_json::from_value(serde_json::to_value(&tier).unwrap()).unwrap();
        assert_eq!(restored.redis_map(&name).unwrap().generation, 1);
    }

    /// A supervisor was upgraded: its log and snapshot are from before there were several clusters.
    #[test]
    fn what_one_cluster_has_agreed_on_is_taken_over() {
        let mut tier = Tier::default();
        declare(&mut tier, 1, "main");
        let declared = tier.mariadb(&"main".into()).unwrap().clone();
        let mut nameless = command("", "k", note());
        assert_eq!(tier.apply(2, &nameless), Reply::Applied { index: 2 });
        let mut taken_over = Tier::of_one((*declared).clone());
        assert_eq!(taken_over.apply(3, &nameless), Reply::Applied { index: 3 });
        nameless.change = Change::PolicyChanged {
            spec: declared.spec.clone().unwrap(),
        };
        nameless.key = "l".into();
        assert_eq!(Tier::default().apply(1, &nameless), Reply::Applied { index: 1 });
    }

    /// A log of a former version is read from its beginning.
    #[test]
    fn routers_that_came_one_by_one_are_known() {
        let mut tier = Tier::default();
        declare(&mut tier, 1, "main");
        for (index, (kind, router)) in [
            ("router_admitted", "r1"),
            ("router_admitted", "r2"),
            ("router_removed", "r1"),
        ]
        .into_iter()
        .enumerate()
        {
            let change = serde_json::from_value(serde_json::json!({"type": kind, "router": router})).unwrap();
            let index = u64::try_from(index).unwrap() + 2;
            let reply = tier.apply(index, &command("main", &format!("k{index}"), change));
            assert_eq!(reply, Reply::Applied { index });
        }
        assert_eq!(tier.mariadb(&"main".into()).unwrap().routers, ["r2".into()].into());
    }

    /// Its replicas may still hold acknowledged writes of a later epoch than a new beginning would know.
    #[test]
    fn a_removed_cluster_is_never_formed_anew() {
        let mut tier = Tier::default();
        declare(&mut tier, 1, "main");
        let remove = command("main", "r", Change::Removed { why: "sold".to_owned() });
        assert_eq!(tier.apply(2, &remove), Reply::Applied { index: 2 });
        assert_eq!(tier.apply(3, &remove), Reply::Repeated { index: 2 });
        assert!(matches!(
            declare(&mut tier, 4, "main"),
            Reply::Refused {
                why: Refusal::Removed { .. }
            }
        ));
        assert!(tier.clusters.is_empty());
    }
}
