//! Prometheus: its configuration, its StatefulSet and its permission to discover pods.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::StatefulSetSpec;
use serde_json::{Value, json};

use super::server::{DATA_DIR, Server};
use crate::kubernetes::builders::{App, data_claim, item, role, rule, secret_volume, service_account};
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::layout::pods::CONFIG;
use crate::site::quorate_yaml::layout::supervisors;
use crate::site::quorate_yaml::platform::MonitoringSettings;

/// The name of Prometheus's StatefulSet and other objects.
pub(crate) const NAME: &str = "quorate-prometheus";
const TIER_RULES: &str = include_str!("../../../../../manifests/monitoring/quorate.rules.yaml");
const PLATFORM_RULES: &str = include_str!("../../../../../manifests/monitoring/platform.rules.yaml");
/// Compaction needs the rest of the volume.
const RETAINED_PERCENT: u64 = 80;

pub(super) fn objects(settings: &MonitoringSettings, namespace: &str, platform_namespace: &str) -> Vec<Value> {
    let further = settings.namespaces.iter().map(String::as_str);
    let scraped: BTreeSet<&str> = further.chain([namespace, platform_namespace]).collect();
    let config = include_str!("config/prometheus.yaml")
        .replace("[TIER_NAMESPACE]", &json!([namespace]).to_string())
        .replace("[ALL_NAMESPACES]", &json!(scraped).to_string());
    let ca = secret_volume("tls", supervisors::FILES, None, Some(vec![item(CA, CA)]));
    let retained_mib = u64::from(settings.disk_gib) * 1024 * RETAINED_PERCENT / 100;
    let server = Server {
        app: App::new(namespace, NAME),
        image: settings.prometheus_image(),
        placement: settings.prometheus.pod.clone(),
        args: vec![
            format!("--config.file={CONFIG}/prometheus.yaml"),
            format!("--storage.tsdb.path={DATA_DIR}"),
            format!("--storage.tsdb.retention.time={}d", settings.retention_days),
            format!("--storage.tsdb.retention.size={retained_mib}MB"),
        ],
        env: Vec::new(),
        ports: &[("http", 9090)],
        ready_path: "/-/ready",
        memory_mib: 256,
        files: &[
            ("prometheus.yaml", config.as_str()),
            ("quorate.rules.yaml", TIER_RULES),
            ("platform.rules.yaml", PLATFORM_RULES),
        ],
        secret: Some((ca, "/etc/quorate/tls")),
    };
    let mut objects = vec![service_account(server.app.metadata(), true)];
    for scraped in scraped {
        // Named after the tier's namespace, because two tiers may scrape the same namespace.
        let metadata = App::new(scraped, NAME).metadata_named(&format!("{NAME}-{namespace}"));
        objects.extend(role(
            metadata,
            (namespace, NAME),
            vec![rule("", &["pods"], &["list", "watch"])],
        ));
    }
    objects.extend([
        server.config_map(),
        server.service(),
        server.app.disruption_budget(),
        stateful_set(settings, &server),
    ]);
    objects
}

fn stateful_set(settings: &MonitoringSettings, server: &Server<'_>) -> Value {
    let mut template = server.template();
    let pod = template.spec.get_or_insert_default();
    (pod.service_account_name, pod.automount_service_account_token) = (Some(NAME.to_owned()), Some(true));
    let claim = data_claim(&format!("{}Gi", settings.disk_gib), settings.storage_class.as_deref());
    server.app.stateful_set(StatefulSetSpec {
        service_name: Some(NAME.to_owned()),
        replicas: Some(settings.replicas.into()),
        pod_management_policy: Some("Parallel".to_owned()),
        template,
        volume_claim_templates: Some(vec![claim]),
        ..StatefulSetSpec::default()
    })
}
