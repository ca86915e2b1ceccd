//! Pods of the own namespace.

use std::collections::BTreeMap;

use http::StatusCode;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::client::{Kubernetes, done_if, within};
use crate::error::KubernetesError;

/// An object of the namespace, as events refer to it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Object {
    /// For example `apps/v1`.
    pub api_version: String,
    /// For example `StatefulSet`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// Tells it from an earlier one of that name.
    pub uid: String,
}

/// What is known of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodView {
    /// The pod itself.
    pub object: Object,
    /// What makes it anew.
    pub owner: Option<Object>,
    /// Where it runs, once it has a place.
    pub machine: Option<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Whether Services lead to it.
    pub ready: bool,
    /// Whether it is being deleted.
    pub deleted: bool,
}

impl Kubernetes {
    /// The pods that carry this label (`name=value`), from the API server's cache.
    ///
    /// # Errors
    /// If the right to list pods is missing, or the API server does not answer.
    pub async fn discover(&self, label: &str) -> Result<Vec<PodView>, KubernetesError> {
        let wanted = ListParams::default().labels(label).match_any();
        let pods = within("list pods", self.pods().list(&wanted)).await?;
        Ok(pods.into_iter().map(view).collect())
    }

    /// Sets a label of a pod, unless that is gone.
    ///
    /// # Errors
    /// If the right to patch pods is missing, or the API server does not answer.
    pub async fn label(&self, pod: &str, label: &str, value: &str) -> Result<(), KubernetesError> {
        let patch = Patch::Merge(json!({"metadata": {"labels": {label: value}}}));
        let (pods, params) = (self.pods(), PatchParams::default());
        let answer = within("label a pod", pods.patch_metadata(pod, &params, &patch)).await;
        done_if(StatusCode::NOT_FOUND, answer)
    }

    /// Takes a pod out of its Services, as Kubernetes does itself once it misses the machine. A kubelet that lives undoes it.
    ///
    /// # Errors
    /// If the right to patch the status of pods is missing, or the API server does not answer.
    pub async fn mark_unready(&self, pod: &str, why: &str) -> Result<(), KubernetesError> {
        let condition = json!({"type": "Ready", "status": "False", "reason": "Silent", "message": why});
        let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
        let (pods, params) = (self.pods(), PatchParams::default());
        let answer = within("mark a pod as not ready", pods.patch_status(pod, &params, &patch)).await;
        done_if(StatusCode::NOT_FOUND, answer)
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
