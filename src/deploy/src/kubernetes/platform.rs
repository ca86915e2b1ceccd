//! Composes the inference platform: the registry, Triton, the route and monitoring, in stages.

use serde_json::{Value, json};

use super::builders::{COMPONENT, PART_OF};
use super::chart::Generated;
use super::registry::{self, bootstrap};
use super::routers::{self, component};
use super::{monitoring, route, triton};
use crate::site::Site;
use crate::site::quorate_yaml::{Values, implied};

/// The directory of its manifests.
pub(super) const DIR: &str = "platform";
/// The manifest with its namespace.
pub(super) const NAMESPACES: &str = "platform/namespaces";

/// Its manifests in installation order: each path without the extension, and the objects.
pub(super) fn manifests(site: &Site, values: &Values) -> anyhow::Result<Vec<(String, Vec<Value>)>> {
    let Some(platform) = &values.platform else {
        return Ok(Vec::new());
    };
    // Other applications run there too, so it gets no Pod Security level, and Helm and Argo CD never delete it.
    let namespace = json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {
            "name": platform.namespace, "labels": {PART_OF: "quorate"},
            "annotations": {"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false"},
        },
    });
    let mut stages = vec![("namespaces", vec![namespace])];
    if platform.has_registry() {
        let job = bootstrap::job(values, implied::router_group(values, platform));
        stages.extend([
            ("bootstrap", vec![job]),
            ("registry", registry::objects(values, platform)),
        ]);
    }
    let mut pools = triton::objects(values, platform);
    if platform.has_route() {
        pools.extend(route::objects(site, values, platform)?);
    }
    stages.extend([
        ("triton", pools),
        ("monitoring", monitoring::objects(platform, &values.namespace)),
    ]);
    stages.retain(|(_, objects)| !objects.is_empty());
    let label = |(stage, mut objects): (&str, Vec<Value>)| {
        for object in &mut objects {
            object["metadata"]["labels"][COMPONENT] = stage.into();
        }
        (format!("{DIR}/{stage}"), objects)
    };
    Ok(stages.into_iter().map(label).collect())
}

/// Its Secrets. Those in the platform's namespace are copies: the tier's namespace has every original.
pub(super) fn secrets(values: &Values) -> Vec<Generated> {
    let Some(platform) = &values.platform else {
        return Vec::new();
    };
    let copy = |name: &str, files: Vec<String>| Generated {
        namespace: Some(platform.namespace.clone()),
        ..Generated::new(name, files)
    };
    let group = implied::router_group(values, platform);
    let mut secrets = vec![copy(
        &routers::secret(group, true),
        component::secret_files(values, group),
    )];
    if platform.has_registry() {
        secrets.push(bootstrap::secret(values));
        secrets.push(copy(registry::NAME, registry::secret_files(values, platform)));
    }
    secrets.push(copy(triton::NAME, triton::secret_files(values, platform)));
    secrets.retain(|secret| !secret.files.is_empty());
    secrets
}
