//! `supervisor`: changes the membership of the supervisors' Raft group.

use quorate_api::rest::{ReasonRequest, RemoveSupervisorRequest};
use quorate_output::api::problem;
use quorate_output::{Console, Exit};

use super::connect::client;
use super::global::Global;
use super::pause::{ReasonOptions, report};

#[derive(Debug, Clone, clap::Args)]
pub(super) struct SupervisorOptions {
    #[command(subcommand)]
    verb: SupervisorVerb,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum SupervisorVerb {
    /// Remove a supervisor from the Raft group. First stop it, and delete it from the other supervisors' `peers`
    Remove {
        /// The supervisor, as `quorate status` names it
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        reason: ReasonOptions,
    },
}

pub(super) async fn run(console: Console, global: &Global, options: SupervisorOptions) -> anyhow::Result<Exit> {
    let SupervisorVerb::Remove { name, reason } = options.verb;
    let done = format!("{name} is no longer a Raft member");
    let ReasonRequest { why, dry_run, .. } = reason.into();
    let request = RemoveSupervisorRequest { name, why, dry_run };
    let reply = client(global)?.remove_supervisor(&request).await.map_err(problem)?;
    report(console, &reply, &done)
}
