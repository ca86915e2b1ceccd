//! Reconfigures kubeadm's CoreDNS for an offline site. kubeadm's own ConfigMap is left as it is.
//!
//! On a node-local site, a `DaemonSet` takes the place of kubeadm's Deployment.

use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};
use serde_json::{Value, json};

use super::objects::{NAMESPACE, container};
use crate::kubernetes::builders::{App, config_map_volume, http_probe, label, ports, read_only, toleration, words};
use crate::kubernetes::node_local::{self, SERVING};
use crate::site::quorate_yaml::platform::CoreDns;

/// The name of kubeadm's Deployment and ConfigMap.
pub(crate) const COREDNS: &str = "coredns";
/// kubeadm's DNS Service.
pub(crate) const SERVICE: &str = "service/kube-dns";
/// The name of the add-on's ConfigMap and `DaemonSet`.
pub(crate) const NAME: &str = "quorate-coredns";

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
    App::new(NAMESPACE, NAME).config_map(&[("Corefile", &corefile)])
}

/// CoreDNS on every node. Its pods have kubeadm's label, so they still serve if `kubeadm upgrade` resets the Service.
pub(crate) fn daemon_set(image: &str) -> Value {
    let mut server = Container {
        args: Some(words(&["-conf", "/etc/coredns/Corefile"])),
        ports: Some(ports(&[("health", 8080), ("ready", 8181), ("metrics", 9153)])),
        liveness_probe: Some(Probe {
            initial_delay_seconds: Some(30),
            ..http_probe("/health", "health", 5, 3)
        }),
        readiness_probe: Some(http_probe("/ready", "ready", 2, 3)),
        volume_mounts: Some(vec![read_only("config", "/etc/coredns")]),
        ..container(image)
    };
    let security = server.security_context.get_or_insert_default();
    security.capabilities.get_or_insert_default().add = Some(words(&["NET_BIND_SERVICE"]));
    let app = App::new(NAMESPACE, NAME);
    // The image chooses the user, as in kubeadm's Deployment: older ones need root for port 53.
    let mut template = app.template(PodSpec {
        containers: vec![server],
        volumes: Some(vec![config_map_volume("config", NAME)]),
        service_account_name: Some(COREDNS.to_owned()),
        dns_policy: Some("Default".to_owned()),
        priority_class_name: Some("system-node-critical".to_owned()),
        tolerations: Some(vec![toleration(None, None)]),
        ..PodSpec::default()
    });
    label(&mut template, "k8s-app", "kube-dns");
    // A resolver repeats a query that a starting pod misses, so the label can be set from the start.
    label(&mut template, SERVING, "true");
    node_local::daemon_set(app, template, None)
}

/// A strategic merge patch that makes the DNS Service node-local, or undoes that.
pub(crate) fn service_patch(is_node_local: bool) -> Value {
    json!({"spec": {
        "internalTrafficPolicy": if is_node_local { "Local" } else { "Cluster" },
        "publishNotReadyAddresses": is_node_local,
        "selector": {SERVING: is_node_local.then_some("true")},
    }})
}

/// A strategic merge patch for the Deployment.
///
/// The pods avoid the control plane: while it is down, nothing removes a lost pod from the DNS Service.
pub(crate) fn patch(settings: &CoreDns, is_node_local: bool) -> Value {
    if is_node_local {
        return json!({"spec": {"replicas": 0}});
    }
    let workers =
        json!({"matchExpressions": [{"key": "node-role.kubernetes.io/control-plane", "operator": "DoesNotExist"}]});
    let apart =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}}});
    let pod = json!({
        "volumes": [{"name": "config-volume", "configMap": {"name": NAME}}],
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
