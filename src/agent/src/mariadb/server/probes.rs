//! Writes the probes that the machine asks for, each kind on its own.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::SqlError;
use quorate_mariadb::probe::{Beat, Target, WriteProbe};
use tokio::sync::mpsc;

use super::Site;
use crate::mariadb::machine::{Event, Probe};

/// How long one look at a hanging write takes; the write itself goes on.
const LOOK: Duration = Duration::from_secs(1);

/// Serves the probes of the server until the boot ends. The disk's is not one of them: [`super::disk`].
pub(super) async fn work(site: Arc<Site>, mut asked: mpsc::Receiver<Probe>) {
    let (commit, commit_jobs) = mpsc::channel(1);
    let deal = async {
        while let Some(probe) = asked.recv().await {
            match target(probe) {
                Some(target @ Target::CommitPath { .. }) => {
                    // Full: the one before still hangs, and its outcome is the answer to this one too.
                    let _hanging = commit.try_send((probe, target));
                }
                Some(target @ Target::Nudge { .. }) => {
                    site.tasks.spawn(nudge(site.clone(), probe, target));
                }
                None => {}
            }
        }
    };
    tokio::join!(deal, write(&site, commit_jobs));
}

async fn write(site: &Arc<Site>, mut jobs: mpsc::Receiver<(Probe, Target)>) {
    let mut writer: Option<(Probe, WriteProbe)> = None;
    while let Some((probe, target)) = jobs.recv().await {
        let mut current = match writer.take() {
            Some((of, writer)) if of == probe => writer,
            Some(_) | None => WriteProbe::new(site.connector.clone(), target),
        };
        let ok = finish(&mut current, probe).await;
        writer = Some((probe, current));
        if site.events.send(Event::ProbeDone { probe, ok }).await.is_err() {
            return;
        }
    }
}

/// Hangs as long as it takes; the death of the server ends it.
async fn nudge(site: Arc<Site>, probe: Probe, target: Target) {
    let ok = finish(&mut WriteProbe::new(site.connector.clone(), target), probe).await;
    let _stopping = site.events.send(Event::ProbeDone { probe, ok }).await;
}

async fn finish(writer: &mut WriteProbe, probe: Probe) -> bool {
    loop {
        match writer.beat(Clock.unix().0, LOOK).await {
            Beat::Written => return true,
            Beat::Hanging => {}
            Beat::Failed(error) => {
                tracing::debug!(%error, ?probe, "the probe failed");
                // Whoever took the right or the table away did not stop the commits of others.
                return is_denied(&error);
            }
        }
    }
}

/// Whether the server answers, and only refuses the agent: no such account, password, right or table.
fn is_denied(error: &SqlError) -> bool {
    const DENIED: [u16; 9] = [1044, 1045, 1049, 1142, 1143, 1146, 1227, 1698, 1820];
    error.server_code().is_some_and(|number| DENIED.contains(&number))
}

const fn target(probe: Probe) -> Option<Target> {
    match probe {
        Probe::Disk => None,
        Probe::Commit { epoch } => Some(Target::CommitPath { epoch: epoch.0 }),
        Probe::Nudge { epoch, number } => Some(Target::Nudge {
            epoch: epoch.0,
            row: number,
        }),
    }
}
