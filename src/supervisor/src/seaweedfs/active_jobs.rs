//! What the jobs in the Raft record mean for planning: the servers that get no new copies, and the rate limit for
//! copying.

use quorate_model::cluster::{Job, JobState};
use quorate_model::seaweedfs::{Goal, Task};
use quorate_planner::seaweedfs::Restrictions;

use super::Context;

/// The jobs that may start steps.
pub(super) fn running<'a>(cx: &Context<'a>) -> impl Iterator<Item = &'a Job<Task>> + use<'a> {
    let record = cx.record;
    record
        .active_jobs()
        .filter(move |job| job.state == JobState::Running && record.paused.is_none())
}

/// The server that a drain job empties.
pub(super) fn drained_by(job: &Job<Task>) -> Option<String> {
    match &job.task.goal {
        Goal::Drain(server) => Some(server.clone()),
        Goal::Repair | Goal::Scrub => None,
    }
}

pub(super) fn restrictions(cx: &Context<'_>) -> Restrictions {
    let draining = cx
        .record
        .active_jobs()
        .filter(|job| job.state == JobState::Running)
        .filter_map(drained_by);
    Restrictions {
        maintenance: cx.record.maintenance.keys().cloned().collect(),
        draining: draining.chain(cx.record.state.drained.iter().cloned()).collect(),
    }
}

/// The rate of copies: that of the newest job that has one, or else the cluster's.
pub(super) fn rate_mib(cx: &Context<'_>) -> u32 {
    let copying = running(cx).filter(|job| job.task.goal != Goal::Scrub);
    copying
        .filter_map(|job| job.task.rate_mib)
        .last()
        .unwrap_or(cx.record.spec.rate_mib)
}
