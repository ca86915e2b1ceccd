//! The directory `addons`. It is not part of the tier's kustomization or chart, so that deleting those leaves the
//! cluster intact.

use serde_json::{Value, json};

use super::{coredns, fluent_bit, metallb, metrics_server, nfs, nvidia};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::platform::{Addons, CoreDns};

fn settings(values: &Values) -> Option<&Addons> {
    values.platform.as_ref().map(|platform| &platform.addons)
}

pub(crate) fn coredns(values: &Values) -> Option<&CoreDns> {
    settings(values)?.coredns.as_ref()
}

/// The objects of all add-ons except CoreDNS.
pub(crate) fn objects(values: &Values) -> Vec<Value> {
    let claim = values.backup.as_ref().and_then(|it| it.claim.as_deref());
    settings(values).map_or_else(Vec::new, |addons| objects_of(addons, &values.namespace, claim))
}

/// `backup_claim` is in `tier_namespace`.
pub(super) fn objects_of(addons: &Addons, tier_namespace: &str, backup_claim: Option<&str>) -> Vec<Value> {
    let mut objects = Vec::from_iter(addons.nvidia.iter().flat_map(nvidia::objects));
    objects.extend(addons.metallb.iter().flat_map(metallb::objects));
    if let (Some(export), Some(claim)) = (&addons.nfs, backup_claim) {
        objects.extend(nfs::objects(export, tier_namespace, claim));
    }
    objects.extend(addons.metrics_server.iter().flat_map(metrics_server::objects));
    objects.extend(addons.fluent_bit.iter().flat_map(fluent_bit::objects));
    objects
}

/// Each file's path without the extension, and its documents.
pub(crate) fn files(values: &Values) -> Vec<(&'static str, Vec<Value>)> {
    let (mut files, objects) = (Vec::new(), objects(values));
    if !objects.is_empty() {
        let kustomization = json!({"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization", "resources": ["objects.yaml"]});
        files.extend([
            ("addons/objects", objects),
            ("addons/kustomization", vec![kustomization]),
        ]);
    }
    if let Some(dns) = coredns(values) {
        files.push((
            "addons/coredns/configmap",
            vec![coredns::config_map(dns, &values.cluster_domain)],
        ));
        files.push((
            "addons/coredns/patch",
            vec![coredns::patch(dns, values.is_node_local())],
        ));
        if values.is_node_local() {
            files.extend([
                ("addons/coredns/daemonset", vec![coredns::daemon_set(&dns.image)]),
                ("addons/coredns/service-patch", vec![coredns::service_patch(true)]),
            ]);
        }
    }
    files
}
