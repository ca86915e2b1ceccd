//! `switchover`: moves the primary role to a replica.

use std::time::Duration;

use quorate_api::client::{Client, ClientError};
use quorate_api::rest::{ActionReply, EpochView, PhaseView, SwitchoverRequest};
use quorate_output::api::problem;
use quorate_output::default_reason;
use quorate_output::time;
use quorate_output::{Console, Exit, Problem};
use serde::Serialize;
use tokio::time::Instant;

use super::connect::client;
use super::global::Global;

/// How long the command waits for the new epoch to open. The switchover itself aborts earlier.
const WATCH_MAX: Duration = Duration::from_secs(15);
/// How often the status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, clap::Args)]
pub(super) struct SwitchoverOptions {
    /// The new primary [default: the best replica]
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    /// The reason, for the audit trail [default: who ran the command, and where]
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
    /// Only if this is still the current epoch
    #[arg(long, value_name = "N")]
    epoch: Option<u64>,
    /// Only show what would happen
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct Outcome {
    reply: ActionReply,
    opened: Option<EpochView>,
}

pub(super) async fn run(console: Console, global: &Global, options: SwitchoverOptions) -> anyhow::Result<Exit> {
    let client = client(global)?;
    let request = SwitchoverRequest {
        cluster: None,
        to: options.to,
        why: options.why.unwrap_or_else(default_reason),
        epoch: options.epoch,
        dry_run: options.dry_run,
    };
    let reply = client.switchover(&request).await.map_err(problem)?;
    if !reply.committed {
        print_plan(console, &reply)?;
        return Ok(Exit::Ok);
    }
    let opened = watch(&client, reply.epoch).await?;
    let instead = request
        .to
        .filter(|to| opened.primary != opened.previous_primary && opened.primary.as_ref() != Some(to));
    let handed_over = opened.primary != opened.previous_primary && instead.is_none();
    if console.json {
        console.document(&Outcome {
            reply,
            opened: Some(opened),
        })?;
    } else {
        print_outcome(console, &opened);
    }
    if let Some(to) = instead {
        console.remark(format_args!(
            "{to} was lost meanwhile and has not taken over; `quorate events` shows why"
        ));
    }
    Ok(if handed_over { Exit::Ok } else { Exit::Refused })
}

fn print_plan(console: Console, reply: &ActionReply) -> anyhow::Result<()> {
    if console.json {
        return console.document(&Outcome {
            reply: reply.clone(),
            opened: None,
        });
    }
    match &reply.plan {
        None => console.line("nothing would change"),
        Some(plan) => console.line(format_args!(
            "would hand over from {} to {}: {} transactions to apply first, commits frozen for {} at most",
            plan.from,
            plan.to,
            plan.backlog,
            time::span(plan.freeze_limit_ms)
        )),
    }
    Ok(())
}

/// Waits until `epoch`, or a later one that replaced it, is open.
///
/// The switchover is already committed, so errors are retried instead of being reported as its rejection: a supervisor
/// that was just cut off does not know the epoch.
async fn watch(client: &Client, epoch: u64) -> anyhow::Result<EpochView> {
    let deadline = Instant::now() + WATCH_MAX;
    loop {
        let polled = opened(client, epoch).await;
        let what = match polled {
            Ok(Some(opened)) => return Ok(opened),
            _ if Instant::now() < deadline => {
                tokio::time::sleep(POLL_INTERVAL).await;
                continue;
            }
            Ok(None) => format!("epoch {epoch} is not open after {} s", WATCH_MAX.as_secs()),
            Err(error) => format!("the switchover is decided as epoch {epoch}, and its outcome is not known: {error}"),
        };
        let hint = "it continues automatically as soon as it can; `quorate explain` shows what it waits for";
        return Err(Problem::new(what, hint).exiting(Exit::Refused).into());
    }
}

async fn opened(client: &Client, epoch: u64) -> Result<Option<EpochView>, ClientError> {
    let clusters = client.status().await?.clusters;
    let mut open = clusters.iter().filter(|cluster| cluster.phase == PhaseView::Open);
    let Some(cluster) = open.find(|cluster| cluster.epoch >= epoch) else {
        return Ok(None);
    };
    let view = client.epoch(cluster.epoch).await?;
    // The reply may come from a lagging supervisor.
    Ok(Some(view).filter(|view| view.opened_after_ms.is_some()))
}

fn print_outcome(console: Console, opened: &EpochView) {
    let primary = opened.primary.as_deref().unwrap_or("no node");
    let after = opened.opened_after_ms.map_or_else(|| "?".to_owned(), time::span);
    if opened.primary == opened.previous_primary {
        console.line(format_args!(
            "aborted: {primary} serves again under epoch {}; `quorate epochs {}` shows why",
            opened.epoch, opened.epoch
        ));
    } else {
        console.line(format_args!(
            "{primary} is primary of epoch {}, open {after} after the decision",
            opened.epoch
        ));
    }
}
