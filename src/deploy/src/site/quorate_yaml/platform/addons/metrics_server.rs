//! The key `platform.addons.metrics_server`.

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::placement::Placement;
use crate::site::quorate_yaml::validation::require;

/// The metrics-server Deployment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MetricsServer {
    /// The server's image.
    pub image: String,
    /// Verify the kubelets' certificates. kubeadm's are self-signed unless `serverTLSBootstrap` is set.
    pub verify_kubelets: bool,
    /// Node selector, tolerations and resources.
    pub pod: Placement,
}

impl Default for MetricsServer {
    fn default() -> Self {
        Self {
            image: "registry.k8s.io/metrics-server/metrics-server:v0.7.2".to_owned(),
            verify_kubelets: false,
            pod: Placement::default(),
        }
    }
}

impl MetricsServer {
    pub(super) fn check(&self) -> Result<(), Problem> {
        self.pod
            .check()
            .or_else(|error| require(false, &format!("addons.metrics_server.pod.{error}"), ""))
    }
}
