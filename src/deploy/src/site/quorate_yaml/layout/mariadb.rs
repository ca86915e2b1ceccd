//! The pods of a MariaDB cluster.

use super::pods::pod_host;
use crate::site::quorate_yaml::{Database, Values};

/// The agent's proxy port.
pub(crate) const PROXY_PORT: u16 = 3306;

/// The names of the nodes, which are also the pod names.
pub(crate) fn names(cluster: &str, database: &Database) -> Vec<String> {
    (0..database.nodes).map(|nth| format!("{cluster}-{nth}")).collect()
}

/// `host:port` of the proxy of a node's agent.
pub(crate) fn door(values: &Values, cluster: &str, node: &str) -> String {
    format!("{}:{PROXY_PORT}", pod_host(values, node, cluster))
}

/// The name of the option file in the cluster's ConfigMap, if it has `settings`.
pub(crate) fn option_file(cluster: &str, database: &Database) -> Option<String> {
    (!database.settings.is_empty()).then(|| format!("{cluster}.cnf"))
}
