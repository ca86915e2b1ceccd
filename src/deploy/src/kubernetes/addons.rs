//! Optional cluster-wide components. Other applications use them too, so they outlive the platform.

mod coredns;
pub(crate) mod directory;
mod existing;
mod fluent_bit;
mod metallb;
mod metrics_server;
mod nfs;
mod nvidia;
mod objects;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::coredns::{COREDNS, CoreDns};
pub(crate) use self::existing::Existing;
pub(crate) use self::fluent_bit::FluentBit;
pub(crate) use self::metallb::MetalLb;
pub(crate) use self::metrics_server::MetricsServer;
pub(crate) use self::nfs::Nfs;
pub(crate) use self::nvidia::DEVICE_PLUGIN;
pub(crate) use self::nvidia::Nvidia;
use crate::site::quorate_yaml::invalid::Invalid;

/// The namespace of the add-ons' pods. Some need host paths, which the platform's namespaces forbid.
pub(crate) const NAMESPACE: &str = "kube-system";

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
    pub(crate) fn check(&self) -> Result<(), Invalid> {
        for image in self.images() {
            let valid = !image.is_empty() && image.chars().all(|it| it.is_ascii_graphic());
            require(valid, format!("*.image is {image:?}"), "write REPOSITORY:TAG")?;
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

    /// The objects of all add-ons except CoreDNS, which is a patch. `backup_claim` is in `tier_namespace`.
    pub(crate) fn objects(&self, tier_namespace: &str, backup_claim: Option<&str>) -> Vec<Value> {
        let mut objects = Vec::from_iter(self.nvidia.iter().flat_map(Nvidia::objects));
        objects.extend(self.metallb.iter().flat_map(MetalLb::objects));
        if let (Some(nfs), Some(claim)) = (&self.nfs, backup_claim) {
            objects.extend(nfs.objects(tier_namespace, claim));
        }
        objects.extend(self.metrics_server.iter().flat_map(MetricsServer::objects));
        objects.extend(self.fluent_bit.iter().flat_map(FluentBit::objects));
        objects
    }
}

fn require(valid: bool, problem: impl std::fmt::Display, remedy: &str) -> Result<(), Invalid> {
    if valid {
        Ok(())
    } else {
        Err(Invalid::new(format!("platform.addons.{problem}"), remedy))
    }
}

fn is_dns_name(text: &str) -> bool {
    text.split('.').all(|label| {
        let letters = label.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        letters && (1..=63).contains(&label.len()) && label.trim_matches('-') == label
    })
}
