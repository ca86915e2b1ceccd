//! `rebuild`: replaces a node's data directory with a copy from another node.

use std::time::Duration;

use quorate_api::client::{Client, ClientError};
use quorate_api::rest::{
    ActionReply, NodeStateView, NodeStatus, PhaseView, RebuildPlan, RebuildRequest, RebuildStepView,
};
use quorate_model::Bytes;
use quorate_model::mariadb::EventKind;
use quorate_output::api::problem;
use quorate_output::default_reason;
use quorate_output::time;
use quorate_output::{Console, Exit, Problem, Progress};
use serde::Serialize;
use tokio::time::Instant;

use super::connect::client;
use super::global::Global;

/// How often the status is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the supervisors may be unreachable before the command stops waiting. The rebuild continues.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// How long to wait for a new primary after `--accept-loss`.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// An election that does not depend on another lost node finishes within this time.
const REPORT_MISSING_AFTER: Duration = Duration::from_secs(3);
/// How many events are searched for the rebuild's outcome: as many as the supervisors keep.
const EVENTS_MAX: u16 = 1000;

#[derive(Debug, Clone, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of its own")]
pub(super) struct RebuildOptions {
    /// The node whose data directory is replaced; the old one is kept in quarantine
    #[arg(value_name = "NODE")]
    node: String,
    /// The node to copy from [default: the least loaded replica]
    #[arg(long, value_name = "NODE", conflicts_with = "cancel")]
    from: Option<String>,
    /// If there is no other replica, let the primary commit without acknowledgements until this node is back
    #[arg(long, conflicts_with = "cancel")]
    unprotected: bool,
    /// Unblock a failover by declaring the node permanently lost. Acknowledged writes that only it had are lost. Implies `--unprotected`
    #[arg(long, conflicts_with_all = ["cancel", "from"])]
    accept_loss: bool,
    /// The reason, for the audit trail
    #[arg(long, value_name = "TEXT")]
    why: Option<String>,
    /// Only show the source, size and estimated duration
    #[arg(long, conflicts_with = "cancel")]
    dry_run: bool,
    /// Cancel the rebuild; possible until the copy replaces the old directory
    #[arg(long)]
    cancel: bool,
    /// Return when the request is committed, instead of waiting until the node is healthy
    #[arg(long)]
    detach: bool,
}

#[derive(Debug, Serialize)]
struct Outcome {
    reply: ActionReply,
    /// The node's final status; `None` if the command did not wait for it.
    node: Option<NodeStatus>,
}

pub(super) async fn run(console: Console, global: &Global, options: RebuildOptions) -> anyhow::Result<Exit> {
    let client = client(global)?;
    let request = RebuildRequest {
        cluster: None,
        node: options.node.clone(),
        from: options.from,
        unprotected: options.unprotected,
        accept_loss: options.accept_loss,
        why: options.why.unwrap_or_else(default_reason),
        dry_run: options.dry_run,
        cancel: options.cancel,
    };
    let reply = client.rebuild(&request).await.map_err(problem)?;
    let waits = reply.committed && !options.cancel && !options.detach;
    if waits && options.accept_loss {
        let led = election_outcome(console, &client).await?;
        if console.json {
            console.document(&Outcome { reply, node: None })?;
        } else {
            let name = &options.node;
            console.line(format_args!(
                "{led}. {name} is given up, and is rebuilt when it returns"
            ));
        }
        return Ok(Exit::Ok);
    }
    let node = if waits {
        Some(watch(console, &client, &options.node, &reply).await?)
    } else {
        None
    };
    if console.json {
        console.document(&Outcome { reply, node })?;
        return Ok(Exit::Ok);
    }
    let name = &options.node;
    match (&reply.rebuild, &node) {
        (Some(plan), _) => {
            console.line(describe_plan(
                plan,
                plan.lost.is_some() && was_unprotected(&client).await?,
            ));
            if options.unprotected && plan.lost.is_none() {
                console.line(
                    "until then the primary confirms writes alone if it has no replica: they have no second copy",
                );
            }
        }
        (None, Some(node)) => console.line(format_args!("{name} is rebuilt and healthy at {}", node.gtid)),
        (None, None) if options.cancel => {
            console.line(format_args!(
                "cancelled: {name} keeps its data directory; the supervisors do not rebuild it automatically"
            ));
            if was_unprotected(&client).await.unwrap_or(false) {
                console.line(
                    "no replica acknowledges writes; a primary that continues without one does so until one is back",
                );
            }
        }
        (None, None) => console.line(format_args!(
            "{name} will be rebuilt; `quorate status` shows the progress"
        )),
    }
    Ok(Exit::Ok)
}

/// Whether the ack set is empty, so that commits need no replica's acknowledgement.
async fn was_unprotected(client: &Client) -> anyhow::Result<bool> {
    let clusters = client.status().await.map_err(problem)?.clusters;
    Ok(clusters.first().is_some_and(|cluster| cluster.ack_set.is_empty()))
}

/// Describes the plan of a dry run.
fn describe_plan(plan: &RebuildPlan, was_unprotected: bool) -> String {
    let RebuildPlan { node, from, .. } = plan;
    if let Some(lost) = plan.lost {
        let missing = match lost {
            0 if was_unprotected => format!("It is not known how much of {node} is missing there"),
            0 => format!("No transaction of {node} is known to be missing there, but its last ones may be"),
            _ => format!("At least {lost} transactions of {node} are missing there, perhaps more"),
        };
        let unprotected = if was_unprotected {
            ". No replica was acknowledging writes: the last primary holds the only copy of its latest writes"
        } else {
            ""
        };
        return format!(
            "would give up {node}: {from}, or a node that has as much, becomes primary as soon as every other node is reachable or \
             given up too. {missing}{unprotected}. Until {node} is rebuilt, the primary confirms writes alone if it has no replica, \
             as with `--unprotected`"
        );
    }
    let much = match (plan.bytes, plan.copying_ms) {
        (Some(bytes), Some(ms)) => format!("{}, about {} if 64 MiB/s are allowed", Bytes(bytes), time::span(ms)),
        _ => format!(
            "the size is not known yet, nor whether {node} has space for it: the agent of {from} has not measured it yet"
        ),
    };
    format!("would replace the data directory of {node} by a copy of {from}'s: {much}")
}

/// Waits for a primary after a node was declared lost. Returns a message that names the primary, or another missing
/// node that the election waits for.
async fn election_outcome(console: Console, client: &Client) -> anyhow::Result<String> {
    let mut progress = Progress::new(console);
    let begun = Instant::now();
    loop {
        let clusters = client.status().await.map_err(problem)?.clusters;
        let Some(cluster) = clusters.into_iter().next() else {
            return Err(Problem::new("no cluster is declared any more", "see the supervisors' configuration").into());
        };
        if let (PhaseView::Open, Some(primary)) = (cluster.phase, &cluster.primary) {
            progress.done();
            return Ok(format!("{primary} is the primary in epoch {}", cluster.epoch));
        }
        let is_missing = |node: &&NodeStatus| {
            matches!(node.state, NodeStateView::Silent | NodeStateView::Unknown) && node.rebuild.is_none()
        };
        // Not an error: the runbook has one command per lost node, and the next command must still run.
        if let Some(NodeStatus { id, .. }) = cluster
            .nodes
            .iter()
            .find(is_missing)
            .filter(|_| begun.elapsed() > REPORT_MISSING_AFTER)
        {
            progress.done();
            return Ok(format!(
                "no primary yet: the election also waits for {id}. Bring it back, or `quorate rebuild {id} --accept-loss`"
            ));
        }
        if begun.elapsed() > ELECTION_TIMEOUT {
            let why = cluster.alarms.into_iter().next();
            let why = why.unwrap_or_else(|| format!("epoch {} has no primary yet", cluster.epoch));
            let hint = "your consent applies until there is one; `quorate explain` shows what it waits for";
            return Err(Problem::new(why, hint).exiting(Exit::Refused).into());
        }
        progress.stage("the others elect a primary");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the new data directory is registered and the node is healthy. There is no timeout, because the copy can
/// take arbitrarily long.
async fn watch(console: Console, client: &Client, name: &str, reply: &ActionReply) -> anyhow::Result<NodeStatus> {
    let mut progress = Progress::new(console);
    let mut last_reply = Instant::now();
    loop {
        match poll_rebuild(client, name, reply).await {
            Ok((node, registered)) => {
                last_reply = Instant::now();
                let node = node.ok_or_else(|| {
                    Problem::new(
                        format!("{name} is not declared any more"),
                        "declare it in the supervisors' configuration",
                    )
                    .exiting(Exit::Refused)
                })?;
                if registered? && node.rebuild.is_none() && node.state == NodeStateView::Healthy {
                    progress.done();
                    return Ok(node);
                }
                progress.stage(progress_message(console, &node));
            }
            Err(error) if last_reply.elapsed() >= OUTAGE_MAX => return Err(problem(error)),
            Err(_) => progress.stage("no supervisor answers; the rebuild continues"),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the node's status and whether its new data directory is registered. The inner error means that the rebuild
/// was cancelled.
async fn poll_rebuild(
    client: &Client,
    name: &str,
    reply: &ActionReply,
) -> Result<(Option<NodeStatus>, Result<bool, Problem>), ClientError> {
    let events = client.events(reply.index, Some(EVENTS_MAX)).await?.events;
    let find = |kind| events.iter().find(|event| event.is_about(kind, name));
    let registered = match find(EventKind::RebuildCancelled) {
        None => Ok(find(EventKind::NodeRegistered).is_some()),
        Some(event) => Err(Problem::new(
            event.what.clone(),
            "`quorate events` shows by whom; repeat the command if it is still needed",
        )
        .exiting(Exit::Refused)),
    };
    let clusters = client.status().await?.clusters;
    let mut nodes = clusters.into_iter().flat_map(|cluster| cluster.nodes);
    Ok((nodes.find(|node| node.id == name), registered))
}

/// The progress message. It has figures only on a terminal, where it is redrawn in place; in a log they would add a
/// line per poll.
fn progress_message(console: Console, node: &NodeStatus) -> String {
    match &node.rebuild {
        Some(_) if node.state == NodeStateView::Silent => format!(
            "{}: is rebuilt once its machine is back. The request is committed, and Ctrl-C ends only this wait; `quorate status` \
             shows whether writes continue",
            node.id
        ),
        Some(rebuild) if rebuild.from.is_none() => {
            format!("{}: waits for its turn; `quorate explain` shows why", node.id)
        }
        Some(rebuild) if !console.live => {
            let blocker = rebuild
                .problem
                .as_ref()
                .filter(|_| rebuild.step == RebuildStepView::Waiting);
            let blocker = blocker.map_or_else(String::new, |why| format!(": {why}"));
            format!("{}: {}{blocker}", node.id, step(rebuild.step))
        }
        None if !console.live => format!("{}: has its new data directory and catches up", node.id),
        _ => format!("{}: {}", node.id, node.note),
    }
}

const fn step(step: RebuildStepView) -> &'static str {
    match step {
        RebuildStepView::Waiting => "waits to copy",
        RebuildStepView::Copying => "copying",
        RebuildStepView::Preparing => "preparing the copy",
        RebuildStepView::Placing => "putting the copy in place",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Restarted supervisors know no position of a lost primary, so the loss may be hours, not only its last
    /// transactions.
    #[test]
    fn a_loss_without_an_ack_set_is_not_called_small() {
        let plan = RebuildPlan {
            node: "m2".to_owned(),
            from: "m3".to_owned(),
            bytes: None,
            copying_ms: None,
            lost: Some(0),
        };
        let description = describe_plan(&plan, true);
        assert!(
            description.contains("not known how much") && description.contains("holds the only copy"),
            "{description}"
        );
        assert!(describe_plan(&plan, false).contains("its last ones may be. Until"));
    }
}
