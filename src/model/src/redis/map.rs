//! The committed map of a Redis Cluster: its nodes as last observed, and recent incidents.
//!
//! The map is a record, not an authority: every repair is planned from a current poll of the nodes
//! (`docs/decisions/redis-failover.md`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NodeId, Role, SlotSet};
use crate::{Refusal, UnixMillis};

/// The number of incidents that are kept.
const INCIDENTS_MAX: usize = 50;
/// The number of addresses published to routers. One reachable node is enough to discover all others.
const PUBLISHED_MAX: usize = 32;

/// The committed topology and incidents of one Redis Cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Map {
    /// Log index of the last update.
    pub index: u64,
    /// Counts the changes of `members`.
    pub generation: u64,
    /// Every node, including those that are down.
    pub members: Members,
    /// Repairs and takeovers.
    pub incidents: Incidents,
}

/// The part of a [`Map`] that routers receive: a change counter and seed nodes. Routers query the nodes for slot
/// ownership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublishedMap {
    /// The [`Map::generation`].
    pub generation: u64,
    /// Up to 32 nodes, by `host:port`.
    pub nodes: BTreeMap<String, NodeId>,
}

/// The published map of each Redis Cluster, by its name in the supervisors' configuration.
pub type PublishedMaps = BTreeMap<String, PublishedMap>;

/// The nodes of a cluster.
pub type Members = BTreeMap<NodeId, Member>;

/// One node, as most nodes see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `host:port` for clients, if any node knows it.
    pub address: Option<String>,
    /// Its role, including the master of a replica.
    pub role: Role,
    /// Its config epoch; 0 if it has no slots.
    pub config_epoch: u64,
    /// The slots that it serves.
    pub slots: SlotSet,
}

/// A change of a [`Map`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MapUpdate {
    /// The [`Map::index`] that the update is based on, so that a late or repeated update changes nothing.
    #[serde(rename = "after")]
    pub base_index: u64,
    /// All nodes, if any has changed.
    pub members: Option<Members>,
    /// New incidents, the oldest first.
    pub incidents: Vec<Incident>,
}

/// A repair, or a takeover that the supervisors observed but did not perform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When it was performed or observed.
    pub at: UnixMillis,
    /// The description of the problem.
    pub problem: String,
    /// The steps that were executed.
    pub steps: Vec<String>,
    /// The error that stopped the remaining steps.
    pub failed: Option<String>,
}

/// The last fifty incidents, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incidents(VecDeque<Incident>);

impl Map {
    /// The part of the map that routers receive.
    #[must_use]
    pub fn published(&self) -> PublishedMap {
        let with_address = self
            .members
            .iter()
            .filter_map(|(id, member)| Some((member.address.clone()?, id.clone())));
        PublishedMap {
            generation: self.generation,
            nodes: with_address.take(PUBLISHED_MAX).collect(),
        }
    }

    /// The update that sets these members and appends these incidents; `None` if nothing would change. Without
    /// `members`, the current members are kept.
    #[must_use]
    pub fn update(&self, members: Option<Members>, incidents: Vec<Incident>) -> Option<MapUpdate> {
        let members = members.filter(|members| *members != self.members);
        (members.is_some() || !incidents.is_empty()).then_some(MapUpdate {
            base_index: self.index,
            members,
            incidents,
        })
    }

    /// Applies the update that was committed at `index`.
    ///
    /// # Errors
    /// The update is based on an earlier map.
    pub fn apply(&mut self, index: u64, update: &MapUpdate) -> Result<(), Refusal> {
        if update.base_index != self.index {
            let why = format!("the map was changed at index {} meanwhile", self.index);
            return Err(Refusal::WrongPhase { why });
        }
        self.index = index;
        if let Some(members) = &update.members {
            self.generation += 1;
            self.members.clone_from(members);
        }
        for incident in &update.incidents {
            self.incidents.push(incident.clone());
        }
        Ok(())
    }
}

/// The nodes that have slots.
#[must_use]
pub fn masters(members: &Members) -> BTreeSet<&NodeId> {
    let owners = members.iter().filter(|(_, member)| !member.slots.is_empty());
    owners.map(|(id, _)| id).collect()
}

/// The name of a node in messages and views: its address, or the start of its ID if it has none.
#[must_use]
pub fn name_of(members: &Members, node: &NodeId) -> String {
    let address = members.get(node).and_then(|member| member.address.clone());
    address.unwrap_or_else(|| node.to_string())
}

/// Identifies one takeover: each has a new configuration epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverId {
    /// The new master.
    pub master: NodeId,
    /// Its epoch.
    pub epoch: u64,
    /// One of the slots that it took.
    pub slot: u16,
}

impl TakeoverId {
    /// Whether `members` show this takeover, or a later state of its slot.
    #[must_use]
    pub fn is_in(&self, members: &Members) -> bool {
        let mut owners = members.iter().filter(|(_, member)| member.slots.contains(self.slot));
        owners.any(|(id, owner)| {
            owner.config_epoch > self.epoch || (*id == self.master && owner.config_epoch == self.epoch)
        })
    }
}

/// Earlier releases match this text, so it must not change.
impl fmt::Display for TakeoverId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} leads with epoch {}", self.master, self.epoch)
    }
}

/// Whether two supervisors without a replicated event log describe the same takeover. For display only.
#[must_use]
pub fn is_same_takeover(steps: &[String], others: &[String]) -> bool {
    steps
        .iter()
        .any(|step| crate::legacy::is_redis_promotion(step) && others.contains(step))
}

impl Incidents {
    /// Appends an incident. A repeat of the last incident replaces it, so that only the latest time is kept. An
    /// incident with the same time and problem as an earlier one is its completed form and replaces it too.
    pub fn push(&mut self, new: Incident) {
        let repeats =
            |last: &mut Incident| (&last.problem, &last.steps, &last.failed) == (&new.problem, &new.steps, &new.failed);
        self.0.pop_back_if(repeats);
        self.0.retain(|old| (old.at, &old.problem) != (new.at, &new.problem));
        if self.0.len() == INCIDENTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(new);
    }

    /// Iterates over the incidents, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &Incident> {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(master: &str) -> Members {
        let member = Member {
            address: None,
            role: Role::Master,
            config_epoch: 1,
            slots: "0-9".parse().unwrap(),
        };
        Members::from([(NodeId::new(master), member)])
    }

    fn incident(at: u64, problem: &str) -> Incident {
        Incident {
            at: UnixMillis(at),
            problem: problem.to_owned(),
            steps: Vec::new(),
            failed: None,
        }
    }

    #[test]
    fn only_other_members_make_a_new_generation() {
        let mut map = Map::default();
        map.apply(3, &map.update(Some(members("a")), Vec::new()).unwrap())
            .unwrap();
        assert_eq!(map.update(Some(members("a")), Vec::new()), None);
        let update = map.update(Some(members("a")), vec![incident(1, "x")]).unwrap();
        map.apply(5, &update).unwrap();
        assert_eq!((map.generation, map.incidents.iter().count()), (1, 1));
    }

    #[test]
    fn a_late_update_does_not_bring_an_old_master_back() {
        let mut map = Map::default();
        let late = map.update(Some(members("a")), Vec::new()).unwrap();
        map.apply(3, &map.update(Some(members("b")), Vec::new()).unwrap())
            .unwrap();
        assert!(map.apply(4, &late).is_err());
        assert_eq!((map.index, map.generation, &map.members), (3, 1, &members("b")));
    }

    #[test]
    fn incidents_are_bounded_and_none_is_there_twice() {
        let mut incidents = Incidents::default();
        for at in 0..100 {
            incidents.push(incident(at, &(at / 2).to_string()));
        }
        assert!(incidents.iter().map(|it| it.at.0).eq((1..100).step_by(2)));
        let completed = Incident {
            steps: vec!["offset gap: none".to_owned()],
            ..incident(99, "49")
        };
        incidents.push(completed.clone());
        incidents.push(incident(100, "50"));
        assert_eq!(incidents.iter().count(), INCIDENTS_MAX);
        assert!(incidents.iter().filter(|it| it.problem == "49").eq([&completed]));
    }
}
