//! The supervisors' pods.

use super::pods::pod_host;
use crate::site::quorate_yaml::Values;

/// Name of the StatefulSet; its pods are `supervisor-0` to `supervisor-2`.
pub(crate) const SET: &str = "supervisor";
/// The headless Service that gives each supervisor its DNS name.
pub(crate) const PEERS: &str = "supervisors";
/// The Service of their REST API.
pub(crate) const API_SERVICE: &str = "quorate-api";
/// Their ConfigMap and Secret.
pub(crate) const FILES: &str = "quorate-supervisors";
/// The number of supervisors.
pub(crate) const COUNT: u16 = 3;
/// Their ports.
pub(crate) const RAFT: u16 = 7001;
pub(crate) const LINK: u16 = 7002;
pub(crate) const API: u16 = 7003;

/// Their names.
pub(crate) fn names() -> impl Iterator<Item = String> {
    (0..COUNT).map(|nth| format!("{SET}-{nth}"))
}

/// `host:port` of one of their ports.
pub(crate) fn address(values: &Values, name: &str, port: u16) -> String {
    format!("{}:{port}", pod_host(values, name, PEERS))
}

/// Base URLs of their APIs.
pub(crate) fn apis(values: &Values) -> Vec<String> {
    names()
        .map(|name| format!("https://{}", address(values, &name, API)))
        .collect()
}
