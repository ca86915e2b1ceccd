//! With `secrets: cluster`: the Job that generates the Secrets at every installation, and the `CronJob` that renews
//! their certificates.

use std::collections::BTreeMap;

use k8s_openapi::api::batch::v1::{CronJob, CronJobSpec, JobTemplateSpec};
use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::Value;

use crate::kubernetes::builders::{
    self, App, NONROOT, config_map_volume, digest, env, mount, read_only, role, rule, scratch_dir, service_account,
    strings, task_container, value, words,
};
use crate::kubernetes::chart::Generated;
use crate::kubernetes::tier;
use crate::site::quorate_yaml::Values;

/// The name of the Job, the `CronJob` and their service account.
const NAME: &str = "quorate-secrets";
const APP: App<'static> = App::tier(NAME);
/// The ConfigMap that holds `quorate.yaml`.
pub(crate) const VALUES_CONFIG_MAP: &str = "quorate-answers";
/// The Secret from which all others are derived. No pod mounts it.
pub(crate) const ROOT: &str = "quorate-root";

/// The Job, the `CronJob` and their RBAC objects. They can read only `secrets`, which they generate, and the root
/// Secret.
pub(crate) fn objects(values: &Values, secrets: &[Generated]) -> Vec<Value> {
    let mut once = tier::job(NAME, pod(values), &values.supervisor_pod);
    let daily = CronJob {
        metadata: APP.metadata(),
        spec: Some(CronJobSpec {
            schedule: "17 3 * * *".to_owned(),
            concurrency_policy: Some("Replace".to_owned()),
            successful_jobs_history_limit: Some(1),
            job_template: JobTemplateSpec {
                metadata: None,
                spec: once.spec.clone(),
            },
            ..CronJobSpec::default()
        }),
        status: None,
    };
    // The finished Job is deleted, so that it runs again if earlier settings are restored. As a hook, Argo CD does not
    // report it as missing.
    once.spec.get_or_insert_default().ttl_seconds_after_finished = Some(30);
    once.metadata.annotations = Some(strings(&[("argocd.argoproj.io/hook", "Sync")]));
    let mut objects = vec![service_account(APP.metadata(), true)];
    objects.extend(roles(values, secrets));
    objects.extend([value(&once), value(&daily)]);
    objects
}

fn pod(values: &Values) -> PodSpec {
    let mut arguments = vec!["secrets", "make", "/etc/quorate"];
    if values.platform.as_ref().is_some_and(|it| !it.has_own_s3_accounts()) {
        arguments.push("--shared-s3-account");
    }
    // The Job's name is a digest of its pod, so changed settings create a new Job.
    let settings = format!("sha256-{}", digest(&value(values).to_string()));
    let container = Container {
        args: Some(words(&arguments)),
        env: Some(vec![env("ANSWERS", &settings)]),
        volume_mounts: Some(vec![read_only("answers", "/etc/quorate"), mount("tmp", "/tmp")]),
        ..task_container("secrets", &values.image)
    };
    let volumes = vec![
        config_map_volume("answers", VALUES_CONFIG_MAP),
        scratch_dir("tmp", Some("Memory"), None),
    ];
    PodSpec {
        service_account_name: Some(NAME.to_owned()),
        automount_service_account_token: None,
        ..builders::pod(NONROOT, vec![container], volumes)
    }
}

/// A Role and its binding in each namespace that has some of the Secrets.
fn roles(values: &Values, secrets: &[Generated]) -> Vec<Value> {
    let mut namespaces: BTreeMap<Option<&str>, Vec<&str>> = BTreeMap::new();
    for secret in secrets {
        let names = namespaces.entry(secret.namespace.as_deref()).or_default();
        names.push(&secret.name);
    }
    namespaces.entry(None).or_default().push(ROOT);
    let mut objects = Vec::new();
    for (namespace, names) in namespaces {
        let mut own = rule("", &["secrets"], &["get", "update"]);
        own.resource_names = Some(words(&names));
        // Kubernetes cannot limit `create` by name.
        let rules = vec![own, rule("", &["secrets"], &["create"])];
        let app = namespace.map_or(APP, |namespace| App::new(namespace, NAME));
        objects.extend(role(app.metadata(), (&values.namespace, NAME), rules));
    }
    objects
}
