//! Checks that enough nodes accept each workload, and that they have the CPU, memory and GPUs for it.
//!
//! These are necessary conditions, whatever the scheduler chooses. `placement` follows its choices.

use std::collections::BTreeMap;

use serde_json::Value;

use super::cluster_state::{ClusterState, names};
use super::finding::{Check, Finding};
use super::workload::{Workload, amount, is_extended, is_finished, requests, thousandths};
use crate::kubernetes::inspect::{is_ours, kind, name, namespace, text};

/// The requests of other applications' pods, by node and resource. Our own pods are left out, so that a repeated install passes.
struct Usage<'a>(BTreeMap<(&'a str, &'a str), u64>);

impl<'a> Usage<'a> {
    fn new(cluster: ClusterState<'a>, workloads: &[Workload<'_>]) -> Self {
        let mut used = BTreeMap::<_, u64>::new();
        for pod in cluster.all("Pod") {
            if is_finished(pod) || workloads.iter().any(|it| it.owns(pod)) {
                continue;
            }
            for (resource, amount) in requests(&pod["spec"]) {
                let sum = used.entry((text(&pod["spec"]["nodeName"]), resource)).or_default();
                *sum = sum.saturating_add(amount);
            }
        }
        Self(used)
    }

    fn free(&self, node: &Value, resource: &str) -> u64 {
        let used = self.0.get(&(name(node), resource)).copied().unwrap_or_default();
        thousandths(&node["status"]["allocatable"][resource]).saturating_sub(used)
    }
}

pub(super) fn check(cluster: ClusterState<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let usage = Usage::new(cluster, workloads);
    let mut findings = Vec::new();
    for workload in workloads {
        if !workload.has_enough_nodes() {
            findings.push(too_few_nodes(workload));
            continue;
        }
        for (resource, request) in &workload.requests {
            let problem = own_shortage(&usage, workload, resource, *request)
                .or_else(|| shared_shortage(&usage, workloads, &workload.nodes, resource));
            let finding = problem.map(|problem| shortage(cluster, workload, resource, problem));
            let finding = finding.filter(|it| !findings.contains(it));
            findings.extend(finding);
        }
    }
    findings
}

fn too_few_nodes(workload: &Workload<'_>) -> Finding {
    let (eligible, needed) = (workload.nodes.len(), workload.nodes_needed());
    let mut parts = vec![format!("{workload} has {eligible} eligible nodes and needs {needed}")];
    parts.extend_from_slice(&workload.rejections);
    Check::Nodes.blocker(
        parts.join("; "),
        "add or label nodes, or change the component's node_selector or tolerations in quorate.yaml",
    )
}

/// The workload would not fit even if it were installed alone.
fn own_shortage(usage: &Usage<'_>, workload: &Workload<'_>, resource: &str, request: u64) -> Option<String> {
    let replicas = workload.replicas as u64;
    let per_node = if workload.one_per_node { 1 } else { replicas };
    let room = workload
        .nodes
        .iter()
        .map(|node| (usage.free(node, resource) / request).min(per_node));
    let room: u64 = room.sum();
    (room < replicas).then(|| {
        format!(
            "{workload} requests {} per pod; only {room} of {replicas} pods fit on {}",
            amount(resource, request),
            names(&workload.nodes)
        )
    })
}

/// The workloads that can only run on `nodes` request more than these have.
fn shared_shortage(usage: &Usage<'_>, workloads: &[Workload<'_>], nodes: &[&Value], resource: &str) -> Option<String> {
    let demand = workloads
        .iter()
        .filter(|it| kind(it.object) != "Job" && it.has_enough_nodes())
        .filter(|it| {
            it.nodes
                .iter()
                .all(|own| nodes.iter().any(|node| name(node) == name(own)))
        })
        .filter_map(|it| Some(it.requests.get(resource)?.saturating_mul(it.replicas as u64)))
        .fold(0, u64::saturating_add);
    let free = nodes
        .iter()
        .map(|node| usage.free(node, resource))
        .fold(0, u64::saturating_add);
    (demand > free).then(|| {
        format!(
            "the pods for {} request {} in total; free: {}",
            names(nodes),
            amount(resource, demand),
            amount(resource, free)
        )
    })
}

fn shortage(cluster: ClusterState<'_>, workload: &Workload<'_>, resource: &str, problem: String) -> Finding {
    let advertises_none = |node: &&Value| thousandths(&node["status"]["allocatable"][resource]) == 0;
    if !is_extended(resource) {
        Check::Nodes.blocker(
            problem,
            "add capacity, or lower memory_mib or pod.resources in quorate.yaml",
        )
    } else if cluster.adds_device_plugin() && workload.nodes.iter().any(advertises_none) {
        Check::Gpu.warning(
            problem,
            "the install adds the device plugin; these nodes need NVIDIA's driver and container toolkit",
        )
    } else if let Some(pod) = cluster
        .all("Pod")
        .find(|it| !is_ours(it) && it["status"]["phase"] == "Running" && requests(&it["spec"]).contains_key(resource))
    {
        Check::Gpu.blocker(
            format!(
                "{problem}; others are in use by pods such as {}/{}",
                namespace(pod),
                name(pod)
            ),
            "lower the pool's replicas; see \"Take over from another Triton\" in docs/platform.md",
        )
    } else {
        Check::Gpu.blocker(
            problem,
            "check the device plugin (platform.addons.nvidia), or lower the pool's replicas or gpus",
        )
    }
}
