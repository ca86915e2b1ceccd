//! Runs the Jobs that apply the declared accounts, and waits for their result.

use std::time::Duration;

use quorate_output::{Exit, Problem, timeout};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::kubectl::Kubectl;
use crate::kubernetes::NAME_LABEL;
use crate::kubernetes::accounts::{CONTAINER, NAME};
use crate::kubernetes::inspect::{Readiness, items, kind, name, text};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The exit code of a refusal, which a retry cannot change.
const REFUSED: u64 = 4;

pub(super) fn is_job(object: &Value) -> bool {
    kind(object) == "Job" && object["metadata"]["labels"][NAME_LABEL] == NAME
}

/// Replaces earlier Jobs, which may have finished with another plan.
pub(super) async fn run_jobs(kubectl: &Kubectl, jobs: &[Value], patience: Duration) -> anyhow::Result<()> {
    if jobs.is_empty() {
        return Ok(());
    }
    let (label, deadline) = (format!("{NAME_LABEL}={NAME}"), Instant::now() + patience);
    let delete = [
        "delete",
        "jobs",
        "--cascade=foreground",
        "--namespace",
        kubectl.namespace(),
        "--selector",
        &label,
    ];
    kubectl.run(&delete, &[]).await?;
    kubectl.apply(jobs).await?;
    // A Job is deleted some time after it has finished.
    while !kubectl.live(jobs).await?.iter().all(|it| Readiness::of(it).complete) {
        let pods = kubectl.list("pods", &label).await?;
        let statuses = pods.iter().flat_map(|pod| items(&pod["status"]["containerStatuses"]));
        let ends = statuses
            .filter(|it| it["name"] == CONTAINER)
            .flat_map(|it| [&it["state"]["terminated"], &it["lastState"]["terminated"]]);
        if let Some(refusal) = ends.into_iter().find(|it| it["exitCode"] == REFUSED) {
            let what = format!("the accounts were not applied: {}", text(&refusal["message"]).trim());
            return Err(Problem::new(what, "correct that, and repeat the command")
                .exiting(Exit::Refused)
                .into());
        }
        if Instant::now() >= deadline {
            let what = format!("the accounts were not applied within {}", timeout::describe(patience));
            let remedy = format!(
                "see `kubectl logs -n {} job/{}`, and repeat the command",
                kubectl.namespace(),
                name(&jobs[0])
            );
            return Err(Problem::new(what, remedy).into());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
