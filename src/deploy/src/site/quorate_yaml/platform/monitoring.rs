//! The keys `platform.monitoring` and `platform.tracing`.

use std::net::{Ipv4Addr, Ipv6Addr};

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::placement::Placement;
use crate::site::quorate_yaml::validation::{check_name, check_pod, is_domain, is_label, require};

/// The name of Jaeger's Deployment and Service.
pub(crate) const JAEGER: &str = "quorate-jaeger";
/// Jaeger's port for OTLP over HTTP.
pub(crate) const OTLP_PORT: u16 = 4318;

/// Prometheus, Alertmanager and Grafana.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MonitoringSettings {
    /// Pods of Prometheus and of Alertmanager. With one, the loss of its node raises no alert.
    pub replicas: u16,
    /// How long Prometheus keeps samples.
    pub retention_days: u16,
    /// The volume of each Prometheus pod, in GiB.
    pub disk_gib: u16,
    /// Its storage class; the default class unless set.
    pub storage_class: Option<String>,
    /// Existing namespaces whose routers are scraped, besides the tier's and the platform's.
    pub namespaces: Vec<String>,
    /// A Secret in the tier's namespace with the key `alertmanager.yaml`. No notifications are sent unless set.
    pub alertmanager_secret: Option<String>,
    /// Prometheus's pods.
    pub prometheus: ComponentSettings,
    /// Alertmanager's pods.
    pub alertmanager: ComponentSettings,
    /// Grafana's pod.
    pub grafana: ComponentSettings,
}

/// Traces of failovers, jobs and rollouts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TracingSettings {
    /// The `http://` URL of an existing OTLP/HTTP receiver. Jaeger is installed unless set.
    pub endpoint: Option<String>,
    /// Jaeger's pod.
    pub jaeger: ComponentSettings,
}

/// The pods of one monitoring component.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ComponentSettings {
    /// Replaces the pinned upstream image.
    pub image: Option<String>,
    /// Node selector, tolerations and resources.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub pod: Placement,
}

impl Default for MonitoringSettings {
    fn default() -> Self {
        Self {
            replicas: 2,
            retention_days: 15,
            disk_gib: 10,
            storage_class: None,
            namespaces: Vec::new(),
            alertmanager_secret: None,
            prometheus: ComponentSettings::default(),
            alertmanager: ComponentSettings::default(),
            grafana: ComponentSettings::default(),
        }
    }
}

impl MonitoringSettings {
    pub(crate) fn check(&self) -> Result<(), Problem> {
        // The anomaly baselines need 25 hours of samples.
        for (key, value, min) in [
            ("replicas", self.replicas, 1),
            ("retention_days", self.retention_days, 2),
            ("disk_gib", self.disk_gib, 1),
        ] {
            require(
                value >= min,
                &format!("monitoring.{key} is {value}"),
                &format!("use {min} or more"),
            )?;
        }
        for namespace in &self.namespaces {
            require(
                is_label(namespace),
                &format!("monitoring.namespaces has {namespace:?}"),
                "use up to 63 of a-z, 0-9 and inner hyphens",
            )?;
        }
        check_name("monitoring.storage_class", self.storage_class.as_deref())?;
        check_name("monitoring.alertmanager_secret", self.alertmanager_secret.as_deref())?;
        check_pod("monitoring.prometheus", &self.prometheus.pod)?;
        check_pod("monitoring.alertmanager", &self.alertmanager.pod)?;
        check_pod("monitoring.grafana", &self.grafana.pod)
    }

    /// The images to load on the nodes.
    #[must_use]
    pub(crate) fn images(&self) -> Vec<&str> {
        vec![self.prometheus_image(), self.alertmanager_image(), self.grafana_image()]
    }

    pub(crate) fn prometheus_image(&self) -> &str {
        self.prometheus
            .image
            .as_deref()
            .unwrap_or("quay.io/prometheus/prometheus:v3.5.0")
    }

    pub(crate) fn alertmanager_image(&self) -> &str {
        self.alertmanager
            .image
            .as_deref()
            .unwrap_or("quay.io/prometheus/alertmanager:v0.28.1")
    }

    pub(crate) fn grafana_image(&self) -> &str {
        self.grafana
            .image
            .as_deref()
            .unwrap_or("docker.io/grafana/grafana:12.1.1")
    }
}

impl TracingSettings {
    pub(crate) fn check(&self) -> Result<(), Problem> {
        // A supervisor does not start with an invalid URL, and its image has no CA certificates for HTTPS.
        require(
            self.endpoint.as_deref().is_none_or(is_http_url),
            "tracing.endpoint is not a plain HTTP URL",
            "write http://HOST:PORT in lower case and without credentials, such as http://collector.monitoring:4318",
        )?;
        check_pod("tracing.jaeger", &self.jaeger.pod)
    }

    /// The images to load on the nodes.
    #[must_use]
    pub(crate) fn images(&self) -> Vec<&str> {
        Vec::from_iter(self.endpoint.is_none().then(|| self.jaeger_image()))
    }

    /// The URL that traces are sent to. `namespace` is the tier's.
    #[must_use]
    pub(crate) fn endpoint(&self, namespace: &str) -> String {
        self.endpoint
            .clone()
            .unwrap_or_else(|| format!("http://{JAEGER}.{namespace}.svc:{OTLP_PORT}"))
    }

    pub(crate) fn jaeger_image(&self) -> &str {
        self.jaeger
            .image
            .as_deref()
            .unwrap_or("docker.io/jaegertracing/jaeger:2.10.0")
    }
}

fn is_http_url(text: &str) -> bool {
    let authority = text
        .strip_prefix("http://")
        .and_then(|rest| rest.split('/').next())
        .unwrap_or_default();
    let (host, port) = authority.rsplit_once(':').unwrap_or((authority, "80"));
    let is_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None if host.rsplit('.').next().is_some_and(|last| last.parse::<u64>().is_ok()) => {
            host.parse::<Ipv4Addr>().is_ok()
        }
        None => is_domain(host),
    };
    is_host && port.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use crate::site::quorate_yaml::platform::Platform;

    #[test]
    fn invalid_settings_are_named() {
        for (text, key) in [
            ("monitoring: {replicas: 0}", "monitoring.replicas"),
            ("monitoring: {disk_gib: 0}", "monitoring.disk_gib"),
            ("monitoring: {namespaces: ['a]']}", "monitoring.namespaces"),
            ("tracing: {endpoint: 'jaeger:4318'}", "tracing.endpoint"),
            ("tracing: {endpoint: 'http://jaeger:99999'}", "tracing.endpoint"),
            ("tracing: {endpoint: 'http://user:secret@jaeger'}", "tracing.endpoint"),
        ] {
            let platform: Platform = serde_saphyr::from_str(text).unwrap();
            assert!(platform.check().unwrap_err().what.contains(key), "{text}");
        }
    }
}
