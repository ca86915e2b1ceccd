//! Connects the agent in a Redis or SeaweedFS container to the supervisors, the kubelet and Prometheus.

use serde_json::{Value, json};

use super::mariadb::METRICS;
use super::objects::{downward_api_env, probe};
use super::supervisors;
use super::supervisors::LINK;
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::CA;

/// The settings of an agent's link to the supervisors.
pub(super) struct Link<'a> {
    pub(super) cluster: &'a str,
    /// The directory with the certificates. `certificate` is the name of the agent's own.
    pub(super) secrets: &'a str,
    pub(super) certificate: &'a str,
    /// A writable directory for the supervisors' last order.
    pub(super) state: &'a str,
}

/// Adds variables, probes and the port `metrics` to a container.
pub(super) fn connect(container: &mut Value, values: &Values, link: &Link<'_>) {
    let Link {
        cluster,
        secrets,
        certificate,
        state,
    } = *link;
    let links = Vec::from_iter(supervisors::names().map(|name| supervisors::address(values, &name, LINK)));
    let variables = [
        ("SUPERVISORS", links.join(",")),
        ("TIER", values.router_groups().next().unwrap_or_default().to_owned()),
        ("CLUSTER", cluster.to_owned()),
        ("NODE", "$(POD_NAME)".to_owned()),
        ("HOST", "$(NODE_NAME)".to_owned()),
        ("CACERT", format!("{secrets}/{CA}")),
        ("CERT", format!("{secrets}/{certificate}.crt")),
        ("KEY", format!("{secrets}/{certificate}.key")),
        ("STATE_DIR", state.to_owned()),
        ("METRICS_LISTEN", format!("0.0.0.0:{METRICS}")),
    ];
    let variables = variables.map(|(name, value)| json!({"name": format!("QUORATE_AGENT_{name}"), "value": value}));
    // Kubernetes expands only variables that are defined earlier in the list.
    container["env"] = downward_api_env().into_iter().chain(variables).collect();
    if let Some(ports) = container["ports"].as_array_mut() {
        ports.push(json!({"name": "metrics", "containerPort": METRICS}));
    }
    // Liveness covers the agent only: a server that loads its data or waits to be replaced must not be restarted.
    container["startupProbe"] = probe("/healthz", "metrics", "HTTP", (2, 150));
    container["livenessProbe"] = probe("/healthz", "metrics", "HTTP", (10, 6));
    container["readinessProbe"] = probe("/readyz", "metrics", "HTTP", (2, 3));
}
