//! The model registry's Deployment and Services.

use serde_json::{Value, json};

use super::typed::{disruption_budget, env, service, value};
use super::workloads::pod;
use super::workloads::pod::{Replicas, secret_file};
use super::workloads::{DATABASE_PASSWORD, OPERATOR_TOKEN, S3_KEY, SYNCER_TOKEN, Tier, Workload};
use crate::site::quorate_yaml::platform::Platform;

/// The name of its Deployment, Service, service account and Secret.
pub(crate) const NAME: &str = crate::site::quorate_yaml::layout::platform::REGISTRY;
/// The name of its MariaDB database and account.
pub(crate) const DATABASE: &str = "model_registry";
const HEADLESS: &str = "model-registry-pods";
const CONTAINER: &str = "registry";
const PORT: u16 = 7020;

/// Its objects.
#[must_use]
pub(crate) fn workload(platform: &Platform, tier: &Tier<'_>) -> Workload {
    let (namespace, settings) = (&platform.namespace, &platform.registry);
    let mut container = pod::model_container(tier, CONTAINER, "serve", PORT);
    // For `quorate model` under `kubectl exec`.
    container.env.get_or_insert_default().extend([
        env("QUORATE_REGISTRY", &format!("http://127.0.0.1:{PORT}")),
        env("QUORATE_TOKEN_FILE", &secret_file(OPERATOR_TOKEN)),
    ]);
    container.lifecycle = Some(pod::pre_stop(&["/quorate", "sidecar", "await-service"]));
    let mut spec = pod::spec(NAME, NAME, vec![container], pod::config_volumes(NAME, NAME));
    settings.pod.apply(&mut spec, CONTAINER);
    let replicas = Replicas {
        namespace,
        name: NAME,
        labels: &[("app.kubernetes.io/component", NAME)],
        count: settings.replicas,
        surge: settings.replicas == 1,
    };
    let [balanced, mut headless] = [NAME, HEADLESS].map(|name| service(namespace, name, NAME, &[("http", PORT)]));
    headless.spec.get_or_insert_default().cluster_ip = Some("None".to_owned());
    Workload {
        deployment: replicas.deployment(spec),
        config: Some(pod::config_map(namespace, NAME, &config(platform, tier))),
        others: vec![
            pod::service_account(namespace, NAME),
            value(&balanced),
            value(&headless),
            value(&disruption_budget(namespace, NAME)),
        ],
    }
}

/// The headless Service lets a client try every pod while the cluster IP still leads to a lost node.
pub(crate) fn urls(namespace: &str, tier: &Tier<'_>) -> [String; 2] {
    [NAME, HEADLESS].map(|name| format!("http://{name}.{namespace}.svc.{}:{PORT}", tier.cluster_domain))
}

fn config(platform: &Platform, tier: &Tier<'_>) -> Value {
    let token = |role: &str, key: &str| json!({"name": role, "role": role, "token_file": secret_file(key)});
    json!({
        "listen": format!("0.0.0.0:{PORT}"),
        "mariadb": {"database": DATABASE, "user": DATABASE, "password_file": secret_file(DATABASE_PASSWORD)},
        "s3": {
            "endpoint": format!("http://127.0.0.1:{}", tier.s3_port), "bucket": platform.registry.bucket,
            "access_key": platform.s3_account(NAME), "secret_key_file": secret_file(S3_KEY),
        },
        "status_url": tier.status_url,
        "tokens": [token("operator", OPERATOR_TOKEN), token("syncer", SYNCER_TOKEN)],
    })
}
