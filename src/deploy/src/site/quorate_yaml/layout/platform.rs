//! The names of the platform's workloads, and its files with secrets.

use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::platform::Platform;

/// The name of the model registry's Deployment, Service, service account and Secret.
pub(crate) const REGISTRY: &str = "model-registry";
/// The name of Triton's container, and of the Service, Ingress, service account and Secret that all pools share.
pub(crate) const TRITON: &str = "triton";
/// The name of the inference route's DaemonSet, ConfigMap, service account and Role.
pub(crate) const ROUTE: &str = "inference-route";
/// The ports of Triton, and of the route in front of it.
pub(crate) const TRITON_PORTS: [(&str, u16); 3] = [("http", 8000), ("grpc", 8001), ("metrics", 8002)];

/// Key of the registry's operator token in its Secret.
pub(crate) const OPERATOR_TOKEN: &str = "token";
/// Key of the syncers' token in the Secrets of the registry and of Triton.
pub(crate) const SYNCER_TOKEN: &str = "syncer";
/// Key of the MariaDB password in the registry's Secret.
pub(crate) const DATABASE_PASSWORD: &str = "password";

/// The path in the folder of one of the registry's secrets.
pub(crate) fn secret_path(name: &str) -> String {
    format!("secrets/{REGISTRY}/{name}")
}

/// The randomly generated files, by their paths in the folder.
pub(crate) fn originals(values: &Values) -> Vec<String> {
    if values.platform.as_ref().is_some_and(Platform::has_registry) {
        [OPERATOR_TOKEN, SYNCER_TOKEN, DATABASE_PASSWORD]
            .map(secret_path)
            .into()
    } else {
        Vec::new()
    }
}
