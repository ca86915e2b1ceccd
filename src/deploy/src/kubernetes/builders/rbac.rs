//! Roles and their bindings. An `account` is a service account as `(namespace, name)`.

use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::convert::{value, words};

pub(crate) fn rule(group: &str, resources: &[&str], verbs: &[&str]) -> PolicyRule {
    PolicyRule {
        api_groups: Some(words(&[group])),
        resources: Some(words(resources)),
        verbs: words(verbs),
        ..PolicyRule::default()
    }
}

/// A Role and its binding.
pub(crate) fn role(metadata: ObjectMeta, account: (&str, &str), rules: Vec<PolicyRule>) -> [Value; 2] {
    let binding = role_binding(metadata.clone(), metadata.name.as_deref().unwrap_or_default(), account);
    let rules = Some(rules);
    [value(&Role { metadata, rules }), binding]
}

pub(crate) fn role_binding(metadata: ObjectMeta, role: &str, account: (&str, &str)) -> Value {
    value(&RoleBinding {
        metadata,
        role_ref: role_ref("Role", role),
        subjects: Some(vec![subject(account)]),
    })
}

/// A ClusterRole and its binding.
pub(crate) fn cluster_role(metadata: ObjectMeta, account: (&str, &str), rules: Vec<PolicyRule>) -> [Value; 2] {
    let binding = ClusterRoleBinding {
        metadata: metadata.clone(),
        role_ref: role_ref("ClusterRole", metadata.name.as_deref().unwrap_or_default()),
        subjects: Some(vec![subject(account)]),
    };
    let role = ClusterRole {
        metadata,
        rules: Some(rules),
        aggregation_rule: None,
    };
    [value(&role), value(&binding)]
}

fn role_ref(kind: &str, name: &str) -> RoleRef {
    RoleRef {
        api_group: "rbac.authorization.k8s.io".to_owned(),
        kind: kind.to_owned(),
        name: name.to_owned(),
    }
}

fn subject((namespace, name): (&str, &str)) -> Subject {
    Subject {
        api_group: None,
        kind: "ServiceAccount".to_owned(),
        name: name.to_owned(),
        namespace: Some(namespace.to_owned()),
    }
}
