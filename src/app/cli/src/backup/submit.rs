//! Submits a job for the backup worker and follows it.

use anyhow::Context as _;
use quorate_output::default_reason;
use quorate_output::job::{self, submit};
use quorate_output::{Console, Exit, Problem};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connect::client;
use crate::global::Global;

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
        self.why.clone().unwrap_or_else(default_reason)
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
