//! A layer 2 address pool for MetalLB.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::objects::list;
use super::{is_dns_name, require};
use crate::platform::Invalid;
use crate::platform::objects::metadata;

const POOL: &str = "quorate";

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
            images: list(&["quay.io/metallb/controller:v0.14.9", "quay.io/metallb/speaker:v0.14.9"]),
        }
    }
}

impl MetalLb {
    pub(super) fn check(&self) -> Result<(), Invalid> {
        let remedy = "list ranges such as 10.0.0.240-10.0.0.250 or 10.0.0.240/32";
        require(!self.addresses.is_empty(), "metallb.addresses is empty", remedy)?;
        for range in &self.addresses {
            require(is_range(range), format!("metallb.addresses has {range:?}"), remedy)?;
        }
        require(
            is_dns_name(&self.namespace),
            format!("metallb.namespace is {:?}", self.namespace),
            "name MetalLB's namespace",
        )
    }

    pub(super) fn objects(&self) -> [Value; 2] {
        let metadata = metadata(&self.namespace, POOL);
        [
            ("IPAddressPool", json!({"addresses": self.addresses, "avoidBuggyIPs": true})),
            ("L2Advertisement", json!({"ipAddressPools": [POOL]})),
        ]
        .map(|(kind, spec)| json!({"apiVersion": "metallb.io/v1beta1", "kind": kind, "metadata": metadata, "spec": spec}))
    }
}

fn is_range(text: &str) -> bool {
    if let Some((address, bits)) = text.split_once('/') {
        return matches!(
            (address.parse::<IpAddr>(), bits.parse::<u8>()),
            (Ok(IpAddr::V4(_)), Ok(0..=32)) | (Ok(IpAddr::V6(_)), Ok(0..=128))
        );
    }
    let ends = Vec::from_iter(text.split('-').map(|it| it.trim().parse::<IpAddr>()));
    matches!(&ends[..], [Ok(first), Ok(last)] if first <= last && first.is_ipv4() == last.is_ipv4())
}
