//! How long each volume has waited for a copy: a server that only restarts is back before anything is copied.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Examination, Policies, Step, Topology, VolumeId, VolumeMap};

use super::coverage::EMPTY;

/// Whoever makes a volume has made all its copies by then, or has given up.
const FINISHED_WITHIN: Duration = Duration::from_secs(10);
/// A volume without a plan is forgotten after so long: it may have been deleted.
const REMEMBERED: Duration = Duration::from_hours(24);

/// When copies are made, and how fast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// How long a server may be away before its volumes are copied.
    pub grace: Duration,
    /// Most that one copy takes; 0: no limit.
    pub bytes_per_second: u64,
}

impl Limits {
    /// From seconds, and MiB a second.
    #[must_use]
    pub fn new(grace_s: u32, rate_mib: u32) -> Self {
        Self {
            grace: Duration::from_secs(grace_s.into()),
            bytes_per_second: u64::from(rate_mib) << 20,
        }
    }

    /// Those of a step: the cluster's, unless the policy of its bucket has others.
    #[must_use]
    pub fn of(self, step: &Step, topology: &Topology, policies: &Policies) -> Self {
        let policy = topology
            .volume(step.volume())
            .and_then(|volume| policies.get(&volume.collection));
        let (grace_s, rate_mib) = policy.map_or((None, None), |policy| (policy.grace_s, policy.rate_mib));
        Self {
            grace: grace_s.map_or(self.grace, |seconds| Duration::from_secs(seconds.into())),
            bytes_per_second: rate_mib.map_or(self.bytes_per_second, |rate| u64::from(rate) << 20),
        }
    }
}

/// Since when volumes have been in need. Each has its own time, or a restart during a long repair would get none.
#[derive(Debug, Clone, Default)]
pub struct Grace {
    since: VolumeMap<Moment>,
    /// How many copies each volume had when it last had all, and when that was.
    whole: VolumeMap<(usize, Moment)>,
    /// Since when volumes have lacked only copies that never existed.
    unfinished: VolumeMap<Moment>,
}

impl Grace {
    /// Takes in a look. A volume keeps its time until it has all its copies: while its source hangs for a moment, no copy is planned.
    pub fn note(&mut self, found: &Examination, living: &Topology, now: Moment) {
        let steps = found.troubles.iter().flat_map(|trouble| &trouble.steps);
        let waiting = steps.filter(|step| waits(step)).map(Step::volume);
        let lacking = self
            .since
            .iter()
            .filter(|(id, since)| now.since(**since) < REMEMBERED && lacks(living, **id));
        self.since = timed(waiting.chain(lacking.map(|(id, _)| *id)), &self.since, now);
        self.note_unfinished(living, now);
    }

    /// A volume whose making or raising was broken off lacks a copy that no server will bring back.
    fn note_unfinished(&mut self, living: &Topology, now: Moment) {
        let copies = |id: VolumeId| living.copies(id).count();
        let (lacking, whole): (Vec<_>, Vec<_>) = living.volumes().into_iter().partition(|id| lacks(living, *id));
        self.whole.retain(|_, (_, seen)| now.since(*seen) < REMEMBERED);
        self.whole.extend(whole.into_iter().map(|id| (id, (copies(id), now))));
        let has_lost = |id: VolumeId| self.whole.get(&id).map(|(had, _)| copies(id) < *had);
        let is_anybody_away = lacking.iter().any(|id| has_lost(*id) == Some(true));
        let is_unfinished = |id: &VolumeId| match has_lost(*id) {
            Some(has_lost) => !has_lost,
            // Only a whole volume takes writes, so one with data was whole before the first look.
            None => !is_anybody_away && living.copies(*id).all(|(_, _, copy)| copy.size <= EMPTY),
        };
        self.unfinished = timed(lacking.into_iter().filter(is_unfinished), &self.unfinished, now);
    }

    /// How much of `length` a step still has to wait.
    #[must_use]
    pub fn left(&self, step: &Step, length: Duration, now: Moment) -> Duration {
        if !waits(step) {
            return Duration::ZERO;
        }
        let since = self.since.get(&step.volume()).copied().unwrap_or(now);
        let left = length.saturating_sub(now.since(since));
        match (step, self.unfinished.get(&step.volume())) {
            (Step::Copy { .. }, Some(since)) => left.min(FINISHED_WITHIN.saturating_sub(now.since(*since))),
            _ => left,
        }
    }
}

fn lacks(living: &Topology, id: VolumeId) -> bool {
    living
        .volume(id)
        .is_none_or(|volume| living.copies(id).count() < volume.placement.copies())
}

/// Each with the time that it had `before`, or `now`.
fn timed(volumes: impl Iterator<Item = VolumeId>, before: &VolumeMap<Moment>, now: Moment) -> VolumeMap<Moment> {
    volumes
        .map(|id| (id, before.get(&id).copied().unwrap_or(now)))
        .collect()
}

fn waits(step: &Step) -> bool {
    match step {
        Step::Copy { .. } | Step::Replace { .. } => true,
        // Copies that disagree may be somebody's change of which not every server has told yet.
        Step::Raise { to, .. } => to.is_empty(),
        Step::Reconcile { .. } | Step::PutAside { .. } | Step::Restore { .. } => false,
    }
}
