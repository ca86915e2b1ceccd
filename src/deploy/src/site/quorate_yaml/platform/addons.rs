//! The key `platform.addons`: optional cluster-wide components.

mod coredns;
mod fluent_bit;
mod metallb;
mod metrics_server;
mod nfs;
mod nvidia;

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::coredns::CoreDns;
pub(crate) use self::fluent_bit::FluentBit;
pub(crate) use self::metallb::MetalLb;
pub(crate) use self::metrics_server::MetricsServer;
pub(crate) use self::nfs::Nfs;
pub(crate) use self::nvidia::Nvidia;
use crate::site::quorate_yaml::validation::require;

/// Each add-on is off unless set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Addons {
    /// NVIDIA's device plugin and the RuntimeClass `nvidia`.
    pub nvidia: Option<Nvidia>,
    /// An address pool for an installed MetalLB.
    pub metallb: Option<MetalLb>,
    /// An NFS volume for the claim `backup.claim`.
    pub nfs: Option<Nfs>,
    /// The resource metrics API, for `kubectl top`.
    pub metrics_server: Option<MetricsServer>,
    /// Log collection on every node.
    pub fluent_bit: Option<FluentBit>,
    /// An offline configuration for kubeadm's CoreDNS, spread over the workers.
    pub coredns: Option<CoreDns>,
}

impl Addons {
    /// Returns the first invalid setting.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        for image in self.images() {
            let valid = !image.is_empty() && image.chars().all(|it| it.is_ascii_graphic());
            require(valid, &format!("addons.*.image is {image:?}"), "write REPOSITORY:TAG")?;
        }
        self.nvidia.iter().try_for_each(Nvidia::check)?;
        self.metallb.iter().try_for_each(MetalLb::check)?;
        self.nfs.iter().try_for_each(Nfs::check)?;
        self.metrics_server.iter().try_for_each(MetricsServer::check)?;
        self.fluent_bit.iter().try_for_each(FluentBit::check)?;
        self.coredns.iter().try_for_each(CoreDns::check)
    }

    /// The images that an offline site needs for them.
    pub(crate) fn images(&self) -> Vec<&str> {
        let mut images = Vec::from_iter(self.nvidia.iter().map(|it| it.image.as_str()));
        images.extend(self.metallb.iter().flat_map(|it| &it.images).map(String::as_str));
        images.extend(self.metrics_server.iter().map(|it| it.image.as_str()));
        images.extend(self.fluent_bit.iter().map(|it| it.image.as_str()));
        images.extend(self.coredns.iter().map(|it| it.image.as_str()));
        images
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_named() {
        for (yaml, expected) in [
            ("metallb: {}", "addresses is empty"),
            ("metallb: {addresses: [10.0.0.9-10.0.0.1]}", "10.0.0.9-10.0.0.1"),
            ("metallb: {addresses: [10.0.0.0/33]}", "10.0.0.0/33"),
            ("nfs: {server: 'nas:/srv', path: /}", "nfs.server"),
            ("nfs: {server: nas, path: srv}", "nfs.path"),
            ("nvidia: {image: ''}", "image"),
            ("coredns: {replicas: 1}", "replicas is 1"),
            ("coredns: {forward: {'a {': [10.0.0.2]}}", "the zone"),
            ("coredns: {forward: {corp: [dns.corp]}}", "dns.corp"),
            ("fluent_bit: {output: {host: a}}", "no `name`"),
            (r#"fluent_bit: {output: {name: "a\n[INPUT]"}}"#, "invalid entry"),
        ] {
            let problem = serde_saphyr::from_str::<Addons>(yaml)
                .unwrap()
                .check()
                .unwrap_err()
                .what;
            assert!(problem.contains(expected), "{yaml}: {problem}");
        }
    }
}
