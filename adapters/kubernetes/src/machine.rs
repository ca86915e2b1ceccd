//! Finds the pods whose local volumes are on a permanently lost Kubernetes node (a *machine*), and deletes them with
//! their claims so that they are rescheduled.

use std::collections::BTreeMap;

use http::StatusCode;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams};

use crate::Kubernetes;
use crate::client::{ignore_status, with_timeout};
use crate::error::KubernetesError;
use crate::pod::is_ready;

/// The node label that the affinity of a local volume refers to.
const HOSTNAME: &str = "kubernetes.io/hostname";

/// A Kubernetes node and the pods that have a local volume on it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Machine {
    /// The node's `Ready` condition. `None` if the node does not exist.
    pub ready: Option<bool>,
    /// The pods with a volume on the node.
    pub bound: Vec<BoundPod>,
    /// For each `StatefulSet` of those pods, the number of its other pods: `(ready, total)`.
    pub sibling_pods: BTreeMap<String, (usize, usize)>,
}

/// A pod that a local volume ties to the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoundPod {
    /// The pod's name.
    pub pod: String,
    /// The `StatefulSet` that recreates the pod.
    pub stateful_set: String,
    /// The pod's claims that are bound to volumes on the node.
    pub claims: Vec<String>,
    /// The volumes of those claims.
    pub volumes: Vec<String>,
}

/// The scheduling state of a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodPlacement {
    /// The pod does not exist or is being deleted.
    Gone,
    /// The pod is not scheduled yet, for this reason from the scheduler.
    Pending(String),
    /// The pod is starting on this node.
    Starting(String),
    /// The pod is ready on this node.
    Ready(String),
}

impl Kubernetes {
    /// Finds the pods with this label (`name=value`) that have a local volume on a node.
    ///
    /// # Errors
    /// If the permission to list nodes, volumes, claims or pods is missing, or the API server does not respond.
    pub async fn machine(&self, name: &str, label: &str) -> Result<Machine, KubernetesError> {
        let nodes: Api<Node> = Api::all(self.client.clone());
        let node = with_timeout("find the machine", nodes.get_opt(name)).await?;
        let host = node
            .as_ref()
            .and_then(|node| node.metadata.labels.as_ref()?.get(HOSTNAME));
        let host = host.map_or(name, String::as_str);
        let all = ListParams::default();
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
        let volumes = with_timeout("list volumes", volumes.list(&all)).await?.items;
        let local_volumes: BTreeMap<String, String> = volumes
            .iter()
            .filter(|volume| is_local_to(volume, host))
            .filter_map(|volume| {
                let claim = volume.spec.as_ref()?.claim_ref.as_ref()?;
                let is_ours = claim.namespace.as_ref() == Some(&self.namespace);
                Some((claim.name.clone().filter(|_| is_ours)?, volume.metadata.name.clone()?))
            })
            .collect();
        let pods = with_timeout("list pods", self.pods().list(&all.labels(label)))
            .await?
            .items;
        let bound: Vec<BoundPod> = pods.iter().filter_map(|pod| bound(pod, &local_volumes)).collect();
        let mut sibling_pods = BTreeMap::new();
        for pod in &pods {
            let (Some(set), Some(name)) = (stateful_set(pod), &pod.metadata.name) else {
                continue;
            };
            if bound.iter().any(|bound| bound.stateful_set == set) && bound.iter().all(|bound| bound.pod != *name) {
                let count: &mut (usize, usize) = sibling_pods.entry(set).or_default();
                *count = (count.0 + usize::from(is_ready(pod)), count.1 + 1);
            }
        }
        Ok(Machine {
            ready: node.as_ref().map(is_node_ready),
            bound,
            sibling_pods,
        })
    }

    /// Deletes a pod and its claims, so that its `StatefulSet` recreates both on another node. The volumes keep their
    /// data, unless the reclaim policy of their storage class deletes it.
    ///
    /// # Errors
    /// If the permission to delete claims or pods is missing, or the API server does not respond.
    pub async fn delete_pod_and_claims(&self, bound: &BoundPod) -> Result<(), KubernetesError> {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace);
        for claim in &bound.claims {
            ignore_status(
                StatusCode::NOT_FOUND,
                with_timeout("delete a claim", claims.delete(claim, &DeleteParams::default())).await,
            )?;
        }
        // The kubelet is gone and would never confirm a graceful termination.
        let now = DeleteParams::default().grace_period(0);
        ignore_status(
            StatusCode::NOT_FOUND,
            with_timeout("delete a pod", self.pods().delete(&bound.pod, &now)).await,
        )
    }

    /// The current scheduling state of a pod.
    ///
    /// # Errors
    /// If the permission to read pods is missing, or the API server does not respond.
    pub async fn placement(&self, pod: &str) -> Result<PodPlacement, KubernetesError> {
        let Some(pod) = with_timeout("find a pod", self.pods().get_opt(pod)).await? else {
            return Ok(PodPlacement::Gone);
        };
        let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
        Ok(match machine {
            _ if pod.metadata.deletion_timestamp.is_some() => PodPlacement::Gone,
            Some(machine) if is_ready(&pod) => PodPlacement::Ready(machine),
            Some(machine) => PodPlacement::Starting(machine),
            None => PodPlacement::Pending(unscheduled_reason(&pod)),
        })
    }
}

/// Whether a volume's node affinity names only this node.
fn is_local_to(volume: &PersistentVolume, host: &str) -> bool {
    let terms = || {
        let required = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
        Some(&required.node_selector_terms)
    };
    let expressions = terms()
        .into_iter()
        .flatten()
        .flat_map(|term| term.match_expressions.iter().flatten());
    expressions
        .filter_map(|expression| expression.values.as_ref())
        .any(|values| values.len() == 1 && values.iter().any(|value| value == host))
}

fn stateful_set(pod: &Pod) -> Option<String> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let stateful_set = owners.find(|owner| owner.kind == "StatefulSet")?;
    Some(stateful_set.name.clone())
}

fn bound(pod: &Pod, local_volumes: &BTreeMap<String, String>) -> Option<BoundPod> {
    let volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    let claims = volumes.filter_map(|volume| Some(volume.persistent_volume_claim.as_ref()?.claim_name.clone()));
    let (claims, volumes): (Vec<String>, Vec<String>) = claims
        .filter_map(|claim| local_volumes.get(&claim).map(|volume| (claim.clone(), volume.clone())))
        .unzip();
    (!claims.is_empty()).then_some(())?;
    Some(BoundPod {
        pod: pod.metadata.name.clone()?,
        stateful_set: stateful_set(pod)?,
        claims,
        volumes,
    })
}

fn is_node_ready(node: &Node) -> bool {
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions
        .filter(|condition| condition.type_ == "Ready")
        .any(|condition| condition.status == "True")
}

fn unscheduled_reason(pod: &Pod) -> String {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let message = conditions
        .filter(|condition| condition.type_ == "PodScheduled")
        .find_map(|it| it.message.clone());
    message.unwrap_or_else(|| "the scheduler has not processed it yet".to_owned())
}
