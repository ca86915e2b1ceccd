//! The pods that an install creates and deletes, and in which order.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::Value;

use super::cluster_state::ClusterState;
use super::storage;
use super::workload::{Requests, Workload, accepts_daemon, is_extended, is_finished, requests, share};
use crate::install::stage::Stage;
use crate::kubernetes::addons;
use crate::kubernetes::inspect::{find, has_condition, kind, name, namespace, text};

/// What the install does to the pods of one workload.
pub(super) struct Rollout<'a> {
    pub(super) workload: &'a Workload<'a>,
    pub(super) priority: i64,
    /// Of each new pod.
    pub(super) requests: Requests<'a>,
    /// For each new pod, the names of the nodes that its selectors and volumes allow.
    pub(super) new_pods: Vec<Vec<&'a str>>,
    /// The pods that are replaced or scaled away.
    pub(super) old_pods: Vec<&'a Value>,
    /// Whether the new pods are scheduled while the old ones still hold their resources.
    pub(super) overlaps: bool,
}

/// Rollouts whose pods reach the scheduler together, in any order. The most constrained are listed first.
pub(super) type Wave<'a> = Vec<Rollout<'a>>;

/// Mirrors `platform install`: the add-ons, then each stage. In a stage, the workloads without ready pods start together,
/// and the others are updated one at a time.
pub(super) fn waves<'a>(cluster: ClusterState<'a>, workloads: &'a [Workload<'a>]) -> Vec<Wave<'a>> {
    let mut waves = BTreeMap::<_, Wave<'a>>::new();
    for (position, workload) in workloads.iter().enumerate() {
        let object = workload.object;
        let pods = cluster.all("Pod").filter(|it| workload.owns(it) && !is_finished(it));
        let pods = Vec::from_iter(pods.filter(|it| !node_of(it).is_empty()));
        let key = if namespace(object) == addons::NAMESPACE {
            (Stage::Namespaces, None)
        } else if Stage::is_created_early(object) && find(cluster.present, object).is_none() {
            (Stage::Supervisors, None)
        } else {
            let is_serving = pods.iter().any(|it| has_condition(it, "Ready"));
            (Stage::of(object), is_serving.then_some(position))
        };
        waves
            .entry(key)
            .or_default()
            .push(Rollout::new(cluster, workload, pods));
    }
    for wave in waves.values_mut() {
        wave.sort_by_key(|it| (!it.workload.one_per_node, Reverse(share(&it.requests, "memory"))));
    }
    waves.into_values().collect()
}

impl<'a> Rollout<'a> {
    /// `pods` are those of the workload that hold resources now.
    fn new(cluster: ClusterState<'a>, workload: &'a Workload<'a>, pods: Vec<&'a Value>) -> Self {
        let object = workload.object;
        let mut own_requests = workload.requests.clone();
        own_requests.retain(|resource, _| !(is_extended(resource) && cluster.adds_device_plugin()));
        let is_restarted = find(cluster.restarted, object).is_some();
        // After an interrupted update the template is current, and some pods are not.
        let (mut kept, mut old_pods): (Vec<&Value>, Vec<&Value>) = pods.into_iter().partition(|pod| {
            let has = requests(&pod["spec"]);
            !is_restarted && own_requests.iter().all(|(it, amount)| share(&has, it) >= *amount)
        });
        let reachable = |ordinal| {
            Vec::from_iter(
                storage::reachable_nodes(cluster, workload, ordinal)
                    .into_iter()
                    .map(name),
            )
        };
        let new_pods = match kind(object) {
            "DaemonSet" => cluster
                .all("Node")
                .filter(|node| accepts_daemon(workload.pod, node) && kept.iter().all(|it| node_of(it) != name(node)))
                .map(|node| vec![name(node)])
                .collect(),
            "StatefulSet" => {
                old_pods.extend(kept.iter().filter(|it| ordinal(it) >= Some(workload.replicas)));
                let missing = (0..workload.replicas).filter(|nth| kept.iter().all(|it| ordinal(it) != Some(*nth)));
                missing.map(reachable).collect()
            }
            _ if find(cluster.present, object).is_some_and(|job| has_condition(job, "Complete")) => Vec::new(),
            _ => {
                old_pods.extend(kept.split_off(workload.replicas.min(kept.len())));
                vec![reachable(0); workload.replicas.saturating_sub(kept.len())]
            }
        };
        Self {
            workload,
            priority: priority(cluster, workload.pod),
            requests: with_pod_slot(own_requests),
            new_pods,
            old_pods,
            overlaps: overlaps(object),
        }
    }
}

/// Adds the pod itself, of which a kubelet admits a limited number.
pub(super) fn with_pod_slot(mut requests: Requests<'_>) -> Requests<'_> {
    requests.insert("pods", 1000);
    requests
}

/// The node on which a pod runs, or for which it has preempted others. Empty if there is none.
pub(super) fn node_of(pod: &Value) -> &str {
    let bound = pod["spec"]["nodeName"].as_str();
    bound.unwrap_or_else(|| text(&pod["status"]["nominatedNodeName"]))
}

fn ordinal(pod: &Value) -> Option<usize> {
    name(pod).rsplit_once('-')?.1.parse().ok()
}

fn priority(cluster: ClusterState<'_>, pod: &Value) -> i64 {
    let wanted = cluster.wanted.iter().filter(|it| kind(it) == "PriorityClass");
    let mut classes = wanted.chain(cluster.all("PriorityClass"));
    let class = match pod["priorityClassName"].as_str() {
        Some(named) => classes.find(|it| name(it) == named),
        None => classes.find(|it| it["globalDefault"] == true),
    };
    class.and_then(|it| it["value"].as_i64()).unwrap_or_default()
}

fn overlaps(workload: &Value) -> bool {
    match kind(workload) {
        // Even without a surge, a Deployment does not wait for a terminating pod.
        "Deployment" => workload["spec"]["strategy"]["type"] != "Recreate",
        "DaemonSet" => {
            let surge = &workload["spec"]["updateStrategy"]["rollingUpdate"]["maxSurge"];
            !surge.is_null() && *surge != 0
        }
        _ => false,
    }
}
