//! Schedules automatic repairs: votes for them, commits the approval of any data loss, audits them, and runs one batch
//! at a time.
//!
//! Rule: promotions run in a batch of their own. A batch that moves keys is cancelled for a failover, and any batch for
//! a pause, unless it repairs a torn slot whose target has the newer keys. Invariant: a batch starts only on the
//! leader, after passing the audit, and from a recent poll that began after the previous batch ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::cluster::Note;
use quorate_model::redis::{Change, NodeId, PendingRepairs, RedisFinding, Step};
use quorate_planner::redis::{Violation, WaitReason, audit, due, plan, reachable_views, urgent_bars};

use super::history::History;
use super::{AssessedPoll, Cx, Effects};
use crate::redis::protocol::{is_uninterruptible, moves_keys};
use crate::redis::{Action, Failure, Outcome, Repaired};
use crate::runner::{ActionId, Effect};

/// The delay after a failed repair, so that servers and logs are not flooded.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// The delay after a failure to bar a replica, which is shorter because that races with Redis's election.
const BAR_RETRY_AFTER: Duration = Duration::from_millis(300);
/// A vote or commit that arrives later than this after a poll waits for the next one.
const POLL_AGE_MAX: Duration = Duration::from_millis(200);
/// The most steps in one vote, so that it fits into a frame. The rest is voted on once these are done.
const VOTE_MAX: usize = 1024;
/// Attempts to search a new master for stranded keys.
const SCAN_ATTEMPTS: u8 = 20;

/// A repair that is not being executed.
#[derive(Debug)]
pub(super) struct DeferredRepair {
    pub(super) what: String,
    pub(super) due_at: Moment,
    pub(super) wait_for: Option<WaitReason>,
    pub(super) violation: Option<Violation>,
}

#[derive(Debug, Default)]
pub(super) struct Repairs {
    pub(super) deferred: Vec<DeferredRepair>,
    pending: PendingRepairs,
    running: Option<(ActionId, Vec<RedisFinding>)>,
    is_cancelled: bool,
    /// The number of batches that have ended. A poll carries its value from when the poll began.
    generation: u64,
    /// The last batch's repairs, each with the time from which its delay counts again if the next poll still proposes
    /// it.
    attempted: Vec<(Vec<Step>, Moment)>,
    running_bar: Option<ActionId>,
    next_bar_at: Option<Moment>,
    /// New masters, each with its remaining attempts to scan it for stranded keys.
    scans_left: BTreeMap<NodeId, u8>,
    running_scan: Option<(ActionId, NodeId)>,
}

impl Repairs {
    pub(super) const fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether the running batch has a promotion. Such a batch has nothing else.
    pub(super) fn is_promoting(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|(_, batch)| batch.iter().any(promotes))
    }

    /// Processes a poll. It must be called before `history` records that poll.
    pub(super) fn observe(&mut self, cx: &Cx<'_>, polled: &AssessedPoll, history: &History, out: &mut Effects) {
        let report = &polled.health;
        self.pending.update(report, cx.now);
        if polled.generation == self.generation {
            self.attempted
                .drain(..)
                .for_each(|(steps, from)| self.pending.postpone(&steps, from));
        }
        let nodes = urgent_bars(cx.record, &polled.observations);
        if !nodes.is_empty() && self.running_bar.is_none() && self.next_bar_at <= Some(cx.now) {
            self.running_bar = Some(out.execute(Action::Bar {
                nodes,
                observations: polled.observations.clone(),
            }));
        }
        for step in cx
            .record
            .state
            .approved
            .iter()
            .filter(|step| report.steps().all(|it| it != *step))
        {
            out.record(cx, Change::LossSettled(step.clone()), None);
        }
        self.scans_left
            .retain(|id, tries| *tries > 0 && polled.members.contains_key(id));
        let promoted = report
            .shards
            .iter()
            .map(|shard| &shard.master)
            .filter(|id| history.had_no_slots(id));
        self.scans_left.extend(promoted.map(|id| (id.clone(), SCAN_ATTEMPTS)));
        self.scan_for_stranded_keys(cx, polled, out);
    }

    /// This supervisor's vote: the repairs that are due, and a step that bars each `lagging` replica that the leader
    /// should record.
    pub(super) fn vote(&self, cx: &Cx<'_>, polled: &AssessedPoll, lagging: &BTreeSet<NodeId>) -> Vec<Step> {
        let repairs =
            due(&polled.health, &self.pending, cx.record.spec.grace, cx.now).flat_map(RedisFinding::next_steps);
        let bars = lagging.iter().map(|node| Step::SetBarred {
            node: node.clone(),
            barred: true,
        });
        repairs.cloned().chain(bars).take(VOTE_MAX).collect()
    }

    /// Starts the repairs that nothing holds back, or interrupts the running ones for a failover or a pause.
    pub(super) fn act(&mut self, cx: &Cx<'_>, polled: &AssessedPoll, out: &mut Effects) {
        let mut ready = self.ready(cx, polled, out);
        if let Some((id, batch)) = &self.running {
            let steps = || batch.iter().flat_map(RedisFinding::next_steps);
            let is_preempted = steps().any(moves_keys)
                && ready
                    .iter()
                    .flat_map(RedisFinding::steps)
                    .any(|step| is_urgent(step) && steps().all(|it| it != step));
            let is_forbidden = batch.iter().any(|it| WaitReason::by_record(cx.record, it).is_some());
            if (is_preempted || is_forbidden) && !batch.iter().any(is_uninterruptible) && !self.is_cancelled {
                self.is_cancelled = true;
                out.push(Effect::Cancel(*id));
            }
            return;
        }
        // The scan marks the slots of stranded keys for the next poll, so only a failover may run beside it.
        ready.retain(|it| self.running_scan.is_none() || it.steps().iter().any(is_urgent));
        if ready.iter().any(promotes) {
            ready.retain(promotes);
        }
        if !ready.is_empty() {
            ready.truncate(
                ready
                    .iter()
                    .position(is_uninterruptible)
                    .map_or(usize::MAX, |at| at + 1),
            );
            let id = out.execute(Action::Repair {
                findings: ready.clone(),
                observations: polled.observations.clone(),
            });
            (self.running, self.is_cancelled) = (Some((id, ready)), false);
        }
    }

    fn ready(&mut self, cx: &Cx<'_>, polled: &AssessedPoll, out: &mut Effects) -> Vec<RedisFinding> {
        let may_act = cx.leads && polled.generation == self.generation && cx.now.since(polled.at) <= POLL_AGE_MAX;
        let mut ready = Vec::new();
        self.deferred.clear();
        for planned in plan(
            cx.record,
            &polled.health,
            &self.pending,
            cx.votes,
            cx.others_needed,
            polled.at,
        ) {
            let (finding, wait_for) = (planned.finding, planned.wait_for);
            let mut audited = finding.next_steps().iter().filter(|_| wait_for.is_none());
            let violation = audited.find_map(|step| audit(cx.record, &polled.observations, step).err());
            if may_act && wait_for.is_none() && violation.is_none() {
                ready.push(finding.clone());
                continue;
            }
            let what = finding.describe_repair(&polled.members);
            for step in finding
                .steps()
                .iter()
                .filter(|step| may_act && wait_for == Some(WaitReason::Commit) && step.loses_data())
            {
                let event = Note::new("loss_approved", format!("{}: {what}", finding.problem));
                out.record(cx, Change::LossApproved(step.clone()), Some(event));
            }
            self.deferred.push(DeferredRepair {
                what,
                due_at: planned.due_at,
                wait_for,
                violation,
            });
        }
        ready
    }

    /// If Redis has replaced both masters of a migration, only the keys at the target's successor reveal it.
    fn scan_for_stranded_keys(&mut self, cx: &Cx<'_>, polled: &AssessedPoll, out: &mut Effects) {
        let shards = &polled.health.shards;
        let may_act = cx.leads && cx.record.spec.automatic && cx.record.paused.is_none();
        let is_stable = shards.iter().all(|shard| shard.serves)
            && reachable_views(&polled.observations).all(|view| !view.migration_active);
        let is_idle = self.running.is_none() && self.running_scan.is_none() && polled.generation == self.generation;
        if may_act
            && is_stable
            && is_idle
            && let Some(shard) = shards.iter().find(|it| self.scans_left.contains_key(&it.master))
        {
            let id = out.execute(Action::ScanForStrandedKeys {
                shard: shard.clone(),
                observations: polled.observations.clone(),
            });
            self.running_scan = Some((id, shard.master.clone()));
        }
    }

    /// Processes the end of an action, and returns the repairs that it attempted.
    pub(super) fn finished(
        &mut self,
        cx: &Cx<'_>,
        id: ActionId,
        outcome: Option<&Outcome>,
    ) -> Vec<(RedisFinding, Repaired)> {
        let succeeded = matches!(outcome, Some(Outcome::Done(true)));
        if self.running_bar.take_if(|it| *it == id).is_some() && !succeeded {
            self.next_bar_at = Some(cx.now.after(BAR_RETRY_AFTER));
        }
        if let Some((_, master)) = self.running_scan.take_if(|(it, _)| *it == id)
            && let Some(tries) = self.scans_left.get_mut(&master)
        {
            *tries = if succeeded { 0 } else { tries.saturating_sub(1) };
        }
        let Some((_, batch)) = self.running.take_if(|(it, _)| *it == id) else {
            return Vec::new();
        };
        self.generation += 1;
        let Some(Outcome::Repaired(results)) = outcome else {
            return Vec::new();
        };
        for (finding, result) in batch.iter().zip(results) {
            let delay = match result.failed {
                None | Some((_, Failure::NoQuorum)) => Duration::ZERO,
                Some((_, Failure::Interrupted | Failure::Server(_))) => RETRY_AFTER,
            };
            self.attempted.push((finding.steps().to_vec(), cx.now.after(delay)));
        }
        batch.into_iter().zip(results.iter().cloned()).collect()
    }
}

fn promotes(finding: &RedisFinding) -> bool {
    finding.steps().iter().any(|step| step.promoted().is_some())
}

const fn is_urgent(step: &Step) -> bool {
    step.promoted().is_some() || matches!(step, Step::SetBarred { barred: true, .. })
}
