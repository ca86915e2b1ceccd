//! The sources in a Kubernetes cluster. The logs of Triton and of applications are none: their code can print anything.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::select_ok;
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;

use super::hosts;
use super::plan::Plan;
use super::source::{Format, LOG_BYTES, LOG_LINES, Origin};
use crate::kubernetes::PART_OF;
use crate::kubernetes::addons;
use crate::kubernetes::inspect::{is_ours, items, name, namespace, text};
use crate::kubernetes::{registry, triton};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::load;

/// Kubernetes allows no space in a name, so the command can be split at spaces.
fn kubectl(command: &str) -> Origin {
    Origin::command(["kubectl"].into_iter().chain(command.split(' ')))
}

pub(super) async fn plan(dir: &Path) -> anyhow::Result<Plan> {
    let (values, mut plan) = (load::read_existing(dir)?, Plan::default());
    hosts::add_secrets(&mut plan, &dir.join("secrets"));
    hosts::add_configuration(&mut plan, &dir.join("config"));
    plan.add("quorate.yaml", Format::Yaml, Origin::File(dir.join("quorate.yaml")));
    if let Err(error) = add_cluster(&mut plan, &values).await {
        plan.omitted
            .push(("everything in the cluster".to_owned(), format!("{error:#}")));
    }
    Ok(plan)
}

async fn list(selection: &str) -> anyhow::Result<Vec<Value>> {
    let list: Value = serde_json::from_str(&kubectl(&format!("get {selection} --output=json")).read().await?)?;
    Ok(items(&list["items"]).to_vec())
}

async fn add_cluster(plan: &mut Plan, values: &Values) -> anyhow::Result<()> {
    let namespaces = BTreeSet::from_iter(
        values
            .platform
            .iter()
            .map(|it| it.namespace.as_str())
            .chain([values.namespace.as_str()]),
    );
    // Nothing is collected unless the Secrets are known.
    for within in &namespaces {
        for secret in list(&format!(
            "secrets -n {within} --field-selector=type!=helm.sh/release.v1"
        ))
        .await?
        {
            let secret: Secret = serde_json::from_value(secret)?;
            secret
                .data
                .iter()
                .flatten()
                .for_each(|(key, value)| plan.add_secret(key, &value.0));
        }
    }
    let pods = list("pods --all-namespaces").await?;
    add_reports(plan, &values.namespace).await;
    if let Some(platform) = values.platform.as_ref().filter(|it| it.has_registry()) {
        let status = format!(
            "exec -n {} deployment/{} -c registry -- quorate model status --json",
            platform.namespace,
            registry::NAME
        );
        plan.add("models.json", Format::Json, kubectl(&status));
    }
    add_objects(plan, &namespaces);
    for pod in pods.iter().filter(|it| namespace(it) != addons::NAMESPACE) {
        // The pods of the tier's Jobs have no `part-of` label.
        let is_job = pod["metadata"]["labels"]["job-name"].is_string() && namespace(pod) == values.namespace;
        add_pod(
            plan,
            pod,
            is_job || (is_ours(pod) && namespaces.contains(namespace(pod))),
        );
        let set = text(&pod["metadata"]["labels"]["app.kubernetes.io/name"]);
        if namespace(pod) == values.namespace && values.clusters.contains_key(set) {
            let (within, pod) = (namespace(pod), name(pod));
            let tail = format!("exec -n {within} {pod} -- tail -c {LOG_BYTES} /var/lib/quorate/mariadb/mariadbd.log");
            plan.add(
                format!("logs/{within}/{pod}.mariadbd.log"),
                Format::ServerLog,
                kubectl(&tail),
            );
        }
    }
    Ok(())
}

fn add_objects(plan: &mut Plan, namespaces: &BTreeSet<&str>) {
    plan.add(
        "versions/kubernetes.json",
        Format::Json,
        kubectl("version --output=json"),
    );
    plan.add(
        "kubernetes/nodes.json",
        Format::Json,
        kubectl("get nodes,runtimeclasses,storageclasses --output=json"),
    );
    for within in namespaces {
        for kinds in ["pods", "statefulsets,deployments,daemonsets,jobs", "services,ingresses"] {
            let objects = kubectl(&format!(
                "get {kinds} -n {within} --selector={PART_OF}=quorate --output=json"
            ));
            plan.add(
                format!("kubernetes/{within}/{}.json", kinds.replace(',', "-")),
                Format::Json,
                objects,
            );
        }
        for kind in ["persistentvolumeclaims", "events"] {
            plan.add(
                format!("kubernetes/{within}/{kind}.json"),
                Format::Json,
                kubectl(&format!("get {kind} -n {within} --output=json")),
            );
        }
    }
}

/// Uses the first supervisor that responds, because the pods of a lost node count as ready for a while.
async fn add_reports(plan: &mut Plan, within: &str) {
    let probes = (0..3).map(|ordinal| {
        Box::pin(async move {
            let quorate = format!("exec -n {within} supervisor-{ordinal} -- quorate");
            kubectl(&format!("{quorate} --version"))
                .read()
                .await
                .map(|_| format!("kubectl {quorate}"))
        })
    });
    match select_ok(probes).await {
        Ok((quorate, _)) => plan.add_reports(&Vec::from_iter(quorate.split(' ').map(str::to_owned))),
        Err(error) => plan
            .omitted
            .push(("status, findings and events".to_owned(), format!("{error:#}"))),
    }
}

/// Of an application's pod, only the router is collected.
fn add_pod(plan: &mut Plan, pod: &Value, is_own: bool) {
    let (within, pod_name) = (namespace(pod), name(pod));
    for (specs, statuses) in [
        ("initContainers", "initContainerStatuses"),
        ("containers", "containerStatuses"),
    ] {
        for container in items(&pod["spec"][specs]) {
            let own_name = text(&container["name"]);
            let status = items(&pod["status"][statuses])
                .iter()
                .find(|it| it["name"] == own_name)
                .unwrap_or(&Value::Null);
            if !(is_own || own_name == "quorate") || status["state"]["terminated"]["exitCode"] == 0 {
                continue;
            }
            let file = format!("{within}/{pod_name}.{own_name}");
            if let Some((scheme, port)) = items(&container["ports"]).iter().find_map(metrics_port) {
                let path = format!("/api/v1/namespaces/{within}/pods/{scheme}:{pod_name}:{port}/proxy/metrics");
                plan.add(
                    format!("metrics/{file}.txt"),
                    Format::Metrics,
                    kubectl(&format!("get --raw {path}")),
                );
            }
            if own_name != triton::NAME {
                let logs = format!("logs -n {within} {pod_name} -c {own_name} --tail={LOG_LINES}");
                let command = items(&container["command"]).iter().chain(items(&container["args"]));
                let format = Format::of_output(&Vec::from_iter(command.map(text)));
                plan.add(format!("logs/{file}.log"), format, kubectl(&logs));
                if status["restartCount"].as_u64() > Some(0) {
                    plan.add(
                        format!("logs/{file}.previous.log"),
                        format,
                        kubectl(&format!("{logs} --previous")),
                    );
                }
            }
        }
    }
}

fn metrics_port(port: &Value) -> Option<(&str, u64)> {
    let scheme = match text(&port["name"]) {
        "api" => "https",
        "metrics" | "quorate-admin" | "registry" | "s3-health" => "http",
        _ => return None,
    };
    Some((scheme, port["containerPort"].as_u64()?))
}
