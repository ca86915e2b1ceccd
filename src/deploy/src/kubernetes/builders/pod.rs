//! Pod specs, and the nodes on which they run.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, PodAffinityTerm, PodAntiAffinity, PodSecurityContext, PodSpec, SeccompProfile, Toleration,
    Volume, WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::api::resource;

use super::app::App;
use super::convert::append;
use crate::site::quorate_yaml::placement::{Placement, Resources};
use crate::site::quorate_yaml::quantity::Quantity;

/// The label of a node with its name.
pub(crate) const HOSTNAME: &str = "kubernetes.io/hostname";
/// The user of containers whose image needs no particular one.
pub(crate) const NONROOT: i64 = 65_532;

/// A pod that meets the `restricted` Pod Security Standard, and has no token for the Kubernetes API.
pub(crate) fn pod(user: i64, containers: Vec<Container>, volumes: Vec<Volume>) -> PodSpec {
    PodSpec {
        automount_service_account_token: Some(false),
        security_context: Some(PodSecurityContext {
            run_as_non_root: Some(true),
            run_as_user: Some(user),
            run_as_group: Some(user),
            fs_group: Some(user),
            fs_group_change_policy: Some("OnRootMismatch".to_owned()),
            seccomp_profile: Some(default_seccomp()),
            ..PodSecurityContext::default()
        }),
        containers,
        volumes: Some(volumes),
        ..PodSpec::default()
    }
}

pub(crate) fn default_seccomp() -> SeccompProfile {
    SeccompProfile {
        type_: "RuntimeDefault".to_owned(),
        localhost_profile: None,
    }
}

/// Keeps the pods of `app` on different nodes: always, or where that is possible.
pub(crate) fn anti_affinity(app: App<'_>, is_required: bool) -> Affinity {
    let term = PodAffinityTerm {
        topology_key: HOSTNAME.to_owned(),
        label_selector: Some(app.selector()),
        ..PodAffinityTerm::default()
    };
    let weighted = WeightedPodAffinityTerm {
        weight: 100,
        pod_affinity_term: term.clone(),
    };
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            required_during_scheduling_ignored_during_execution: is_required.then(|| vec![term]),
            preferred_during_scheduling_ignored_during_execution: (!is_required).then(|| vec![weighted]),
        }),
        ..Affinity::default()
    }
}

/// Tolerates any value of a taint. Without a key or an effect, it tolerates all.
pub(crate) fn toleration(key: Option<&str>, effect: Option<&str>) -> Toleration {
    Toleration {
        key: key.map(str::to_owned),
        operator: Some("Exists".to_owned()),
        effect: effect.map(str::to_owned),
        ..Toleration::default()
    }
}

/// A toleration for GPU nodes: small sites do not have three nodes without a GPU.
pub(crate) fn gpu_toleration() -> Toleration {
    toleration(Some("nvidia.com/gpu"), Some("NoSchedule"))
}

/// Keeps a pod on a lost node for this long, or for ever.
pub(crate) fn lost_node_tolerations(seconds: Option<i64>) -> [Toleration; 2] {
    ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"].map(|key| Toleration {
        toleration_seconds: seconds,
        ..toleration(Some(key), Some("NoExecute"))
    })
}

/// Appends tolerations. Kubernetes takes `tolerationSeconds` from the first match, so call this after [`place`].
pub(crate) fn tolerate(mut pod: PodSpec, tolerations: impl IntoIterator<Item = Toleration>) -> PodSpec {
    append(&mut pod.tolerations, tolerations);
    pod
}

/// Applies a component's `pod` settings. The resources are those of the first container.
pub(crate) fn place(mut pod: PodSpec, placement: &Placement) -> PodSpec {
    if let Some(main) = pod.containers.first_mut() {
        resize(main, &placement.resources);
    }
    on_nodes_of(pod, placement)
}

/// Applies only the node selector and tolerations: for a component's Jobs.
pub(crate) fn on_nodes_of(mut pod: PodSpec, placement: &Placement) -> PodSpec {
    pod.node_selector = Some(placement.node_selector.clone()).filter(|it| !it.is_empty());
    let tolerations = placement.tolerations.iter().cloned().map(|it| Toleration {
        key: it.key,
        operator: it.operator,
        value: it.value,
        effect: it.effect,
        toleration_seconds: it.seconds,
    });
    tolerate(pod, tolerations)
}

/// Overrides a container's requests and limits.
pub(crate) fn resize(container: &mut Container, resources: &Resources) {
    if resources.is_empty() {
        return;
    }
    let read = |list: Option<BTreeMap<String, resource::Quantity>>| {
        BTreeMap::from_iter(list.into_iter().flatten().map(|(name, it)| (name, Quantity(it.0))))
    };
    let write = |list: BTreeMap<String, Quantity>| {
        let list = BTreeMap::from_iter(list.into_iter().map(|(name, it)| (name, resource::Quantity(it.0))));
        Some(list).filter(|it| !it.is_empty())
    };
    let target = container.resources.get_or_insert_default();
    let (requests, limits) = (read(target.requests.take()), read(target.limits.take()));
    let merged = resources.over(Resources { requests, limits });
    (target.requests, target.limits) = (write(merged.requests), write(merged.limits));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn defaults_yield_so_that_no_request_exceeds_its_limit() {
        let mut container = Container::default();
        for resources in [
            json!({"requests": {"cpu": 2, "memory": "1Gi"}, "limits": {"memory": "1Gi", "a.io/gpu": 1}}),
            json!({"requests": {"memory": "2G"}, "limits": {"cpu": 0.5}}),
        ] {
            resize(&mut container, &serde_json::from_value(resources).unwrap());
        }
        assert_eq!(
            json!(container.resources),
            json!({"requests": {"cpu": "0.5", "memory": "2G"}, "limits": {"cpu": "0.5", "memory": "2G", "a.io/gpu": "1"}})
        );
    }
}
