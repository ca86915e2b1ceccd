//! The directory `addons`. It is not part of the tier's kustomization or chart, so that deleting those leaves the
//! cluster intact.

use serde_json::{Value, json};

use super::{Addons, CoreDns};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::invalid::Invalid;

fn settings(values: &Values) -> Option<&Addons> {
    values.platform.as_ref().map(|platform| &platform.addons)
}

fn backup_claim(values: &Values) -> Option<&str> {
    values.backup.as_ref()?.claim.as_deref()
}

pub(crate) fn coredns(values: &Values) -> Option<&CoreDns> {
    settings(values)?.coredns.as_ref()
}

/// The objects of all add-ons except CoreDNS.
pub(crate) fn objects(values: &Values) -> Vec<Value> {
    settings(values)
        .map(|it| it.objects(&values.namespace, backup_claim(values)))
        .unwrap_or_default()
}

/// Checks the add-ons against the tier's settings.
pub(crate) fn check(values: &Values) -> Result<(), Invalid> {
    if settings(values).is_some_and(|it| it.nfs.is_some()) && backup_claim(values).is_none() {
        return Err(Invalid::new(
            "platform.addons.nfs is set without backup.claim",
            "add `backup: {claim: backups}`",
        ));
    }
    coredns(values).map_or(Ok(()), |it| it.check_zones(&values.cluster_domain))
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
        files.push(("addons/coredns/configmap", vec![dns.config_map(&values.cluster_domain)]));
        files.push(("addons/coredns/patch", vec![dns.patch()]));
    }
    files
}
