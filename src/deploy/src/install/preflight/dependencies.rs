//! Checks that the site provides what the manifests refer to.

use std::collections::BTreeSet;

use serde_json::Value;

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use crate::kubernetes::inspect::{images, is_ours, items, kind, namespace, reference, text};
use crate::site::quorate_yaml::image;

const USE_REGEX: &str = "nginx.ingress.kubernetes.io/use-regex";
const DEFAULT_CLASS: &str = "ingressclass.kubernetes.io/is-default-class";

pub(super) fn check(cluster: ClusterState<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for object in cluster.wanted {
        findings.extend(api(cluster, object));
        findings.extend(ingress_class(cluster, object));
        findings.extend(ingress_host(cluster, object));
        findings.extend(shared_host(cluster, object));
    }
    findings.extend(single_ingress_node(cluster));
    findings.extend(open_volume_servers(cluster));
    findings
}

/// An IngressClass does not name its controller's pods, so the common controllers are recognised by their charts' labels.
fn single_ingress_node(cluster: ClusterState<'_>) -> Option<Finding> {
    cluster.wanted.iter().find(|it| kind(it) == "Ingress")?;
    let controllers = cluster.all("Pod").filter(|pod| {
        let application = text(&pod["metadata"]["labels"]["app.kubernetes.io/name"]);
        ["ingress-nginx", "nginx-ingress", "traefik"].contains(&application) && pod["status"]["phase"] == "Running"
    });
    let nodes = BTreeSet::from_iter(controllers.map(|pod| text(&pod["spec"]["nodeName"])));
    let only = nodes.first().filter(|_| nodes.len() == 1)?;
    Some(Check::Dependencies.warning(
        format!("the ingress controller runs only on {only}, so the Ingress fails with that node"),
        "run it on two or more nodes",
    ))
}

/// Kubernetes registers an APIService for the group of each custom resource.
pub(super) fn api(cluster: ClusterState<'_>, object: &Value) -> Option<Finding> {
    let (group, version) = text(&object["apiVersion"]).split_once('/')?;
    let custom = group.contains('.') && !group.ends_with(".k8s.io");
    (custom && cluster.get("APIService", &format!("{version}.{group}")).is_none()).then(|| {
        Check::Dependencies.blocker(
            format!("the cluster does not serve the API {group}/{version}"),
            "install its controller first, or remove the setting from quorate.yaml; see docs/platform.md",
        )
    })
}

fn ingress_class(cluster: ClusterState<'_>, object: &Value) -> Option<Finding> {
    let class = object["spec"]["ingressClassName"].as_str()?;
    cluster.get("IngressClass", class).is_none().then(|| {
        Check::Dependencies.warning(
            format!(
                "{} uses the IngressClass {class}, which does not exist",
                reference(object)
            ),
            "install an ingress controller, or change platform.ingress.class",
        )
    })
}

fn ingress_host(cluster: ClusterState<'_>, object: &Value) -> Option<Finding> {
    let class = cluster.get("IngressClass", object["spec"]["ingressClassName"].as_str()?)?;
    (class["spec"]["controller"] == "nginx.org/ingress-controller" && object["spec"]["rules"][0]["host"].is_null())
        .then(|| {
            Check::Dependencies.warning(
                "F5's NGINX controller rejects an Ingress without a host",
                "set platform.ingress.host",
            )
        })
}

/// ingress-nginx applies `use-regex` to all paths of a host, in every Ingress. Other controllers apply it to one Ingress.
fn shared_host(cluster: ClusterState<'_>, object: &Value) -> Option<Finding> {
    if object["metadata"]["annotations"][USE_REGEX] != "true" {
        return None;
    }
    let class = class_of(cluster, object);
    let controller = cluster
        .get("IngressClass", class)
        .map(|it| text(&it["spec"]["controller"]));
    if controller.is_some_and(|it| !it.contains("ingress-nginx")) {
        return None;
    }
    let host = text(&object["spec"]["rules"][0]["host"]);
    let other = cluster.all("Ingress").filter(|it| !is_ours(it)).find(|it| {
        let other_class = class_of(cluster, it);
        // A controller can be set to serve Ingresses without a class too.
        (other_class == class || other_class.is_empty() || class.is_empty())
            && items(&it["spec"]["rules"])
                .iter()
                .any(|rule| text(&rule["host"]) == host)
    })?;
    let shared = match host {
        "" => "has no host either".to_owned(),
        host => format!("also has the host {host}"),
    };
    Some(Check::Dependencies.warning(
        format!(
            "{}/{} {shared}, so ingress-nginx would match its paths as case-insensitive regular expressions: /api would match /API-admin",
            namespace(other),
            reference(other)
        ),
        "set platform.ingress.host to a name of its own, or list platform.ingress.models",
    ))
}

/// The name of an Ingress's class; empty if it has none and the cluster has no default.
fn class_of<'a>(cluster: ClusterState<'a>, ingress: &'a Value) -> &'a str {
    let default = cluster
        .all("IngressClass")
        .find(|it| it["metadata"]["annotations"][DEFAULT_CLASS] == "true");
    let named = [
        &ingress["spec"]["ingressClassName"],
        &ingress["metadata"]["annotations"]["kubernetes.io/ingress.class"],
    ];
    let mut names = named.into_iter().chain(default.map(|it| &it["metadata"]["name"]));
    names.find_map(Value::as_str).unwrap_or_default()
}

fn open_volume_servers(cluster: ClusterState<'_>) -> Option<Finding> {
    // Canal runs Flannel beside Calico, which enforces the policies.
    let is_flannel =
        |it: &Value| images(&it["spec"]["template"]["spec"]).all(|it| image::program(it).contains("flannel"));
    (cluster.has_open_volume_servers && cluster.all("DaemonSet").any(is_flannel)).then(|| {
        Check::Dependencies.warning(
            "Flannel enforces no NetworkPolicy, so any pod can change objects at SeaweedFS's volume servers",
            "set seaweedfs.encrypt_content and refuse_sse; see docs/security.md",
        )
    })
}
