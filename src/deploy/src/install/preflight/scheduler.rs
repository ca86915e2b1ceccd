//! A model of kube-scheduler.
//!
//! Like the real one, it places one pod at a time, never moves a pod, and preempts pods of lower priority only when no
//! node has room. It spreads a workload's pods where it can. The real one weighs several scores for the remaining
//! choice, so the model either takes the emptiest node, or makes the worst choice for one workload.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ptr;

use serde_json::Value;

use super::cluster_state::ClusterState;
use super::rollout::{Rollout, Wave, node_of, with_pod_slot};
use super::workload::{Requests, Workload, add, amounts, is_finished, raise, requests, share, subtract};
use crate::kubernetes::inspect::{items, kind, name};

/// A pod that holds resources on a node.
#[derive(Clone)]
pub(super) struct Pod<'a> {
    /// `None` if the install creates it.
    pub(super) live: Option<&'a Value>,
    /// `None` if it belongs to another application.
    pub(super) owner: Option<&'a Workload<'a>>,
    priority: i64,
    requests: Requests<'a>,
}

#[derive(Clone)]
pub(super) struct Node<'a> {
    /// The allocatable resources that other applications do not request.
    pub(super) has: Requests<'a>,
    /// The most that our pods have requested at one time.
    pub(super) needs: Requests<'a>,
    /// What our pods request now.
    used: Requests<'a>,
    allocatable: Requests<'a>,
    pods: Vec<Pod<'a>>,
    /// Whether it has a `PreferNoSchedule` taint.
    is_avoided: bool,
}

/// A pod for which no node had room. It is counted on `node` anyway.
pub(super) struct Shortage<'a> {
    pub(super) workload: &'a Workload<'a>,
    pub(super) node: &'a str,
    pub(super) resource: &'a str,
    /// A pod that it can preempt there. Without one, it stays pending.
    pub(super) victim: Option<Pod<'a>>,
}

/// The nodes, and what has happened on them.
pub(super) struct Scheduler<'a> {
    pub(super) nodes: BTreeMap<&'a str, Node<'a>>,
    pub(super) shortages: Vec<Shortage<'a>>,
    /// The rollout whose room the other pods take if they can.
    against: Option<&'a Rollout<'a>>,
}

/// A new pod, and the nodes that it may use.
type NewPod<'a> = (&'a Rollout<'a>, &'a [&'a str]);

impl<'a> Scheduler<'a> {
    pub(super) fn new(cluster: ClusterState<'a>, workloads: &'a [Workload<'a>]) -> Self {
        let mut nodes = BTreeMap::from_iter(cluster.all("Node").map(|it| (name(it), Node::new(it))));
        for pod in cluster.all("Pod").filter(|it| !is_finished(it)) {
            if let Some(node) = nodes.get_mut(node_of(pod)) {
                node.insert(Pod {
                    live: Some(pod),
                    owner: workloads.iter().find(|it| it.owns(pod)),
                    priority: pod["spec"]["priority"].as_i64().unwrap_or_default(),
                    requests: with_pod_slot(requests(&pod["spec"])),
                });
            }
        }
        Self {
            nodes,
            shortages: Vec::new(),
            against: None,
        }
    }

    /// Runs the install on a copy. With `against`, that rollout comes last in its wave, and earlier pods take its room.
    pub(super) fn run(&self, waves: &'a [Wave<'a>], against: Option<&'a Rollout<'a>>) -> Self {
        let mut run = Self {
            nodes: self.nodes.clone(),
            shortages: Vec::new(),
            against,
        };
        let mut pending = Vec::new();
        for wave in waves {
            let mut order = Vec::from_iter(wave);
            order.sort_by_key(|it| run.is_against(it));
            for rollout in order {
                if run.is_against(rollout) {
                    run.against = None;
                }
                if !rollout.overlaps {
                    run.delete_old_pods(rollout);
                }
                let new_pods = rollout.new_pods.iter().map(|nodes| (rollout, nodes.as_slice()));
                pending.extend(new_pods.filter(|pod| !run.schedule(*pod)));
            }
            for rollout in wave {
                run.delete_old_pods(rollout);
            }
            run.delete(|pod| pod.live.is_none() && pod.owner.is_some_and(|it| kind(it.object) == "Job"));
            pending.retain(|pod| !run.schedule(*pod));
        }
        for pod in pending {
            // A pod that no node allows, however empty, is the subject of other checks.
            if let Some(node) = emptiest(pod.0, run.candidates(pod)) {
                run.overcommit(pod.0, node);
            }
        }
        run
    }

    fn is_against(&self, rollout: &Rollout<'a>) -> bool {
        self.against.is_some_and(|it| ptr::eq(it.workload, rollout.workload))
    }

    /// Returns false if the pod stays pending.
    fn schedule(&mut self, pod: NewPod<'a>) -> bool {
        let (rollout, candidates) = (pod.0, self.candidates(pod));
        let mut fitting = candidates.clone();
        fitting.retain(|(_, node)| node.lacks(&rollout.requests).is_none());
        let best = fitting.iter().map(|(_, node)| node.aversion(rollout)).min();
        fitting.retain(|(_, node)| Some(node.aversion(rollout)) == best);
        if let Some(node) = self.most_harmful(&fitting).or_else(|| emptiest(rollout, fitting)) {
            self.bind(rollout, node);
            return true;
        }
        let mut preemptible = candidates;
        preemptible.retain(|(_, node)| node.has_room_after_preemption(rollout));
        let node = emptiest(rollout, preemptible);
        node.inspect(|node| self.overcommit(rollout, node)).is_some()
    }

    /// The nodes that accept the pod, regardless of free resources.
    fn candidates(&self, (rollout, allowed): NewPod<'a>) -> Vec<(&'a str, &Node<'a>)> {
        let workload = rollout.workload;
        let limit = match kind(workload.object) {
            "DaemonSet" => usize::MAX,
            _ => workload.pods_per_node(),
        };
        let nodes = allowed.iter().filter_map(|it| Some((*it, self.nodes.get(it)?)));
        nodes.filter(|(_, node)| node.count(workload) < limit).collect()
    }

    /// The node on which the rollout `against` still fits, but with the least to spare.
    fn most_harmful(&self, nodes: &[(&'a str, &Node<'a>)]) -> Option<&'a str> {
        let against = self.against?;
        let usable = nodes
            .iter()
            .filter(|(name, _)| against.new_pods.iter().any(|it| it.contains(name)))
            .map(|(name, node)| (node.room(against), *name))
            .filter(|((thousandths, _), _)| *thousandths >= 1000);
        usable.min().map(|(_, name)| name)
    }

    fn bind(&mut self, rollout: &Rollout<'a>, node: &str) {
        if let Some(node) = self.nodes.get_mut(node) {
            node.insert(Pod {
                live: None,
                owner: Some(rollout.workload),
                priority: rollout.priority,
                requests: rollout.requests.clone(),
            });
        }
    }

    fn overcommit(&mut self, rollout: &Rollout<'a>, name: &'a str) {
        if let Some(node) = self.nodes.get(name)
            && let Some(resource) = node.lacks(&rollout.requests)
        {
            let victims = node.pods.iter().filter(|it| it.priority < rollout.priority);
            let victims =
                victims.filter(|it| it.requests.contains_key(resource) && node.has_room_after_preemption(rollout));
            self.shortages.push(Shortage {
                workload: rollout.workload,
                node: name,
                resource,
                victim: victims.min_by_key(|it| (it.owner.is_some(), it.priority)).cloned(),
            });
        }
        self.bind(rollout, name);
    }

    fn delete_old_pods(&mut self, rollout: &Rollout<'a>) {
        self.delete(|pod| pod.is_replaced_by(rollout));
    }

    fn delete(&mut self, is_deleted: impl Fn(&Pod<'a>) -> bool) {
        for node in self.nodes.values_mut() {
            for pod in node.pods.extract_if(.., |it| is_deleted(it)) {
                subtract(&mut node.used, &pod.requests);
            }
        }
    }
}

fn emptiest<'a>(rollout: &Rollout<'a>, nodes: Vec<(&'a str, &Node<'a>)>) -> Option<&'a str> {
    let emptiest = nodes
        .into_iter()
        .min_by_key(|(_, node)| (node.aversion(rollout), Reverse(node.room(rollout))));
    emptiest.map(|(name, _)| name)
}

impl Pod<'_> {
    fn is_replaced_by(&self, rollout: &Rollout<'_>) -> bool {
        self.live
            .is_some_and(|live| rollout.old_pods.iter().any(|it| ptr::eq(*it, live)))
    }
}

impl<'a> Node<'a> {
    fn new(node: &'a Value) -> Self {
        let allocatable = amounts(&node["status"]["allocatable"]);
        Self {
            has: allocatable.clone(),
            needs: Requests::new(),
            used: Requests::new(),
            allocatable,
            pods: Vec::new(),
            is_avoided: items(&node["spec"]["taints"])
                .iter()
                .any(|it| it["effect"] == "PreferNoSchedule"),
        }
    }

    fn insert(&mut self, pod: Pod<'a>) {
        if pod.owner.is_some() {
            add(&mut self.used, &pod.requests);
            raise(&mut self.needs, &self.used);
        } else {
            subtract(&mut self.has, &pod.requests);
        }
        self.pods.push(pod);
    }

    fn count(&self, workload: &Workload<'a>) -> usize {
        let owners = self.pods.iter().filter_map(|it| it.owner);
        owners.filter(|it| ptr::eq(*it, workload)).count()
    }

    /// The preferences that outweigh free resources in the scheduler's scores. Lower is better.
    fn aversion(&self, rollout: &Rollout<'a>) -> (bool, usize) {
        (self.is_avoided, self.count(rollout.workload))
    }

    /// A resource of which too little is free.
    fn lacks(&self, requests: &Requests<'a>) -> Option<&'a str> {
        let free = |resource| share(&self.has, resource).saturating_sub(share(&self.used, resource));
        requests
            .iter()
            .find(|(it, amount)| **amount > free(it))
            .map(|(it, _)| *it)
    }

    /// How many of the rollout's pods fit, in thousandths, and then the free memory to break ties.
    fn room(&self, rollout: &Rollout<'a>) -> (u64, u64) {
        let (mut free, mut used) = (self.has.clone(), self.used.clone());
        for pod in self
            .pods
            .iter()
            .filter(|it| !rollout.overlaps && it.is_replaced_by(rollout))
        {
            subtract(&mut used, &pod.requests);
        }
        subtract(&mut free, &used);
        let requests = rollout.requests.iter();
        let pods = requests.filter_map(|(it, amount)| share(&free, it).saturating_mul(1000).checked_div(*amount));
        (pods.min().unwrap_or_default(), share(&free, "memory"))
    }

    fn has_room_after_preemption(&self, rollout: &Rollout<'a>) -> bool {
        let mut free = self.allocatable.clone();
        for pod in self.pods.iter().filter(|it| it.priority >= rollout.priority) {
            subtract(&mut free, &pod.requests);
        }
        rollout.requests.iter().all(|(it, amount)| *amount <= share(&free, it))
    }
}
