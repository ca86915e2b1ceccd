//! Waits for objects to become ready or to disappear.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_output::{Console, Problem, Progress, timeout};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::options::Timeout;
use crate::install::kubectl::Kubectl;
use crate::kubernetes::inspect::{
    Readiness, find, has_condition, is_workload, kind, namespace, pod_problem, reference,
};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// After this long without progress, and then at this interval, the pods are read for a cause.
const EXPLAIN_AFTER: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(super) struct Waiter<'a> {
    pub(super) console: Console,
    pub(super) kubectl: &'a Kubectl,
    pub(super) timeout: Timeout,
}

impl Waiter<'_> {
    /// Waits for the workloads among `objects`.
    pub(super) async fn ready(self, title: &str, objects: &[Value]) -> anyhow::Result<()> {
        let workloads = Vec::from_iter(objects.iter().filter(|it| is_workload(it)).cloned());
        self.until(title, "ready", &workloads, is_ready).await
    }

    /// Deletes the objects, and waits until they and their pods are gone.
    pub(super) async fn delete(self, title: &str, objects: &[Value]) -> anyhow::Result<()> {
        self.kubectl.delete(objects).await?;
        self.until(title, "deleted", objects, |_, live| Ok(live.is_none()))
            .await
    }

    async fn until(self, title: &str, state: &str, objects: &[Value], reached: Condition) -> anyhow::Result<()> {
        if objects.is_empty() {
            return Ok(());
        }
        let (mut deadline, mut seen) = (Instant::now() + self.timeout.duration, BTreeSet::new());
        let mut progress = Progress::new(self.console);
        let (mut explain_at, mut cause) = (Instant::now(), None);
        loop {
            let live = self.kubectl.live(objects).await;
            // The timeout is for each pod. One that keeps failing only repeats earlier counts.
            for it in live.iter().flatten() {
                let counts = ["updatedReplicas", "readyReplicas"].map(|field| it["status"][field].as_u64());
                if seen.insert((reference(it), counts)) {
                    deadline = Instant::now() + self.timeout.duration;
                    (explain_at, cause) = (Instant::now() + EXPLAIN_AFTER, None);
                }
            }
            let expired = Instant::now() >= deadline;
            match live.map(|live| pending(objects, &live, reached)) {
                Ok(Err(failure)) => return Err(failure.into()),
                Ok(Ok(pending)) if pending.is_empty() => break,
                Ok(Ok(pending)) if expired => return Err(self.timed_out(title, state, &pending).await.into()),
                Ok(Ok(pending)) => {
                    let names = Vec::from_iter(pending.iter().map(reference)).join(", ");
                    if Instant::now() >= explain_at {
                        let pods = pods(&pending).await.unwrap_or_default();
                        cause = pending
                            .iter()
                            .find_map(|it| pod_problem(it, &pods))
                            .map(|it| format!("; {it}"));
                        explain_at = Instant::now() + EXPLAIN_AFTER;
                    }
                    progress.stage(format!(
                        "{title}: waiting for {names}{}",
                        cause.as_deref().unwrap_or_default()
                    ));
                }
                Err(error) if expired => return Err(error),
                Err(_) => progress.stage(format!("{title}: waiting for the API server")),
            }
            sleep(POLL_INTERVAL).await;
        }
        progress.milestone(format!("{title}: {state}"));
        progress.done();
        Ok(())
    }

    async fn timed_out(self, title: &str, state: &str, pending: &[Value]) -> Problem {
        let pods = pods(pending).await.unwrap_or_default();
        let mut lines = vec![format!(
            "{title}: not {state} after {}",
            timeout::describe(self.timeout.duration)
        )];
        lines.extend(pending.iter().map(|it| {
            let cause = pod_problem(it, &pods).map(|cause| format!(": {cause}"));
            format!("{} in {}{}", reference(it), namespace(it), cause.unwrap_or_default())
        }));
        Problem::new(
            lines.join("\n"),
            "see `kubectl describe` and `kubectl logs`; fix the cause, then repeat the command",
        )
    }
}

/// Judges an object by its live state. An error ends the wait.
type Condition = fn(&Value, Option<&Value>) -> Result<bool, Problem>;

fn is_ready(workload: &Value, live: Option<&Value>) -> Result<bool, Problem> {
    match live {
        Some(job) if has_condition(job, "Failed") => Err(Problem::new(
            format!("{} failed", reference(job)),
            format!(
                "see `kubectl describe -n {} {}`; repeating the command runs it again",
                namespace(job),
                reference(job)
            ),
        )),
        Some(live) => Ok(Readiness::of(live).complete),
        // A Job with a TTL is deleted when it has finished.
        None => Ok(kind(workload) == "Job"),
    }
}

fn pending(objects: &[Value], live: &[Value], reached: Condition) -> Result<Vec<Value>, Problem> {
    let mut pending = Vec::new();
    for object in objects {
        let live = find(live, object);
        if !reached(object, live)? {
            pending.push(live.unwrap_or(object).clone());
        }
    }
    Ok(pending)
}

/// All pods in the namespaces of these workloads.
pub(super) async fn pods(workloads: &[Value]) -> anyhow::Result<Vec<Value>> {
    let mut pods = Vec::new();
    for within in BTreeSet::from_iter(workloads.iter().map(namespace)) {
        pods.extend(Kubectl::new(within).list("pods", "").await?);
    }
    Ok(pods)
}
