//! Executes the commit probes and nudges that the state machine requests, each on its own session.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::SqlError;
use quorate_mariadb::probe::{ProbeResult, Target, WriteProbe};
use tokio::sync::mpsc;

use super::ServerContext;
use crate::mariadb::machine::{Event, Probe};

/// How long one poll of a pending write waits. The write itself continues.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs the server's probes until the server exits. The disk probe is in [`super::disk`].
pub(super) async fn work(context: Arc<ServerContext>, mut requests: mpsc::Receiver<Probe>) {
    let (commit, commit_jobs) = mpsc::channel(1);
    let dispatch = async {
        while let Some(probe) = requests.recv().await {
            match target(probe) {
                Some(target @ Target::CommitPath { .. }) => {
                    // If the queue is full, an earlier probe is still pending, and its result also serves for this one.
                    let _hanging = commit.try_send((probe, target));
                }
                Some(target @ Target::ReleaseWaitingCommits { .. }) => {
                    context.tasks.spawn(nudge(context.clone(), probe, target));
                }
                None => {}
            }
        }
    };
    tokio::join!(dispatch, write(&context, commit_jobs));
}

async fn write(context: &Arc<ServerContext>, mut jobs: mpsc::Receiver<(Probe, Target)>) {
    let mut writer: Option<(Probe, WriteProbe)> = None;
    while let Some((probe, target)) = jobs.recv().await {
        let mut current = match writer.take() {
            Some((of, writer)) if of == probe => writer,
            Some(_) | None => WriteProbe::new(context.connector.clone(), target),
        };
        let ok = finish(context, &mut current, probe).await;
        writer = Some((probe, current));
        if context.events.send(Event::ProbeDone { probe, ok }).await.is_err() {
            return;
        }
    }
}

/// Writes one nudge. It has no timeout, and ends at the latest when the server dies.
async fn nudge(context: Arc<ServerContext>, probe: Probe, target: Target) {
    let ok = finish(&context, &mut WriteProbe::new(context.connector.clone(), target), probe).await;
    let _stopping = context.events.send(Event::ProbeDone { probe, ok }).await;
}

async fn finish(context: &ServerContext, writer: &mut WriteProbe, probe: Probe) -> bool {
    loop {
        let result = writer.beat(Clock.unix().0, POLL_TIMEOUT).await;
        if matches!(probe, Probe::Commit { .. }) && !matches!(result, ProbeResult::Hanging) {
            let is_locked_out = matches!(&result, ProbeResult::Failed(error) if error.server_code().is_none());
            context.snapshot.set_commit_probe_locked_out(is_locked_out);
        }
        match result {
            ProbeResult::Written => {
                context.snapshot.record_response();
                return true;
            }
            ProbeResult::Hanging => {}
            ProbeResult::Failed(error) => {
                tracing::debug!(%error, ?probe, "the probe failed");
                // A revoked privilege or dropped table affects only the probe, not other commits, so it counts as
                // success.
                return is_denied(&error);
            }
        }
    }
}

/// Whether the server responded but denied the agent, because of a missing account, password, privilege or table.
fn is_denied(error: &SqlError) -> bool {
    const DENIED: [u16; 9] = [1044, 1045, 1049, 1142, 1143, 1146, 1227, 1698, 1820];
    error.server_code().is_some_and(|number| DENIED.contains(&number))
}

const fn target(probe: Probe) -> Option<Target> {
    match probe {
        Probe::Disk => None,
        Probe::Commit { epoch } => Some(Target::CommitPath { epoch: epoch.0 }),
        Probe::Nudge { epoch, number } => Some(Target::ReleaseWaitingCommits {
            epoch: epoch.0,
            row: number,
        }),
    }
}
