//! The folder `sidecar-GROUP`: a kustomize component that adds a router to applications, and the files of its Secret.

use serde_json::json;

use super::container::{CONFIG_FILE, config, credentials, secret};
use super::sidecar;
use crate::kubernetes::chart::entry;
use crate::kubernetes::files::Files;
use crate::site::Site;
use crate::site::quorate_yaml::{SecretStorage, Values};

/// Label by which the component finds the workloads that get a router; its value is the group.
const LABEL: &str = "quorate.io/sidecar";
/// The patch files for the two locations of a pod template.
const PATCHES: [&str; 2] = ["patch.yaml", "patch-cronjob.yaml"];

pub(crate) fn folder(group: &str) -> String {
    format!("sidecar-{group}")
}

/// The keys of the sidecars' Secret.
pub(crate) fn secret_keys(values: &Values, group: &str) -> Vec<String> {
    let keys = credentials(values, group).into_iter();
    let keys = keys.map(|file| entry(&file).0.to_owned());
    [CONFIG_FILE.to_owned()].into_iter().chain(keys).collect()
}

/// The paths of their files.
pub(crate) fn secret_files(values: &Values, group: &str) -> Vec<String> {
    let keys = secret_keys(values, group).into_iter();
    keys.map(|key| format!("{}/{key}", folder(group))).collect()
}

/// Adds the folder to `files`.
pub(crate) fn render(
    site: &Site,
    values: &Values,
    secrets: &Files,
    group: &str,
    files: &mut Files,
) -> anyhow::Result<()> {
    let path = |file: &str| format!("{}/{file}", folder(group));
    let mut template = json!({});
    // A patch cannot merge Istio's list of ports with the pod's own.
    if values.istio_annotation {
        sidecar::merge_into_template(&mut template, values, group);
    } else {
        sidecar::merge(&mut template["spec"], values, group);
    }
    // Kustomize takes kind and name from the target.
    let (metadata, spec) = (json!({"name": "any"}), json!({"template": template}));
    for (file, patch) in PATCHES.into_iter().zip([
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}),
        json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": {"jobTemplate": {"spec": spec}}}),
    ]) {
        files.config(path(file), &patch)?;
    }
    let patches = Vec::from_iter(sidecar::kinds(values).map(|kind| {
        let target = json!({"kind": kind, "labelSelector": format!("{LABEL}={group}")});
        json!({"path": PATCHES[usize::from(kind == "CronJob")], "target": target})
    }));
    let mut component =
        json!({"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "patches": patches});
    if values.secrets == SecretStorage::Folder {
        component["secretGenerator"] = json!([
            {"name": secret(group, true), "files": secret_keys(values, group), "options": {"disableNameSuffixHash": true}},
        ]);
        files.config(path(CONFIG_FILE), &config(site, group, true)?)?;
        for file in credentials(values, group) {
            let (key, original) = entry(&file);
            files.put(path(key), secrets.text(original)?);
        }
    }
    files.config(path("kustomization.yaml"), &component)?;
    Ok(())
}
