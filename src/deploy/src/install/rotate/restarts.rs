//! Restarts the workloads that read a rotating secret only when they start.
//!
//! Rule: a workload's pod template is annotated with the generations that it must accept and send. Kubernetes restarts
//! the pods when that changes, so a repeated command restarts nothing twice.

use std::time::Duration;

use quorate_output::{Console, Problem, Progress};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::site::WHY;
use crate::credentials::sha256_hex;
use crate::install::kubectl::Kubectl;
use crate::install::upgrade::{upgrade_order, wait_for_rollout};
use crate::kubernetes::catalogue::{self, Held};
use crate::kubernetes::inspect::{has_condition, kind, name, selects, text};
use crate::secrets::SecretSet;
use crate::site::quorate_yaml::{Backup, Values};

const ANNOTATION: &str = "quorate.io/secrets";
/// As a StatefulSet's `minReadySeconds`.
const SETTLE: Duration = Duration::from_secs(5);

pub(super) struct Restarts<'a> {
    pub(super) console: Console,
    pub(super) values: &'a Values,
    pub(super) patience: Duration,
    /// The nodes that are not Ready.
    pub(super) dead: &'a [String],
}

pub(super) fn digest(text: &str) -> String {
    sha256_hex(text)[..16].to_owned()
}

/// The annotation of a workload, if one of its secrets is being rotated. The backup worker saves them all.
fn generations(held: &[Held], secrets: &SecretSet, workload: &str) -> Option<String> {
    let (mut lines, mut is_affected) = (String::new(), false);
    for (it, (_, state)) in held.iter().zip(secrets.iter()) {
        let is_in = |names: &[String]| names.iter().any(|it| it == workload);
        let accepted = Vec::from_iter(state.accepted().iter().map(|it| it.generation));
        let accepted = Some(accepted).filter(|all| is_in(&it.servers) && *all != [1]);
        let sent =
            Some(state.current().generation).filter(|own| (is_in(&it.clients) || workload == Backup::NAME) && *own > 1);
        if accepted.is_some() || sent.is_some() {
            lines += &format!("{} {accepted:?} {sent:?}\n", it.entry.name);
            is_affected |= state.stage().is_some();
        }
    }
    is_affected.then(|| digest(&lines))
}

impl Restarts<'_> {
    /// `objects` are the rendered manifests.
    pub(super) async fn run(&self, secrets: &SecretSet, mut objects: Vec<Value>) -> anyhow::Result<()> {
        let (held, mut progress) = (catalogue::all(self.values), Progress::new(self.console));
        objects.retain(|it| matches!(kind(it), "StatefulSet" | "Deployment"));
        objects.sort_by_key(|it| upgrade_order(self.values, it));
        for object in &objects {
            if let Some(wanted) = generations(&held, secrets, name(object)) {
                self.restart(object, &wanted, &mut progress).await?;
            }
        }
        progress.done();
        Ok(())
    }

    async fn restart(&self, object: &Value, wanted: &str, progress: &mut Progress) -> anyhow::Result<()> {
        let (kubectl, kind, name) = (Kubectl::of(object), kind(object).to_lowercase(), name(object));
        let Some(live) = kubectl.get(&kind, name).await? else {
            return Ok(());
        };
        let workload = format!("{kind}/{name}");
        if live["spec"]["template"]["metadata"]["annotations"][ANNOTATION] != wanted {
            progress.milestone(format!("restarting {workload}"));
            if self.values.clusters.contains_key(name) && self.dead.is_empty() {
                // The first pod restarts last. Without this, the primary hands over when its turn comes.
                let _only_saves_switchovers = kubectl.switch_over(&format!("{name}-0"), WHY).await;
            }
            let patch = json!({"spec": {"template": {"metadata": {"annotations": {ANNOTATION: wanted}}}}}).to_string();
            kubectl
                .run(
                    &[
                        "patch",
                        &workload,
                        "--namespace",
                        kubectl.namespace(),
                        "--type=merge",
                        "--patch",
                        &patch,
                    ],
                    &[],
                )
                .await?;
        }
        if kind == "statefulset" && !self.dead.is_empty() {
            if live["spec"]["podManagementPolicy"] == "Parallel" {
                return self.replace_live_pods(&kubectl, &live, wanted).await;
            }
            self.move_off_dead_nodes(&kubectl, &live).await?;
        }
        wait_for_rollout(&kubectl, &workload, self.patience, progress).await
    }

    fn is_on_dead_node(&self, pod: &Value) -> bool {
        self.dead.iter().any(|node| node == text(&pod["spec"]["nodeName"]))
    }

    /// The filers start in order, so Kubernetes would not recreate a deleted pod while an earlier one is on a dead node.
    /// They have no volumes. This moves the lost one to another node, after which the rollout continues by itself.
    async fn move_off_dead_nodes(&self, kubectl: &Kubectl, set: &Value) -> anyhow::Result<()> {
        let namespace = kubectl.namespace();
        let pods = kubectl.objects(&["get", "pods", "--namespace", namespace], &[]).await?;
        for pod in pods.iter().filter(|pod| selects(set, pod) && self.is_on_dead_node(pod)) {
            let delete = [
                "delete",
                "pod",
                name(pod),
                "--namespace",
                namespace,
                "--force",
                "--wait=false",
            ];
            kubectl.run(&delete, &[]).await?;
        }
        Ok(())
    }

    /// A StatefulSet's rollout stops at a pod on a dead node, so this deletes the others, one at a time.
    async fn replace_live_pods(&self, kubectl: &Kubectl, set: &Value, wanted: &str) -> anyhow::Result<()> {
        let (namespace, mut deadline) = (kubectl.namespace(), Instant::now() + self.patience);
        loop {
            sleep(SETTLE).await;
            let mut pods = kubectl.objects(&["get", "pods", "--namespace", namespace], &[]).await?;
            pods.retain(|pod| selects(set, pod));
            let is_complete = set["spec"]["replicas"] == pods.len();
            pods.retain(|pod| pod["spec"]["nodeName"].is_string() && !self.is_on_dead_node(pod));
            let is_ready = |pod: &Value| has_condition(pod, "Ready") && pod["metadata"]["deletionTimestamp"].is_null();
            if is_complete && pods.iter().all(is_ready) {
                let Some(next) = pods
                    .iter()
                    .rfind(|pod| pod["metadata"]["annotations"][ANNOTATION] != wanted)
                else {
                    return Ok(());
                };
                kubectl
                    .run(
                        &["delete", "pod", name(next), "--namespace", namespace, "--wait=false"],
                        &[],
                    )
                    .await?;
                deadline = Instant::now() + self.patience;
            } else if Instant::now() >= deadline {
                let remedy = format!("see `kubectl get pods -n {namespace}`, and repeat the command");
                return Err(Problem::new(format!("a pod of {} is not ready", name(set)), remedy).into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::state::State;

    /// The workloads that each stage of one secret's rotation restarts.
    fn restarted(secret: &str) -> [String; 3] {
        let values: Values =
            serde_saphyr::from_str("{redis: {}, seaweedfs: {}, accounts: {shop: {databases: [shop]}}}").unwrap();
        let (dir, held) = (tempfile::tempdir().unwrap(), catalogue::all(&values));
        let (dir, mut annotations) = (dir.path(), [const { None }; 4]);
        let mut state = State::open(dir, secret).unwrap().prepare(dir, secret).unwrap();
        [(); 3].map(|()| {
            state.write(dir, secret).unwrap();
            state = state.clone().advance();
            let secrets = SecretSet::open(dir, catalogue::entries(&values)).unwrap();
            let workloads = ["mariadb", "redis", "seaweedfs-filer", "backup"]
                .into_iter()
                .zip(&mut annotations);
            let changed = workloads.filter_map(|(name, before)| {
                let wanted = generations(&held, &secrets, name)?;
                (before.replace(wanted.clone()) != Some(wanted)).then_some(name)
            });
            Vec::from_iter(changed).join(" ")
        })
    }

    #[test]
    fn each_stage_restarts_only_the_workloads_whose_part_changes() {
        assert_eq!(restarted("seaweedfs"), ["mariadb", "seaweedfs-filer backup", "mariadb"]);
        assert_eq!(restarted("redis"), ["redis", "redis backup", "redis"]);
        assert_eq!(restarted("accounts/shop"), ["mariadb", "backup", "mariadb"]);
        assert_eq!(restarted("token"), ["", "backup", ""]);
    }
}
