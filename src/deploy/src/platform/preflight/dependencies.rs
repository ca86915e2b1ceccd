//! Checks that the site provides what the manifests refer to, and that no add-on duplicates something it already runs.

use std::collections::BTreeSet;

use serde_json::Value;

use super::workload::Workload;
use super::{Check, Finding, Site};
use crate::platform::addons::DEVICE_PLUGIN;
use crate::platform::inspect::{items, kind, name, reference, text};

pub(super) fn check(site: Site<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let mut findings = Vec::from_iter(workloads.iter().filter_map(|it| runtime_class(site, it)));
    for object in site.wanted {
        findings.extend(api(site, object));
        findings.extend(ingress_class(site, object));
        findings.extend(duplicate(site, object));
    }
    findings.extend(single_ingress_node(site));
    findings
}

/// An IngressClass does not name its controller's pods, so the common controllers are recognised by their charts' labels.
fn single_ingress_node(site: Site<'_>) -> Option<Finding> {
    site.wanted.iter().find(|it| kind(it) == "Ingress")?;
    let controllers = site.all("Pod").filter(|pod| {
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

fn runtime_class(site: Site<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let class = workload.pod["runtimeClassName"].as_str()?;
    (!site.wants("RuntimeClass", class) && site.get("RuntimeClass", class).is_none()).then(|| {
        Check::Gpu.blocker(
            format!("{workload} uses the RuntimeClass {class}, which does not exist"),
            "set platform.addons.nvidia, or remove the pool's runtime_class",
        )
    })
}

/// Kubernetes registers an APIService for the group of each custom resource.
fn api(site: Site<'_>, object: &Value) -> Option<Finding> {
    let (group, version) = text(&object["apiVersion"]).split_once('/')?;
    let custom = group.contains('.') && !group.ends_with(".k8s.io");
    (custom && site.get("APIService", &format!("{version}.{group}")).is_none()).then(|| {
        Check::Dependencies.blocker(
            format!("the cluster does not serve the API {group}/{version}"),
            "install its controller first, or remove the setting from quorate.yaml; see docs/platform.md",
        )
    })
}

fn ingress_class(site: Site<'_>, object: &Value) -> Option<Finding> {
    let class = object["spec"]["ingressClassName"].as_str()?;
    site.get("IngressClass", class).is_none().then(|| {
        Check::Dependencies.warning(
            format!(
                "{} uses the IngressClass {class}, which does not exist",
                reference(object)
            ),
            "install an ingress controller, or change platform.ingress.class",
        )
    })
}

fn duplicate(site: Site<'_>, object: &Value) -> Option<Finding> {
    let (other, addon) = match (kind(object), name(object)) {
        ("APIService", api) => {
            let other = site.get("APIService", api);
            (
                other.filter(|it| it["spec"]["service"]["name"] != object["spec"]["service"]["name"])?,
                "metrics_server",
            )
        }
        ("DaemonSet", DEVICE_PLUGIN) => {
            let other = site.all("DaemonSet").filter(|it| name(it) != DEVICE_PLUGIN).find(|it| {
                let containers = items(&it["spec"]["template"]["spec"]["containers"]);
                containers
                    .iter()
                    .any(|container| text(&container["image"]).contains("nvidia/k8s-device-plugin"))
            });
            (other?, "nvidia")
        }
        _ => return None,
    };
    Some(Check::Dependencies.blocker(
        format!(
            "platform.addons.{addon} conflicts with the cluster's own {}",
            reference(other)
        ),
        "remove the add-on from quorate.yaml",
    ))
}
