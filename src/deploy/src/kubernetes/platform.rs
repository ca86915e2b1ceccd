//! The inference platform's part of the folder: the registry, Triton and monitoring, connected to the data tier.

pub(super) mod accounts;
mod bootstrap;
mod route;
pub(crate) mod secrets;

use serde_json::{Value, json};

use super::COMPONENT;
use super::objects::{PART_OF, SETTINGS, digest, yaml};
use super::sidecar;
use super::workloads::{Tier, Workload};
use super::{registry, triton};
use crate::site::quorate_yaml::implied;
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::{Redis, Seaweedfs, Values};

/// The directory of its files.
pub(super) const DIR: &str = "platform";
/// The annotation of Triton's service account from which release 0.3.0 reads `own_s3_accounts` after a rollback.
const OWN_S3_ACCOUNTS: &str = "quorate.io/own-s3-accounts";
/// The file with its namespace, without the extension.
const NAMESPACES: &str = "platform/namespaces";

/// Its files in installation order: each path without the extension, and the objects.
pub(super) fn files(values: &Values) -> anyhow::Result<Vec<(String, Vec<Value>)>> {
    let Some(platform) = &values.platform else {
        return Ok(Vec::new());
    };
    let tier = Tier {
        image: &values.image,
        cluster_domain: &values.cluster_domain,
        s3_port: implied::store(values, platform).map_or(Seaweedfs::PORT, |store| store.port),
        cache_port: values.response_cache().map(Redis::cache_port),
        status_url: super::supervisors::apis(values).into_iter().next(),
        otlp_endpoint: otlp_endpoint(values),
    };
    let group = implied::router_group(values, platform);
    let mut stages = vec![("namespaces", vec![namespace(platform)])];
    if platform.has_registry() {
        stages.push(("bootstrap", vec![bootstrap::job(values, group)]));
        let mut workload = registry::workload(platform, &tier);
        sidecar::add_to_template(&mut workload.deployment["spec"]["template"], values, group);
        stages.push(("registry", objects(workload)));
    }
    let mut pools = triton::shared(platform);
    if let Some(account) = pools
        .iter_mut()
        .find(|it| it["kind"] == "ServiceAccount")
        .filter(|_| platform.has_own_s3_accounts())
    {
        account["metadata"]["annotations"][OWN_S3_ACCOUNTS] = "true".into();
    }
    for (name, pool) in &platform.pools {
        let mut workload = triton::workload(platform, &tier, name, pool);
        if pool.sidecar {
            let template = &mut workload.deployment["spec"]["template"];
            sidecar::add_to_template(template, values, group);
            persist_router_state(&mut template["spec"]);
        }
        pools.extend(objects(workload));
    }
    if platform.has_route() {
        pools.extend(objects(route::workload(values, platform, group)?));
    }
    stages.extend([("triton", pools), ("monitoring", monitoring(values, platform))]);
    stages.retain(|(_, objects)| !objects.is_empty());
    let label = |(stage, mut objects): (&str, Vec<Value>)| {
        for object in &mut objects {
            object["metadata"]["labels"][COMPONENT] = stage.into();
        }
        (format!("{DIR}/{stage}"), objects)
    };
    Ok(stages.into_iter().map(label).collect())
}

/// Where the tier and the platform send traces.
pub(super) fn otlp_endpoint(values: &Values) -> Option<String> {
    Some(values.platform.as_ref()?.tracing.as_ref()?.endpoint(&values.namespace))
}

fn monitoring(values: &Values, platform: &Platform) -> Vec<Value> {
    crate::kubernetes::monitoring::objects(platform, &values.namespace)
}

/// Other applications run there too, so it gets no Pod Security level, and Helm and Argo CD never delete it.
fn namespace(platform: &Platform) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {
            "name": platform.namespace, "labels": {PART_OF: "quorate"},
            "annotations": {"helm.sh/resource-policy": "keep", "argocd.argoproj.io/sync-options": "Prune=false,Delete=false"},
        },
    })
}

fn objects(workload: Workload) -> Vec<Value> {
    let Workload {
        mut deployment,
        config,
        mut others,
    } = workload;
    if let Some(config) = config {
        deployment["spec"]["template"]["metadata"]["annotations"][SETTINGS] =
            digest(&config["data"].to_string()).into();
        others.push(config);
    }
    others.push(deployment);
    others
}

/// Keeps the router's certificate on disk. After a reboot, a router without one would hold Triton back until a supervisor responds.
fn persist_router_state(pod: &mut Value) {
    let volumes = pod["volumes"].as_array_mut().into_iter().flatten();
    for volume in volumes.filter(|volume| volume["name"] == "quorate-run") {
        volume["emptyDir"] = json!({});
    }
}

/// Lets the kustomization span namespaces: its `namespace` field would move every object into the tier's.
pub(super) fn extend_kustomization(kustomization: &mut Value, values: &Values) -> anyhow::Result<()> {
    if let Some(fields) = kustomization.as_object_mut().filter(|_| values.platform.is_some()) {
        let transformer = json!({
            "apiVersion": "builtin", "kind": "NamespaceTransformer",
            "metadata": {"name": "tier", "namespace": values.namespace}, "unsetOnly": true,
        });
        fields.retain(|key, _| key != "namespace");
        fields.insert("transformers".to_owned(), json!([yaml(&[transformer])?]));
        if let Some(Value::Array(resources)) = fields.get_mut("resources") {
            resources.extend(
                files(values)?
                    .iter()
                    .map(|(name, _)| Value::from(format!("{name}.yaml"))),
            );
        }
    }
    Ok(())
}

/// The Helm template of its files. Helm refuses to adopt an existing namespace, so that is included only if it is missing.
pub(super) fn chart_template(values: &Values) -> anyhow::Result<String> {
    let mut text = String::new();
    for (name, objects) in files(values)? {
        let include = format!("---\n{{{{ .Files.Get \"{name}.yaml\" }}}}\n");
        text += &match objects.first().filter(|_| name == NAMESPACES) {
            Some(namespace) => format!(
                "{{{{- if not (lookup \"v1\" \"Namespace\" \"\" {}) }}}}\n{include}{{{{- end }}}}\n",
                namespace["metadata"]["name"]
            ),
            None => include,
        };
    }
    Ok(text)
}
