//! With `secrets: cluster`: the Job that generates the Secrets at every installation, and the `CronJob` that renews
//! their certificates.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::answers::Answers;
use super::chart::Generated;
use super::objects::{container_security, digest, granted, job, labels, pod_security, rule};
use super::placement::on_nodes_of;

/// The name of the Job, the `CronJob` and their service account.
const NAME: &str = "quorate-secrets";
/// The ConfigMap that holds `quorate.yaml`.
pub(super) const ANSWERS: &str = "quorate-answers";
/// The Secret from which all others are derived. No pod mounts it.
pub(super) const ROOT: &str = "quorate-root";
const USER: u32 = 65_532;

/// The Job, the `CronJob` and their RBAC objects. They can read only `secrets`, which they generate, and the root
/// Secret.
pub(super) fn objects(answers: &Answers, secrets: &[Generated]) -> Vec<Value> {
    let mut arguments = vec!["secrets", "make", "/etc/quorate"];
    if answers.platform.as_ref().is_some_and(|it| !it.has_own_s3_accounts()) {
        arguments.push("--shared-s3-account");
    }
    let pod = json!({
        "serviceAccountName": NAME,
        "restartPolicy": "OnFailure",
        "securityContext": pod_security(USER),
        "containers": [{
            "name": "secrets", "image": answers.image, "args": arguments,
            // The Job's name is a digest of its pod, so changed settings create a new Job.
            "env": [{"name": "ANSWERS", "value": format!("sha256-{}", digest(&json!(answers).to_string()))}],
            "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "128Mi"}},
            "securityContext": container_security(),
            "volumeMounts": [{"name": "answers", "mountPath": "/etc/quorate", "readOnly": true}, {"name": "tmp", "mountPath": "/tmp"}],
        }],
        "volumes": [{"name": "answers", "configMap": {"name": ANSWERS}}, {"name": "tmp", "emptyDir": {"medium": "Memory"}}],
    });
    let mut once = job(NAME, &on_nodes_of(pod, &answers.supervisor_pod));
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
    objects.extend(roles(answers, secrets));
    objects.extend([once, daily]);
    objects
}

/// A Role and its binding in each namespace that has some of the Secrets.
fn roles(answers: &Answers, secrets: &[Generated]) -> Vec<Value> {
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
        for mut object in granted("Role", NAME, (&answers.namespace, NAME), &rules) {
            if let Some(namespace) = namespace {
                object["metadata"]["namespace"] = namespace.into();
            }
            objects.push(object);
        }
    }
    objects
}
