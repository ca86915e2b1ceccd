//! `quorate upgrade`: applies changed manifests one workload at a time.
//!
//! Inputs: the rendered manifests and the live workloads. Rule: refuse to start while a workload of the tier is
//! degraded, then roll the workloads out in the order of `upgrade_order`, each only after the previous one is ready.
//!
//! `kubectl apply -k` restarts all workloads at once. That loses no data either, but components that restart together
//! cannot cover for each other, and the rollout does not stop when the first one fails to return.

pub(super) mod preflight;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_output::{Console, Exit, Problem, Progress, timeout};
use serde::Serialize;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::accounts;
use super::kubectl::Kubectl;
use super::router_switch::RouterSwitch;
use crate::kubernetes::COMPONENT;
use crate::kubernetes::inspect::{Readiness, is_in_tier};
use crate::kubernetes::route;
use crate::site::quorate_yaml::load;
use crate::site::quorate_yaml::{Backup, Values};
use crate::site::{hosts_yaml, quorate_yaml};
use crate::{hosts, kubernetes};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The arguments of `quorate upgrade`.
#[derive(Debug, Clone, clap::Args)]
pub struct UpgradeOptions {
    /// The folder that `quorate manifests` has written, or the directory with hosts.yaml
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// Only show which pods would be restarted, in which order and why (Kubernetes)
    #[arg(long)]
    dry_run: bool,
    /// Minutes that one pod or unit may take to become ready before the upgrade stops
    #[arg(long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=1440))]
    patience: u64,
    /// The user for ssh; one other than root needs passwordless sudo (hosts) [default: root]
    #[arg(long, value_name = "NAME")]
    ssh_user: Option<String>,
    /// Restart a unit even if its service cannot do without it (hosts)
    #[arg(long)]
    force: bool,
}

/// Whether the directory is that of a site on hosts, rather than on Kubernetes.
pub(super) fn is_on_hosts(dir: &std::path::Path) -> bool {
    dir.join(hosts_yaml::FILE).exists() && !dir.join(quorate_yaml::FILE).exists()
}

impl UpgradeOptions {
    /// The options for a site on hosts; none for a site on Kubernetes.
    fn of_hosts(&self) -> Result<Option<hosts::upgrade::Options<'_>>, Problem> {
        if !is_on_hosts(&self.dir) {
            let misplaced = Problem::usage("--ssh-user and --force are for a site on hosts", "omit them");
            return (self.ssh_user.is_none() && !self.force)
                .then_some(None)
                .ok_or(misplaced);
        }
        if self.dry_run {
            let remedy = "run `quorate init` and compare the directory `hosts` with its previous version";
            return Err(Problem::usage("a site on hosts has no --dry-run", remedy));
        }
        Ok(Some(hosts::upgrade::Options {
            dir: &self.dir,
            ssh_user: self.ssh_user.as_deref().unwrap_or("root"),
            patience: Duration::from_secs(self.patience * 60),
            force: self.force,
        }))
    }
}

/// The planned rollout of one StatefulSet, Deployment or `DaemonSet`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct WorkloadUpgrade {
    /// For example `statefulset/mariadb`.
    name: String,
    /// Its pods in restart order.
    pods: Vec<String>,
    /// Descriptions of the changes; empty if the workload is unchanged.
    pub(super) changes: Vec<String>,
    /// For a MariaDB cluster that restarts, the pod that restarts last. It is made the primary beforehand, because
    /// Kubernetes restarts pods by ordinal and the replicas must go first.
    primary: Option<String>,
    #[serde(skip)]
    pub(super) object: Value,
}

/// A workload's position in the upgrade order.
///
/// Supervisors go first because they are compatible with older agents and routers. Routers precede databases because
/// they must understand the protocol of the agents' proxy ports. SeaweedFS requires the order masters, volume servers,
/// filers.
pub(super) fn upgrade_order(values: &Values, object: &Value) -> usize {
    let name = object["metadata"]["name"].as_str().unwrap_or_default();
    match (object["kind"].as_str(), name) {
        _ if object["metadata"]["labels"][COMPONENT] == "registry" => 8,
        _ if !is_in_tier(object) => 9,
        (_, "supervisor") => 0,
        // The backup worker is a client of all the others.
        (Some("Deployment"), Backup::NAME) => 7,
        (Some("Deployment" | "DaemonSet"), _) => 1,
        _ if values.clusters.contains_key(name) => 2,
        _ if values.redis.iter().any(|it| it.name == name) => 3,
        _ if name.ends_with("-master") => 4,
        _ if name.ends_with("-volume") => 5,
        _ => 6,
    }
}

/// Triton's Services and Ingress are applied last, so that a blue-green switch waits for the new pool.
pub(super) fn routes_inference(object: &Value) -> bool {
    object["metadata"]["labels"][COMPONENT] == "triton"
        && matches!(object["kind"].as_str(), Some("Service" | "Ingress"))
}

/// Creates the route's headless Service early, so that new routers know the pods before traffic moves to them.
pub(super) async fn prepare_route(kubectl: &Kubectl, traffic: &[Value]) -> anyhow::Result<()> {
    let headless = Vec::from_iter(
        traffic
            .iter()
            .filter(|it| it["metadata"]["name"] == route::PODS)
            .cloned(),
    );
    if !headless.is_empty() && kubectl.live(&headless).await?.is_empty() {
        kubectl.apply(&headless).await?;
    }
    Ok(())
}

/// Applies changed manifests, one component at a time.
pub fn run(console: Console, options: UpgradeOptions) -> LocalBoxFuture<'static, anyhow::Result<Exit>> {
    Box::pin(async move {
        if let Some(options) = options.of_hosts()? {
            return hosts::upgrade::run(console, &options).await;
        }
        let values = load::read_existing(&options.dir)?;
        let kubectl = Kubectl::new(&values.namespace);
        if !kubernetes::is_current(&options.dir, &values) {
            let remedy = format!("run `quorate manifests {}` first", options.dir.display());
            return Err(Problem::usage("the manifests are older than quorate.yaml", remedy).into());
        }
        let mut objects = kubectl.render(&options.dir).await?;
        preflight::prepare(&kubectl, &values, &mut objects).await?;
        let secrets = preflight::secrets(&kubectl, &options.dir, &values).await?;
        let switch = RouterSwitch::plan(&kubectl, &mut objects).await?;
        let (mut sets, others): (Vec<Value>, Vec<Value>) = objects.into_iter().partition(|object| {
            matches!(
                object["kind"].as_str(),
                Some("StatefulSet" | "Deployment" | "DaemonSet")
            )
        });
        sets.sort_by_key(|set| upgrade_order(&values, set));
        let mut workloads = Vec::new();
        for object in sets {
            workloads.push(workload(&kubectl, &values, object).await?);
        }
        let changed = workloads.iter().filter(|part| !part.changes.is_empty()).count();
        if !options.dry_run {
            require_healthy(&kubectl, &workloads).await?;
            let (namespaces, others): (Vec<Value>, Vec<Value>) =
                others.into_iter().partition(|it| it["kind"] == "Namespace");
            kubectl.apply(&namespaces).await?;
            for secret in secrets {
                secret.apply().await?;
            }
            let (traffic, others): (Vec<Value>, Vec<Value>) = others.into_iter().partition(routes_inference);
            let (account_jobs, others): (Vec<Value>, Vec<Value>) = others.into_iter().partition(accounts::is_job);
            kubectl.apply(&others).await?;
            prepare_route(&kubectl, &traffic).await?;
            let patience = Duration::from_secs(options.patience * 60);
            roll(console, &kubectl, &workloads, patience).await?;
            switch.finish(&kubectl).await?;
            kubectl.apply(&traffic).await?;
            accounts::run_jobs(&kubectl, &account_jobs, patience).await?;
        }
        if console.json {
            console.document(&workloads)?;
            return Ok(Exit::Ok);
        }
        if options.dry_run {
            print_plan(console, &workloads);
        }
        match (changed, options.dry_run) {
            (0, _) => console.remark("all pods match the manifests"),
            (_, true) => console.remark("nothing was changed; the same command without --dry-run does it"),
            (_, false) => console
                .remark("to upgrade router sidecars, redeploy the applications with `quorate inject` or the component"),
        }
        Ok(Exit::Ok)
    })
}

fn print_plan(console: Console, workloads: &[WorkloadUpgrade]) {
    for part in workloads.iter().filter(|part| !part.changes.is_empty()) {
        console.line(format_args!("{}: {}", part.name, part.changes.join(", ")));
        if let Some(primary) = &part.primary {
            console.line(format_args!(
                "  replicas first: {primary} is the primary until its turn"
            ));
        }
        console.line(format_args!("  one after the other: {}", part.pods.join(", ")));
    }
    console.remark("a pod that is primary or master hands over before it stops, and the next one waits until the last replicates again");
}

pub(super) async fn roll(
    console: Console,
    kubectl: &Kubectl,
    workloads: &[WorkloadUpgrade],
    stall_timeout: Duration,
) -> anyhow::Result<()> {
    let mut progress = Progress::new(console);
    for workload in workloads {
        let is_changed = !workload.changes.is_empty();
        if let Some(primary) = &workload.primary {
            // The switchover may be refused, for example during a pause. That only causes additional switchovers during
            // the rollout.
            progress.milestone(match kubectl.switch_over(primary, "upgrade").await {
                Ok(()) => format!("{primary} is the primary, so the replicas come first"),
                Err(error) => format!("the primary hands over when its turn comes, since {error}"),
            });
        }
        if is_changed {
            kubectl.apply(std::slice::from_ref(&workload.object)).await?;
        }
        // Also waits for an unchanged workload: an interrupted run may have applied it without waiting.
        wait_for_rollout(
            &Kubectl::of(&workload.object),
            &workload.name,
            stall_timeout,
            &mut progress,
        )
        .await?;
        if is_changed {
            progress.milestone(format!("{}: all pods are new and ready", workload.name));
        }
    }
    progress.done();
    Ok(())
}

/// Plans a workload's rollout by comparing its live state with a server-side dry run.
pub(super) async fn workload(kubectl: &Kubectl, values: &Values, object: Value) -> anyhow::Result<WorkloadUpgrade> {
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
    let (changes, restarts) = match Kubectl::of(&object).get(&kind, &name).await? {
        None => (vec!["is new".to_owned()], false),
        Some(present) => {
            let next = kubectl.preview_apply(&object).await?;
            (
                changes(&present, &next),
                present["spec"]["template"] != next["spec"]["template"],
            )
        }
    };
    let count = object["spec"]["replicas"].as_u64().unwrap_or(1);
    let pods = if kind == "statefulset" {
        (0..count).rev().map(|nth| format!("{name}-{nth}")).collect()
    } else if kind == "daemonset" {
        vec!["one pod on each node".to_owned()]
    } else {
        vec![format!("{count} pods")]
    };
    Ok(WorkloadUpgrade {
        name: format!("{kind}/{name}"),
        pods,
        primary: (restarts && is_in_tier(&object) && values.clusters.contains_key(&name)).then(|| format!("{name}-0")),
        changes,
        object,
    })
}

/// Describes the differences in pod template and replica count between the live workload and its dry run.
fn changes(present: &Value, next: &Value) -> Vec<String> {
    let (had, has) = (replicas(present), replicas(next));
    let scaled = (had != has).then(|| format!("{had} pods become {has}"));
    let (present, next) = (&present["spec"]["template"], &next["spec"]["template"]);
    if present == next {
        return Vec::from_iter(scaled);
    }
    let (before, after) = (images(present), images(next));
    let mut changes: Vec<String> = after
        .iter()
        .filter(|(name, image)| before.get(*name) != Some(image))
        .map(|(name, image)| match before.get(name) {
            Some(old) => format!("{name}: {old} becomes {image}"),
            None => format!("{name}: {image} is added"),
        })
        .collect();
    if changes.is_empty() {
        changes.push("other settings".to_owned());
    }
    changes.extend(scaled);
    changes
}

/// The image of each container.
fn images(template: &Value) -> BTreeMap<&str, &str> {
    let spec = &template["spec"];
    let all = [&spec["initContainers"], &spec["containers"]];
    let all = all.into_iter().filter_map(Value::as_array).flatten();
    all.filter_map(|it| Some((it["name"].as_str()?, it["image"].as_str()?)))
        .collect()
}

/// Fails if a workload of the tier has unready pods outside a rollout: the remaining pods may be the last working ones.
pub(super) async fn require_healthy(kubectl: &Kubectl, workloads: &[WorkloadUpgrade]) -> anyhow::Result<()> {
    for workload in workloads.iter().filter(|workload| is_in_tier(&workload.object)) {
        let (kind, name) = workload.name.split_once('/').unwrap_or_default();
        let Some(present) = kubectl.get(kind, name).await? else {
            continue;
        };
        let Readiness {
            ready, desired: all, ..
        } = Readiness::of(&present);
        // An unfinished rollout may continue, or an interrupted upgrade could never be completed.
        if ready < all && is_fully_updated(&present) {
            let why = format!("{}: {ready} of {all} pods are ready", workload.name);
            let hint = "restore the other pods first; see `quorate status` and `kubectl get pods`. If the new manifests fix them, run `kubectl apply -k`";
            return Err(Problem::new(why, hint).exiting(Exit::Refused).into());
        }
    }
    Ok(())
}

fn count(set: &Value, field: &str) -> u64 {
    set["status"][field].as_u64().unwrap_or_default()
}

/// The number of pods with the newest template.
fn updated(set: &Value) -> u64 {
    count(set, "updatedReplicas") + count(set, "updatedNumberScheduled")
}

fn replicas(set: &Value) -> u64 {
    set["spec"]["replicas"].as_u64().unwrap_or(1)
}

/// Whether every pod has the newest template, ready or not.
fn is_fully_updated(set: &Value) -> bool {
    is_generation_observed(set) && updated(set) == Readiness::of(set).desired
}

/// Whether every pod has the newest template and is ready.
fn is_rolled_out(set: &Value) -> bool {
    Readiness::of(set).complete
}

/// Whether the workload's status refers to its newest generation.
fn is_generation_observed(set: &Value) -> bool {
    set["status"]["observedGeneration"] == set["metadata"]["generation"]
}

/// Waits for the rollout of `KIND/NAME` to complete. Fails if it makes no progress for `stall_timeout`.
pub(super) async fn wait_for_rollout(
    kubectl: &Kubectl,
    workload: &str,
    stall_timeout: Duration,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    let (kind, name) = workload.split_once('/').unwrap_or_default();
    let (mut advanced_at, mut most) = (Instant::now(), None);
    loop {
        let set = kubectl.get(kind, name).await?.unwrap_or_default();
        if is_rolled_out(&set) {
            return Ok(());
        }
        let new = if is_generation_observed(&set) { updated(&set) } else { 0 };
        let Readiness {
            ready, desired: all, ..
        } = Readiness::of(&set);
        let stage = format!("{workload}: {new} of {all} pods are new, {ready} are ready");
        if Some((new, ready)) > most {
            (advanced_at, most) = (Instant::now(), Some((new, ready)));
        }
        if advanced_at.elapsed() > stall_timeout {
            let hint = format!(
                "`kubectl get pods -n {}` shows the pod that is not ready. Unless `quorate status` shows it copying data, fix the \
                 cause and delete that pod. Then repeat the command",
                kubectl.namespace()
            );
            return Err(Problem::new(format!("{stage} after {}", timeout::describe(stall_timeout)), hint).into());
        }
        progress.stage(stage);
        sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(image: &str, generation: u64, new: u64) -> Value {
        json!({
            "metadata": {"generation": generation},
            "spec": {"replicas": 3, "template": {"spec": {"containers": [{"name": "mariadb", "image": image}]}}},
            "status": {"observedGeneration": 2, "replicas": 3, "updatedReplicas": new, "readyReplicas": 3, "availableReplicas": 3},
        })
    }

    #[test]
    fn a_part_is_new_once_every_pod_is_made_from_the_newest_template() {
        assert!(is_rolled_out(&set("a", 2, 3)));
        assert!(!is_rolled_out(&set("a", 2, 2)));
        assert!(!is_rolled_out(&set("a", 3, 3)), "Kubernetes has not looked at it yet");
        assert!(is_fully_updated(&set("a", 2, 3)) && !is_fully_updated(&set("a", 2, 2)));
    }

    #[test]
    fn one_more_pod_is_a_change() {
        let mut wider = set("a", 2, 3);
        wider["spec"]["replicas"] = 4.into();
        assert_eq!(changes(&set("a", 2, 3), &wider), ["3 pods become 4"]);
    }

    #[test]
    fn changed_images_are_named() {
        assert_eq!(changes(&set("a", 2, 3), &set("a", 3, 3)), [""; 0]);
        assert_eq!(changes(&set("a", 2, 3), &set("b", 3, 3)), ["mariadb: a becomes b"]);
    }

    #[test]
    fn supervisors_come_first_and_databases_after_the_routers() {
        let object = |kind: &str, name: &str| json!({"kind": kind, "metadata": {"name": name}});
        let mut all = [
            object("StatefulSet", "mariadb"),
            object("StatefulSet", "seaweedfs-filer"),
            object("StatefulSet", "models-master"),
            object("StatefulSet", "cache"),
            object("Deployment", "mariadb-router"),
            object("StatefulSet", "supervisor"),
        ];
        let values = serde_json::from_value(json!({"redis": {"name": "cache"}})).unwrap();
        all.sort_by_key(|set| upgrade_order(&values, set));
        let names = all.map(|it| it["metadata"]["name"].as_str().unwrap().to_owned());
        assert_eq!(
            names,
            [
                "supervisor",
                "mariadb-router",
                "mariadb",
                "cache",
                "models-master",
                "seaweedfs-filer"
            ]
        );
    }
}
