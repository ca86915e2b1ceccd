//! Reconfigures kubeadm's CoreDNS for an offline site. kubeadm's own ConfigMap is left as it is.

use serde_json::{Value, json};

use super::objects::NAMESPACE;
use crate::kubernetes::builders::App;
use crate::site::quorate_yaml::platform::CoreDns;

/// The name of kubeadm's Deployment and ConfigMap.
pub(crate) const COREDNS: &str = "coredns";
const CONFIG_MAP: &str = "quorate-coredns";

/// The ConfigMap with the Corefile.
pub(crate) fn config_map(settings: &CoreDns, cluster_domain: &str) -> Value {
    let zones = CoreDns::own_zones(cluster_domain).join(" ");
    // No cache here: a restarted pod's new address must be visible at once.
    let mut corefile = server_block(
        &zones,
        &format!("ready\nloadbalance\nkubernetes {zones} {{\n    pods insecure\n}}"),
    );
    // This needs its own block, because `template` runs before `kubernetes`.
    let mut other_names = "template ANY ANY {\n    rcode NXDOMAIN\n}".to_owned();
    for (zone, servers) in &settings.forward {
        let forward = format!("cache 30\nforward . {}", servers.join(" "));
        if zone == "." {
            other_names = forward;
        } else {
            corefile += &server_block(zone, &forward);
        }
    }
    corefile += &server_block(".", &format!("reload\nhealth {{\n    lameduck 5s\n}}\n{other_names}"));
    App::new(NAMESPACE, CONFIG_MAP).config_map(&[("Corefile", &corefile)])
}

/// A strategic merge patch for the Deployment.
///
/// The pods avoid the control plane: while it is down, nothing removes a lost pod from the DNS Service.
pub(crate) fn patch(settings: &CoreDns) -> Value {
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
    json!({"spec": {"replicas": settings.replicas, "template": {"spec": pod}}})
}

fn server_block(zones: &str, plugins: &str) -> String {
    let plugins = plugins.replace('\n', "\n    ");
    format!("{zones} {{\n    errors\n    prometheus :9153\n    {plugins}\n}}\n")
}
