//! What happened to a Redis Cluster of late, whoever did it.

use std::collections::{BTreeMap, VecDeque};

use quorate_api::clock::Clock;
use quorate_api::rest::RepairView;
use quorate_model::redis::{NodeId, Shard};
use quorate_planner::redis::Gap;

/// Entries that are remembered.
const ENTRIES_MAX: usize = 50;

/// Repairs of this supervisor, and changes that it has only seen: a server's parent replaces a dead master sooner than it can.
#[derive(Debug, Default)]
pub(super) struct History {
    entries: VecDeque<RepairView>,
    /// Masters with slots, as seen last.
    leaders: BTreeMap<NodeId, Shard>,
}

impl History {
    /// The oldest first.
    pub(super) fn entries(&self) -> Vec<RepairView> {
        self.entries.iter().cloned().collect()
    }

    /// The same repair again and again is one entry, with the last time.
    pub(super) fn push(&mut self, entry: RepairView) {
        let is_same = |last: &RepairView| {
            (&last.problem, &last.steps, &last.failed) == (&entry.problem, &entry.steps, &entry.failed)
        };
        if self.entries.back().is_some_and(is_same) {
            self.entries.pop_back();
        }
        if self.entries.len() == ENTRIES_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(entry);
    }

    /// Notes who leads now, and who took over from whom. `gap` tells what a takeover from one node by another has cost. Returns the bytes that
    /// each new takeover has lost for certain.
    pub(super) fn note(&mut self, shards: &[Shard], gap: impl Fn(&NodeId, &NodeId) -> Option<Gap>) -> Vec<u64> {
        // With none there was no look yet, or one that saw nothing.
        if shards.is_empty() {
            return Vec::new();
        }
        let leaders = shards.iter().map(|shard| (shard.master.clone(), shard.clone()));
        let before = std::mem::replace(&mut self.leaders, leaders.collect());
        let mut lost = Vec::new();
        for new in shards.iter().filter(|shard| !before.contains_key(&shard.master)) {
            let shares = |old: &&Shard| old.slots.iter().any(|slot| new.slots.contains(slot));
            let mut gone = before.values().filter(|old| !self.leaders.contains_key(&old.master));
            let Some(former) = gone.find(shares) else { continue };
            let gap = gap(&former.master, &new.master);
            lost.push(gap.map_or(0, Gap::bytes));
            self.takeover(former, new, gap);
        }
        lost
    }

    /// Completes the entry of this supervisor's own takeover, or makes one.
    fn takeover(&mut self, former: &Shard, new: &Shard, gap: Option<Gap>) {
        let was_replica = former.replicas.iter().any(|(id, _)| *id == new.master);
        let unknown = || {
            let kept = if was_replica {
                "it has what it had as that master's replica"
            } else {
                "all keys are lost unless it was a replica of that master"
            };
            format!("offset gap: not known; {kept}")
        };
        let gap = gap.map_or_else(unknown, |gap| gap.to_string());
        let took = format!("{} takes over", new.master);
        let mut recent = self.entries.iter_mut().rev().take(self.leaders.len());
        if let Some(own) = recent.find(|entry| entry.steps.last().is_some_and(|step| step.starts_with(&took))) {
            own.steps.push(gap);
            return;
        }
        let name = |shard: &Shard| shard.address.clone().unwrap_or_else(|| shard.master.to_string());
        self.push(RepairView {
            at_unix_ms: Clock.unix().0,
            problem: format!("{} leads slots {} no longer", name(former), former.slots),
            steps: vec![format!("{} took over", name(new)), gap],
            failed: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(master: &str, slots: &str) -> Shard {
        Shard {
            master: NodeId::new(master),
            address: Some(format!("{master}:6379")),
            answers: true,
            serves: true,
            slots: slots.parse().unwrap(),
            replicas: Vec::new(),
            successor: None,
        }
    }

    #[test]
    fn a_takeover_that_others_did_is_noted_once_and_moved_slots_are_none() {
        let mut history = History::default();
        history.note(&[shard("a", "0-9"), shard("b", "10-19")], |_, _| None);
        history.note(&[shard("a", "0-5"), shard("b", "6-19")], |_, _| None);
        history.note(&[], |_, _| None);
        assert!(history.entries().is_empty());
        for _ in 0..2 {
            history.note(&[shard("c", "0-5"), shard("b", "6-19")], |_, _| None);
        }
        let entries = history.entries();
        assert_eq!(entries.len(), 1);
        assert_eq!(entries[0].problem, "a:6379 leads slots 0-5 no longer");
        assert_eq!(entries[0].steps[0], "c:6379 took over");
        history.push(RepairView {
            steps: vec!["d takes over from c".to_owned()],
            ..entries[0].clone()
        });
        let gap = |_: &NodeId, _: &NodeId| Some(Gap { seen: 90, kept: 60 });
        assert_eq!(history.note(&[shard("d", "0-5"), shard("b", "6-19")], gap), [30]);
        assert!(history.entries()[1].steps[1].starts_with("offset gap: 30 bytes"));
        assert_eq!(history.entries().len(), 2, "it was told already");
    }
}
