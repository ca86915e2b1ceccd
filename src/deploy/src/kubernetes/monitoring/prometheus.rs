//! Prometheus: its configuration, its StatefulSet and its permission to discover pods.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, SecretVolumeSource, ServiceAccount, Volume,
    VolumeResourceRequirements,
};
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::server::{CONFIG_DIR, DATA, DATA_DIR, Server, item};
use crate::kubernetes::typed::{disruption_budget, metadata, mount, selector, value};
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
    let ca = Volume {
        name: "tls".to_owned(),
        secret: Some(SecretVolumeSource {
            secret_name: Some("quorate-supervisors".to_owned()),
            items: Some(vec![item("ca.crt")]),
            ..SecretVolumeSource::default()
        }),
        ..Volume::default()
    };
    let retained_mib = u64::from(settings.disk_gib) * 1024 * RETAINED_PERCENT / 100;
    let server = Server {
        namespace,
        name: NAME,
        image: settings.prometheus_image(),
        placement: settings.prometheus.pod.clone(),
        args: vec![
            format!("--config.file={CONFIG_DIR}/prometheus.yaml"),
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
        secret: Some((ca, mount("tls", "/etc/quorate/tls"))),
    };
    let mut objects = vec![value(&ServiceAccount {
        metadata: metadata(namespace, NAME),
        ..ServiceAccount::default()
    })];
    objects.extend(
        scraped
            .into_iter()
            .flat_map(|scraped| discovery_role(namespace, scraped)),
    );
    objects.extend([
        server.config_map(),
        server.service(),
        value(&disruption_budget(namespace, NAME)),
        value(&stateful_set(settings, &server)),
    ]);
    objects
}

fn stateful_set(settings: &MonitoringSettings, server: &Server<'_>) -> StatefulSet {
    let mut template = server.template();
    let pod = template.spec.get_or_insert_default();
    (pod.service_account_name, pod.automount_service_account_token) = (Some(NAME.to_owned()), Some(true));
    let claim = PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(DATA.to_owned()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: settings.storage_class.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), Quantity(format!("{}Gi", settings.disk_gib)))].into()),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    };
    StatefulSet {
        metadata: metadata(server.namespace, NAME),
        spec: Some(StatefulSetSpec {
            service_name: Some(NAME.to_owned()),
            replicas: Some(settings.replicas.into()),
            pod_management_policy: Some("Parallel".to_owned()),
            selector: selector(NAME),
            template,
            volume_claim_templates: Some(vec![claim]),
            ..StatefulSetSpec::default()
        }),
        status: None,
    }
}

/// Named after the tier's namespace, because two tiers may scrape the same namespace.
fn discovery_role(namespace: &str, scraped: &str) -> [Value; 2] {
    let name = format!("{NAME}-{namespace}");
    let metadata = ObjectMeta {
        name: Some(name.clone()),
        ..metadata(scraped, NAME)
    };
    let role = Role {
        metadata: metadata.clone(),
        rules: Some(vec![PolicyRule {
            api_groups: Some(vec![String::new()]),
            resources: Some(vec!["pods".to_owned()]),
            verbs: vec!["list".to_owned(), "watch".to_owned()],
            ..PolicyRule::default()
        }]),
    };
    let binding = RoleBinding {
        metadata,
        role_ref: RoleRef {
            api_group: "rbac.authorization.k8s.io".to_owned(),
            kind: "Role".to_owned(),
            name,
        },
        subjects: Some(vec![Subject {
            api_group: None,
            kind: "ServiceAccount".to_owned(),
            name: NAME.to_owned(),
            namespace: Some(namespace.to_owned()),
        }]),
    };
    [value(&role), value(&binding)]
}
