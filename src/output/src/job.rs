//! Follows a job of the supervisors, and reports its progress and result.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{EngineView, ErrorCode, JobStateView, JobView, OperationReply};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::api::problem;
use crate::{Console, Exit, Problem, Progress};

/// Polling slows down from the first interval to the second.
const POLL_MIN: Duration = Duration::from_millis(50);

const POLL_MAX: Duration = Duration::from_millis(500);

/// How long a job may be unreadable, for example during a restart of the supervisors.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// Shows a job's progress until it ends, across changes of leader.
pub async fn follow(console: Console, client: &Client, mut job: JobView) -> anyhow::Result<JobView> {
    let mut progress = Progress::new(console);
    let (mut interval, mut last_read) = (POLL_MIN, Instant::now());
    while !job.state.has_ended() {
        progress.stage(describe(&job));
        sleep(interval).await;
        interval = POLL_MAX.min(interval * 2);
        match client.job(job.id).await {
            Ok(current) => (job, last_read) = (current, Instant::now()),
            Err(error) if error.code() == Some(ErrorCode::Unauthenticated) || last_read.elapsed() > OUTAGE_MAX => {
                let what = format!("job {} has started, but its state cannot be read", job.id);
                return Err(Problem::new(what, next_step(job.id)).because(error).into());
            }
            Err(_) => {}
        }
    }
    progress.done();
    Ok(job)
}

/// Fails if the job ended without success.
pub fn succeeded(job: &JobView) -> anyhow::Result<()> {
    if job.state.is_unsuccessful() {
        let hint = "completed steps were not undone; check `quorate doctor` before you repeat the command";
        let exit = if job.state == JobStateView::Refused {
            Exit::Refused
        } else {
            Exit::Failure
        };
        return Err(Problem::new(describe(job), hint).exiting(exit).into());
    }
    Ok(())
}

/// A job in one line.
pub fn describe(job: &JobView) -> String {
    let parts = [job.what.clone(), fraction(job), job.detail.clone()];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    format!("job {} {}: {}", job.id, job.state, parts.join("; "))
}

/// How much of a job is done; empty if that is unknown.
pub fn fraction(job: &JobView) -> String {
    match job.total {
        0 => String::new(),
        total if job.engine != EngineView::Backup => format!("{} of {total}", job.done),
        // A backup job counts only its current step, in varying units.
        _ if job.state.has_ended() => String::new(),
        total => format!("{}%", (job.done.saturating_mul(100) / total).min(100)),
    }
}

/// Advice for a job that the command no longer follows.
pub fn next_step(id: u64) -> String {
    format!("the job is not cancelled; use `quorate job wait {id}` or `quorate job cancel {id}`")
}

/// Submits a job and, with `wait`, follows it. Fails if the job fails; the worker's message then contains the remedy.
pub async fn submit(
    console: Console,
    client: &Client,
    path: &str,
    body: &impl Serialize,
    wait: bool,
) -> anyhow::Result<OperationReply> {
    let mut reply = client.operate(path, body).await.map_err(problem)?;
    if let Some(started) = reply.job.take_if(|_| wait) {
        reply.job = Some(follow(console, client, started).await?);
    }
    if let Some(job) = reply.job.as_ref().filter(|job| job.state.is_unsuccessful()) {
        let exit = if job.state == JobStateView::Refused {
            Exit::Refused
        } else {
            Exit::Failure
        };
        return Err(Problem::new(describe(job), "").exiting(exit).into());
    }
    Ok(reply)
}
