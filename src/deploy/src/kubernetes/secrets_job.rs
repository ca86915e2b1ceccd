//! With `secrets: cluster`: the Job that generates the Secrets at every installation, and the `CronJob` that renews
//! their certificates.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::chart::Generated;
use super::objects::{container_security, digest, job, labels, pod_security, role_with_binding, rule};
use super::placement::on_nodes_of;
use crate::site::quorate_yaml::Values;

/// The name of the Job, the `CronJob` and their service account.
const NAME: &str = "quorate-secrets";
/// The ConfigMap that holds `quorate.yaml`.
pub(super) const VALUES_CONFIG_MAP: &str = "quorate-answers";
/// The Secret from which all others are derived. No pod mounts it.
pub(crate) const ROOT: &str = "quorate-root";
const USER: u32 = 65_532;

/// The Job, the `CronJob` and their RBAC objects. They can read only `secrets`, which they generate, and the root
/// Secret.
pub(super) fn objects(values: &Values, secrets: &[Generated]) -> Vec<Value> {
    let mut arguments = vec!["secrets", "make", "/etc/quorate"];
    if values.platform.as_ref().is_some_and(|it| !it.has_own_s3_accounts()) {
        arguments.push("--shared-s3-account");
    }
    let pod = json!({
        "serviceAccountName": NAME,
        "restartPolicy": "OnFailure",
        "securityContext": pod_security(USER),
        "containers": [{
            "name": "secrets", "image": values.image, "args": arguments,
            // The Job's name is a digest of its pod, so changed settings create a new Job.
            "env": [{"name": "ANSWERS", "value": format!("sha256-{}", digest(&json!(values).to_string()))}],
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
            "securityContext": container_security(),
            "volumeMounts": [{"name": "answers", "mountPath": "/etc/quorate", "readOnly": true}, {"name": "tmp", "mountPath": "/tmp"}],
        }],
        "volumes": [{"name": "answers", "configMap": {"name": VALUES_CONFIG_MAP}}, {"name": "tmp", "emptyDir": {"medium": "Memory"}}],
    });
    let mut once = job(NAME, &on_nodes_of(pod, &values.supervisor_pod));
    let daily = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": NAME, "labels": labels(NAME)},
        "spec": {"schedule": "17 3 * * *", "concurrencyPolicy": "Replace", "successfulJobsHistoryLimit": 1, "jobTemplate": {"spec": once["spec"]}},
    });
    // The finished Job is deleted, so that it runs again if earlier settings are restored. As a hook, Argo CD does not
    // report it as missing.
    once["spec"]["ttlSecondsAfterFinished"] = 30.into();
    once["metadata"]["annotations"] = json!({"argocd.argoproj.io/hook": "Sync"});
    let mut objects =
        vec![json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME, "labels": labels(NAME)}})];
    objects.extend(roles(values, secrets));
    objects.extend([once, daily]);
    objects
}

/// A Role and its binding in each namespace that has some of the Secrets.
fn roles(values: &Values, secrets: &[Generated]) -> Vec<Value> {
    let mut namespaces: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for secret in secrets {
        namespaces
            .entry(secret.namespace.as_deref())
            .or_default()
            .push(&secret.name);
    }
    namespaces.entry(None).or_default().push(ROOT);
    let mut objects = Vec::new();
    for (namespace, names) in namespaces {
        let mut own = rule("", "secrets", &["get", "update"]);
        own["resourceNames"] = names.into();
        // Kubernetes cannot limit `create` by name.
        let rules = [own, rule("", "secrets", &["create"])];
        for mut object in role_with_binding("Role", NAME, (&values.namespace, NAME), &rules) {
            if let Some(namespace) = namespace {
                object["metadata"]["namespace"] = namespace.into();
            }
            objects.push(object);
        }
    }
    objects
}
