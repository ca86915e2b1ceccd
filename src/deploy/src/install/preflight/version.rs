//! Checks the versions of the API server and the kubelets.

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use super::workload::Workload;
use crate::kubernetes::inspect::{items, reference};

const OLDEST_VERSION: (u32, u32) = (1, 28);

pub(super) fn check(cluster: ClusterState<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let native_sidecar = workloads.iter().find(|it| {
        let containers = items(&it.pod["initContainers"]);
        containers
            .iter()
            .any(|container| container["restartPolicy"] == "Always")
    });
    let kubelets = cluster.all("Node").filter_map(|node| {
        let version = node["status"]["nodeInfo"]["kubeletVersion"].as_str()?;
        (!version.is_empty() && version != cluster.version).then(|| (reference(node), version))
    });
    let check = |(component, version): (String, &str)| {
        let runs = format!("{component} runs Kubernetes {version}");
        let remedy = "use Kubernetes 1.28 or later";
        match parse_version(version) {
            None => Some(Check::Version.warning(format!("{runs}, which is not a known version format"), remedy)),
            Some(parsed) if parsed < OLDEST_VERSION => Some(Check::Version.blocker(runs, remedy)),
            Some(OLDEST_VERSION) => native_sidecar.map(|workload| {
                Check::Version.blocker(
                    format!("{runs}, but the native sidecar of {workload} needs 1.29"),
                    "set `sidecar: classic` in quorate.yaml",
                )
            }),
            Some(_) => None,
        }
    };
    let server = [("the API server".to_owned(), cluster.version)];
    server.into_iter().chain(kubelets).filter_map(check).collect()
}

fn parse_version(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.trim_start_matches('v').split(|it: char| !it.is_ascii_digit());
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
