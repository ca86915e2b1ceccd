//! Detects volumes with no copy left, and prevents the reuse of volume ids.
//!
//! The masters forget a volume that no server reports, so the supervisors keep an inventory. Inputs: successive
//! topologies and the stored inventory. Rule: a volume that disappears while one of its holders is down is lost. If all
//! are up it has *vanished*: it was deleted on request or after a read error, and is lost only if an entry of the
//! filers refers to it. A lost volume is reported for a day, or until a copy appears.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{LastSeen, StorageFinding, Topology, VolumeId, VolumeMap};

use super::coverage::EMPTY_VOLUME_BYTES;
use super::problems::{VolumeProblem, finding_without_steps};
use super::shards::is_erasure_coded;

/// How long a lost volume is reported.
const REPORT_DURATION: Duration = Duration::from_hours(24);
/// The delay before the search for entries of a vanished volume. A copy that is being remounted is back by then.
const SEARCH_AFTER: Duration = Duration::from_secs(2);
/// The interval between searches for a vanished volume that is lost. Its objects may have been restored or deleted.
const SEARCH_EVERY: Duration = Duration::from_secs(60);

/// The number of volume ids to skip after the masters have forgotten theirs, since volumes may have been created after
/// the last poll.
const ID_MARGIN: VolumeId = 1000;

/// The id from which the masters must continue if their highest `known` id is below one already `used`. They would
/// otherwise reuse it.
#[must_use]
pub fn resume_id(used: VolumeId, known: VolumeId) -> Option<VolumeId> {
    (known < used).then(|| used.saturating_add(ID_MARGIN))
}

/// The id for a volume that is created without the masters, above the `highest` known id. The masters keep counting
/// until they learn of it, and a deposed supervisor may create one too: hence the margin and the random number
/// `random`.
#[must_use]
pub const fn direct_allocation_id(highest: VolumeId, random: u32) -> Option<VolumeId> {
    highest.checked_add(ID_MARGIN + random % ID_MARGIN)
}

/// The inventory of which servers held each volume.
#[derive(Debug, Clone, Default)]
pub struct VolumeInventory {
    last: VolumeMap<LastSeen>,
    /// Since when each lost volume has been reported.
    lost: BTreeMap<VolumeId, Moment>,
    vanished: BTreeMap<VolumeId, Vanished>,
}

#[derive(Debug, Clone, Copy)]
struct Vanished {
    since: Moment,
    next_search: Moment,
}

impl VolumeInventory {
    /// Merges a stored inventory. A volume that is lost in either stays lost until a copy is seen.
    pub fn merge(&mut self, stored: &VolumeMap<LastSeen>) {
        for (id, seen) in stored.iter() {
            if self.last.get(id).is_none_or(|own| !own.is_lost && own != seen) {
                self.last.insert(*id, seen.clone());
            }
        }
    }

    /// The part of the inventory that must survive a restart.
    #[must_use]
    pub const fn volumes(&self) -> &VolumeMap<LastSeen> {
        &self.last
    }

    /// Whether a server has a copy, or had one that has not been replaced.
    pub(super) fn has_held(&self, id: VolumeId, server: &str) -> bool {
        self.last
            .get(&id)
            .is_some_and(|last| last.holders.contains(server) || last.former_holders.contains(server))
    }

    /// The servers whose copies are missing.
    #[must_use]
    pub fn servers_with_missing_copies(&self) -> BTreeSet<&String> {
        let mut servers = BTreeSet::new();
        for last in self.last.values() {
            servers.extend(
                last.former_holders
                    .iter()
                    .chain(last.holders.iter().filter(|_| last.is_lost)),
            );
        }
        servers
    }

    /// Records the volumes in `topology`, and reports the lost ones.
    pub fn record(&mut self, topology: &Topology, now: Moment) -> Option<StorageFinding> {
        // After an election, the servers register with the new master one by one.
        if topology.servers.is_empty() {
            return None;
        }
        for id in topology.volumes() {
            self.update_location(topology, id);
        }
        let (before, vanished) = (std::mem::take(&mut self.lost), std::mem::take(&mut self.vanished));
        self.last.retain(|id, last| {
            if topology.volume(*id).is_some() {
                return true;
            }
            let is_holder_down = last.holders.iter().any(|holder| !topology.servers.contains_key(holder));
            let newly_vanished = (!last.is_lost && !is_holder_down).then(|| Vanished {
                since: now,
                next_search: now.after(SEARCH_AFTER),
            });
            if let Some(vanished) = vanished.get(id).copied().or(newly_vanished) {
                let is_kept = now.since(vanished.since) < REPORT_DURATION && !is_erasure_coded(topology, *id);
                self.vanished.extend(is_kept.then_some((*id, vanished)));
                return is_kept;
            }
            let since = before.get(id).copied().unwrap_or(now);
            let is_lost = (last.is_lost || is_holder_down) && now.since(since) < REPORT_DURATION;
            self.lost.extend(is_lost.then_some((*id, since)));
            is_lost
        });
        for id in self.lost.keys() {
            if let Some(last) = self.last.get_mut(id) {
                // A server that is up has dropped its copy, or lost its disk, since the last observation.
                let is_up = |holder: &String| topology.servers.contains_key(holder);
                if !last.is_lost && last.holders.iter().any(is_up) {
                    last.is_partly_deleted = true;
                    last.former_holders
                        .extend(last.holders.iter().filter(|it| is_up(it)).cloned());
                    last.holders.retain(|it| !is_up(it));
                }
                last.is_lost = true;
            }
        }
        self.finding(topology)
    }

    fn update_location(&mut self, topology: &Topology, id: VolumeId) {
        let Some(volume) = topology.volume(id) else { return };
        let (last, holders) = (self.last.get(&id), || {
            topology.copies(id).map(|(address, _, _)| address)
        });
        if last.is_some_and(|last| !last.is_lost && last.collection == volume.collection && holders().eq(&last.holders))
        {
            return;
        }
        let holders: BTreeSet<String> = holders().cloned().collect();
        // The masters create the copies one by one, and delete them again if one fails. No write reaches them meanwhile.
        let is_empty = topology.copies(id).all(|(_, _, copy)| copy.size <= EMPTY_VOLUME_BYTES);
        if last.is_none() && is_empty && holders.len() < volume.placement.copies() {
            return;
        }
        let is_partly_deleted = last.is_some_and(|last| {
            let mut former = last.holders.difference(&holders);
            (last.is_partly_deleted && last.holders == holders) || former.any(|it| topology.servers.contains_key(it))
        });
        let lacking = last.filter(|_| holders.len() < volume.placement.copies());
        let seen = LastSeen {
            collection: volume.collection.clone(),
            former_holders: lacking
                .map(|last| &(&last.holders | &last.former_holders) - &holders)
                .unwrap_or_default(),
            holders,
            is_partly_deleted,
            is_lost: false,
        };
        self.last.insert(id, seen);
    }

    /// The vanished volumes whose entries are to be searched for, each with its collection.
    #[must_use]
    pub fn due_searches(&self, now: Moment) -> BTreeMap<VolumeId, String> {
        let due = self.vanished.iter().filter(|(_, it)| now >= it.next_search);
        due.filter_map(|(id, _)| Some((*id, self.last.get(id)?.collection.clone())))
            .collect()
    }

    /// Records whether an entry refers to each of these volumes. Those that have returned meanwhile are ignored.
    pub fn record_search(&mut self, is_referenced: &BTreeMap<VolumeId, bool>, now: Moment) {
        for (id, vanished) in &mut self.vanished {
            if let (Some(true), Some(last)) = (is_referenced.get(id), self.last.get_mut(id)) {
                (last.is_lost, vanished.next_search) = (true, now.after(SEARCH_EVERY));
            }
        }
        self.last
            .retain(|id, _| is_referenced.get(id) != Some(&false) || self.vanished.remove(id).is_none());
    }

    /// The vanished volumes that are lost. Their holders may still have the files, and had the latest copies.
    pub fn lost_on_running_servers(&self) -> impl Iterator<Item = (VolumeId, &LastSeen)> {
        let vanished = self.vanished.keys().filter_map(|id| Some((*id, self.last.get(id)?)));
        vanished.filter(|(_, last)| last.is_lost)
    }

    /// Takes the vanished volumes as deleted, unless they are known to be lost. For a supervisor that does not search.
    pub fn forget_vanished(&mut self) {
        if !self.vanished.is_empty() {
            self.last
                .retain(|id, last| last.is_lost || self.vanished.remove(id).is_none());
        }
    }

    /// Collections that may have been deleted rather than lost: a server can die before it reports its part of a
    /// deletion to the masters.
    #[must_use]
    pub fn maybe_deleted(&self) -> BTreeSet<String> {
        let is_gone = |last: &&LastSeen| last.is_lost && last.is_partly_deleted && !last.collection.is_empty();
        let mut gone: BTreeSet<String> = self
            .last
            .values()
            .filter(is_gone)
            .map(|last| last.collection.clone())
            .collect();
        for last in self.last.values().filter(|last| !is_gone(last)) {
            gone.remove(&last.collection);
        }
        gone
    }

    /// Forgets a deleted collection.
    pub fn forget(&mut self, collection: &str) {
        self.last.retain(|_, last| last.collection != collection);
    }

    /// The finding for the volumes that were lost as of the last [`VolumeInventory::record`].
    #[must_use]
    pub fn finding(&self, topology: &Topology) -> Option<StorageFinding> {
        let lost: Vec<_> = self.last.iter().filter(|(_, last)| last.is_lost).collect();
        let holders: BTreeSet<&str> = lost
            .iter()
            .flat_map(|(_, last)| last.holders.iter().map(String::as_str))
            .collect();
        (!lost.is_empty()).then(|| {
            finding_without_steps(VolumeProblem::NoCopyLeft {
                volumes: lost.iter().map(|(id, _)| **id).collect(),
                collections: lost.iter().map(|(_, last)| last.collection.as_str()).collect(),
                are_holders_up: holders.iter().all(|holder| topology.servers.contains_key(*holder)),
                holders,
            })
        })
    }
}
