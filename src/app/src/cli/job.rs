//! `job`: lists, follows and cancels long operations.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{EngineView, ErrorCode, JobStateView, JobView};
use tokio::time::{Instant, sleep};

use super::connect::{client, problem};
use super::global::{Global, Plain, Within};
use super::pause::{ReasonOptions, span};
use super::time;
use crate::output::{Console, Exit, Problem, Progress, Tone, fields, table};

/// Polling slows down from the first interval to the second.
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_millis(500);
/// How long a job may be unreadable, for example during a restart of the supervisors.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct JobOptions {
    #[command(subcommand)]
    verb: JobVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum JobVerb {
    /// List running and recent jobs
    List(Within<Plain>),
    /// Show one job
    Show {
        /// The job's id
        id: u64,
    },
    /// Follow a job until it ends; exits with 0 only if it succeeds
    Wait {
        /// The job's id
        id: u64,
        /// Stop waiting after this time, such as 30m. The job continues
        #[arg(long, value_name = "TIME", value_parser = span)]
        timeout: Option<Duration>,
    },
    /// Stop a job after its current step. Completed steps are not undone
    Cancel {
        /// The job's id
        id: u64,
        #[command(flatten)]
        reason: ReasonOptions,
    },
}

pub(super) async fn run(console: Console, global: &Global, options: JobOptions) -> anyhow::Result<Exit> {
    match options.verb {
        JobVerb::List(within) => list(console, &client(&within.global(global))?).await?,
        JobVerb::Show { id } => show(console, &client(global)?.job(id).await.map_err(problem)?)?,
        JobVerb::Wait { id, timeout } => {
            let client = client(global)?;
            let following = follow(console, &client, client.job(id).await.map_err(problem)?);
            let ended = tokio::time::timeout(timeout.unwrap_or(Duration::MAX), following).await;
            let job = ended
                .map_err(|_| Problem::new(format!("job {id} has not ended within --timeout"), next_step(id)))??;
            show(console, &job)?;
            succeeded(&job)?;
        }
        JobVerb::Cancel { id, reason } => {
            let reply = client(global)?.cancel_job(id, &reason.into()).await.map_err(problem)?;
            match &reply.job {
                _ if console.json => console.document(&reply)?,
                Some(job) if reply.committed => console.line(describe(job)),
                _ => console.line(format_args!("job {id} would be cancelled; nothing was changed")),
            }
        }
    }
    Ok(Exit::Ok)
}

/// Shows a job's progress until it ends, across changes of leader.
pub(super) async fn follow(console: Console, client: &Client, mut job: JobView) -> anyhow::Result<JobView> {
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
pub(super) fn succeeded(job: &JobView) -> anyhow::Result<()> {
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
pub(super) fn describe(job: &JobView) -> String {
    let parts = [job.what.clone(), fraction(job), job.detail.clone()];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    format!("job {} {}: {}", job.id, job.state, parts.join("; "))
}

fn fraction(job: &JobView) -> String {
    match job.total {
        0 => String::new(),
        total if job.engine != EngineView::Backup => format!("{} of {total}", job.done),
        // A backup job counts only its current step, in varying units.
        _ if job.state.has_ended() => String::new(),
        total => format!("{}%", (job.done.saturating_mul(100) / total).min(100)),
    }
}

fn next_step(id: u64) -> String {
    format!("the job is not cancelled; use `quorate job wait {id}` or `quorate job cancel {id}`")
}

const fn tone(state: JobStateView) -> Tone {
    match state {
        JobStateView::Running => Tone::Strong,
        JobStateView::Cancelling | JobStateView::Cancelled => Tone::Middling,
        JobStateView::Succeeded => Tone::Good,
        JobStateView::Failed | JobStateView::Refused => Tone::Bad,
    }
}

async fn list(console: Console, client: &Client) -> anyhow::Result<()> {
    let list = client.jobs().await.map_err(problem)?;
    if console.json {
        return console.document(&list);
    }
    if list.jobs.is_empty() {
        console.line("there are no running or recent jobs");
        return Ok(());
    }
    let rows = list.jobs.iter().map(|job| {
        vec![
            (job.id.to_string(), Tone::Strong),
            (format!("{}/{}", job.engine.key(), job.cluster), Tone::Plain),
            (job.what.clone(), Tone::Plain),
            (job.state.to_string(), tone(job.state)),
            (fraction(job), Tone::Plain),
            (time::moment(job.started_unix_ms), Tone::Plain),
        ]
    });
    let header = ["job", "cluster", "task", "state", "progress", "started"];
    console.line(table(console, &header, rows.collect()));
    Ok(())
}

fn show(console: Console, job: &JobView) -> anyhow::Result<()> {
    if console.json {
        return console.document(job);
    }
    let colon = if job.why.is_empty() { "" } else { ": " };
    let started = format!("{} by {}{colon}{}", time::moment(job.started_unix_ms), job.by, job.why);
    let rows = [
        ("job", job.id.to_string(), Tone::Strong),
        ("cluster", job.engine.title(&job.cluster), Tone::Plain),
        ("task", job.what.clone(), Tone::Plain),
        ("state", job.state.to_string(), tone(job.state)),
        ("progress", fraction(job), Tone::Plain),
        ("detail", job.detail.clone(), Tone::Plain),
        ("started", started, Tone::Plain),
    ];
    console.line(fields(console, &rows));
    Ok(())
}
