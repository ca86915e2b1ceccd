//! Reconfigures kubeadm's CoreDNS for an offline site. kubeadm's own ConfigMap is left as it is.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::objects::config_map;
use super::{is_dns_name, require};
use crate::site::quorate_yaml::invalid::Invalid;

/// The name of kubeadm's Deployment and ConfigMap.
pub(crate) const COREDNS: &str = "coredns";
const CONFIG_MAP: &str = "quorate-coredns";

/// CoreDNS without an upstream resolver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CoreDns {
    /// Number of pods, each on another worker.
    pub replicas: u16,
    /// Name servers by zone, or for `.` all other names. Names that are not forwarded get NXDOMAIN.
    pub forward: BTreeMap<String, Vec<String>>,
    /// The image that the cluster's CoreDNS already runs, for the offline image list.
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
    pub(super) fn check(&self) -> Result<(), Invalid> {
        require(
            self.replicas >= 2,
            format!("coredns.replicas is {}", self.replicas),
            "use at least 2",
        )?;
        for (zone, servers) in &self.forward {
            let remedy = "write `.`, or a lower-case domain without a final dot";
            require(
                zone == "." || is_dns_name(zone),
                format!("coredns.forward has the zone {zone:?}"),
                remedy,
            )?;
            let addresses = servers
                .iter()
                .all(|it| it.parse::<IpAddr>().is_ok() || it.parse::<SocketAddr>().is_ok());
            require(
                addresses && (1..=15).contains(&servers.len()),
                format!("coredns.forward has {servers:?} for {zone}"),
                "list 1 to 15 IP addresses, each with an optional port",
            )?;
        }
        Ok(())
    }

    /// Rejects a forwarded zone that CoreDNS serves itself: it would not start.
    pub(crate) fn check_zones(&self, cluster_domain: &str) -> Result<(), Invalid> {
        own_zones(cluster_domain).into_iter().try_for_each(|zone| {
            let problem = format!("coredns.forward has {zone}, which the cluster serves itself");
            require(
                !self.forward.contains_key(zone),
                problem,
                "remove it, or forward a subdomain",
            )
        })
    }

    /// The ConfigMap with the Corefile.
    pub(crate) fn config_map(&self, cluster_domain: &str) -> Value {
        let zones = own_zones(cluster_domain).join(" ");
        // No cache here: a restarted pod's new address must be visible at once.
        let mut corefile = server_block(
            &zones,
            &format!("ready\nloadbalance\nkubernetes {zones} {{\n    pods insecure\n}}"),
        );
        // This needs its own block, because `template` runs before `kubernetes`.
        let mut other_names = "template ANY ANY {\n    rcode NXDOMAIN\n}".to_owned();
        for (zone, servers) in &self.forward {
            let forward = format!("cache 30\nforward . {}", servers.join(" "));
            if zone == "." {
                other_names = forward;
            } else {
                corefile += &server_block(zone, &forward);
            }
        }
        corefile += &server_block(".", &format!("reload\nhealth {{\n    lameduck 5s\n}}\n{other_names}"));
        config_map(CONFIG_MAP, "Corefile", &corefile)
    }

    /// A strategic merge patch for the Deployment.
    ///
    /// The pods avoid the control plane: while it is down, nothing removes a lost pod from the DNS Service.
    pub(crate) fn patch(&self) -> Value {
        let workers =
            json!({"matchExpressions": [{"key": "node-role.kubernetes.io/control-plane", "operator": "DoesNotExist"}]});
        let apart =
            json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}}});
        let pod = json!({
            "volumes": [{"name": "config-volume", "configMap": {"name": CONFIG_MAP}}],
            "affinity": {
                "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [workers]}},
                "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]},
            },
            "tolerations": [
                {"key": "CriticalAddonsOnly", "operator": "Exists"},
                {"key": "nvidia.com/gpu", "operator": "Exists"},
            ],
        });
        json!({"spec": {"replicas": self.replicas, "template": {"spec": pod}}})
    }
}

const fn own_zones(cluster_domain: &str) -> [&str; 3] {
    [cluster_domain, "in-addr.arpa", "ip6.arpa"]
}

fn server_block(zones: &str, plugins: &str) -> String {
    let plugins = plugins.replace('\n', "\n    ");
    format!("{zones} {{\n    errors\n    prometheus :9153\n    {plugins}\n}}\n")
}
