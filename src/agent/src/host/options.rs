//! The settings that Redis and SeaweedFS agents share.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_api::tls::{Role, Tls, TlsFiles};
use quorate_api::{HostName, ProcessInfo};

use super::error::ServeError;

/// How an agent is monitored and supervised. The default is a standalone agent.
#[derive(Debug, Clone, Default)]
pub struct NodeOptions {
    /// The supervisors, if there are any.
    pub link: Option<LinkOptions>,
    /// Where `/healthz`, `/readyz` and `/metrics` are served.
    pub metrics_listen: Option<SocketAddr>,
}

/// The link to the supervisors.
#[derive(Debug, Clone)]
pub struct LinkOptions {
    /// `host:port` of their link listeners.
    pub supervisors: Vec<String>,
    /// The deployment's id in certificates.
    pub tier: String,
    /// The cluster's key in the supervisors' configuration.
    pub cluster: String,
    /// The agent's certificate.
    pub tls: TlsFiles,
    /// The node's name; by default the one in the certificate.
    pub node: Option<String>,
    /// Where the last order is stored; by default in the server's data directory.
    pub state_dir: Option<PathBuf>,
    /// The agent's build and host.
    pub process: ProcessInfo,
}

impl LinkOptions {
    /// Loads and checks the certificate. Also returns the node's name.
    pub(super) fn identity(&self, role: Role) -> Result<(Arc<Tls>, String), ServeError> {
        let tls = Tls::load(&self.tls).map_err(ServeError::Tls)?;
        let own = tls.own().map_err(ServeError::Tls)?;
        let node = self.node.as_ref().unwrap_or(&own.holder.name);
        // SeaweedFS servers may share a certificate.
        let has_name = role == Role::Seaweedfs || own.holder.name == *node;
        if own.holder.role != role || !has_name || !own.is_for(&self.tier) {
            return Err(ServeError::WrongCertificate {
                found: format!("{} of `{}`", own.holder, own.clusters.join("`, `")),
                wanted: format!("{} of `{}`", role.dns_name(node), self.tier),
            });
        }
        Ok((tls, node.clone()))
    }

    /// The host for reports. The default is the kernel's host name, which in a container is not the machine's.
    pub(super) fn host(&self) -> String {
        let own = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        self.process.host.as_ref().map_or_else(own, HostName::to_string)
    }
}
