//! The key `platform.addons.coredns`.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use quorate_output::Problem;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::site::quorate_yaml::validation::{is_domain, require};

/// CoreDNS without an upstream resolver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CoreDns {
    /// Number of pods, each on another worker. With `node_local`, every node has one instead.
    pub replicas: u16,
    /// Name servers by zone, or for `.` all other names. Names that are not forwarded get NXDOMAIN.
    pub forward: BTreeMap<String, Vec<String>>,
    /// The image that the cluster's CoreDNS already runs, for the offline image list and `addons/coredns`.
    pub image: String,
}

impl Default for CoreDns {
    fn default() -> Self {
        Self {
            replicas: 2,
            forward: BTreeMap::new(),
            image: "registry.k8s.io/coredns/coredns:v1.10.1".to_owned(),
        }
    }
}

impl CoreDns {
    /// The zones that CoreDNS serves itself.
    pub(crate) const fn own_zones(cluster_domain: &str) -> [&str; 3] {
        [cluster_domain, "in-addr.arpa", "ip6.arpa"]
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        require(
            self.replicas >= 2,
            &format!("addons.coredns.replicas is {}", self.replicas),
            "use at least 2",
        )?;
        for (zone, servers) in &self.forward {
            let remedy = "write `.`, or a lower-case domain without a final dot";
            require(
                zone == "." || is_domain(zone),
                &format!("addons.coredns.forward has the zone {zone:?}"),
                remedy,
            )?;
            let addresses = servers
                .iter()
                .all(|it| it.parse::<IpAddr>().is_ok() || it.parse::<SocketAddr>().is_ok());
            require(
                addresses && (1..=15).contains(&servers.len()),
                &format!("addons.coredns.forward has {servers:?} for {zone}"),
                "list 1 to 15 IP addresses, each with an optional port",
            )?;
        }
        Ok(())
    }

    /// Rejects a forwarded zone that CoreDNS serves itself: it would not start.
    pub(crate) fn check_zones(&self, cluster_domain: &str) -> Result<(), Problem> {
        Self::own_zones(cluster_domain).into_iter().try_for_each(|zone| {
            let problem = format!("addons.coredns.forward has {zone}, which the cluster serves itself");
            require(
                !self.forward.contains_key(zone),
                &problem,
                "remove it, or forward a subdomain",
            )
        })
    }
}
