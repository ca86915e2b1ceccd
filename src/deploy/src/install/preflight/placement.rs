//! Adds up what each node must hold, and finds the pods that the install could evict.
//!
//! A packing that fits is not enough, because the scheduler does not look ahead: a Redis pod that could run anywhere may
//! take the room of the MariaDB pod that needs this node. So the install is simulated once with the likely choices, and
//! once against each workload. A preemption in any run is an eviction. A pending pod harms no other, so it counts only
//! in the likely run.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use super::rollout::{Wave, waves};
use super::scheduler::{Node, Pod, Scheduler, Shortage};
use super::workload::{Workload, amount, raise, share};
use crate::kubernetes::inspect::{name, namespace};

const REMEDY: &str = "make room on the node, add a node, or lower memory_mib or pod.resources in quorate.yaml";
/// Each round makes room for at least one more pod.
const ROUNDS_MAX: usize = 16;
/// Thousandths of a byte.
const MIB: u64 = 1000 << 20;

/// What one node needs and has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct NodeLoad {
    /// The node's name.
    pub name: String,
    /// Memory.
    pub memory_mib: Balance,
    /// CPU.
    pub cpu_millicores: Balance,
}

/// The amounts of one resource on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Balance {
    /// The peak of our pods' requests, including the pods that already run.
    pub needs: u64,
    /// What is allocatable, less the requests of other applications.
    pub has: u64,
}

/// Returns the load of each node, and at most one finding for it.
pub(super) fn check(cluster: ClusterState<'_>, workloads: &[Workload<'_>]) -> (Vec<NodeLoad>, Vec<Finding>) {
    let waves = waves(cluster, workloads);
    let start = Scheduler::new(cluster, workloads);
    let Scheduler {
        mut nodes,
        mut shortages,
        ..
    } = simulate(&start, &waves);
    if !shortages.is_empty() {
        raise_until_sufficient(&mut nodes, start, &waves);
    }
    shortages.sort_by_key(|it| it.victim.is_none());
    let mut findings = BTreeMap::new();
    for shortage in &shortages {
        if let Some(node) = nodes.get(shortage.node) {
            findings.entry(shortage.node).or_insert_with(|| finding(shortage, node));
        }
    }
    let loads = nodes.iter().map(|(name, node)| {
        let balance = |resource, unit| Balance {
            needs: share(&node.needs, resource).div_ceil(unit),
            has: share(&node.has, resource) / unit,
        };
        NodeLoad {
            name: (*name).to_owned(),
            memory_mib: balance("memory", MIB),
            cpu_millicores: balance("cpu", 1),
        }
    });
    (loads.collect(), findings.into_values().collect())
}

/// The likely run, with the evictions of all other runs and the needs of their nodes.
fn simulate<'a>(start: &Scheduler<'a>, waves: &'a [Wave<'a>]) -> Scheduler<'a> {
    let mut likely = start.run(waves, None);
    for rollout in waves.iter().flatten().filter(|it| !it.new_pods.is_empty()) {
        let run = start.run(waves, Some(rollout));
        for shortage in run.shortages.into_iter().filter(|it| it.victim.is_some()) {
            if let Some((node, worse)) = likely.nodes.get_mut(shortage.node).zip(run.nodes.get(shortage.node)) {
                raise(&mut node.needs, &worse.needs);
            }
            likely.shortages.push(shortage);
        }
    }
    likely
}

/// A node with more room attracts more pods. So the short nodes get what they need, until the install passes.
fn raise_until_sufficient<'a>(
    nodes: &mut BTreeMap<&'a str, Node<'a>>,
    mut start: Scheduler<'a>,
    waves: &'a [Wave<'a>],
) {
    for _ in 0..ROUNDS_MAX {
        for (roomier, node) in start.nodes.values_mut().zip(nodes.values()) {
            raise(&mut roomier.has, &node.needs);
        }
        let outcome = simulate(&start, waves);
        if outcome.shortages.is_empty() {
            return;
        }
        for name in outcome.shortages.iter().map(|it| it.node) {
            if let Some((node, worse)) = nodes.get_mut(name).zip(outcome.nodes.get(name)) {
                raise(&mut node.needs, &worse.needs);
            }
        }
    }
}

fn finding(shortage: &Shortage<'_>, node: &Node<'_>) -> Finding {
    let Shortage { workload, resource, .. } = shortage;
    let [needs, has] = [&node.needs, &node.has].map(|it| amount(resource, share(it, resource)));
    let lack = format!("{} needs {needs} and has {has}", shortage.node);
    match &shortage.victim {
        Some(victim) => {
            let problem = format!("{lack}, so {workload} can evict pods such as {}", describe(victim));
            Check::Eviction.blocker(problem, REMEDY)
        }
        None => Check::Nodes.blocker(format!("{lack}, so a pod of {workload} would stay pending"), REMEDY),
    }
}

fn describe(pod: &Pod<'_>) -> String {
    match pod.live {
        Some(live) => format!("{}/{}", namespace(live), name(live)),
        None => pod.owner.map(|it| format!("those of {it}")).unwrap_or_default(),
    }
}
