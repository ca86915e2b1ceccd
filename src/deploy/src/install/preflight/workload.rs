//! A workload's resource requests, and the nodes that accept its pods.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::Value;

use super::cluster_state::ClusterState;
use crate::kubernetes::inspect::{has_condition, has_labels, items, kind, name, namespace, reference, selects, text};
use crate::site::quorate_yaml::placement::Toleration;
use crate::site::quorate_yaml::quantity::Quantity;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// Amounts by resource, in thousandths.
pub(super) type Requests<'a> = BTreeMap<&'a str, u64>;

pub(super) struct Workload<'a> {
    pub(super) object: &'a Value,
    /// The pod template's spec.
    pub(super) pod: &'a Value,
    pub(super) replicas: usize,
    /// Whether a node runs at most one of its pods.
    pub(super) one_per_node: bool,
    pub(super) requests: Requests<'a>,
    /// The nodes that accept its pods, regardless of free resources.
    pub(super) nodes: Vec<&'a Value>,
    /// The other nodes, with the reason.
    pub(super) rejections: Vec<String>,
}

impl<'a> Workload<'a> {
    pub(super) fn new(cluster: ClusterState<'a>, object: &'a Value) -> Self {
        let pod = &object["spec"]["template"]["spec"];
        let (mut nodes, mut rejections) = (Vec::new(), Vec::new());
        for node in cluster.all("Node") {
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
        self.replicas.div_ceil(self.pods_per_node())
    }

    pub(super) fn has_enough_nodes(&self) -> bool {
        self.nodes.len() >= self.nodes_needed()
    }

    /// The most pods that one node may have.
    pub(super) fn pods_per_node(&self) -> usize {
        if self.one_per_node {
            return 1;
        }
        // With fewer nodes than `minDomains`, `maxSkew` limits the pods per node.
        let limit = items(&self.pod["topologySpreadConstraints"])
            .iter()
            .filter(|it| it["minDomains"].as_u64() > Some(self.nodes.len() as u64))
            .find_map(|it| it["maxSkew"].as_u64());
        limit.map_or(usize::MAX, |it| it.max(1) as usize)
    }

    /// Whether the pod is one of its own. A Job has no selector before it is created.
    pub(super) fn owns(&self, pod: &Value) -> bool {
        selects(self.object, pod)
            || (kind(self.object) == "Job"
                && namespace(pod) == namespace(self.object)
                && pod["metadata"]["labels"]["job-name"] == name(self.object))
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
    mismatch(pod, node, |_| false)
}

/// A `DaemonSet` also gets a pod on a node that is cordoned, under pressure or not ready.
pub(super) fn accepts_daemon(pod: &Value, node: &Value) -> bool {
    mismatch(pod, node, |taint| taint.starts_with("node.kubernetes.io/")).is_none()
}

fn mismatch(pod: &Value, node: &Value, ignores_taint: fn(&str) -> bool) -> Option<String> {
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
        (!tolerated && !ignores_taint(key)).then(|| format!("has the taint {key}"))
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

/// Whether the pod has ended, and so holds no resources.
pub(super) fn is_finished(pod: &Value) -> bool {
    matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
}

/// What the scheduler reserves for a pod: the larger of its long-running containers and its largest init step, and
/// its overhead.
pub(super) fn requests(pod: &Value) -> Requests<'_> {
    let (mut total, mut init_peak) = (Requests::new(), Requests::new());
    for container in items(&pod["initContainers"]) {
        // The native sidecars that precede an init container run beside it.
        let mut step = total.clone();
        add(&mut step, &container_requests(container));
        raise(&mut init_peak, &step);
        if container["restartPolicy"] == "Always" {
            total = step;
        }
    }
    for container in items(&pod["containers"]) {
        add(&mut total, &container_requests(container));
    }
    raise(&mut total, &init_peak);
    raise(&mut total, &amounts(&pod["resources"]["requests"]));
    add(&mut total, &amounts(&pod["overhead"]));
    total.retain(|_, amount| *amount > 0);
    total
}

/// A limit without a request counts as the request.
pub(super) fn container_requests(container: &Value) -> Requests<'_> {
    let mut effective = amounts(&container["resources"]["limits"]);
    effective.extend(amounts(&container["resources"]["requests"]));
    effective
}

/// Reads a `ResourceList`.
pub(super) fn amounts(list: &Value) -> Requests<'_> {
    let entries = list.as_object().into_iter().flatten();
    entries.map(|(key, it)| (key.as_str(), thousandths(it))).collect()
}

/// The amount of one resource.
pub(super) fn share(requests: &Requests<'_>, resource: &str) -> u64 {
    requests.get(resource).copied().unwrap_or_default()
}

pub(super) fn add<'a>(total: &mut Requests<'a>, more: &Requests<'a>) {
    for (resource, amount) in more {
        total.insert(resource, share(total, resource).saturating_add(*amount));
    }
}

pub(super) fn subtract<'a>(total: &mut Requests<'a>, less: &Requests<'a>) {
    for (resource, amount) in less {
        total.insert(resource, share(total, resource).saturating_sub(*amount));
    }
}

/// Keeps the larger amount of each resource.
pub(super) fn raise<'a>(peak: &mut Requests<'a>, other: &Requests<'a>) {
    for (resource, amount) in other {
        peak.insert(resource, share(peak, resource).max(*amount));
    }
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

/// An amount with its resource, for a message.
pub(super) fn amount(resource: &str, thousandths: u64) -> String {
    if ["cpu", "pods"].contains(&resource) || is_extended(resource) {
        format!("{} {resource}", thousandths as f64 / 1000.0)
    } else {
        format!("{} MiB of {resource}", (thousandths / 1000) >> 20)
    }
}
