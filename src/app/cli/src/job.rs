//! `job`: lists, follows and cancels long operations.

use std::time::Duration;

use quorate_api::client::Client;
use quorate_api::rest::{JobStateView, JobView};
use quorate_output::api::problem;
use quorate_output::job::{describe, follow, fraction, next_step, succeeded};
use quorate_output::time;
use quorate_output::{Console, Exit, Problem, Tone, fields, table};

use super::connect::client;
use super::global::{ClusterScoped, Global, Plain};
use super::pause::{ReasonOptions, span};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct JobOptions {
    #[command(subcommand)]
    verb: JobVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum JobVerb {
    /// List running and recent jobs
    List(ClusterScoped<Plain>),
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

const fn tone(state: JobStateView) -> Tone {
    match state {
        JobStateView::Running => Tone::Strong,
        JobStateView::Cancelling | JobStateView::Cancelled => Tone::Warning,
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
