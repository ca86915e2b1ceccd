//! Connects the agent in a Redis or SeaweedFS container to the supervisors, the kubelet and Prometheus.

use k8s_openapi::api::core::v1::Container;

use super::builders::{append, env, field_env, ports};
use super::tier::with_probes;
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::layout::supervisors::{self, LINK};

/// The settings of an agent.
pub(super) struct Agent<'a> {
    pub(super) cluster: &'a str,
    /// Its name in that cluster.
    pub(super) node: &'a str,
    /// The directory with the certificates. `certificate` is the name of the agent's own.
    pub(super) secrets: &'a str,
    pub(super) certificate: &'a str,
    /// A writable directory for the supervisors' last order.
    pub(super) state: &'a str,
    /// The name and number of its port for health and metrics.
    pub(super) health: (&'a str, u16),
}

impl Agent<'_> {
    /// Adds its variables, probes and port to a container.
    pub(super) fn add_to(&self, mut container: Container, values: &Values) -> Container {
        let (secrets, certificate) = (self.secrets, self.certificate);
        let links = Vec::from_iter(supervisors::names().map(|name| supervisors::address(values, &name, LINK)));
        // Kubernetes expands only variables that are defined earlier in the list.
        container.env = Some(vec![
            field_env("POD_NAME", "metadata.name"),
            field_env("POD_IP", "status.podIP"),
            field_env("NODE_NAME", "spec.nodeName"),
            env("QUORATE_AGENT_SUPERVISORS", &links.join(",")),
            env("QUORATE_AGENT_TIER", values.router_groups().next().unwrap_or_default()),
            env("QUORATE_AGENT_CLUSTER", self.cluster),
            env("QUORATE_AGENT_NODE", self.node),
            env("QUORATE_AGENT_HOST", "$(NODE_NAME)"),
            env("QUORATE_AGENT_CACERT", &format!("{secrets}/{CA}")),
            env("QUORATE_AGENT_CERT", &format!("{secrets}/{certificate}.crt")),
            env("QUORATE_AGENT_KEY", &format!("{secrets}/{certificate}.key")),
            env("QUORATE_AGENT_STATE_DIR", self.state),
            env("QUORATE_AGENT_METRICS_LISTEN", &format!("0.0.0.0:{}", self.health.1)),
        ]);
        append(&mut container.ports, ports(&[self.health]));
        with_probes(container, self.health.0, "HTTP", Some((2, 3)))
    }
}
