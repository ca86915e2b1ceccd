//! The order of installation. Uninstalling reverses it.

use serde_json::Value;

use crate::install::upgrade::routes_inference;
use crate::kubernetes::COMPONENT;
use crate::kubernetes::inspect::{is_workload, kind, name, text};
use crate::site::quorate_yaml::Backup;

/// Objects that are created together. A stage depends only on itself and on earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Namespaces,
    /// Everything else that has no pods.
    Configuration,
    Supervisors,
    DataTier,
    Services,
    Inference,
    /// The Services and the Ingress of Triton.
    Traffic,
}

impl Stage {
    pub(super) const WITH_PODS: [Self; 4] = [Self::Supervisors, Self::DataTier, Self::Services, Self::Inference];

    pub(super) fn of(object: &Value) -> Self {
        match (
            text(&object["metadata"]["labels"][COMPONENT]),
            kind(object),
            name(object),
        ) {
            (_, "Namespace", _) => Self::Namespaces,
            _ if routes_inference(object) => Self::Traffic,
            _ if !is_workload(object) => Self::Configuration,
            ("", _, "supervisor") => Self::Supervisors,
            ("", "Deployment", Backup::NAME) | ("bootstrap" | "registry", ..) => Self::Services,
            ("", ..) => Self::DataTier,
            _ => Self::Inference,
        }
    }

    /// Whether the object is created with the supervisors if it is new, and only awaited in its own stage. A `DaemonSet`
    /// has no choice of nodes, so it must take its room before the pods that have one.
    pub(super) fn is_created_early(object: &Value) -> bool {
        kind(object) == "DaemonSet"
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Namespaces => "namespaces",
            Self::Configuration => "configuration",
            Self::Supervisors => "supervisors",
            Self::DataTier => "data tier",
            Self::Services => "registry and backups",
            Self::Inference => "Triton and monitoring",
            Self::Traffic => "inference endpoints",
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_object_follows_its_dependencies() {
        let stages = [
            ("Namespace", "ai-platform", Some("namespaces")),
            ("ConfigMap", "triton-green", Some("triton")),
            ("StatefulSet", "supervisor", None),
            ("Job", "redis-create-0a", None),
            ("Deployment", "model-registry", Some("registry")),
            ("Deployment", "triton-green", Some("triton")),
            ("Service", "triton", Some("triton")),
        ]
        .map(|(kind, name, label)| {
            Stage::of(&json!({"kind": kind, "metadata": {"name": name, "labels": {COMPONENT: label}}}))
        });
        assert!(stages.is_sorted_by(|a, b| a < b), "{stages:?}");
    }
}
