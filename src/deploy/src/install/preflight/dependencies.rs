//! Checks that the site provides what the manifests refer to.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{Check, Finding, Site};
use crate::kubernetes::inspect::{images, kind, reference, text};
use crate::site::quorate_yaml::image;

pub(super) fn check(site: Site<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for object in site.wanted {
        findings.extend(api(site, object));
        findings.extend(ingress_class(site, object));
        findings.extend(ingress_host(site, object));
    }
    findings.extend(single_ingress_node(site));
    findings.extend(open_volume_servers(site));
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

/// Kubernetes registers an APIService for the group of each custom resource.
pub(super) fn api(site: Site<'_>, object: &Value) -> Option<Finding> {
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

fn ingress_host(site: Site<'_>, object: &Value) -> Option<Finding> {
    let class = site.get("IngressClass", object["spec"]["ingressClassName"].as_str()?)?;
    (class["spec"]["controller"] == "nginx.org/ingress-controller" && object["spec"]["rules"][0]["host"].is_null())
        .then(|| {
            Check::Dependencies.warning(
                "F5's NGINX controller rejects an Ingress without a host",
                "set platform.ingress.host",
            )
        })
}

fn open_volume_servers(site: Site<'_>) -> Option<Finding> {
    // Canal runs Flannel beside Calico, which enforces the policies.
    let is_flannel =
        |it: &Value| images(&it["spec"]["template"]["spec"]).all(|it| image::program(it).contains("flannel"));
    (site.has_open_volume_servers && site.all("DaemonSet").any(is_flannel)).then(|| {
        Check::Dependencies.warning(
            "Flannel enforces no NetworkPolicy, so any pod can change objects at SeaweedFS's volume servers",
            "set seaweedfs.encrypt_content and refuse_sse; see docs/security.md",
        )
    })
}
