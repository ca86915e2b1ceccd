//! The pod in which `quorate adopt --kubernetes` runs, beside a router.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use quorate_output::Problem;
use serde_json::{Value, json};

use super::builders::{
    App, NAME_LABEL, PRIVATE, container, gpu_toleration, item, on_nodes_of, pod, projected_volume, read_only,
    resources, secret_source, strings, tolerate, value,
};
use super::routers::sidecar;
use super::tier::{MYSQL, files_name};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, CA};
use crate::site::quorate_yaml::layout::{routers, supervisors};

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
        let sources = vec![
            secret_source(&name, []),
            secret_source(supervisors::FILES, [item(CA, CA), item(ADMIN_TOKEN, ADMIN_TOKEN)]),
            secret_source(&files_name(cluster), [item("admin", "admin")]),
        ];
        let adopt = Container {
            args: Some(arguments),
            volume_mounts: Some(vec![read_only("files", FILES)]),
            ..container(Self::CONTAINER, &values.image, resources("100m", "64Mi", "1Gi"))
        };
        let mut spec = PodSpec {
            restart_policy: Some("Never".to_owned()),
            // An interrupted cutover lifts its fence first.
            termination_grace_period_seconds: Some(120),
            service_account_name: Some(routers::ACCOUNT.to_owned()),
            enable_service_links: Some(false),
            ..pod(MYSQL, vec![adopt], vec![projected_volume("files", PRIVATE, sources)])
        };
        sidecar::add(&mut spec, values, cluster);
        let mut metadata = App::new(&values.namespace, &name).metadata();
        metadata.labels = Some(strings(&[(NAME_LABEL, "quorate-adopt")]));
        Ok(value(&Pod {
            metadata,
            spec: Some(tolerate(on_nodes_of(spec, &values.router_pod), [gpu_toleration()])),
            status: None,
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
