//! Keeps writes away from volume servers that hang or whose disk is full or bad, and from volumes whose copies have moved
//! (docs/decisions/seaweedfs-hangs.md).
//!
//! Inputs: pings, votes (the servers that other supervisors find hung), topologies, disk space, host probes
//! and the committed fences. Rule: every second the leader sets the masters' read-only marks that the failure detector requires, and
//! lifts the others. Invariant: a new leader lifts no mark before it has restored the committed fences and completed
//! two rounds of pings.
//!
//! A mark tells the leading master that a volume is read-only, so that it assigns no writes to it. The committed fences
//! are the deadlines in Raft until which moved volumes take no writes. Volumes are allocated for buckets that a fence
//! leaves without a writable one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Disk, Policies, Step, Topology, VolumeId};
use quorate_planner::seaweedfs::{DiskDetector, HangDetector, out_of_space, volumes_to_unfence};

use super::effects::{Effects, Purpose, is_automatic};
use super::{Action, Context, RepairError};
use crate::runner::Effect;

/// The interval at which marks are repeated: a new leading master has none, and newer versions clear them.
const REPEAT_EVERY: Duration = Duration::from_secs(1);
/// Volumes are allocated only on a topology this recent.
const FRESH_FOR: Duration = Duration::from_secs(1);
/// Rounds of pings before a mark is cleared. The first may have begun before any server was known.
const PINGS_MIN: u8 = 2;

#[derive(Debug, Default)]
pub(super) struct Fencing {
    pub(super) detector: HangDetector,
    pub(super) disks: DiskDetector,
    topology: Arc<Topology>,
    observed: Moment,
    pings: u8,
    due: Moment,
    /// Whether the committed fences were restored in this term.
    is_restored: bool,
    /// The volumes that may have a mark at the master.
    marked: Option<BTreeSet<VolumeId>>,
    unfencing: BTreeSet<VolumeId>,
}

impl Fencing {
    pub(super) fn reset(&mut self) {
        (self.is_restored, self.marked) = (false, None);
        self.unfencing.clear();
    }

    pub(super) const fn expedite(&mut self) {
        self.due = Moment::ZERO;
    }

    pub(super) fn record_pings(
        &mut self,
        cx: &Context<'_>,
        missed: BTreeSet<String>,
        missed_by_masters: &BTreeSet<String>,
        effects: &mut Effects,
    ) {
        self.pings = self.pings.saturating_add(u8::from(!self.topology.servers.is_empty()));
        self.detector.record_pings(missed, missed_by_masters, cx.now);
        effects.push(Effect::Vote(self.detector.vote()));
    }

    pub(super) fn observe(&mut self, cx: &Context<'_>, started: Moment, topology: &Arc<Topology>) {
        if started >= self.observed {
            (self.observed, self.topology) = (started, topology.clone());
            self.detector.observe(topology, cx.now);
            if self.detector.is_fenced_server_listed(topology) {
                self.expedite();
            }
        }
        if cx.term.is_some() && !self.is_restored {
            self.detector.restore(&cx.record.state, &self.topology, cx.now, cx.unix);
            self.is_restored = !self.topology.servers.is_empty();
        } else if cx.term.is_some() {
            self.detector.fence_replaced(&cx.record.state, topology, cx.now);
        }
    }

    pub(super) fn record_disks(&mut self, disks: &BTreeMap<String, Disk>) {
        self.detector.set_exhausted(out_of_space(disks));
    }

    /// Records the agents' host probes, and returns the servers that are newly fenced for their disks.
    pub(super) fn record_probes(&mut self, cx: &Context<'_>) -> Vec<String> {
        let reports = Vec::from_iter(cx.agents.values().map(|agent| (&agent.report, agent.at)));
        let fenced = self.disks.observe(&self.topology, &reports, cx.now);
        if self.detector.set_bad_disks(self.disks.fenced(&self.topology)) {
            self.expedite();
        }
        fenced
    }

    /// The servers whose running repairs are aborted.
    pub(super) fn abort_targets(&self, now: Moment) -> BTreeSet<String> {
        &self.detector.abort_targets(now) | &self.disks.fenced(&self.topology)
    }

    /// Fences a volume as soon as its new copy is listed, so that the fence is committed no later than the location.
    pub(super) fn fence_new_copies(&mut self, steps: &BTreeMap<VolumeId, Step>, topology: &Topology, now: Moment) {
        for step in steps.values().filter(|step| {
            topology
                .copies(step.volume())
                .any(|(at, _, _)| step.new_copies().0.contains(at))
        }) {
            self.detector.step_attempted(step, now);
        }
    }

    pub(super) fn record_repair(&mut self, step: &Step, result: &Result<bool, RepairError>, now: Moment) {
        if matches!(result, Ok(_) | Err(RepairError::Failed(_))) {
            self.detector.step_attempted(step, now);
        }
    }

    pub(super) fn act(
        &mut self,
        cx: &Context<'_>,
        policies: Option<&Policies>,
        highest_id: VolumeId,
        effects: &mut Effects,
    ) {
        if self.topology.servers.is_empty() {
            self.marked = None;
            return;
        }
        if !self.is_restored || cx.now < self.due || effects.is_running(Purpose::Fence) {
            return;
        }
        self.due = cx.now.after(REPEAT_EVERY);
        self.mark(cx, effects);
        let may_allocate =
            is_automatic(cx) && cx.now.since(self.observed) < FRESH_FOR && !effects.is_running(Purpose::Allocate);
        if let Some(policies) = policies.filter(|_| may_allocate) {
            let allocations = self.detector.allocate(&self.topology, policies, cx.now);
            if !allocations.is_empty() {
                effects.execute(
                    Purpose::Allocate,
                    Action::Allocate(allocations, highest_id, self.topology.clone()),
                );
            }
        }
    }

    fn mark(&mut self, cx: &Context<'_>, effects: &mut Effects) {
        let topology = &self.topology;
        // The previous leader may have marked any volume. Full ones take no writes either way.
        let may_be_marked = |id: &VolumeId| {
            let is_below_size_limit = topology.copies(*id).all(|(_, _, copy)| copy.size < topology.size_limit);
            is_below_size_limit && (!cx.record.spec.manual || cx.record.state.fences.contains_key(id))
        };
        let marked = self
            .marked
            .get_or_insert_with(|| topology.volumes().into_iter().filter(may_be_marked).collect());
        let mut to_fence = self.detector.volumes_to_fence(topology, cx.now);
        // Without automation no server is fenced. Volumes that a repair has moved still are, and marks are still cleared.
        if !is_automatic(cx) {
            to_fence.retain(|id, _| marked.contains(id) || cx.record.state.fences.contains_key(id));
        }
        self.unfencing = volumes_to_unfence(topology, marked, &to_fence);
        // A new leader has not yet collected the votes against a hung server.
        self.unfencing.retain(|id| {
            self.pings >= PINGS_MIN && !topology.copies(*id).any(|(at, _, _)| self.detector.is_undecided(at))
        });
        if !to_fence.is_empty() || !self.unfencing.is_empty() {
            marked.extend(to_fence.keys());
            effects.execute(
                Purpose::Fence,
                Action::Fence {
                    to_fence,
                    to_unfence: self.unfencing.clone(),
                },
            );
        }
    }

    /// Records that the master has accepted the last marks.
    pub(super) fn confirm(&mut self) {
        if let Some(marked) = &mut self.marked {
            marked.retain(|id| !self.unfencing.contains(id));
        }
    }
}
