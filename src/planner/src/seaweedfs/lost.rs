//! Volumes of which no copy is left. The masters do not know what they no longer hear of, so it is remembered here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::seaweedfs::{LastSeen, Topology, Trouble, VolumeId, label};
use quorate_model::{Moment, Severity};

use super::volumes_have;

/// For how long a lost volume is told of.
const TOLD: Duration = Duration::from_hours(24);
/// Of the volumes those that are named.
const NAMED_MAX: usize = 5;

/// Volume ids that are left out after the masters have forgotten theirs: volumes may have been made since the last look.
const ID_MARGIN: VolumeId = 1000;

/// The id after which the masters must go on, if the highest that they know is below one that was `used`. They would give that out again.
#[must_use]
pub fn safe_id(used: VolumeId, known: VolumeId) -> Option<VolumeId> {
    (known < used).then(|| used.saturating_add(ID_MARGIN))
}

/// The id for a volume that the masters do not make, above the `highest` that anybody knows. They go on counting until they hear of it,
/// and a supervisor that no longer leads may make one too: hence the margin, and any number as `chance`.
#[must_use]
pub const fn spare_id(highest: VolumeId, chance: u32) -> Option<VolumeId> {
    highest.checked_add(ID_MARGIN + chance % ID_MARGIN)
}

/// Who had which volume.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    last: BTreeMap<VolumeId, Last>,
}

#[derive(Debug, Clone)]
struct Last {
    collection: String,
    holders: BTreeSet<String>,
    /// The last change of these was that one of them deleted it.
    is_dwindling: bool,
    /// Since when all of these have been away, or were back without it.
    lost: Option<Moment>,
}

impl Memory {
    /// From a [snapshot](Self::snapshot). What was lost then is told of anew.
    #[must_use]
    pub fn restore(snapshot: &BTreeMap<VolumeId, LastSeen>, now: Moment) -> Self {
        let last = |seen: &LastSeen| Last {
            collection: seen.collection.clone(),
            holders: seen.holders.clone(),
            is_dwindling: seen.is_dwindling,
            lost: seen.is_lost.then_some(now),
        };
        Self {
            last: snapshot.iter().map(|(id, seen)| (*id, last(seen))).collect(),
        }
    }

    /// What must outlast a restart.
    #[must_use]
    pub fn snapshot(&self) -> BTreeMap<VolumeId, LastSeen> {
        let seen = |last: &Last| LastSeen {
            collection: last.collection.clone(),
            holders: last.holders.clone(),
            is_dwindling: last.is_dwindling,
            is_lost: last.lost.is_some(),
        };
        self.last.iter().map(|(id, last)| (*id, seen(last))).collect()
    }

    /// Notes what is there, and says what is not. Whatever vanishes from a server that lives was deleted.
    pub fn note(&mut self, topology: &Topology, now: Moment) -> Option<Trouble> {
        // After an election the masters hear of the servers one after the other.
        if topology.servers.is_empty() {
            return None;
        }
        let there = topology.volumes();
        for id in &there {
            let copies: Vec<_> = topology.copies(*id).collect();
            let holders: BTreeSet<String> = copies.iter().map(|(address, _, _)| (*address).clone()).collect();
            let is_dwindling = self.last.get(id).is_some_and(|last| {
                let mut former = last.holders.difference(&holders);
                (last.is_dwindling && last.holders == holders) || former.any(|it| topology.servers.contains_key(it))
            });
            let last = Last {
                collection: copies
                    .first()
                    .map(|(_, _, volume)| volume.collection.clone())
                    .unwrap_or_default(),
                holders,
                is_dwindling,
                lost: None,
            };
            self.last.insert(*id, last);
        }
        self.last.retain(|id, last| {
            let away = last.holders.iter().all(|holder| !topology.servers.contains_key(holder));
            if !there.contains(id) && last.lost.is_none() && away {
                last.lost = Some(now);
            }
            there.contains(id) || last.lost.is_some_and(|since| now.since(since) < TOLD)
        });
        self.trouble(topology)
    }

    /// Collections that may have been deleted, and not lost: a server can die before it has told the masters of its part in that.
    #[must_use]
    pub fn maybe_deleted(&self) -> BTreeSet<String> {
        let (gone, others): (Vec<_>, Vec<_>) = self.last.values().partition(|it| it.lost.is_some() && it.is_dwindling);
        let others: BTreeSet<&str> = others.iter().map(|last| last.collection.as_str()).collect();
        gone.into_iter()
            .map(|last| last.collection.clone())
            .filter(|it| !it.is_empty() && !others.contains(it.as_str()))
            .collect()
    }

    /// A collection was deleted.
    pub fn forget(&mut self, collection: &str) {
        self.last.retain(|_, last| last.collection != collection);
    }

    /// What is lost, as of the last [`Memory::note`].
    #[must_use]
    pub fn trouble(&self, topology: &Topology) -> Option<Trouble> {
        let lost: Vec<_> = self.last.iter().filter(|(_, last)| last.lost.is_some()).collect();
        let holders: BTreeSet<&str> = lost
            .iter()
            .flat_map(|(_, last)| last.holders.iter().map(String::as_str))
            .collect();
        let buckets: Vec<String> = lost.iter().map(|(_, last)| label(&last.collection)).collect();
        let back = holders.iter().all(|holder| topology.servers.contains_key(*holder));
        let named = |names: BTreeSet<&str>| names.into_iter().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
        let ids: Vec<String> = lost.iter().take(NAMED_MAX).map(|(id, _)| id.to_string()).collect();
        (!lost.is_empty()).then(|| Trouble {
            code: "volumes.lost",
            severity: Severity::Critical,
            problem: format!(
                "{} no copy left, for example {}: objects in {} cannot be read",
                volumes_have(lost.len()),
                ids.join(", "),
                named(buckets.iter().map(String::as_str).collect())
            ),
            remedy: if back {
                format!(
                    "{} came back without them: bring back the old disk, or restore these buckets from elsewhere. Other servers may have \
                     older copies that were put aside: look for BUCKET_ID.dat in their folders, which a restart loads",
                    named(holders)
                )
            } else {
                format!("start {} again with its data", named(holders))
            },
            steps: Vec::new(),
        })
    }
}
