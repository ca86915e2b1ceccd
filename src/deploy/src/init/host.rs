//! One host of a tier, and the names, certificates and flags that its components share.

use quorate_api::pki::CA_CERT;
use quorate_api::tls::Role;
use serde_json::{Value, json};

use super::component::Component;
use super::secrets::Secrets;
use super::settings::Settings;

/// The supervisors' port for agents and routers.
pub(super) const LINK: u16 = 7002;
/// Redis's cluster bus and SeaweedFS's gRPC listen this far above the main port.
pub(super) const SECOND_PORT: u16 = 10_000;

/// One host of a tier.
pub(super) struct Host<'a> {
    pub(super) name: &'a str,
    pub(super) settings: &'a Settings,
    pub(super) secrets: &'a Secrets,
}

impl Host<'_> {
    pub(super) fn is_in(&self, hosts: &[String]) -> bool {
        hosts.iter().any(|host| host == self.name)
    }

    pub(super) fn address(&self) -> &str {
        self.settings.address(self.name)
    }

    /// Gives a component its certificate and returns the id in it.
    pub(super) fn certify(&self, component: &mut Component, role: Role, kind: &str) -> anyhow::Result<String> {
        let id = id(kind, self.name);
        self.secrets.certify(component, role, &id, self.address())?;
        Ok(id)
    }

    /// The options that link a Redis or SeaweedFS agent to the supervisors and to its own cluster.
    pub(super) fn agent_flags(
        &self,
        component: &mut Component,
        role: Role,
        cluster: &str,
        metrics: u16,
    ) -> Vec<String> {
        let links = self.settings.endpoints(&self.settings.supervisors, LINK).join(",");
        vec![
            format!("--supervisors={links}"),
            format!("--tier={} --cluster={cluster} --host={}", self.settings.name, self.name),
            tls_flags(component, "link-"),
            tls_flags(component, ""),
            format!(
                "--tls-name={} --metrics-listen={}",
                role.dns_suffix(),
                component.listen(self.settings.any(metrics))
            ),
        ]
    }
}

/// The name of a process in certificates and in `quorate status`.
pub(super) fn id(kind: &str, host: &str) -> String {
    format!("{kind}-{host}")
}

pub(super) fn tls_flags(component: &Component, prefix: &str) -> String {
    let [ca, cert, key] = [CA_CERT, "tls.crt", "tls.key"].map(|file| component.path(file));
    format!("--{prefix}cacert={ca} --{prefix}cert={cert} --{prefix}key={key}")
}

/// The `tls` section with which a component connects to the Redis or SeaweedFS servers.
pub(super) fn client_tls(component: &Component, servers: Role) -> Value {
    let tls = component.tls();
    json!({"ca": tls.ca, "cert": tls.cert, "key": tls.key, "name": servers.dns_suffix()})
}
