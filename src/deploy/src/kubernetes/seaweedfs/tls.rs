//! The certificate that all servers of a cluster share.

use quorate_api::tls::Role;
use quorate_seaweedfs::Tls;
use quorate_supervisor::config::SeaweedfsTls;

use super::kind::Kind;
use crate::site::quorate_yaml::layout::pods::{self, pod_host};
use crate::site::quorate_yaml::layout::supervisors;
use crate::site::quorate_yaml::{Seaweedfs, Values};
use crate::site::roles::seaweedfs_tls;

/// The file that turns on mutual TLS.
pub(crate) const SECURITY: &str = "security.toml";
/// Where the servers mount [`secret`]. SeaweedFS searches it as well as /etc/seaweedfs, which only filers mount.
pub(super) const DIR: &str = "/usr/local/etc/seaweedfs";

/// The Secret with the certificate.
pub(crate) fn secret(config: &Seaweedfs) -> String {
    format!("quorate-{}-tls", config.name)
}

/// The certificate's name. The agents need it for their link, even if the servers run without TLS.
pub(crate) fn certificate(config: &Seaweedfs) -> String {
    format!("{}-servers", config.name)
}

/// The hosts of all volume servers, which the certificate covers.
pub(crate) fn volume_hosts(values: &Values, config: &Seaweedfs) -> String {
    pod_host(values, "*", &Kind::Volume.set(config))
}

pub(super) fn files(dir: &str, name: &str) -> SeaweedfsTls {
    seaweedfs_tls(&pods::tls(dir, name))
}

pub(super) fn of_servers(config: &Seaweedfs) -> Tls {
    files(DIR, &certificate(config)).into()
}

/// The content of [`SECURITY`].
pub(super) fn security(config: &Seaweedfs) -> String {
    let mut callers = Vec::from_iter(supervisors::names().map(|name| Role::Supervisor.dns_name(&name)));
    callers.push(Role::Seaweedfs.dns_name(&certificate(config)));
    quorate_seaweedfs::security_toml_text(&of_servers(config), &callers, config.encrypt_content)
}
