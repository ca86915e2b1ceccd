//! What the pods of all components have in common.

use std::path::Path;

use quorate_api::tls::TlsFiles;

use super::files::CA;
use crate::site::quorate_yaml::Values;

/// Where a pod finds its secrets.
pub(crate) const SECRETS: &str = "/etc/quorate/secrets";
/// Where it finds its ConfigMap.
pub(crate) const CONFIG: &str = "/etc/quorate/config";
/// The disk of a supervisor or a MariaDB node, and the backup worker's scratch space.
pub(crate) const DATA: &str = "/var/lib/quorate";
/// Port of health and metrics.
pub(crate) const METRICS: u16 = 9104;

/// The DNS name of a pod.
pub(crate) fn pod_host(values: &Values, pod: &str, service: &str) -> String {
    format!("{pod}.{service}.{}.svc.{}", values.namespace, values.cluster_domain)
}

/// The files of the certificate `name` in a mounted Secret.
pub(crate) fn tls(dir: &str, name: &str) -> TlsFiles {
    let file = |name: &str| Path::new(dir).join(name);
    TlsFiles::new(file(CA), file(&format!("{name}.crt")), file(&format!("{name}.key")))
}
