//! The model registry's Deployment and Services.

pub(super) mod bootstrap;

use serde_json::{Value, json};

use self::bootstrap::DATABASE;
use super::builders::{App, append, env, place, service_account, sidecar_hooks, value};
use super::routers::sidecar;
use super::workloads::{self, S3_KEY, S3_KEY_ID, secret_file};
use crate::site::quorate_yaml::layout::files::OTHER_SUFFIX;
pub(crate) use crate::site::quorate_yaml::layout::platform::REGISTRY as NAME;
use crate::site::quorate_yaml::layout::platform::{
    DATABASE_PASSWORD, OPERATOR_TOKEN, SYNCER_TOKEN, originals, secret_path,
};
use crate::site::quorate_yaml::layout::supervisors;
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::{Values, implied};

const HEADLESS: &str = "model-registry-pods";
const PORT: u16 = 7020;

pub(super) fn objects(values: &Values, platform: &Platform) -> Vec<Value> {
    let (app, settings) = (App::new(&platform.namespace, NAME), &platform.registry);
    let mut container = workloads::model_container(values, "registry", "serve", PORT);
    // For `quorate model` under `kubectl exec`.
    let client = [
        env("QUORATE_REGISTRY", &format!("http://127.0.0.1:{PORT}")),
        env("QUORATE_TOKEN_FILE", &secret_file(OPERATOR_TOKEN)),
    ];
    append(&mut container.env, client);
    container.lifecycle = Some(sidecar_hooks(None, "await-service"));
    let pod = workloads::pod(app, NAME, vec![container], workloads::config_volumes(NAME, NAME));
    let pod = place(pod, &settings.pod);
    let mut spec = workloads::deployment(app, NAME, settings.replicas, settings.replicas == 1, pod);
    sidecar::add_to_template(&mut spec.template, values, implied::router_group(values, platform));
    let [balanced, mut headless] = [NAME, HEADLESS].map(|name| app.service(name, &[("http", PORT)]));
    headless.spec.get_or_insert_default().cluster_ip = Some("None".to_owned());
    vec![
        service_account(app.metadata(), false),
        value(&balanced),
        value(&headless),
        app.disruption_budget(),
        workloads::config_map(app, &config(values, platform), &mut spec.template),
        app.deployment(spec),
    ]
}

/// The files of its Secret.
pub(super) fn secret_files(values: &Values, platform: &Platform) -> Vec<String> {
    let mut files = originals(values);
    files.extend([OPERATOR_TOKEN, SYNCER_TOKEN].map(|token| secret_path(token) + OTHER_SUFFIX));
    files.extend(workloads::s3_key_entries(values, platform, NAME));
    files
}

/// The headless Service lets a client try every pod while the cluster IP still leads to a lost node.
pub(super) fn urls(values: &Values, platform: &Platform) -> [String; 2] {
    let (namespace, domain) = (&platform.namespace, &values.cluster_domain);
    [NAME, HEADLESS].map(|name| format!("http://{name}.{namespace}.svc.{domain}:{PORT}"))
}

fn config(values: &Values, platform: &Platform) -> Value {
    let token = |role: &str, key: &str| json!({"name": role, "role": role, "token_file": secret_file(key)});
    let tokens = |suffix| {
        [("operator", OPERATOR_TOKEN), ("syncer", SYNCER_TOKEN)]
            .map(|(role, key)| token(role, &format!("{key}{suffix}")))
    };
    json!({
        "listen": format!("0.0.0.0:{PORT}"),
        "mariadb": {"database": DATABASE, "user": DATABASE, "password_file": secret_file(DATABASE_PASSWORD)},
        "s3": {
            "endpoint": format!("http://127.0.0.1:{}", workloads::s3_port(values, platform)), "bucket": platform.registry.bucket,
            "access_key": platform.s3_account(NAME), "access_key_file": secret_file(S3_KEY_ID),
            "secret_key_file": secret_file(S3_KEY),
        },
        "status_url": supervisors::apis(values).first(),
        "tokens": Vec::from_iter(["", OTHER_SUFFIX].into_iter().flat_map(tokens)),
    })
}
