//! `quorate replace-node`: deletes the pods and volume claims of a permanently lost node, so that Kubernetes recreates
//! them elsewhere.
//!
//! Inputs: the node's readiness, the pods with a volume on it, and the readiness of the other pods of their
//! StatefulSets. Rule: the node must not be Ready, and each affected StatefulSet except Prometheus must have at least
//! one, and at least half, of its other pods ready. This guards against deleting the only copy of a pod's data.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::LocalBoxFuture;
use quorate_kubernetes::{BoundPod, Kubernetes, Machine, PodPlacement};
use quorate_output::{Console, Exit, Problem, Progress};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::connect::kubernetes;
use crate::kubernetes::PART_OF;
use crate::kubernetes::monitoring::PROMETHEUS;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for the new pods to become ready. After a timeout, Kubernetes still starts them once a node is
/// available.
const RESCHEDULE_TIMEOUT: Duration = Duration::from_secs(600);

/// The arguments of `quorate replace-node`.
#[derive(Debug, Clone, clap::Args)]
pub struct ReplaceOptions {
    /// The machine, as `kubectl get nodes` names it
    #[arg(value_name = "MACHINE")]
    machine: String,
    /// The namespace of the supervisors and databases
    #[arg(short, long, value_name = "NAME", default_value = "quorate")]
    namespace: String,
    /// Only show which pods and PVCs would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Return after deleting them, without waiting for the new pods
    #[arg(long)]
    detach: bool,
}

/// A pod that is recreated, with its former claims and volumes.
#[derive(Debug, Serialize)]
struct ReplacedPod<'a> {
    pod: &'a str,
    claims: &'a [String],
    volumes: &'a [String],
    /// The node on which the new pod is ready; `None` if the command did not wait.
    machine: Option<&'a String>,
}

/// Deletes a lost node's claims and pods, so that they are rescheduled.
pub fn run(console: Console, options: ReplaceOptions) -> LocalBoxFuture<'static, anyhow::Result<Exit>> {
    Box::pin(async move {
        let kubernetes = kubernetes(&options.namespace).await?;
        let name = &options.machine;
        let machine = kubernetes.machine(name, &format!("{PART_OF}=quorate")).await?;
        check_replaceable(name, &options.namespace, &machine)?;
        let mut places = BTreeMap::new();
        if !options.dry_run {
            for bound in &machine.bound {
                kubernetes
                    .delete_pod_and_claims(bound)
                    .await
                    .with_context(|| format!("freeing {}", bound.pod))?;
            }
            if !options.detach {
                places = wait(console, &kubernetes, &machine.bound).await?;
            }
        }
        let replaced = machine.bound.iter().map(|bound| ReplacedPod {
            pod: &bound.pod,
            claims: &bound.claims,
            volumes: &bound.volumes,
            machine: places.get(&bound.pod),
        });
        let replaced: Vec<ReplacedPod<'_>> = replaced.collect();
        if console.json {
            console.document(&replaced)?;
            return Ok(Exit::Ok);
        }
        let would = if options.dry_run {
            "would be recreated"
        } else {
            "is being recreated"
        };
        for it in &replaced {
            match it.machine {
                Some(machine) => console.line(format_args!("{} runs on {machine}", it.pod)),
                None => console.line(format_args!("{} {would}, without its data from {name}", it.pod)),
            }
        }
        let volumes: Vec<&str> = machine
            .bound
            .iter()
            .flat_map(|bound| &bound.volumes)
            .map(String::as_str)
            .collect();
        if !options.dry_run {
            console.remark(format_args!(
                "to remove the node from Kubernetes: kubectl delete node {name}; kubectl delete pv {}",
                volumes.join(" ")
            ));
        }
        Ok(Exit::Ok)
    })
}

/// Fails if the node's claims must not be deleted, or if it has none.
fn check_replaceable(name: &str, namespace: &str, machine: &Machine) -> Result<(), Problem> {
    let refused = |why: String, hint: &str| Err(Problem::new(why, hint).exiting(Exit::Refused));
    if machine.ready == Some(true) {
        let hint = "this command is for permanently lost nodes. To empty a working node, use `kubectl drain`";
        return refused(format!("node {name} is Ready"), hint);
    }
    if machine.bound.is_empty() {
        let hint = "`kubectl get nodes` has the names; `--namespace` shows where Quorate runs";
        return refused(
            format!("no pod in the namespace {namespace} has a volume on {name}"),
            hint,
        );
    }
    // The last pod of a set may have the only copy of its data. A new supervisor can join only if the other two form a
    // quorum.
    let at_risk = machine.bound.iter().find(|bound| {
        let (ready, all) = machine
            .sibling_pods
            .get(&bound.stateful_set)
            .copied()
            .unwrap_or_default();
        // Prometheus copies nothing from its peers, and its samples must not block the repair of the databases.
        bound.stateful_set != PROMETHEUS && (ready * 2 < all || ready == 0)
    });
    match at_risk {
        Some(bound) => refused(
            format!(
                "too few other pods of {} are ready: {} may have the only copy of its data",
                bound.stateful_set, bound.pod
            ),
            "bring them back first; `quorate status` and `kubectl get pods` show what is missing",
        ),
        None => Ok(()),
    }
}

/// Waits until all pods are ready again, and returns the node of each.
async fn wait(console: Console, kubernetes: &Kubernetes, all: &[BoundPod]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut progress = Progress::new(console);
    let begun = Instant::now();
    loop {
        let (mut ready, mut stage) = (BTreeMap::new(), None);
        for bound in all {
            let pod = &bound.pod;
            let status = match kubernetes.placement(pod).await? {
                PodPlacement::Ready(machine) => {
                    ready.insert(pod.clone(), machine);
                    continue;
                }
                PodPlacement::Gone => format!("{pod}: waiting for its StatefulSet to recreate it"),
                PodPlacement::Starting(machine) => {
                    format!("{pod}: starts on {machine}, and gets its data from the others")
                }
                PodPlacement::Pending(why) => format!("{pod}: not scheduled: {why}"),
            };
            stage.get_or_insert(status);
        }
        let Some(stage) = stage else {
            progress.done();
            return Ok(ready);
        };
        if begun.elapsed() > RESCHEDULE_TIMEOUT {
            let hint =
                "the PVCs and pods are deleted; the pods start once a node is available: `kubectl get pods -o wide`";
            return Err(Problem::new(stage, hint).into());
        }
        progress.stage(stage);
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(ready: Option<bool>, others: (usize, usize)) -> Machine {
        Machine {
            ready,
            bound: vec![BoundPod {
                pod: "mariadb-2".to_owned(),
                stateful_set: "mariadb".to_owned(),
                claims: vec!["data-mariadb-2".to_owned()],
                volumes: vec!["pv-7".to_owned()],
            }],
            sibling_pods: [("mariadb".to_owned(), others)].into(),
        }
    }

    #[test]
    fn a_single_prometheus_does_not_block_the_replacement() {
        let mut lost = machine(Some(false), (0, 0));
        lost.bound[0].stateful_set = PROMETHEUS.to_owned();
        assert!(check_replaceable("n3", "quorate", &lost).is_ok());
    }

    #[test]
    fn only_pods_of_a_lost_machine_that_have_other_replicas_are_freed() {
        let why = |machine: &Machine| {
            check_replaceable("n3", "quorate", machine)
                .err()
                .map(|problem| problem.to_string())
        };
        assert_eq!(why(&machine(Some(false), (2, 2))), None);
        assert_eq!(why(&machine(None, (1, 2))), None, "it was taken out of Kubernetes");
        assert!(why(&machine(Some(true), (2, 2))).unwrap().contains("is Ready"));
        assert!(
            why(&machine(Some(false), (0, 2)))
                .unwrap()
                .contains("too few other pods")
        );
        let nothing = Machine::default();
        assert!(why(&nothing).unwrap().contains("no pod in the namespace"));
    }
}
