//! The failure detector for volume servers: decides which volumes are fenced, and when a fence ends.
//!
//! Inputs: this supervisor's pings, the masters' pings, the other supervisors' votes, free disk space and the topology.
//!
//! Rule: a server is fenced once this supervisor has missed it twice, and most masters and enough other supervisors
//! miss it too. The fence ends when it answers. Full servers, [outliers](super::OutlierFences) and volumes whose
//! copies have just moved are fenced as well.
//!
//! Invariant: this supervisor's own pings are never enough to fence a server or to count it as lost.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::seaweedfs::{
    Allocation, FenceProposal, LastSeen, Placement, Policies, State, Step, Topology, VolumeId, VolumeMap,
};
use quorate_model::{Moment, RepairVote, UnixMillis};

use super::coverage::allocations;
use super::locations::StaleLocations;
use super::withheld::{is_minority, volumes_to_avoid, volumes_to_fence};

/// A server that hangs for longer counts as lost.
const LOST_AFTER: Duration = Duration::from_millis(1500);
/// Agents close their connections to a hung server after about this time.
const ABORT_AFTER: Duration = Duration::from_secs(8);
/// A silent server that the masters still list after this time is hung. They drop a dead one sooner.
const HANGS_AFTER: Duration = Duration::from_secs(4);
/// Writes that a hung server has delayed resume within this time after it was last listed.
const DELAYED_WRITES_WINDOW: Duration = Duration::from_secs(30);
/// A new volume appears in a poll within this time.
const NEW_VOLUME_LISTED_WITHIN: Duration = Duration::from_secs(10);
/// The most volumes that are created between two rounds of pings.
const ALLOCATIONS_MAX: usize = 16;

/// One supervisor's state of the failure detector.
#[derive(Debug, Clone, Default)]
pub struct HangDetector {
    /// Servers that have missed the last ping.
    missed: BTreeSet<String>,
    /// Servers that have also missed a second ping and the masters' pings, and since when.
    silent: BTreeMap<String, Moment>,
    /// The silent servers that other supervisors have missed as well.
    fenced: BTreeSet<String>,
    /// Servers below their minimum free space.
    exhausted: BTreeSet<String>,
    /// Servers that are fenced for a bad disk or network.
    outliers: BTreeSet<String>,
    /// Former outliers that uploads still avoid.
    on_probation: BTreeSet<String>,
    /// Volumes for which servers may still have cached the former locations of the copies.
    stale: StaleLocations,
    /// When a server was last seen to hang.
    last_hang_at: Option<Moment>,
    /// When each bucket was last allocated a volume with this placement.
    allocated: BTreeMap<(String, Placement), Moment>,
}

impl HangDetector {
    /// The servers that the masters should ping, at the same time as this supervisor's next ping.
    #[must_use]
    pub fn suspects(&self) -> Vec<String> {
        let new = self.missed.iter().filter(|server| !self.silent.contains_key(*server));
        new.cloned().collect()
    }

    /// Records a round of pings: the servers that this supervisor has `missed`, and the suspects that most masters have
    /// missed.
    pub fn record_pings(&mut self, missed: BTreeSet<String>, missed_by_masters: &BTreeSet<String>, now: Moment) {
        self.silent.retain(|server, _| missed.contains(server));
        self.fenced.retain(|server| missed.contains(server));
        for server in missed.intersection(missed_by_masters) {
            self.silent.entry(server.clone()).or_insert(now);
        }
        self.missed = missed;
        if self.silent.values().any(|since| now.since(*since) >= HANGS_AFTER) {
            self.last_hang_at = Some(now);
        }
    }

    /// Records the current locations of the copies.
    pub fn observe(&mut self, topology: &Topology, now: Moment) {
        let hung_recently = self
            .last_hang_at
            .is_some_and(|then| now.since(then) < DELAYED_WRITES_WINDOW);
        self.stale.observe(topology, hung_recently, now);
    }

    /// Records that a host is fenced for its network. Volumes that have just lacked a copy may then refuse writes.
    pub fn record_bad_network(&mut self) {
        self.stale.record_bad_network();
    }

    /// Restores the committed fences, and fences the volumes that gained a copy after the last commit.
    pub fn restore(&mut self, state: &State, topology: &Topology, now: Moment, unix: UnixMillis) {
        for (id, until) in state.fences.iter() {
            self.stale
                .restore(*id, Duration::from_millis(until.0.saturating_sub(unix.0)), now);
        }
        self.fence_moved(state, topology, now, |_, _| true);
    }

    /// Fences the volumes in which a new server replaces a recorded one. A former leader's copy can appear at any time.
    pub fn fence_replaced(&mut self, state: &State, topology: &Topology, now: Moment) {
        let has_lost = |id: VolumeId, server: &String| topology.copies(id).all(|(at, _, _)| at != server);
        self.fence_moved(state, topology, now, |id, seen| {
            seen.holders
                .iter()
                .chain(&seen.former_holders)
                .any(|it| has_lost(id, it))
        });
    }

    fn fence_moved(
        &mut self,
        state: &State,
        topology: &Topology,
        now: Moment,
        should_fence: impl Fn(VolumeId, &LastSeen) -> bool,
    ) {
        for (id, seen) in state.volumes.iter() {
            if topology
                .copies(*id)
                .any(|(at, _, _)| !seen.holders.contains(at) && !seen.former_holders.contains(at))
                && should_fence(*id, seen)
            {
                self.stale.add(*id, now);
            }
        }
    }

    /// The fences to commit.
    #[must_use]
    pub fn fences(&self, now: Moment, unix: UnixMillis) -> VolumeMap<UnixMillis> {
        self.stale
            .remaining(now)
            .map(|(id, left)| (id, UnixMillis(unix.0 + left.as_secs() * 1000)))
            .collect()
    }

    /// Whether a server has missed the last ping, and is not fenced yet.
    #[must_use]
    pub fn is_undecided(&self, server: &str) -> bool {
        self.missed.contains(server) && !self.fenced.contains(server)
    }

    /// This supervisor's vote, which is sent to the others.
    #[must_use]
    pub fn vote(&self) -> Vec<FenceProposal> {
        self.missed
            .iter()
            .cloned()
            .map(|server| FenceProposal { server })
            .collect()
    }

    /// Counts the other supervisors' votes, of which `needed` must agree. Returns the newly fenced servers, which stay
    /// fenced until they answer.
    pub fn count_votes(&mut self, others: &[RepairVote<FenceProposal>], needed: usize) -> Vec<String> {
        let votes_for =
            |other: &RepairVote<FenceProposal>, server: &String| other.steps.iter().any(|it| it.server == *server);
        let is_agreed = |server: &&String| others.iter().filter(|other| votes_for(other, server)).count() >= needed;
        let agreed = self.silent.keys().filter(is_agreed).cloned();
        agreed.filter(|server| self.fenced.insert(server.clone())).collect()
    }

    /// Servers that have hung for long enough to count as lost.
    #[must_use]
    pub fn lost(&self, now: Moment) -> BTreeSet<String> {
        self.silent_for(LOST_AFTER, now)
    }

    /// Servers whose running repairs are aborted. The timeout is long because a copy must then start over, and its own
    /// load may be delaying the pings.
    #[must_use]
    pub fn abort_targets(&self, now: Moment) -> BTreeSet<String> {
        self.silent_for(ABORT_AFTER, now)
    }

    fn silent_for(&self, time: Duration, now: Moment) -> BTreeSet<String> {
        let silent = self.silent.iter().filter(|(_, since)| now.since(**since) >= time);
        silent.map(|(server, _)| server.clone()).collect()
    }

    /// Records the servers whose own disk reports show them as [out of space](super::out_of_space).
    pub fn set_exhausted(&mut self, exhausted: BTreeSet<String>) {
        self.exhausted = exhausted;
    }

    /// Records the servers of the [`OutlierFences`](super::OutlierFences), and returns whether they have changed.
    pub fn set_outliers(&mut self, fenced: BTreeSet<String>, on_probation: BTreeSet<String>) -> bool {
        let has_changed = self.outliers != fenced || self.on_probation != on_probation;
        (self.outliers, self.on_probation) = (fenced, on_probation);
        has_changed
    }

    /// The hung servers, the outliers and the servers on probation, as far as they are a minority together.
    fn out_of_service(&self, topology: &Topology) -> BTreeSet<String> {
        let with_outliers = &self.fenced | &self.outliers;
        [&with_outliers | &self.on_probation, with_outliers]
            .into_iter()
            .find(|all| is_minority(topology, all))
            .unwrap_or_else(|| self.fenced.clone())
    }

    /// Records an attempted step, after which the volume's copies may be on different servers.
    pub fn step_attempted(&mut self, step: &Step, now: Moment) {
        match step {
            Step::Copy { volume, .. } | Step::RaiseReplication { volume, .. } => self.stale.add(*volume, now),
            Step::Reconcile { .. } | Step::Quarantine { .. } | Step::Replace { .. } | Step::Restore { .. } => {}
        }
    }

    /// The volumes to which the masters must currently assign no writes; see [`volumes_to_fence`].
    #[must_use]
    pub fn volumes_to_fence(&self, topology: &Topology, now: Moment) -> BTreeMap<VolumeId, String> {
        volumes_to_fence(topology, &(&self.fenced | &self.exhausted), &self.stale.volumes(now))
    }

    /// The further volumes to fence for outliers. They are separate, so that an outlier cannot cancel the other fences if
    /// too few servers would be left.
    #[must_use]
    pub fn volumes_to_avoid(&self, topology: &Topology, policies: &Policies) -> BTreeMap<VolumeId, String> {
        let unusable = &self.fenced | &self.exhausted;
        let mut volumes = volumes_to_avoid(
            topology,
            policies,
            &self.on_probation,
            &(&unusable | &self.outliers),
            true,
        );
        volumes.extend(volumes_to_avoid(topology, policies, &self.outliers, &unusable, false));
        volumes
    }

    /// Whether the masters still list a fenced server, unless more than half of all servers are fenced.
    #[must_use]
    pub fn is_fenced_server_listed(&self, topology: &Topology) -> bool {
        let fenced = self.out_of_service(topology);
        fenced.iter().any(|server| topology.servers.contains_key(server)) && is_minority(topology, &fenced)
    }

    /// The volumes to create now, for buckets that a fence leaves without a writable one
    /// (docs/decisions/seaweedfs-hangs.md). Each is returned once.
    pub fn allocate(&mut self, topology: &Topology, policies: &Policies, now: Moment) -> Vec<Allocation> {
        self.allocated
            .retain(|_, then| now.since(*then) < NEW_VOLUME_LISTED_WITHIN);
        if !self.is_fenced_server_listed(topology) {
            return Vec::new();
        }
        let out_of_service = self.out_of_service(topology);
        let fenced = out_of_service.iter().filter_map(|server| topology.servers.get(server));
        let reserved = fenced.map(|server| server.volumes.len() as u64).sum();
        let (lost, mut responsive) = (&self.lost(now) | &self.outliers, topology.clone());
        responsive.servers.retain(|server, _| !lost.contains(server));
        let unusable = (&(&out_of_service | &self.exhausted), &self.stale.volumes(now));
        let mut due = allocations(&responsive, policies, unusable, reserved);
        let key = |it: &Allocation| (it.collection.clone(), it.placement);
        due.retain(|it| !self.allocated.contains_key(&key(it)));
        due.truncate(ALLOCATIONS_MAX);
        self.allocated.extend(due.iter().map(|it| (key(it), now)));
        due
    }
}
