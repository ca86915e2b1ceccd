//! The key `platform.addons.metallb`.

use std::net::IpAddr;

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::validation::{is_domain, require};

/// An address pool. MetalLB itself is installed from its upstream release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MetalLb {
    /// Unused addresses in the nodes' network, as ranges or CIDRs; required.
    pub addresses: Vec<String>,
    /// MetalLB's namespace.
    pub namespace: String,
    /// The release's images, for the offline image list.
    pub images: Vec<String>,
}

impl Default for MetalLb {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            namespace: "metallb-system".to_owned(),
            images: ["controller", "speaker"]
                .map(|it| format!("quay.io/metallb/{it}:v0.14.9"))
                .into(),
        }
    }
}

impl MetalLb {
    pub(super) fn check(&self) -> Result<(), Problem> {
        let remedy = "list ranges such as 10.0.0.240-10.0.0.250 or 10.0.0.240/32";
        require(!self.addresses.is_empty(), "addons.metallb.addresses is empty", remedy)?;
        for range in &self.addresses {
            require(
                bounds(range).is_some(),
                &format!("addons.metallb.addresses has {range:?}"),
                remedy,
            )?;
        }
        require(
            is_domain(&self.namespace),
            &format!("addons.metallb.namespace is {:?}", self.namespace),
            "name MetalLB's namespace",
        )
    }

    /// Whether a range of another pool has one of these addresses, for which MetalLB refuses the new pool.
    pub(crate) fn overlaps(&self, range: &str) -> bool {
        let mut own = self.addresses.iter().filter_map(|it| bounds(it));
        bounds(range).is_some_and(|(first, last)| own.any(|own| own.0 <= last && first <= own.1))
    }
}

/// The first and last address of a range or CIDR. IPv4 is mapped into IPv6.
fn bounds(text: &str) -> Option<(u128, u128)> {
    let parse = |address: &str| match address.trim().parse().ok()? {
        IpAddr::V4(it) => Some((it.to_ipv6_mapped().to_bits(), 32_u32)),
        IpAddr::V6(it) => Some((it.to_bits(), 128)),
    };
    if let Some((address, prefix)) = text.split_once('/') {
        let (address, width) = parse(address)?;
        let hosts = u128::MAX.unbounded_shr(128 - width.checked_sub(prefix.parse().ok()?)?);
        return Some((address & !hosts, address | hosts));
    }
    let (first, last) = text.split_once('-')?;
    let (first, last) = (parse(first)?, parse(last)?);
    (first.0 <= last.0 && first.1 == last.1).then_some((first.0, last.0))
}
