//! Constructors that the add-ons share.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetSpec};
use k8s_openapi::api::core::v1::{
    ConfigMap, Container, HostPathVolumeSource, PodSpec, PodTemplateSpec, ResourceRequirements, ServiceAccount, Volume,
};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::kubernetes::typed::{container_security, labels, metadata, selector, strings, value};

/// The namespace of the add-ons' pods. Some need host paths, which the platform's namespaces forbid.
pub(crate) const NAMESPACE: &str = "kube-system";
/// The name of each add-on's only container.
pub(super) const MAIN: &str = "main";
pub(super) const READ: &[&str] = &["get", "list", "watch"];

pub(super) fn list(items: &[&str]) -> Vec<String> {
    items.iter().map(|&it| it.to_owned()).collect()
}

pub(super) fn quantities(pairs: &[(&str, &str)]) -> BTreeMap<String, Quantity> {
    strings(pairs)
        .into_iter()
        .map(|(name, amount)| (name, Quantity(amount)))
        .collect()
}

pub(super) fn cluster_metadata(name: &str) -> ObjectMeta {
    ObjectMeta {
        namespace: None,
        ..metadata("", name)
    }
}

pub(super) fn container(image: &str) -> Container {
    Container {
        name: MAIN.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        security_context: Some(container_security()),
        resources: Some(ResourceRequirements {
            requests: Some(quantities(&[("cpu", "20m"), ("memory", "64Mi")])),
            limits: Some(quantities(&[("memory", "512Mi")])),
            claims: None,
        }),
        ..Container::default()
    }
}

pub(super) fn host_path(name: &str, path: &str) -> Volume {
    Volume {
        name: name.to_owned(),
        host_path: Some(HostPathVolumeSource {
            path: path.to_owned(),
            type_: Some("DirectoryOrCreate".to_owned()),
        }),
        ..Volume::default()
    }
}

pub(super) fn config_map(name: &str, file: &str, text: &str) -> Value {
    value(&ConfigMap {
        metadata: metadata(NAMESPACE, name),
        data: Some(strings(&[(file, text)])),
        ..ConfigMap::default()
    })
}

pub(super) fn template(name: &str, pod: PodSpec) -> PodTemplateSpec {
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels(name)),
            ..ObjectMeta::default()
        }),
        spec: Some(pod),
    }
}

pub(super) fn daemon_set(name: &str, template: PodTemplateSpec) -> Value {
    value(&DaemonSet {
        metadata: metadata(NAMESPACE, name),
        spec: Some(DaemonSetSpec {
            selector: selector(name),
            template,
            ..DaemonSetSpec::default()
        }),
        status: None,
    })
}

pub(super) fn rule(group: &str, resources: &[&str], verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(list(&[group])),
        resources: Some(list(resources)),
        verbs: list(verbs),
        ..PolicyRule::default()
    }
}

pub(super) fn role_ref(kind: &str, name: &str) -> RoleRef {
    RoleRef {
        api_group: "rbac.authorization.k8s.io".to_owned(),
        kind: kind.to_owned(),
        name: name.to_owned(),
    }
}

pub(super) fn subject(account: &str) -> Subject {
    Subject {
        api_group: None,
        kind: "ServiceAccount".to_owned(),
        name: account.to_owned(),
        namespace: Some(NAMESPACE.to_owned()),
    }
}

/// A ServiceAccount with these cluster-wide permissions.
pub(super) fn account(name: &str, rules: Vec<PolicyRule>) -> Vec<Value> {
    vec![
        value(&ServiceAccount {
            metadata: metadata(NAMESPACE, name),
            ..ServiceAccount::default()
        }),
        value(&ClusterRole {
            metadata: cluster_metadata(name),
            rules: Some(rules),
            aggregation_rule: None,
        }),
        value(&ClusterRoleBinding {
            metadata: cluster_metadata(name),
            role_ref: role_ref("ClusterRole", name),
            subjects: Some(vec![subject(name)]),
        }),
    ]
}
