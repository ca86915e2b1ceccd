//! The pod in which `quorate adopt --kubernetes` runs, beside a router.

use std::collections::BTreeMap;

use quorate_output::Problem;
use serde_json::{Value, json};

use super::objects::{MYSQL, NAME, container_security, gpu_toleration, pod_security};
use super::placement::on_nodes_of;
use super::{routers, sidecar, supervisors};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, CA};

const FILES: &str = "/etc/quorate-adopt";

/// One run of `quorate adopt`.
pub struct Adoption {
    /// Names the pod. Runs with different actions can overlap.
    pub action: &'static str,
    /// The MariaDB cluster, if there are several.
    pub cluster: Option<String>,
    /// Options without secrets.
    pub arguments: Vec<String>,
    /// The contents of files, by the option that names each. They go into a Secret.
    pub files: BTreeMap<&'static str, String>,
}

impl std::fmt::Debug for Adoption {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Adoption")
            .field("arguments", &self.arguments)
            .finish_non_exhaustive()
    }
}

impl Adoption {
    pub(crate) const CONTAINER: &str = "adopt";

    pub(crate) fn pod(&self, values: &Values) -> Result<Value, Problem> {
        let cluster = values.cluster(self.cluster.as_deref())?;
        if !values.clusters.contains_key(cluster) {
            return Err(Problem::usage(
                format!("`{cluster}` is not a MariaDB cluster"),
                "name one with --cluster",
            ));
        }
        let name = format!("adopt-{cluster}-{}", self.action);
        let mut arguments = vec![
            "adopt".to_owned(),
            format!("--cluster={cluster}"),
            format!("--api={}", supervisors::apis(values).join(",")),
            format!("--ca={FILES}/{CA}"),
            format!("--token-file={FILES}/{ADMIN_TOKEN}"),
            format!("--to=127.0.0.1:{}", routers::TUNNEL),
            format!("--admin-password-file={FILES}/admin"),
        ];
        arguments.extend(self.files.keys().map(|option| format!("--{option}={FILES}/{option}")));
        // Kubernetes expands `$(NAME)` in arguments.
        arguments.extend(self.arguments.iter().map(|argument| argument.replace('$', "$$")));
        let keys = |secret: String, keys: &[&str]| json!({"secret": {"name": secret, "items": Value::from_iter(keys.iter().map(|key| json!({"key": key, "path": key})))}});
        let sources = [
            json!({"secret": {"name": name}}),
            keys("quorate-supervisors".to_owned(), &[CA, ADMIN_TOKEN]),
            keys(format!("quorate-{cluster}"), &["admin"]),
        ];
        let mut spec = json!({
            "restartPolicy": "Never",
            // An interrupted cutover lifts its fence first.
            "terminationGracePeriodSeconds": 120,
            "serviceAccountName": routers::ACCOUNT,
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "securityContext": pod_security(MYSQL),
            "tolerations": [gpu_toleration()],
            "containers": [{
                "name": Self::CONTAINER, "image": values.image, "args": arguments,
                "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}},
                "securityContext": container_security(),
                "volumeMounts": [{"name": "files", "mountPath": FILES, "readOnly": true}],
            }],
            "volumes": [{"name": "files", "projected": {"sources": sources, "defaultMode": 0o440}}],
        });
        sidecar::add(&mut spec, values, cluster);
        Ok(json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": values.namespace, "labels": {NAME: "quorate-adopt"}},
            "spec": on_nodes_of(spec, &values.router_pod),
        }))
    }

    /// The Secret of a pod that exists. Kubernetes deletes it with the pod.
    pub(crate) fn secret(&self, pod: &Value) -> Value {
        let [name, namespace, uid] = ["name", "namespace", "uid"].map(|key| &pod["metadata"][key]);
        let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid});
        json!({
            "apiVersion": "v1", "kind": "Secret", "stringData": self.files,
            "metadata": {"name": name, "namespace": namespace, "ownerReferences": [owner]},
        })
    }
}
