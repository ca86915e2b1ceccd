//! The `kubernetes` section: services that supervisors in pods provide to other pods.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// For supervisors that run in pods. Failover needs none of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KubernetesConfig {
    /// Keep the label `quorate.io/role` (`primary` or `replica`) on the pods of database nodes, which must be named as their nodes and
    /// run in the supervisors' namespace, with the label `app.kubernetes.io/part-of: quorate`.
    #[serde(default = "yes")]
    pub role_labels: bool,
    /// Publish decisions as events on these pods and their StatefulSet.
    #[serde(default = "yes")]
    pub events: bool,
    /// Take a router that is silent for five seconds out of the Services `NAME-rw` and `NAME-ro`.
    #[serde(default = "yes")]
    pub endpoints: bool,
    /// Sign certificates for routers in pods; none are signed unless set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routers: Option<RouterCertificatesConfig>,
}

/// Which pods get a router's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RouterCertificatesConfig {
    /// PEM file of the routers' CA (`routers-ca.crt`). Every component's `tls.ca` must contain it too.
    pub cert: PathBuf,
    /// PEM of its key.
    pub key: PathBuf,
    /// Service accounts whose pods may have one: `NAMESPACE/NAME`, or `NAMESPACE/*` for all of a namespace.
    pub service_accounts: Vec<String>,
    /// The audience that a pod's token must have.
    #[serde(default = "audience")]
    pub audience: String,
    /// The lifetime of a certificate in days. Routers renew theirs after two thirds of it.
    #[serde(default = "days")]
    #[schemars(range(min = 1, max = 365))]
    pub days: u32,
}

const fn yes() -> bool {
    true
}

fn audience() -> String {
    "quorate".to_owned()
}

const fn days() -> u32 {
    7
}

impl RouterCertificatesConfig {
    /// Whether pods of this service account may have a certificate.
    pub(crate) fn admits(&self, namespace: &str, account: &str) -> bool {
        self.service_accounts.iter().any(|allowed| {
            let (in_namespace, name) = allowed.split_once('/').unwrap_or((allowed, ""));
            in_namespace == namespace && (name == "*" || name == account)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_accounts_are_allowed_by_name_or_by_namespace() {
        let config: RouterCertificatesConfig = serde_json::from_value(serde_json::json!({
            "cert": "c", "key": "k", "service_accounts": ["apps/*", "triton/server"],
        }))
        .unwrap();
        assert!(config.admits("apps", "web") && config.admits("triton", "server"));
        assert!(!config.admits("triton", "other") && !config.admits("app", "web"));
    }
}
