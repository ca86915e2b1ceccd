//! The grace period, which lets a restarting server return before its volumes are re-replicated.
//!
//! Inputs: each poll's repair steps and responsive servers. Rule: each volume's timer starts when a copy is first
//! planned, and runs until the volume is fully replicated. A copy that never existed waits at most ten seconds, since
//! no server can bring it back.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{HealthReport, Policies, Step, Topology, VolumeId, VolumeMap};

use super::coverage::EMPTY_VOLUME_BYTES;

/// The creation of a volume has made all its copies, or has failed, within this time.
const FINISHED_WITHIN: Duration = Duration::from_secs(10);
/// A volume without a planned step is forgotten after this time, since it may have been deleted.
const RETENTION: Duration = Duration::from_hours(24);

/// The grace period and rate limit of repairs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RepairLimits {
    /// How long a server may be down before its volumes are re-replicated.
    pub grace: Duration,
    /// The rate limit of one copy operation; 0: no limit.
    pub bytes_per_second: u64,
}

impl RepairLimits {
    /// Converts from seconds and MiB/s.
    #[must_use]
    pub fn new(grace_s: u32, rate_mib: u32) -> Self {
        Self {
            grace: Duration::from_secs(grace_s.into()),
            bytes_per_second: u64::from(rate_mib) << 20,
        }
    }

    /// The limits of a step: the cluster's, unless the policy of its bucket overrides them.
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

/// Since when each volume has needed a copy. With one shared timer, a restart during a long repair would get no grace
/// period.
#[derive(Debug, Clone, Default)]
pub struct GraceTimers {
    since: VolumeMap<Moment>,
    /// Each volume's number of copies when it was last fully replicated, and when that was.
    complete: VolumeMap<(usize, Moment)>,
    /// Since when volumes have lacked only copies that never existed.
    unfinished: VolumeMap<Moment>,
}

impl GraceTimers {
    /// Records a poll. A volume keeps its timer until it is fully replicated, because no copy is planned while its
    /// source hangs briefly.
    pub fn record(&mut self, report: &HealthReport, responsive: &Topology, now: Moment) {
        let steps = report.findings.iter().flat_map(|finding| &finding.steps);
        let waiting = steps.filter(|step| needs_grace_period(step)).map(Step::volume);
        let lacking = self
            .since
            .iter()
            .filter(|(id, since)| now.since(**since) < RETENTION && is_under_replicated(responsive, **id));
        self.since = with_start_times(waiting.chain(lacking.map(|(id, _)| *id)), &self.since, now);
        self.record_unfinished(responsive, now);
    }

    /// Finds volumes whose creation or raise was interrupted. They lack a copy that no server will bring back.
    fn record_unfinished(&mut self, responsive: &Topology, now: Moment) {
        let copies = |id: VolumeId| responsive.copies(id).count();
        let (lacking, complete): (Vec<_>, Vec<_>) = responsive
            .volumes()
            .into_iter()
            .partition(|id| is_under_replicated(responsive, *id));
        self.complete.retain(|_, (_, seen)| now.since(*seen) < RETENTION);
        self.complete
            .extend(complete.into_iter().map(|id| (id, (copies(id), now))));
        let has_lost = |id: VolumeId| self.complete.get(&id).map(|(had, _)| copies(id) < *had);
        let is_any_server_down = lacking.iter().any(|id| has_lost(*id) == Some(true));
        let is_unfinished = |id: &VolumeId| match has_lost(*id) {
            Some(has_lost) => !has_lost,
            // Only a fully replicated volume takes writes, so one with data had all its copies before the first poll.
            None => {
                !is_any_server_down
                    && responsive
                        .copies(*id)
                        .all(|(_, _, copy)| copy.size <= EMPTY_VOLUME_BYTES)
            }
        };
        self.unfinished = with_start_times(lacking.into_iter().filter(is_unfinished), &self.unfinished, now);
    }

    /// The part of the grace period `length` that a step still has to wait.
    #[must_use]
    pub fn remaining(&self, step: &Step, length: Duration, now: Moment) -> Duration {
        if !needs_grace_period(step) {
            return Duration::ZERO;
        }
        let since = self.since.get(&step.volume()).copied().unwrap_or(now);
        let remaining = length.saturating_sub(now.since(since));
        match (step, self.unfinished.get(&step.volume())) {
            (Step::Copy { .. }, Some(since)) => remaining.min(FINISHED_WITHIN.saturating_sub(now.since(*since))),
            _ => remaining,
        }
    }
}

fn is_under_replicated(responsive: &Topology, id: VolumeId) -> bool {
    responsive
        .volume(id)
        .is_none_or(|volume| responsive.copies(id).count() < volume.placement.copies())
}

/// Maps each volume to its time in `before`, or else to `now`.
fn with_start_times(
    volumes: impl Iterator<Item = VolumeId>,
    before: &VolumeMap<Moment>,
    now: Moment,
) -> VolumeMap<Moment> {
    volumes
        .map(|id| (id, before.get(&id).copied().unwrap_or(now)))
        .collect()
}

fn needs_grace_period(step: &Step) -> bool {
    match step {
        Step::Copy { .. } | Step::Replace { .. } => true,
        // Copies that disagree on their replication may be a change in progress that not every server has reported yet.
        Step::RaiseReplication { to, .. } => to.is_empty(),
        Step::Reconcile { .. } | Step::Quarantine { .. } | Step::Restore { .. } => false,
    }
}
