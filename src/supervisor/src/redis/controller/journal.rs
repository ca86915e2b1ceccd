//! Commits a cluster's map, and the events for its takeovers, repairs and outages. No repair waits for these commits.

use std::time::Duration;

use quorate_model::cluster::{Note, RecordChange};
use quorate_model::redis::{
    Change, Incident, Members, NodeId, Observation, RedisFinding, SLOTS, Step, TakeoverCause, name_of,
};
use quorate_model::{Moment, Severity};
use quorate_planner::redis::{Offsets, reachable_views};

use super::history::History;
use super::status::Availability;
use super::{AssessedPoll, Cx, Effects, committed_map};
use crate::redis::{Action, Repaired};
use crate::runner::Effect;

/// The interval between commits of the map. During a slot migration every poll changes it.
const MAP_COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// How long a takeover's event waits for an unresponsive successor, which alone can report the offset gap.
const SUCCESSOR_MAX: Duration = Duration::from_secs(3);
/// A shorter interruption is an ordinary failover, which has its own event.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// A repair that repeats gets one event in this time, so that it does not displace other events from the bounded list.
const REPEAT_AFTER: Duration = Duration::from_secs(600);
/// The number of failed steps that are remembered for `REPEAT_AFTER`.
const RECENT_MAX: usize = 64;

/// The most events of `ROUTINE_KINDS` that are added in `ROUTINE_PERIOD_MS`. The log and the status still have every
/// repair.
const ROUTINE_MAX: usize = 60;
const ROUTINE_KINDS: [&str; 4] = ["repaired", "repair_failed", "replica_lagging", "replica_caught_up"];
const ROUTINE_PERIOD_MS: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct EventRecorder {
    pub(super) history: History,
    successor_unresponsive_since: Option<Moment>,
    next_map_commit_at: Option<Moment>,
    /// Steps whose failure has an event, and when.
    failures: Vec<(Step, Moment)>,
}

impl EventRecorder {
    /// A leader that has just started continues from the committed map.
    pub(super) fn resume(&mut self, cx: &Cx<'_>) {
        if cx.leads
            && !self.history.is_complete()
            && let Some(map) = committed_map(cx)
        {
            self.history.resume(&map);
        }
    }

    pub(super) fn observe(&mut self, cx: &Cx<'_>, polled: &AssessedPoll, offsets: &Offsets, out: &mut Effects) {
        let is_successor_unresponsive = polled.health.shards.iter().any(|shard| {
            let observation = shard
                .address
                .as_ref()
                .and_then(|address| polled.observations.get(address));
            observation == Some(&Observation::Unresponsive) && self.history.had_no_slots(&shard.master)
        });
        self.successor_unresponsive_since =
            is_successor_unresponsive.then(|| self.successor_unresponsive_since.unwrap_or(cx.now));
        let awaits_successor = self
            .successor_unresponsive_since
            .is_some_and(|since| cx.now.since(since) < SUCCESSOR_MAX);
        if let Some(members) = polled.health.members.as_ref().filter(|_| !awaits_successor) {
            let gap = |former: &NodeId, new: &NodeId| {
                offsets.gap(
                    former,
                    reachable_views(&polled.observations).find(|view| view.id == *new)?,
                )
            };
            let lost = self.history.record_members(members, cx.unix, gap);
            if !lost.is_empty() {
                out.execute(Action::CountTakeovers(lost));
            }
        }
        report_agents(cx, &polled.members, out);
        self.commit(cx, out);
    }

    /// The events go first: once the map shows a takeover, no later leader reports it.
    fn commit(&mut self, cx: &Cx<'_>, out: &mut Effects) {
        let Some(map) = committed_map(cx) else { return };
        self.history.drop_committed(&map, cx.has_leader && cx.term.is_none());
        if !cx.leads {
            return;
        }
        let mut is_reported = true;
        for (id, event) in self
            .history
            .takeovers()
            .filter(|(id, _)| cx.is_replicated && !cx.record.state.takeovers.contains(id))
        {
            out.record(cx, Change::TakenOver(id.clone()), Some(event.clone()));
            is_reported = false;
        }
        if is_reported
            && self.next_map_commit_at <= Some(cx.now)
            && let Some(update) = self.history.update(&map)
        {
            self.next_map_commit_at = Some(cx.now.after(MAP_COMMIT_INTERVAL));
            out.push(Effect::Commit(quorate_model::Change::RedisMapped { update }));
        }
    }

    pub(super) fn repaired(
        &mut self,
        cx: &Cx<'_>,
        finding: &RedisFinding,
        result: &Repaired,
        members: &Members,
        out: &mut Effects,
    ) {
        let conflicts = result
            .conflicts
            .as_ref()
            .map(|it| format!("; {it}"))
            .unwrap_or_default();
        let incident = Incident {
            at: cx.unix,
            problem: format!("{}{conflicts}", finding.problem),
            steps: result.done.iter().map(|step| step.describe(members)).collect(),
            failed: result
                .failed
                .as_ref()
                .map(|(step, why)| format!("{}: {why}", step.describe(members))),
        };
        let is_repeated = result
            .failed
            .as_ref()
            .is_some_and(|(step, _)| self.has_failed_before(step, cx.now));
        let is_notable = result.conflicts.is_some() || result.done.iter().any(|step| step.promoted().is_some());
        if cx.is_replicated && cx.may_record && (is_notable || (!is_repeated && may_add_routine_event(cx))) {
            let kind = if incident.failed.is_some() {
                "repair_failed"
            } else {
                "repaired"
            };
            let failure = incident.failed.iter().map(|why| format!("failed: {why}"));
            let steps: Vec<String> = incident.steps.iter().cloned().chain(failure).collect();
            out.push(Effect::Propose(RecordChange::Noted(Note::new(
                kind,
                format!("{}: {}", incident.problem, steps.join("; ")),
            ))));
        }
        self.history.push(incident, result.done.last().and_then(Step::promoted));
    }

    fn has_failed_before(&mut self, step: &Step, now: Moment) -> bool {
        self.failures.retain(|(_, at)| now.since(*at) < REPEAT_AFTER);
        let is_known = self.failures.len() >= RECENT_MAX || self.failures.iter().any(|(it, _)| it == step);
        if !is_known {
            self.failures.push((step.clone(), now));
        }
        is_known
    }
}

/// Whether an event of `ROUTINE_KINDS`, the frequent and minor ones, may be added. A flapping node must not displace
/// the other events.
pub(super) fn may_add_routine_event(cx: &Cx<'_>) -> bool {
    let recent = cx
        .record
        .events
        .iter()
        .rev()
        .take_while(|it| cx.unix.0.abs_diff(it.at.0) < ROUTINE_PERIOD_MS);
    recent.filter(|it| ROUTINE_KINDS.contains(&it.kind.as_str())).count() < ROUTINE_MAX
}

/// Reports the oldest promotion of each agent that has no event yet.
fn report_agents(cx: &Cx<'_>, members: &Members, out: &mut Effects) {
    for (agent, linked) in cx.agents.iter().filter(|_| cx.is_replicated) {
        let reported = cx.record.state.reported.get(agent);
        let Some(takeover) = linked.report.takeovers.iter().find(|it| Some(&it.at) > reported) else {
            continue;
        };
        let cause = match takeover.cause {
            TakeoverCause::Exited => "exited",
            TakeoverCause::Frozen => "was frozen",
            TakeoverCause::RestartFailed => "failed to restart from its AOF",
            TakeoverCause::DiskLost => "lost its data",
            TakeoverCause::DiskFull => "was running out of disk space",
            TakeoverCause::Stopping => "was stopping",
        };
        let what = format!(
            "master {} {cause}, and agent {agent} promoted {} (known gap: {} bytes)",
            name_of(members, &takeover.from),
            name_of(members, &takeover.node),
            takeover.gap_bytes
        );
        out.record(
            cx,
            Change::Reported {
                agent: agent.clone(),
                at: takeover.at,
            },
            Some(Note::new("agent_promoted", what)),
        );
    }
}

/// Reports the beginning and the end of an outage, also one that nothing can repair.
pub(super) fn report_outage(cx: &Cx<'_>, polled: &AssessedPoll, availability: &Availability, out: &mut Effects) {
    match (cx.record.state.outage, availability.blocked_since) {
        (true, None) => out.record(
            cx,
            Change::Outage(false),
            Some(Note::new("outage_ended", "all slots accept writes again")),
        ),
        (false, Some(since)) if cx.now.since(since) >= OUTAGE_MIN => {
            let worst = polled
                .health
                .findings
                .iter()
                .map(|it| it.severity)
                .max()
                .max(Some(Severity::Warning));
            let causes = polled
                .health
                .findings
                .iter()
                .filter(|it| Some(it.severity) == worst)
                .map(|it| it.problem.clone());
            let summary = format!(
                "writes are blocked, and {} of {SLOTS} slots are served",
                polled.health.served_slots
            );
            let what: Vec<String> = std::iter::once(summary).chain(causes.take(3)).collect();
            out.record(
                cx,
                Change::Outage(true),
                Some(Note::new("outage_began", what.join("; "))),
            );
        }
        _ => {}
    }
}
