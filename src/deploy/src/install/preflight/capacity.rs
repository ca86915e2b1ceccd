//! Checks that enough nodes accept each workload, and that they have the CPU, memory and GPUs for it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::workload::{Workload, is_extended, requests, thousandths};
use super::{Check, Finding, Site, names};
use crate::kubernetes::addons::DEVICE_PLUGIN;
use crate::kubernetes::inspect::{is_ours, kind, name, namespace, selects, text};

/// The requests of other applications' pods, by node and resource. Our own pods are left out, so that a repeated install passes.
struct Usage<'a>(BTreeMap<(&'a str, &'a str), u64>);

impl<'a> Usage<'a> {
    fn new(site: Site<'a>, workloads: &[Workload<'_>]) -> Self {
        let mut used = BTreeMap::<_, u64>::new();
        for pod in site.all("Pod") {
            let finished = matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed");
            if finished || workloads.iter().any(|it| selects(it.object, pod)) {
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

pub(super) fn check(site: Site<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let usage = Usage::new(site, workloads);
    let mut findings = Vec::new();
    for workload in workloads {
        if !workload.has_enough_nodes() {
            findings.push(too_few_nodes(workload));
            continue;
        }
        for (resource, request) in &workload.requests {
            let problem = own_shortage(&usage, workload, resource, *request)
                .or_else(|| shared_shortage(&usage, workloads, &workload.nodes, resource));
            let finding = problem.map(|problem| shortage(site, workload, resource, problem));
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

fn shortage(site: Site<'_>, workload: &Workload<'_>, resource: &str, problem: String) -> Finding {
    let adds_plugin = site.wants("DaemonSet", DEVICE_PLUGIN) && site.get("DaemonSet", DEVICE_PLUGIN).is_none();
    let advertises_none = |node: &&Value| thousandths(&node["status"]["allocatable"][resource]) == 0;
    if !is_extended(resource) {
        Check::Nodes.blocker(
            problem,
            "add capacity, or lower memory_mib or pod.resources in quorate.yaml",
        )
    } else if adds_plugin && workload.nodes.iter().any(advertises_none) {
        Check::Gpu.warning(
            problem,
            "the install adds the device plugin; these nodes need NVIDIA's driver and container toolkit",
        )
    } else if let Some(pod) = site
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

fn amount(resource: &str, thousandths: u64) -> String {
    if resource == "cpu" || is_extended(resource) {
        format!("{} {resource}", thousandths as f64 / 1000.0)
    } else {
        format!("{} MiB of {resource}", (thousandths / 1000) >> 20)
    }
}
