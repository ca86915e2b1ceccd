//! Renders all files of a folder from a site, its settings and its secrets. It does no IO.

use quorate_api::pki::CA_CERT;
use serde_json::{Value, json};

use super::builders::{PART_OF, digest, labels};
use super::chart::{self, Generated};
use super::files::{Files, NOTE, yaml};
use super::routers::{self, component, services};
use super::secrets::{self, certificates};
use super::{accounts, addons, backup, contents, mariadb, platform, redis, seaweedfs, supervisors};
use crate::secrets::SecretSet;
use crate::site::Site;
use crate::site::quorate_yaml::layout::files::ROUTER;
use crate::site::quorate_yaml::layout::redis::PASSWORD;
use crate::site::quorate_yaml::{Backup, SecretStorage, Values};

/// A separate manifest, because Helm creates the namespace itself.
const NAMESPACE: &str = "namespace";

/// The files that each run overwrites. With `secrets: cluster`, there are no `originals`.
pub(super) fn files(site: &Site, values: &Values, (originals, states): (Files, SecretSet)) -> anyhow::Result<Files> {
    let (mut files, mut secrets) = (Files::default(), originals);
    if values.secrets == SecretStorage::Folder {
        files = secrets::render(values, &secrets, &states)?;
        secrets.0.extend(files.0.clone());
        files.put(".gitignore", "secrets/\nsidecar-*/\n");
    } else {
        // The folder of a cluster that was removed may still have its passwords.
        files.put(
            ".gitignore",
            format!("secrets/\nsidecar-*/{ROUTER}*\nsidecar-*/{PASSWORD}*\n"),
        );
    }
    files.objects(NAMESPACE, &[namespace(values)])?;
    let mut manifests = tier(site, values, &mut files)?;
    manifests.extend(platform::manifests(site, values)?);
    for (name, objects) in &manifests {
        files.objects(name, objects)?;
    }
    for group in values.router_groups() {
        component::render(site, values, &secrets, group, &mut files)?;
    }
    for (name, objects) in addons::directory::files(values) {
        files.objects(name, &objects)?;
    }
    let installed = manifests.iter().filter(|(_, objects)| !objects.is_empty());
    let installed = Vec::from_iter(installed.map(|(name, _)| name.as_str()));
    let (configs, secrets) = (contents::configs(values), installed_secrets(values, &secrets)?);
    files.put(
        "kustomization.yaml",
        kustomization(values, &installed, &configs, &secrets)?,
    );
    chart::render(chart_template(values, &installed), &configs, &secrets, &mut files)?;
    Ok(files)
}

/// The last line of the kustomization, which identifies the settings.
pub(super) fn footer(values: &Values) -> String {
    format!("# From the answers {}.\n", digest(&json!(values).to_string()))
}

fn namespace(values: &Values) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": values.namespace, "labels": {
            PART_OF: "quorate", "pod-security.kubernetes.io/enforce": "restricted", "istio-injection": "disabled",
        }},
    })
}

/// Adds the data tier's configurations to `files`, and returns its manifests by their names.
fn tier(site: &Site, values: &Values, files: &mut Files) -> anyhow::Result<Vec<(String, Vec<Value>)>> {
    let mut shared = supervisors::render(site, values, files)?;
    shared.push(services::account());
    shared.extend(certificates::requests(values));
    shared.extend(accounts::jobs(values));
    if values.secrets == SecretStorage::Cluster {
        shared.extend(secrets::job::objects(values, &contents::secrets(values)));
    }
    let mut manifests = vec![("supervisors".to_owned(), shared)];
    for group in values.router_groups() {
        let mut objects = mariadb::render(site, values, group, files)?;
        if values.routers > 0 {
            objects.extend(services::render(site, values, group, files)?);
        }
        manifests.push((group.to_owned(), objects));
    }
    for cluster in values.redis.iter() {
        manifests.push((cluster.name.clone(), redis::render(values, cluster, files)));
    }
    for cluster in values.seaweedfs.iter() {
        manifests.push((cluster.name.clone(), seaweedfs::objects(values, cluster)));
    }
    if values.backup.is_some() {
        manifests.push((Backup::NAME.to_owned(), backup::render(site, values, files)?));
    }
    Ok(manifests)
}

/// The Secrets that are installed with the folder.
///
/// Their type contains a digest of this folder's root CA. A Secret's type is immutable, so another folder cannot
/// replace the passwords of a running tier. The sidecars' Secrets keep the default type, because applications also
/// install them.
fn installed_secrets(values: &Values, files: &Files) -> anyhow::Result<Vec<Generated>> {
    if values.secrets == SecretStorage::Cluster {
        return Ok(Vec::new());
    }
    let root = digest(files.text(&format!("secrets/pki/{CA_CERT}"))?);
    let of_sidecars = |name: &str| values.router_groups().any(|it| routers::secret(it, true) == name);
    let mut secrets = contents::secrets(values);
    for secret in secrets.iter_mut().filter(|secret| !of_sidecars(&secret.name)) {
        secret.secret_type = Some(format!("quorate.io/from-folder-{root}"));
    }
    Ok(secrets)
}

fn kustomization(
    values: &Values,
    manifests: &[&str],
    configs: &[Generated],
    secrets: &[Generated],
) -> anyhow::Result<String> {
    let resources = Vec::from_iter(
        [&NAMESPACE]
            .into_iter()
            .chain(manifests)
            .map(|name| format!("{name}.yaml")),
    );
    let mut kustomization = json!({
        "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
        "resources": resources, "configMapGenerator": configs, "secretGenerator": secrets,
        // Certificates, tokens and router settings are reloaded without a restart, which a hashed name would force.
        "generatorOptions": {"disableNameSuffixHash": true, "labels": labels("quorate")},
    });
    let has_foreign_accounts = values.accounts.values().any(|it| it.namespace.is_some());
    if values.platform.is_some() || has_foreign_accounts {
        // The field `namespace` would move the other namespaces' objects into the tier's.
        let transformer = json!({
            "apiVersion": "builtin", "kind": "NamespaceTransformer",
            "metadata": {"name": "tier", "namespace": values.namespace}, "unsetOnly": true,
        });
        kustomization["transformers"] = json!([yaml(&[transformer])?]);
    } else {
        kustomization["namespace"] = json!(values.namespace);
    }
    Ok(format!("{NOTE}{}{}", yaml(&[kustomization])?, footer(values)))
}

fn chart_template(values: &Values, manifests: &[&str]) -> String {
    let mut text = chart::require_namespace(&values.namespace);
    text.extend(manifests.iter().map(|&name| match &values.platform {
        Some(platform) if name == platform::NAMESPACES => chart::include_unless_present(name, &platform.namespace),
        _ => chart::include(name),
    }));
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::kubernetes::inspect::{items, kind, name, text};
    use crate::site::quorate_yaml::resolve;

    #[test]
    fn the_supervisors_get_notify_and_start_without_its_secret() {
        let settings = "{secrets: cluster, notify: {webhook: {url_file: /etc/quorate-notify/url}}}";
        let values: Values = serde_saphyr::from_str(settings).unwrap();
        let files = files(&resolve::site(&values), &values, Default::default()).unwrap().0;
        let config: Value = serde_saphyr::from_str(&files["config/supervisor-2.yaml"]).unwrap();
        assert_eq!(config["notify"]["webhook"]["url_file"], "/etc/quorate-notify/url");
        let objects = serde_saphyr::from_multiple::<Value>(&files["supervisors.yaml"]).unwrap();
        let set = objects.iter().find(|it| kind(it) == "StatefulSet").unwrap();
        let pod = &set["spec"]["template"]["spec"];
        let volume = json!({"name": "notify", "secret": {"secretName": "quorate-notify", "optional": true}});
        let mount = json!({"name": "notify", "mountPath": "/etc/quorate-notify", "readOnly": true});
        assert!(items(&pod["volumes"]).contains(&volume), "{pod}");
        assert!(items(&pod["containers"][0]["volumeMounts"]).contains(&mount), "{pod}");
    }

    #[test]
    fn every_role_gets_the_name_of_its_node_but_no_job_does() {
        let settings = "{secrets: cluster, redis: {}, seaweedfs: {}, backup: {claim: nfs}, platform: {route: true}}";
        let values: Values = serde_saphyr::from_str(settings).unwrap();
        let files = files(&resolve::site(&values), &values, Default::default()).unwrap().0;
        let manifests = files
            .iter()
            .filter(|(path, text)| text.starts_with(NOTE) || path.ends_with("/patch.yaml"));
        let host = json!({"name": "QUORATE_HOST", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}});
        let mut found = BTreeSet::new();
        for object in manifests.flat_map(|(_, text)| serde_saphyr::from_multiple::<Value>(text).unwrap()) {
            if kind(&object).ends_with("Job") {
                assert!(!object.to_string().contains("QUORATE_HOST"), "{object}");
            }
            let pod = &object["spec"]["template"]["spec"];
            let containers = items(&pod["initContainers"]).iter().chain(items(&pod["containers"]));
            let named = containers.filter(|it| items(&it["env"]).contains(&host));
            found.extend(named.map(|it| format!("{}/{}", name(&object), text(&it["name"]))));
        }
        let expected = [
            "any/quorate",
            "backup/backup",
            "backup/router-mariadb",
            "inference-route/quorate",
            "mariadb-router/quorate",
            "mariadb/mariadb",
            "model-registry/quorate",
            "seaweedfs-filer/quorate",
            "supervisor/supervisor",
            "triton-default/quorate",
            "triton-default/syncer",
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
