//! Lists and patches the pods of the client's namespace.

use std::collections::BTreeMap;

use http::StatusCode;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::client::{Kubernetes, ignore_status, with_timeout};
use crate::error::KubernetesError;

/// The label that is `true` on the pods to which a node-local Service leads.
pub const SERVING: &str = "quorate.io/serving";

/// An object of the namespace, as events refer to it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Object {
    /// For example `apps/v1`.
    pub api_version: String,
    /// For example `StatefulSet`.
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// Distinguishes the object from an earlier one of the same name.
    pub uid: String,
}

/// The fields of a pod that Quorate uses.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodView {
    /// The pod itself.
    pub object: Object,
    /// The pod's first owner, normally the controller that recreates it.
    pub owner: Option<Object>,
    /// The node that the pod is scheduled on.
    pub machine: Option<String>,
    /// The pod's labels.
    pub labels: BTreeMap<String, String>,
    /// Whether the pod is ready and not being deleted, so that Services route to it.
    pub ready: bool,
    /// Whether it is being deleted.
    pub deleted: bool,
}

impl Kubernetes {
    /// The pods with this label (`name=value`), from the API server's cache.
    ///
    /// # Errors
    /// If the permission to list pods is missing, or the API server does not respond.
    pub async fn list_pods(&self, label: &str) -> Result<Vec<PodView>, KubernetesError> {
        let wanted = ListParams::default().labels(label).match_any();
        let pods = with_timeout("list pods", self.pods().list(&wanted)).await?;
        Ok(pods.into_iter().map(view).collect())
    }

    /// Sets a label of a pod. Does nothing if the pod does not exist.
    ///
    /// # Errors
    /// If the permission to patch pods is missing, or the API server does not respond.
    pub async fn label(&self, pod: &str, label: &str, value: &str) -> Result<(), KubernetesError> {
        let patch = Patch::Merge(json!({"metadata": {"labels": {label: value}}}));
        let (pods, params) = (self.pods(), PatchParams::default());
        let answer = with_timeout("label a pod", pods.patch_metadata(pod, &params, &patch)).await;
        ignore_status(StatusCode::NOT_FOUND, answer)
    }

    /// Removes a pod from its Services, as Kubernetes itself does once it detects the loss of the node. A live kubelet
    /// reverts this.
    ///
    /// # Errors
    /// If the permission to patch the status of pods is missing, or the API server does not respond.
    pub async fn mark_unready(&self, pod: &str, why: &str) -> Result<(), KubernetesError> {
        let condition = json!({"type": "Ready", "status": "False", "reason": "Silent", "message": why});
        let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
        let (pods, params) = (self.pods(), PatchParams::default());
        let answer = with_timeout("mark a pod as not ready", pods.patch_status(pod, &params, &patch)).await;
        ignore_status(StatusCode::NOT_FOUND, answer)
    }

    pub(crate) fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
}

fn view(pod: Pod) -> PodView {
    let ready = is_ready(&pod) && pod.metadata.deletion_timestamp.is_none();
    let owner = pod.metadata.owner_references.into_iter().flatten().next();
    PodView {
        object: Object {
            api_version: "v1".to_owned(),
            kind: "Pod".to_owned(),
            name: pod.metadata.name.unwrap_or_default(),
            uid: pod.metadata.uid.unwrap_or_default(),
        },
        owner: owner.map(|owner| Object {
            api_version: owner.api_version,
            kind: owner.kind,
            name: owner.name,
            uid: owner.uid,
        }),
        machine: pod.spec.and_then(|spec| spec.node_name),
        labels: pod.metadata.labels.unwrap_or_default(),
        ready,
        deleted: pod.metadata.deletion_timestamp.is_some(),
    }
}

pub(crate) fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions
        .filter(|condition| condition.type_ == "Ready")
        .any(|condition| condition.status == "True")
}
