//! Checks that cluster DNS runs, serves the configured domain, and survives the loss of a node.

use std::collections::BTreeSet;

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use crate::kubernetes::addons::{COREDNS, NAMESPACE};
use crate::kubernetes::inspect::{has_condition, namespace, text};

pub(super) fn check(cluster: ClusterState<'_>) -> impl Iterator<Item = Finding> {
    // The add-on replaces the running pods; the other checks cover the new ones.
    let pods = pods(cluster).filter(|_| !cluster.wants("Deployment", COREDNS));
    pods.into_iter().chain(domain(cluster))
}

fn pods(cluster: ClusterState<'_>) -> Option<Finding> {
    let nodes: BTreeSet<&str> = cluster
        .all("Pod")
        .filter(|pod| namespace(pod) == NAMESPACE && pod["metadata"]["labels"]["k8s-app"] == "kube-dns")
        .filter(|pod| has_condition(pod, "Ready"))
        .map(|pod| text(&pod["spec"]["nodeName"]))
        .collect();
    match Vec::from_iter(nodes).as_slice() {
        [] => Some(Check::Dns.blocker(
            "no DNS pod is ready",
            "see `kubectl get pods -n kube-system -l k8s-app=kube-dns`; if DNS runs elsewhere, use --skip dns",
        )),
        [node] => Some(Check::Dns.warning(
            format!("DNS runs only on {node}; S3 and new pods can fail while that node is down"),
            "set `coredns: {}` under platform.addons",
        )),
        _ => None,
    }
}

fn domain(cluster: ClusterState<'_>) -> Option<Finding> {
    let corefile = text(&cluster.get("ConfigMap", COREDNS)?["data"]["Corefile"]);
    let zones: Vec<&str> = corefile
        .lines()
        .filter_map(|line| line.trim().strip_prefix("kubernetes "))
        .flat_map(str::split_whitespace)
        .map(|zone| zone.trim_end_matches('.'))
        .filter(|zone| !zone.starts_with('{') && !zone.ends_with(".arpa"))
        .collect();
    let served = zones.first()?;
    (!zones.contains(&cluster.cluster_domain)).then(|| {
        Check::Dns.blocker(
            format!(
                "CoreDNS serves {served}, but cluster_domain is {}",
                cluster.cluster_domain
            ),
            format!("set `cluster_domain: {served}` in quorate.yaml"),
        )
    })
}
