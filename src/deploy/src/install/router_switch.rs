//! Moves a running site's Services between a Deployment of routers and node-local routers, without a gap.
//!
//! A Service becomes node-local only after every node has its router. The former routers are deleted last.

use serde_json::{Value, json};

use super::kubectl::Kubectl;
use crate::kubernetes::inspect::{find, is_in_tier, kind, name};
use crate::kubernetes::node_local::is_local;

/// What must wait until the new routers are ready.
#[derive(Debug, Default)]
pub(super) struct RouterSwitch {
    services: Vec<Value>,
    superseded: Vec<Value>,
}

impl RouterSwitch {
    /// Takes the existing Services that become node-local out of `objects`.
    pub(super) async fn plan(kubectl: &Kubectl, objects: &mut Vec<Value>) -> anyhow::Result<Self> {
        let is_local_service = |it: &&Value| is_in_tier(it) && kind(it) == "Service" && is_local(it);
        let mut services = Vec::from_iter(objects.iter().filter(is_local_service).cloned());
        let live = kubectl.live(&services).await?;
        services.retain(|it| find(&live, it).is_some_and(|present| !is_local(present)));
        objects.retain(|it| !services.contains(it));
        let superseded = kubectl
            .live(&Vec::from_iter(objects.iter().flat_map(superseded_by)))
            .await?;
        Ok(Self { services, superseded })
    }

    /// Call this once all workloads are rolled out.
    pub(super) async fn finish(&self, kubectl: &Kubectl) -> anyhow::Result<()> {
        kubectl.apply(&self.services).await?;
        kubectl.delete(&self.superseded).await
    }
}

/// The objects that ran the same routers in the other way.
pub(super) fn superseded_by(object: &Value) -> Vec<Value> {
    let kinds: &[(&str, &str)] = match kind(object) {
        _ if !is_in_tier(object) || !name(object).ends_with("-router") => &[],
        "DaemonSet" => &[("apps/v1", "Deployment"), ("policy/v1", "PodDisruptionBudget")],
        "Deployment" => &[("apps/v1", "DaemonSet")],
        _ => &[],
    };
    let metadata = json!({"name": name(object), "namespace": object["metadata"]["namespace"]});
    let identity = |(version, kind): &(&str, &str)| json!({"apiVersion": version, "kind": kind, "metadata": metadata});
    kinds.iter().map(identity).collect()
}
