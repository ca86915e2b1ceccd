//! Finds what would block an install, by comparing the manifests with the cluster's objects. Nothing here does IO.

mod capacity;
mod cluster_state;
mod dependencies;
mod dns;
mod finding;
mod gpu;
mod images;
mod placement;
#[cfg(test)]
mod placement_test;
mod rollout;
mod scheduler;
mod storage;
#[cfg(test)]
mod tests;
mod version;
mod workload;

use serde_json::Value;

pub(crate) use self::cluster_state::{ClusterState, RESOURCES};
pub(crate) use self::finding::{Check, Finding, Severity};
pub(crate) use self::placement::NodeLoad;
use self::workload::Workload;
use crate::kubernetes::inspect::{is_workload, namespace};

/// The result of the checks.
#[derive(Debug)]
pub(crate) struct Report {
    /// The problems.
    pub findings: Vec<Finding>,
    /// What each node needs and has.
    pub nodes: Vec<NodeLoad>,
}

/// Runs all checks.
pub(crate) fn check(cluster: ClusterState<'_>) -> Report {
    let workloads = cluster.wanted.iter().filter(|it| is_workload(it));
    let workloads: Vec<_> = workloads.map(|it| Workload::new(cluster, it)).collect();
    let mut findings = capacity::check(cluster, &workloads);
    let (nodes, mut shortages) = placement::check(cluster, &workloads);
    if findings.iter().any(Finding::blocks) {
        // They already explain why pods would stay pending.
        shortages.retain(|it| it.check == Check::Eviction);
    }
    findings.extend(shortages);
    findings.extend(version::check(cluster, &workloads));
    findings.extend(storage::check(cluster, &workloads));
    findings.extend(images::check(&workloads));
    findings.extend(dns::check(cluster));
    findings.extend(gpu::check(cluster, &workloads));
    findings.extend(dependencies::check(cluster));
    findings.sort_by_key(|it| it.check);
    findings.dedup();
    Report { findings, nodes }
}

/// The form in which the API server can try out an object before anything is installed; none if its API is missing.
pub(crate) fn for_dry_run(cluster: ClusterState<'_>, object: &Value) -> Option<Value> {
    let (mut object, within) = (object.clone(), namespace(object));
    if cluster.wants("Namespace", within) && cluster.get("Namespace", within).is_none() {
        // Every cluster has this namespace, and runs nothing in it.
        object["metadata"]["namespace"] = "kube-public".into();
    }
    dependencies::api(cluster, &object).is_none().then_some(object)
}
