//! Prometheus, Alertmanager, Grafana and Jaeger. They run in the tier's namespace, which has the supervisors' CA certificate.

mod prometheus;
mod server;

use k8s_openapi::api::core::v1::EnvVar;
use serde_json::Value;

pub(crate) use self::prometheus::NAME as PROMETHEUS;
use self::server::{DATA_DIR, File, Server};
use super::builders::{App, env, field_env, secret_volume};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::pods::CONFIG;
use crate::site::quorate_yaml::platform::{JAEGER, MonitoringSettings, OTLP_PORT, Platform, TracingSettings};

const ALERTMANAGER: &str = "quorate-alertmanager";
const GOSSIP_PORT: u16 = 9094;

const GRAFANA_FILES: &[File<'static>] = &[
    ("grafana.ini", include_str!("monitoring/config/grafana.ini")),
    (
        "datasources/datasources.yaml",
        include_str!("monitoring/config/grafana-datasources.yaml"),
    ),
    (
        "dashboards/dashboards.yaml",
        include_str!("monitoring/config/grafana-dashboards.yaml"),
    ),
    (
        "json/quorate.json",
        include_str!("../../../../manifests/monitoring/quorate.dashboard.json"),
    ),
    (
        "json/platform.json",
        include_str!("../../../../manifests/monitoring/platform.dashboard.json"),
    ),
];

/// The objects of `platform.monitoring` and `platform.tracing`. `namespace` is the tier's.
#[must_use]
pub(crate) fn objects(platform: &Platform, namespace: &str) -> Vec<Value> {
    let mut objects = Vec::new();
    if let Some(settings) = &platform.monitoring {
        objects.extend(prometheus::objects(settings, namespace, &platform.namespace));
        objects.extend(alertmanager(settings, namespace));
        objects.extend(grafana(settings, namespace));
    }
    if let Some(settings) = platform.tracing.as_ref().filter(|it| it.endpoint.is_none()) {
        objects.extend(jaeger(settings, namespace));
    }
    objects
}

/// The variables with which the process `name` sends its traces, if the site collects any.
pub(super) fn tracing_env(values: &Values, name: &str) -> Vec<EnvVar> {
    let Some(tracing) = values.platform.as_ref().and_then(|it| it.tracing.as_ref()) else {
        return Vec::new();
    };
    vec![
        env("QUORATE_OTLP_ENDPOINT", &tracing.endpoint(&values.namespace)),
        env("OTEL_SERVICE_NAME", &format!("quorate-{name}")),
    ]
}

fn alertmanager(settings: &MonitoringSettings, namespace: &str) -> Vec<Value> {
    let peers = format!("{ALERTMANAGER}-peers");
    let secret = settings.alertmanager_secret.as_ref();
    let config_dir = secret.map_or(CONFIG, |_| "/etc/quorate/secret");
    let server = Server {
        app: App::new(namespace, ALERTMANAGER),
        image: settings.alertmanager_image(),
        placement: settings.alertmanager.pod.clone(),
        args: vec![
            format!("--config.file={config_dir}/alertmanager.yaml"),
            format!("--storage.path={DATA_DIR}"),
            format!("--cluster.listen-address=[$(POD_IP)]:{GOSSIP_PORT}"),
            format!("--cluster.peer={peers}:{GOSSIP_PORT}"),
            // A replaced pod never returns at its old address.
            "--cluster.reconnect-timeout=5m".to_owned(),
        ],
        env: vec![field_env("POD_IP", "status.podIP")],
        ports: &[("http", 9093)],
        ready_path: "/-/ready",
        memory_mib: 64,
        files: &[("alertmanager.yaml", include_str!("monitoring/config/alertmanager.yaml"))],
        secret: secret.map(|name| (secret_volume("secret", name, None, None), config_dir)),
    };
    let headless = server.app.headless_service(&peers, &[("gossip", GOSSIP_PORT)]);
    let mut objects = server.deployment(settings.replicas);
    objects.extend([headless, server.app.disruption_budget()]);
    objects
}

fn grafana(settings: &MonitoringSettings, namespace: &str) -> Vec<Value> {
    let server = Server {
        app: App::new(namespace, "quorate-grafana"),
        image: settings.grafana_image(),
        placement: settings.grafana.pod.clone(),
        env: vec![
            env("GF_PATHS_CONFIG", &format!("{CONFIG}/grafana.ini")),
            env("GF_PATHS_PROVISIONING", CONFIG),
            env("GF_PATHS_DATA", DATA_DIR),
            env("GF_PATHS_PLUGINS", &format!("{DATA_DIR}/plugins")),
            env("TMPDIR", DATA_DIR),
        ],
        ports: &[("http", 3000)],
        ready_path: "/api/health",
        memory_mib: 192,
        files: GRAFANA_FILES,
        ..Server::default()
    };
    server.deployment(1)
}

fn jaeger(settings: &TracingSettings, namespace: &str) -> Vec<Value> {
    let server = Server {
        app: App::new(namespace, JAEGER),
        image: settings.jaeger_image(),
        placement: settings.jaeger.pod.clone(),
        args: vec![format!("--config={CONFIG}/jaeger.yaml")],
        ports: &[("http", 16686), ("otlp", OTLP_PORT)],
        ready_path: "/",
        memory_mib: 128,
        files: &[("jaeger.yaml", include_str!("monitoring/config/jaeger.yaml"))],
        ..Server::default()
    };
    server.deployment(1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn platform(text: &str) -> Platform {
        serde_saphyr::from_str(text).unwrap()
    }

    fn of_kind(text: &str, kind: &str) -> Vec<Value> {
        objects(&platform(text), "tier")
            .into_iter()
            .filter(|it| it["kind"] == kind)
            .collect()
    }

    #[test]
    fn a_further_namespace_gets_a_role_and_restarts_prometheus() {
        let more = "monitoring: {namespaces: ['123', tier]}";
        let roles = of_kind(more, "Role");
        let namespaces = json!(["123", "ai-platform", "tier"]);
        assert_eq!(
            Value::from_iter(roles.iter().map(|it| it["metadata"]["namespace"].clone())),
            namespaces
        );
        let config: Value = serde_saphyr::from_str(
            of_kind(more, "ConfigMap")[0]["data"]["prometheus.yaml"]
                .as_str()
                .unwrap(),
        )
        .unwrap();
        assert_eq!(
            config["scrape_configs"][2]["kubernetes_sd_configs"][0]["namespaces"]["names"],
            namespaces
        );
        assert_ne!(of_kind(more, "StatefulSet"), of_kind("monitoring: {}", "StatefulSet"));
    }

    #[test]
    fn prometheus_mounts_only_the_ca_certificate() {
        let sets = of_kind("monitoring: {}", "StatefulSet");
        let volumes = sets[0]["spec"]["template"]["spec"]["volumes"].as_array().unwrap();
        let items: Vec<_> = volumes
            .iter()
            .filter_map(|it| it.get("secret"))
            .map(|it| &it["items"])
            .collect();
        assert_eq!(items, [&json!([{"key": "ca.crt", "path": "ca.crt"}])]);
    }

    #[test]
    fn an_external_collector_replaces_jaeger() {
        assert_eq!(of_kind("tracing: {}", "Deployment").len(), 1);
        let external = platform("tracing: {endpoint: 'http://collector:4318'}");
        assert!(external.check().is_ok() && objects(&external, "tier").is_empty());
        assert!(external.tracing.unwrap().images().is_empty());
    }
}
