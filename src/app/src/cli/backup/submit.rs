//! Submits a job for the backup worker and follows it.

use anyhow::Context as _;
use quorate_api::client::Client;
use quorate_api::rest::{JobStateView, OperationReply};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cli::connect::{client, problem};
use crate::cli::global::Global;
use crate::cli::job;
use crate::cli::pause::unexplained;
use crate::output::{Console, Exit, Problem};

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct SubmitOptions {
    /// The reason, for the audit event [default: the user and host that ran the command]
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
    /// Show what would be done, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Return once the supervisors have started the job
    #[arg(long)]
    no_wait: bool,
}

impl SubmitOptions {
    pub(crate) fn why(&self) -> String {
        self.why.clone().unwrap_or_else(unexplained)
    }

    /// Submits a job and prints its result.
    pub(crate) async fn run(
        &self,
        console: Console,
        global: &Global,
        path: &str,
        body: &impl Serialize,
    ) -> anyhow::Result<Exit> {
        let reply = submit(console, &client(global)?, path, body, !self.no_wait).await?;
        if console.json {
            console.document(&reply)?;
        } else if let Some(job) = &reply.job {
            console.line(job::describe(job));
        } else {
            reply.plan.iter().for_each(|step| console.line(step));
            console.line("nothing was changed");
        }
        Ok(Exit::Ok)
    }
}

/// Fails if the job does. The worker's message has the next step.
pub(crate) async fn submit(
    console: Console,
    client: &Client,
    path: &str,
    body: &impl Serialize,
    wait: bool,
) -> anyhow::Result<OperationReply> {
    let mut reply = client.operate(path, body).await.map_err(problem)?;
    if let Some(started) = reply.job.take_if(|_| wait) {
        reply.job = Some(job::follow(console, client, started).await?);
    }
    if let Some(job) = reply.job.as_ref().filter(|job| job.state.is_unsuccessful()) {
        let exit = if job.state == JobStateView::Refused {
            Exit::Refused
        } else {
            Exit::Failure
        };
        return Err(Problem::new(job::describe(job), "").exiting(exit).into());
    }
    Ok(reply)
}

/// Runs a job that only reads, and returns its result.
pub(super) async fn query<T: DeserializeOwned>(
    console: Console,
    global: &Global,
    path: &str,
    body: &impl Serialize,
) -> anyhow::Result<T> {
    if global.api.is_empty() && global.lab.is_none() {
        let remedy = "give --api or --lab, or read the repository directly with --repository";
        return Err(Problem::usage("neither a tier nor a repository is named", remedy).into());
    }
    // Progress is shown only on a terminal, where it disappears again.
    let console = Console {
        json: !console.live,
        ..console
    };
    let reply = submit(console, &client(global)?, path, body, true).await?;
    let result = reply.job.map(|job| job.result).filter(|result| !result.is_null());
    let result = result.context("the job's result has expired; repeat the command")?;
    serde_json::from_value(result)
        .context("cannot read the backup worker's result; compare `quorate --version` on both sides")
}
