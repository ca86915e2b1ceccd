//! Anti-entropy: decides which volumes need their copies compared.
//!
//! The number of copies is not enough. A server can return with an outdated copy just as another goes down. The count
//! is then right, but objects written meanwhile lack a copy and cannot be read from the returned server. Also, a volume
//! server caches the locations of the other copies for ten minutes, and **a server that no longer has the volume still
//! reports success for a replicated write**. And a server can return from an old snapshot of its disk, without objects
//! that it has acknowledged.
//!
//! Inputs: successive topologies and the completed steps. Rule: copies that are not known to have received the same
//! writes are compared at once; others after they move, and whenever their counters keep differing. Invariant: a
//! returning copy is not considered complete until it has been compared, or has the counters of the others.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{
    Step, StorageFinding, Topology, Volume, VolumeId, VolumeMap, VolumeServer, WriteCounters,
};

use super::problems::{Irregular, VolumeProblem, finding_with_steps};

/// How long volume servers cache the locations of copies, plus a margin.
const LOCATION_CACHE_TTL: Duration = Duration::from_secs(610);
/// How long the counters of recently moved copies may differ. Servers report them every five seconds at different
/// times, so they always differ slightly during writes.
const MISMATCH_TIMEOUT_AFTER_MOVE: Duration = Duration::from_secs(10);
/// The same for a volume whose copies have not moved recently.
const MISMATCH_TIMEOUT: Duration = Duration::from_hours(1);

/// Tracks which servers' copies are known to have the same objects.
#[derive(Debug, Clone, Default)]
pub struct AntiEntropyState {
    groups: VolumeMap<Vec<SyncGroup>>,
    /// The volumes with a copy that was away or has shrunk, and has not been found equal to the others since.
    doubted: BTreeSet<VolumeId>,
}

/// Servers that received writes together: each has every object acknowledged during that time. A volume has several
/// groups after all servers of one went down and others returned with outdated copies.
#[derive(Debug, Clone)]
struct SyncGroup {
    servers: BTreeSet<String>,
    /// Whether they also have everything that was acknowledged earlier.
    is_complete: bool,
    /// When a copy of the volume was last added or removed.
    moved_at: Moment,
    /// Whether they were compared after all cached locations from before that move had expired.
    compared_after_cache_expiry: bool,
    /// Since when their servers have reported different counters.
    mismatch: Option<Moment>,
    /// Their counters at the last comparison. These are differences that no repair removes, such as a deletion that one
    /// copy missed.
    compared_counters: Vec<Counters>,
    /// Their counters in the last topology.
    last_counters: Vec<Counters>,
}

/// The size and write counters that a server reports for a copy.
type Counters = (u64, WriteCounters);

impl AntiEntropyState {
    /// Updates the groups from `topology`, and returns comparisons for the copies that are not known to be equal.
    pub fn required_comparisons(&mut self, topology: &Topology, now: Moment) -> Vec<Step> {
        let volumes = topology.volumes();
        let is_down = |server: &String| !topology.servers.contains_key(server);
        // A volume that is gone although one of its servers is up was deleted.
        self.groups.retain(|id, groups| {
            topology.volume(*id).is_some() || groups.iter().flat_map(|group| &group.servers).all(is_down)
        });
        self.doubted
            .retain(|id| topology.volume(*id).is_some() || self.groups.contains_key(id));
        volumes
            .into_iter()
            .filter_map(|id| self.compare(topology, id, now))
            .collect()
    }

    /// Low-priority comparisons of copies that should be equal: their counters have differed for a while, or the
    /// location caches have expired since they moved.
    #[must_use]
    pub fn routine_comparisons(&self, topology: &Topology, now: Moment) -> Vec<Step> {
        let needs_comparison = |group: &&SyncGroup| {
            let recent = now.since(group.moved_at) < LOCATION_CACHE_TTL;
            let timeout = if recent {
                MISMATCH_TIMEOUT_AFTER_MOVE
            } else {
                MISMATCH_TIMEOUT
            };
            let differs = group.mismatch.is_some_and(|since| now.since(since) >= timeout);
            group.is_complete && (differs || !recent && !group.compared_after_cache_expiry)
        };
        let groups = self.groups.iter();
        let found = groups.filter_map(|(volume, groups)| Some((*volume, groups.iter().find(needs_comparison)?)));
        let mut found: Vec<_> = found.collect();
        // Skip groups with a member that is currently down.
        found.retain(|(volume, group)| topology.copies(*volume).map(|(server, _, _)| server).eq(&group.servers));
        found.retain(|(volume, _)| !is_unrepairable(topology, *volume));
        found.sort_by_key(|(_, group)| group.mismatch);
        let steps = found.into_iter().map(|(volume, group)| Step::Reconcile {
            volume,
            holders: group.servers.iter().cloned().collect(),
        });
        steps.collect()
    }

    fn compare(&mut self, topology: &Topology, volume: VolumeId, now: Moment) -> Option<Step> {
        let copies: Vec<_> = topology.copies(volume).collect();
        let (_, _, first) = copies.first()?;
        if copies.len() < first.placement.copies() {
            self.doubted.insert(volume);
        }
        // A volume with the wrong number of copies takes no writes. Quarantining a surplus copy compares the copies
        // too.
        if copies.len() != first.placement.copies() || is_unrepairable(topology, volume) {
            return None;
        }
        let servers: BTreeSet<String> = copies.iter().map(|(address, _, _)| (*address).clone()).collect();
        let holders = servers.iter().cloned().collect();
        let is_new = !self.groups.contains_key(&volume);
        let groups = self.groups.get_or_insert_with(volume, Vec::new);
        let current = counters(&copies);
        let mut is_equal = counters_match(&current);
        let is_complete = match groups.iter_mut().find(|group| servers.is_subset(&group.servers)) {
            Some(group) => {
                // The servers that left the group miss all further writes.
                if group.servers != servers {
                    (group.servers, group.moved_at, group.compared_after_cache_expiry) = (servers, now, false);
                } else if has_shrunk(&group.last_counters, &current) {
                    self.doubted.insert(volume);
                    // The same snapshot would have the counters from before the last comparison.
                    group.compared_counters.clear();
                }
                is_equal |= current == group.compared_counters;
                group.last_counters = current;
                group.mismatch = (!is_equal).then(|| group.mismatch.unwrap_or(now));
                group.is_complete
            }
            None => {
                let is_complete = copies.len() == 1 || is_new && is_equal;
                // The other groups miss all further writes. Only the supervisor that created a new copy knows its
                // source.
                groups
                    .iter_mut()
                    .for_each(|other| other.is_complete &= copies.len() == 1);
                groups.push(SyncGroup {
                    compared_after_cache_expiry: is_new,
                    last_counters: current,
                    ..SyncGroup::new(servers, is_complete, now)
                });
                is_complete
            }
        };
        if is_equal {
            self.doubted.remove(&volume);
        }
        (!is_complete || self.doubted.contains(&volume)).then_some(Step::Reconcile { volume, holders })
    }

    /// The finding for those of the required `comparisons` whose volume may have an old copy. Until they are done, the
    /// loss of another server may make objects unreadable.
    pub(super) fn doubted_finding(&self, comparisons: &[Step]) -> Option<StorageFinding> {
        let doubted = comparisons.iter().filter(|step| self.doubted.contains(&step.volume()));
        let steps = Vec::from_iter(doubted.cloned());
        let volumes = steps.len();
        (volumes > 0).then(|| finding_with_steps(VolumeProblem::CopiesNotCompared { volumes }, steps))
    }

    /// Makes a comparison due for all copies whose servers report different counters.
    pub(super) fn expedite(&mut self) {
        for group in self.groups.values_mut().flatten() {
            group.is_complete &= group.mismatch.is_none();
        }
    }

    /// The servers whose copies may have objects that currently exist nowhere else.
    pub(super) fn protected_servers(&self, volume: VolumeId) -> BTreeSet<&String> {
        let groups = self.groups.get(&volume).into_iter().flatten();
        groups.flat_map(|group| &group.servers).collect()
    }

    /// Records a completed step. `topology` is the one from when the step began.
    pub fn record(&mut self, step: &Step, topology: &Topology, now: Moment) {
        let volume = step.volume();
        let groups = self.groups.get_or_insert_with(volume, Vec::new);
        let has_copy = |server: &String| {
            let server = topology.servers.get(server);
            server.is_some_and(|server| server.volumes.contains_key(&volume))
        };
        let mut join = |from: &String, to: &[String]| {
            for group in groups.iter_mut().filter(|group| group.servers.contains(from)) {
                group.servers.retain(has_copy);
                group.servers.extend(to.iter().cloned());
                (group.moved_at, group.compared_after_cache_expiry) = (now, false);
            }
        };
        match step {
            Step::Copy { from, to, .. } => join(from, std::slice::from_ref(to)),
            Step::RaiseReplication { holders, to, .. } => holders.iter().for_each(|from| join(from, to)),
            Step::Reconcile { holders, .. } => {
                self.doubted.remove(&volume);
                let servers: BTreeSet<String> = holders.iter().cloned().collect();
                let known = groups.iter().filter(|group| group.servers == servers);
                let moved_at = known.map(|group| group.moved_at).max().unwrap_or(now);
                groups.retain(|group| group.servers.is_disjoint(&servers));
                let compared_counters = topology.copies(volume).collect::<Vec<_>>();
                let group = SyncGroup::new(servers, true, moved_at);
                groups.push(SyncGroup {
                    compared_counters: counters(&compared_counters),
                    last_counters: counters(&compared_counters),
                    compared_after_cache_expiry: now.since(moved_at) >= LOCATION_CACHE_TTL,
                    ..group
                });
            }
            // The remaining copies have everything unless a client wrote meanwhile, so they are compared once more.
            Step::Quarantine { holders, .. } | Step::Replace { holders, .. } => {
                groups.retain(|group| !holders.iter().any(|holder| group.servers.contains(holder)));
            }
            Step::Restore { .. } => {}
        }
    }
}

impl SyncGroup {
    const fn new(servers: BTreeSet<String>, is_complete: bool, moved_at: Moment) -> Self {
        Self {
            servers,
            is_complete,
            moved_at,
            compared_after_cache_expiry: false,
            mismatch: None,
            compared_counters: Vec::new(),
            last_counters: Vec::new(),
        }
    }
}

fn counters(copies: &[(&String, &VolumeServer, &Volume)]) -> Vec<Counters> {
    let copies = copies.iter();
    copies.map(|(_, _, volume)| (volume.size, volume.counters)).collect()
}

/// Whether the copies have equal counters. Copies that receive no writes do, until one of them is compacted.
fn counters_match(copies: &[Counters]) -> bool {
    copies.windows(2).all(|pair| pair.first() == pair.last())
}

/// Whether a copy has gone back. Its data file only grows, except in a compaction, which raises its revision.
fn has_shrunk(before: &[Counters], now: &[Counters]) -> bool {
    let progress = |(size, counters): &Counters| (counters.revision, *size);
    before
        .iter()
        .zip(now)
        .any(|(before, now)| progress(now) < progress(before))
}

/// The finding for volumes whose copies differ. Each step comes with the number of missing objects.
#[must_use]
pub fn copies_differ_finding(mismatch: Vec<(Step, usize)>) -> Option<StorageFinding> {
    let objects: usize = mismatch.iter().map(|(_, objects)| objects).sum();
    let problem = VolumeProblem::CopiesDiffer {
        volumes: mismatch.len(),
        missing_objects: objects,
    };
    (objects > 0).then(|| finding_with_steps(problem, mismatch.into_iter().map(|(step, _)| step).collect()))
}

/// Whether repairs must skip a volume: merging its copies would mix two buckets' objects, or modify a volume that is
/// being erasure-coded.
pub(super) fn is_unrepairable(topology: &Topology, volume: VolumeId) -> bool {
    matches!(
        Irregular::of(topology, volume),
        Some(Irregular::Duplicate | Irregular::Encoded)
    )
}
