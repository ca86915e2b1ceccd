//! Records events: automatic changes, and the beginning and end of incidents. The latest also appear in the status, for
//! older clients.

use std::collections::VecDeque;

use quorate_api::rest::{RepairView, TroubleView};
use quorate_model::cluster::{Note, RecordChange};
use quorate_model::seaweedfs::Change;
use quorate_planner::seaweedfs::{Change as Incident, OpenIncidents};

use super::effects::{Effects, is_automatic, is_pending};
use super::{ChangeReport, Context};
use crate::runner::Effect;

/// The most steps that one event names.
pub(super) const STEPS_MAX: usize = 20;
/// The most entries of each list in the status.
const RECENT_MAX: usize = 50;
/// A failure that equals one of this many latest entries gets no new event.
const REPEATS_WITHIN: usize = 4;

#[derive(Debug, Default)]
pub(super) struct EventRecorder {
    pub(super) repairs: VecDeque<RepairView>,
    pub(super) incidents: VecDeque<RepairView>,
    ongoing: OpenIncidents,
}

impl EventRecorder {
    pub(super) fn resume(&mut self, cx: &Context<'_>) {
        // `is_replicated` means that the cluster's record is in the Raft log, and not only in memory.
        if cx.is_replicated {
            self.ongoing.resume(&cx.record.state.incidents);
        }
    }

    pub(super) fn record(
        &mut self,
        cx: &Context<'_>,
        reports: impl IntoIterator<Item = ChangeReport>,
        effects: &mut Effects,
    ) {
        for report in reports {
            let mut latest = self
                .repairs
                .iter_mut()
                .rev()
                .take(REPEATS_WITHIN)
                .take_while(|it| it.failed.is_some());
            if let Some(same) = latest.find(|it| (&it.failed, &it.steps) == (&report.failed, &report.steps)) {
                same.at_unix_ms = cx.unix.0;
                continue;
            }
            let kind = if report.failed.is_some() {
                "repair_failed"
            } else {
                "repair"
            };
            append(cx, &mut self.repairs, kind, report, effects);
        }
    }

    /// Records the beginning and end of incidents, from the findings in the status (`TroubleView`). Only a complete
    /// survey ends one.
    pub(super) fn track(
        &mut self,
        cx: &Context<'_>,
        findings: &[TroubleView],
        is_complete: bool,
        effects: &mut Effects,
    ) {
        let found = findings.iter().map(|it| (it.code.clone(), it.problem.as_str()));
        let changes = self.ongoing.record(&found.collect(), is_complete, cx.now);
        // `term` is set only on the leader.
        if cx.term.is_none() {
            return;
        }
        for change in changes {
            let (kind, problem, step) = match change {
                Incident::Began { code, problem } => ("incident", problem, format!("reported as {code}")),
                Incident::Ended { code, duration } => (
                    "incident_ended",
                    format!("{code} is over"),
                    format!("it lasted {} s", duration.as_secs()),
                ),
            };
            append(
                cx,
                &mut self.incidents,
                kind,
                ChangeReport {
                    problem,
                    steps: vec![step],
                    failed: None,
                },
                effects,
            );
        }
        let codes = self.ongoing.codes();
        if codes != cx.record.state.incidents && !is_pending(cx, |it| matches!(it, Change::Incidents(_))) {
            effects.propose(Change::Incidents(codes), None);
        }
    }

    pub(super) fn fenced(&mut self, cx: &Context<'_>, problem: String, effects: &mut Effects) {
        if cx.term.is_some() && is_automatic(cx) {
            let steps = vec!["fence it, as far as other volumes can take the writes".to_owned()];
            append(
                cx,
                &mut self.incidents,
                "incident",
                ChangeReport {
                    problem,
                    steps,
                    failed: None,
                },
                effects,
            );
        }
    }
}

fn append(cx: &Context<'_>, list: &mut VecDeque<RepairView>, kind: &str, report: ChangeReport, effects: &mut Effects) {
    let ChangeReport { problem, steps, failed } = report;
    let outcome = failed
        .as_ref()
        .map_or_else(|| steps.join("; "), |why| format!("failed: {why}"));
    effects.push(Effect::Propose(RecordChange::Noted(Note::new(
        kind,
        format!("{problem}: {outcome}"),
    ))));
    if list.len() == RECENT_MAX {
        list.pop_front();
    }
    list.push_back(RepairView {
        at_unix_ms: cx.unix.0,
        problem,
        steps,
        failed,
    });
}

/// Describes the first `most` steps, and counts the rest.
pub(super) fn summarize_steps(steps: &[impl ToString], most: usize) -> Vec<String> {
    let mut lines: Vec<String> = steps.iter().take(most).map(ToString::to_string).collect();
    if let Some(more @ 1..) = steps.len().checked_sub(most) {
        lines.push(format!("and {more} more such steps"));
    }
    lines
}
