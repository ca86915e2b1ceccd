//! Keeps writes away from volume servers that hang, are full, or have a bad disk or network, and from volumes whose
//! copies have moved (docs/decisions/seaweedfs-hangs.md).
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

use quorate_model::seaweedfs::{Change, Disk, Policies, Step, StorageFinding, Topology, VolumeId};
use quorate_model::{Finding, FindingCode, Moment, Severity};
use quorate_planner::seaweedfs::{
    HangDetector, Outlier, OutlierFences, OutlierInput, Violation, audit_fence, out_of_space, volumes_to_unfence,
};

use super::effects::{Effects, Purpose, is_automatic, is_pending};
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
    pub(super) outliers: OutlierFences,
    /// Why the audit has refused the latest fence of outliers.
    refusal: Option<Violation>,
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
        (self.is_restored, self.marked, self.refusal) = (false, None, None);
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

    /// Records the agents' host probes, commits the fences of hosts, and returns the subjects of new fences.
    pub(super) fn record_probes(&mut self, cx: &Context<'_>, effects: &mut Effects) -> Vec<Outlier> {
        let (topology, committed) = (&*self.topology, &cx.record.state.host_fences);
        let added = self.outliers.observe(&OutlierInput {
            topology,
            reports: &Vec::from_iter(cx.agents.values().map(|agent| (&agent.report, agent.at))),
            committed,
            leads: cx.term.is_some(),
            is_automatic: is_automatic(cx),
            now: cx.now,
        });
        let fences = self.outliers.host_fences();
        if !fences.hosts.is_empty() {
            self.detector.record_bad_network();
        }
        if cx.leads && fences != *committed && !is_pending(cx, |it| matches!(it, Change::HostFences(_))) {
            effects.propose(Change::HostFences(fences), None);
        }
        let (fenced, on_probation) = (self.outliers.fenced(topology), self.outliers.on_probation(topology));
        if self.detector.set_outliers(fenced, on_probation) {
            self.expedite();
        }
        added
    }

    /// The servers whose running repairs are aborted. An outlier that is still `usable` has a volume's last copy.
    pub(super) fn abort_targets(&self, usable: Option<&Topology>, now: Moment) -> BTreeSet<String> {
        let mut outliers = self.outliers.fenced(&self.topology);
        outliers.retain(|server| usable.is_none_or(|it| !it.servers.contains_key(server)));
        &self.detector.abort_targets(now) | &outliers
    }

    pub(super) fn findings(&self) -> Vec<StorageFinding> {
        let mut findings = self.outliers.findings();
        if let Some(violation) = self.refusal {
            let problem = format!("the audit refused a fence: {violation}");
            let remedy = "this is a defect in Quorate; report it with the output of `quorate doctor`".to_owned();
            findings.push(Finding::new(FindingCode::RepairsRefused, Severity::Warning, problem, remedy).into());
        }
        findings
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
        self.mark(cx, policies, effects);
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

    fn mark(&mut self, cx: &Context<'_>, policies: Option<&Policies>, effects: &mut Effects) {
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
        if let Some(policies) = policies {
            let avoided = self.detector.volumes_to_avoid(topology, policies);
            self.refusal = audit_fence(topology, policies, &avoided).err();
            if self.refusal.is_none() {
                to_fence.extend(avoided);
            }
        }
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
