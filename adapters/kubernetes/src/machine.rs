//! A machine that never returns: what has its disk there, and how that is freed.

use std::collections::BTreeMap;

use http::StatusCode;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams};

use crate::Kubernetes;
use crate::client::{done_if, within};
use crate::error::KubernetesError;
use crate::pod::is_ready;

/// The label by which the nodes of local volumes are named.
const HOSTNAME: &str = "kubernetes.io/hostname";

/// What is known of a machine and of the pods that have their disk there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Machine {
    /// Whether its kubelet says that it is well; none if Kubernetes does not know the machine.
    pub ready: Option<bool>,
    /// Pods with a disk there.
    pub bound: Vec<Bound>,
    /// Of each set that has such a pod, how many of the others are ready, and how many there are.
    pub others: BTreeMap<String, (usize, usize)>,
}

/// A pod that can run nowhere else, since a disk of it is there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bound {
    /// Its name.
    pub pod: String,
    /// The `StatefulSet` that makes it anew.
    pub set: String,
    /// Its claims that are bound to volumes there.
    pub claims: Vec<String>,
    /// These volumes.
    pub volumes: Vec<String>,
}

/// Where a pod is by now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Whereabouts {
    /// It does not exist at the moment.
    Gone,
    /// It has no machine yet; why not, as the scheduler says.
    Waits(String),
    /// It starts on this machine.
    Starts(String),
    /// It is ready on this machine.
    Ready(String),
}

impl Kubernetes {
    /// What has its disk on a machine, among the pods that carry this label (`name=value`).
    ///
    /// # Errors
    /// If the right to list nodes, volumes, claims or pods is missing, or the API server does not answer.
    pub async fn machine(&self, name: &str, label: &str) -> Result<Machine, KubernetesError> {
        let nodes: Api<Node> = Api::all(self.client.clone());
        let node = within("find the machine", nodes.get_opt(name)).await?;
        let host = node
            .as_ref()
            .and_then(|node| node.metadata.labels.as_ref()?.get(HOSTNAME));
        let host = host.map_or(name, String::as_str);
        let all = ListParams::default();
        let volumes: Api<PersistentVolume> = Api::all(self.client.clone());
        let volumes = within("list volumes", volumes.list(&all)).await?.items;
        let there: BTreeMap<String, String> = volumes
            .iter()
            .filter(|volume| is_on(volume, host))
            .filter_map(|volume| {
                let claim = volume.spec.as_ref()?.claim_ref.as_ref()?;
                let is_ours = claim.namespace.as_ref() == Some(&self.namespace);
                Some((claim.name.clone().filter(|_| is_ours)?, volume.metadata.name.clone()?))
            })
            .collect();
        let pods = within("list pods", self.pods().list(&all.labels(label))).await?.items;
        let bound: Vec<Bound> = pods.iter().filter_map(|pod| bound(pod, &there)).collect();
        let mut others = BTreeMap::new();
        for pod in &pods {
            let (Some(set), Some(name)) = (set(pod), &pod.metadata.name) else {
                continue;
            };
            if bound.iter().any(|bound| bound.set == set) && bound.iter().all(|bound| bound.pod != *name) {
                let count: &mut (usize, usize) = others.entry(set).or_default();
                *count = (count.0 + usize::from(is_ready(pod)), count.1 + 1);
            }
        }
        Ok(Machine {
            ready: node.as_ref().map(is_well),
            bound,
            others,
        })
    }

    /// Deletes the claims of a pod, and the pod: its set makes both anew where there is room. What is on the volumes stays, unless their class
    /// says otherwise.
    ///
    /// # Errors
    /// If the right to delete claims or pods is missing, or the API server does not answer.
    pub async fn free(&self, bound: &Bound) -> Result<(), KubernetesError> {
        let claims: Api<PersistentVolumeClaim> = Api::namespaced(self.client.clone(), &self.namespace);
        for claim in &bound.claims {
            done_if(
                StatusCode::NOT_FOUND,
                within("delete a claim", claims.delete(claim, &DeleteParams::default())).await,
            )?;
        }
        // Its kubelet will never confirm the end of it.
        let now = DeleteParams::default().grace_period(0);
        done_if(
            StatusCode::NOT_FOUND,
            within("delete a pod", self.pods().delete(&bound.pod, &now)).await,
        )
    }

    /// Where a pod is by now.
    ///
    /// # Errors
    /// If the right to read pods is missing, or the API server does not answer.
    pub async fn whereabouts(&self, pod: &str) -> Result<Whereabouts, KubernetesError> {
        let Some(pod) = within("find a pod", self.pods().get_opt(pod)).await? else {
            return Ok(Whereabouts::Gone);
        };
        let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
        Ok(match machine {
            _ if pod.metadata.deletion_timestamp.is_some() => Whereabouts::Gone,
            Some(machine) if is_ready(&pod) => Whereabouts::Ready(machine),
            Some(machine) => Whereabouts::Starts(machine),
            None => Whereabouts::Waits(why(&pod)),
        })
    }
}

/// Whether a volume can be used on this machine alone.
fn is_on(volume: &PersistentVolume, host: &str) -> bool {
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

fn set(pod: &Pod) -> Option<String> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let set = owners.find(|owner| owner.kind == "StatefulSet")?;
    Some(set.name.clone())
}

fn bound(pod: &Pod, there: &BTreeMap<String, String>) -> Option<Bound> {
    let volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    let claims = volumes.filter_map(|volume| Some(volume.persistent_volume_claim.as_ref()?.claim_name.clone()));
    let (claims, volumes): (Vec<String>, Vec<String>) = claims
        .filter_map(|claim| there.get(&claim).map(|volume| (claim.clone(), volume.clone())))
        .unzip();
    (!claims.is_empty()).then_some(())?;
    Some(Bound {
        pod: pod.metadata.name.clone()?,
        set: set(pod)?,
        claims,
        volumes,
    })
}

fn is_well(node: &Node) -> bool {
    let conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions
        .filter(|condition| condition.type_ == "Ready")
        .any(|condition| condition.status == "True")
}

fn why(pod: &Pod) -> String {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let said = conditions
        .filter(|condition| condition.type_ == "PodScheduled")
        .find_map(|it| it.message.clone());
    said.unwrap_or_else(|| "the scheduler has not processed it yet".to_owned())
}
