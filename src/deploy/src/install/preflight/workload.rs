//! A workload's resource requests, and the nodes that accept its pods.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use super::site::Site;
use crate::kubernetes::inspect::{has_condition, has_labels, items, kind, name, reference, text};
use crate::site::quorate_yaml::placement::Toleration;
use crate::site::quorate_yaml::quantity::Quantity;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

pub(super) struct Workload<'a> {
    pub(super) object: &'a Value,
    /// The pod template's spec.
    pub(super) pod: &'a Value,
    pub(super) replicas: usize,
    /// Whether a node runs at most one of its pods.
    pub(super) one_per_node: bool,
    pub(super) requests: BTreeMap<&'a str, u64>,
    /// The nodes that accept its pods, regardless of free resources.
    pub(super) nodes: Vec<&'a Value>,
    /// The other nodes, with the reason.
    pub(super) rejections: Vec<String>,
}

impl<'a> Workload<'a> {
    pub(super) fn new(site: Site<'a>, object: &'a Value) -> Self {
        let pod = &object["spec"]["template"]["spec"];
        let (mut nodes, mut rejections) = (Vec::new(), Vec::new());
        for node in site.all("Node") {
            match rejection(pod, node) {
                Some(reason) => rejections.push(format!("{} {reason}", name(node))),
                None => nodes.push(node),
            }
        }
        let daemon = kind(object) == "DaemonSet";
        let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1) as usize;
        Self {
            object,
            pod,
            replicas: if daemon { nodes.len().max(1) } else { replicas },
            one_per_node: daemon || !items(&pod["affinity"]["podAntiAffinity"][REQUIRED]).is_empty(),
            requests: requests(pod),
            nodes,
            rejections,
        }
    }

    pub(super) fn nodes_needed(&self) -> usize {
        if self.one_per_node {
            return self.replicas;
        }
        // With fewer nodes than `minDomains`, `maxSkew` limits the pods per node.
        let limit = items(&self.pod["topologySpreadConstraints"])
            .iter()
            .filter(|it| it["minDomains"].as_u64() > Some(self.nodes.len() as u64))
            .find_map(|it| it["maxSkew"].as_u64());
        self.replicas
            .div_ceil(limit.map_or(usize::MAX, |it| it.max(1) as usize))
    }

    pub(super) fn has_enough_nodes(&self) -> bool {
        self.nodes.len() >= self.nodes_needed()
    }
}

impl fmt::Display for Workload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&reference(self.object))
    }
}

fn rejection(pod: &Value, node: &Value) -> Option<String> {
    if !has_condition(node, "Ready") {
        return Some("is not ready".to_owned());
    }
    if node["spec"]["unschedulable"] == true {
        return Some("is cordoned".to_owned());
    }
    if !has_labels(node, &pod["nodeSelector"]) {
        return Some(format!("lacks the labels {}", pod["nodeSelector"]));
    }
    if !matches_affinity(node, &pod["affinity"]["nodeAffinity"][REQUIRED]) {
        return Some("is excluded by node affinity".to_owned());
    }
    let tolerations: Vec<Toleration> = serde_json::from_value(pod["tolerations"].clone()).unwrap_or_default();
    items(&node["spec"]["taints"]).iter().find_map(|taint| {
        let [key, value, effect] = ["key", "value", "effect"].map(|field| text(&taint[field]));
        let tolerated = effect == "PreferNoSchedule" || tolerations.iter().any(|it| it.tolerates(key, value, effect));
        (!tolerated).then(|| format!("has the taint {key}"))
    })
}

/// Evaluates a `NodeSelector`. Numeric comparisons and field selectors are assumed to match.
pub(super) fn matches_affinity(node: &Value, selector: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &node["metadata"]["labels"][text(&expression["key"])];
        match text(&expression["operator"]) {
            "In" => items(&expression["values"]).contains(label),
            "NotIn" => !items(&expression["values"]).contains(label),
            "Exists" => !label.is_null(),
            "DoesNotExist" => label.is_null(),
            _ => true,
        }
    };
    let terms = items(&selector["nodeSelectorTerms"]);
    terms.is_empty()
        || terms
            .iter()
            .any(|term| items(&term["matchExpressions"]).iter().all(holds))
}

/// What a pod's long-running containers request, in thousandths. A limit without a request counts as the request.
pub(super) fn requests(pod: &Value) -> BTreeMap<&str, u64> {
    let sidecars = items(&pod["initContainers"])
        .iter()
        .filter(|it| it["restartPolicy"] == "Always");
    let mut total = BTreeMap::<&str, u64>::new();
    for container in items(&pod["containers"]).iter().chain(sidecars) {
        let mut effective = BTreeMap::<&String, &Value>::new();
        for list in ["limits", "requests"] {
            effective.extend(container["resources"][list].as_object().into_iter().flatten());
        }
        for (resource, quantity) in effective {
            let sum = total.entry(resource.as_str()).or_default();
            *sum = sum.saturating_add(thousandths(quantity));
        }
    }
    total.retain(|_, amount| *amount > 0);
    total
}

/// A quantity in thousandths of its unit, so that sums of CPU are exact. 0 if it is missing.
pub(super) fn thousandths(quantity: &Value) -> u64 {
    let amount = quantity
        .as_f64()
        .or_else(|| Quantity(text(quantity).to_owned()).amount());
    (amount.unwrap_or_default() * 1000.0).round() as u64
}

/// Whether a device plugin provides the resource.
pub(super) fn is_extended(resource: &str) -> bool {
    resource.contains('/')
}
