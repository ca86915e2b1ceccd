//! The directory `addons`. It is not part of the tier's kustomization or chart, so that deleting those leaves the
//! cluster intact.

use serde_json::{Value, json};

use super::answers::Answers;
use crate::platform::Invalid;
use crate::platform::addons::{Addons, CoreDns};

fn settings(answers: &Answers) -> Option<&Addons> {
    answers.platform.as_ref().map(|platform| &platform.addons)
}

fn backup_claim(answers: &Answers) -> Option<&str> {
    answers.backup.as_ref()?.claim.as_deref()
}

pub(crate) fn coredns(answers: &Answers) -> Option<&CoreDns> {
    settings(answers)?.coredns.as_ref()
}

/// The objects of all add-ons except CoreDNS.
pub(crate) fn objects(answers: &Answers) -> Vec<Value> {
    settings(answers)
        .map(|it| it.objects(&answers.namespace, backup_claim(answers)))
        .unwrap_or_default()
}

/// Checks the add-ons against the tier's settings.
pub(super) fn check(answers: &Answers) -> Result<(), Invalid> {
    if settings(answers).is_some_and(|it| it.nfs.is_some()) && backup_claim(answers).is_none() {
        return Err(Invalid::new(
            "platform.addons.nfs is set without backup.claim",
            "add `backup: {claim: backups}`",
        ));
    }
    coredns(answers).map_or(Ok(()), |it| it.check_zones(&answers.cluster_domain))
}

/// Each file's path without the extension, and its documents.
pub(super) fn files(answers: &Answers) -> Vec<(&'static str, Vec<Value>)> {
    let (mut files, objects) = (Vec::new(), objects(answers));
    if !objects.is_empty() {
        let kustomization = json!({"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization", "resources": ["objects.yaml"]});
        files.extend([
            ("addons/objects", objects),
            ("addons/kustomization", vec![kustomization]),
        ]);
    }
    if let Some(dns) = coredns(answers) {
        files.push((
            "addons/coredns/configmap",
            vec![dns.config_map(&answers.cluster_domain)],
        ));
        files.push(("addons/coredns/patch", vec![dns.patch()]));
    }
    files
}
