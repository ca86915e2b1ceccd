//! One host of a tier, and the names, certificates and flags that its components share.

use std::net::SocketAddr;

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use quorate_api::tls::Role;

use super::component::Component;
use super::secrets::Secrets;
use crate::site::hosts_yaml::Settings;
use crate::site::hosts_yaml::resolve::id;
use crate::site::{Member, Router, Site};

/// One host of a tier.
pub(super) struct Host<'a> {
    pub(super) name: &'a str,
    pub(super) site: &'a Site,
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

    pub(super) fn runs(&self, member: &Member) -> bool {
        member.host.as_deref() == Some(self.name)
    }

    /// Where its components reach the MariaDB primary.
    pub(super) fn tunnel(&self) -> anyhow::Result<SocketAddr> {
        let router = self.site.routers.iter().find(|it| self.runs(&it.member));
        router
            .and_then(Router::tunnel)
            .with_context(|| format!("host {} has no router for MariaDB", self.name))
    }

    /// Gives a member's component its certificate and its secrets.
    pub(super) fn component(&self, mut component: Component, role: Role, member: &Member) -> anyhow::Result<Component> {
        self.secrets.certify(&mut component, role, &member.id, self.address())?;
        for (secret, path) in &member.secrets {
            component
                .files
                .insert(path.display().to_string(), self.secrets.content(secret)?.into());
        }
        if matches!(role, Role::Supervisor | Role::Router) {
            component.file(quorate_api::rotation::FILE, self.secrets.values.rotations_file()?);
        }
        Ok(component)
    }

    /// Gives the component of a Redis or SeaweedFS server its certificate.
    pub(super) fn certify(&self, component: &mut Component, role: Role, kind: &str) -> anyhow::Result<()> {
        self.secrets
            .certify(component, role, &id(kind, self.name), self.address())
    }

    /// The options that link a Redis or SeaweedFS agent to the supervisors and to its own cluster.
    pub(super) fn agent_flags(
        &self,
        component: &mut Component,
        role: Role,
        cluster: &str,
        metrics: u16,
    ) -> Vec<String> {
        let links = self.site.links().join(",");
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

pub(super) fn tls_flags(component: &Component, prefix: &str) -> String {
    let [ca, cert, key] = [CA_CERT, "tls.crt", "tls.key"].map(|file| component.path(file));
    format!("--{prefix}cacert={ca} --{prefix}cert={cert} --{prefix}key={key}")
}
