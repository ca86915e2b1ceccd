//! The committed map of a Redis Cluster: its nodes as they were seen last, and what happened to them.
//!
//! The map is memory, not authority: every repair is planned from what the nodes say now (`docs/decisions/redis-failover.md`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NodeId, Role, SlotSet};
use crate::{Refusal, UnixMillis};

/// Incidents that are kept.
const INCIDENTS_MAX: usize = 50;
/// Addresses that routers are told. One node that answers names all others.
const PUBLISHED_MAX: usize = 32;

/// What the supervisors have committed about one Redis Cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Map {
    /// Log index of the last update.
    pub index: u64,
    /// Counts the changes of `members`.
    pub generation: u64,
    /// Every node, living or not.
    pub members: Members,
    /// Repairs and takeovers.
    pub incidents: Incidents,
}

/// What routers are told of a [`Map`]: that it has changed, and where to look. Who owns a slot they ask the nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The [`Map::generation`].
    pub generation: u64,
    /// Up to 32 nodes, by `host:port`.
    pub nodes: BTreeMap<String, NodeId>,
}

/// That of each Redis Cluster, by its name in the supervisors' configuration.
pub type PublishedMaps = BTreeMap<String, Published>;

/// The nodes of a cluster.
pub type Members = BTreeMap<NodeId, Member>;

/// One node, as most nodes see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// `host:port` for clients; none if nobody knows it.
    pub address: Option<String>,
    /// Master, or whose replica.
    pub role: Role,
    /// The epoch of its claim on its slots; 0 without slots.
    pub config_epoch: u64,
    /// The slots that it serves.
    pub slots: SlotSet,
}

/// A change of a [`Map`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MapUpdate {
    /// The [`Map::index`] that it was made for. So an update that is late or repeated changes nothing.
    pub after: u64,
    /// All nodes, if any has changed.
    pub members: Option<Members>,
    /// New incidents, the oldest first.
    pub incidents: Vec<Incident>,
}

/// A repair, or a takeover that somebody else did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When it was done or seen.
    pub at: UnixMillis,
    /// What was wrong.
    pub problem: String,
    /// What was done.
    pub steps: Vec<String>,
    /// Why the rest was not done.
    pub failed: Option<String>,
}

/// The last fifty incidents, the oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incidents(VecDeque<Incident>);

impl Map {
    /// What routers are told of it.
    #[must_use]
    pub fn published(&self) -> Published {
        let placed = self
            .members
            .iter()
            .filter_map(|(id, member)| Some((member.address.clone()?, id.clone())));
        Published {
            generation: self.generation,
            nodes: placed.take(PUBLISHED_MAX).collect(),
        }
    }

    /// The update that makes this map have these members and incidents; none if it has them. Without `members` those stay.
    #[must_use]
    pub fn update(&self, members: Option<Members>, incidents: Vec<Incident>) -> Option<MapUpdate> {
        let members = members.filter(|members| *members != self.members);
        (members.is_some() || !incidents.is_empty()).then_some(MapUpdate {
            after: self.index,
            members,
            incidents,
        })
    }

    /// Applies the update that was committed at `index`.
    ///
    /// # Errors
    /// It was made for an earlier map.
    pub fn apply(&mut self, index: u64, update: &MapUpdate) -> Result<(), Refusal> {
        if update.after != self.index {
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
    /// The same repair again and again is one incident, with the last time. One that was completed replaces its first form.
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

    /// The oldest first.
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
