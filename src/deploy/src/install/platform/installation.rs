//! The settings of a directory, and the objects that they produce.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::{fs, io};

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::install::kubectl::Kubectl;
use crate::install::stage::Stage;
use crate::install::upgrade;
use crate::kubernetes;
use crate::kubernetes::addons;
use crate::kubernetes::addons::{COREDNS, Existing};
use crate::kubernetes::inspect::{images, is_workload, kind, name};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::platform::CoreDns;
use crate::site::quorate_yaml::{FILE, load};

pub(super) struct Installation {
    pub(super) values: Values,
    /// For the tier's namespace.
    pub(super) kubectl: Kubectl,
    /// The objects of the tier and the platform, in installation order.
    pub(super) objects: Vec<Value>,
    /// The objects of the add-ons, except those that `existing` replaces.
    pub(super) addons: Vec<Value>,
    pub(super) existing: Vec<Existing>,
}

impl Installation {
    /// Leaves `dir` unchanged: outdated manifests are regenerated in a temporary copy.
    pub(super) async fn load(dir: &Path) -> anyhow::Result<Self> {
        let values = load::read_existing(dir)?;
        let kubectl = Kubectl::new(&values.namespace);
        let mut objects = if kubernetes::is_current(dir, &values) {
            kubectl.render(dir).await?
        } else {
            let copy = tempfile::tempdir().context("creating a temporary directory")?;
            copy_inputs(dir, copy.path()).with_context(|| format!("copying `{}`", dir.display()))?;
            kubernetes::write_into(dir, copy.path(), &[])?;
            kubectl.render(copy.path()).await?
        };
        objects.sort_by_key(|it| {
            (
                Stage::of(it),
                is_workload(it).then(|| upgrade::upgrade_order(&values, it)),
            )
        });
        let mut addons = addons::directory::objects(&values);
        if let Some(settings) = addons::directory::coredns(&values) {
            addons.push(addons::coredns::config_map(settings, &values.cluster_domain));
            if values.is_node_local() {
                // The nodes have the image that kubeadm chose, whatever the settings say.
                let deployment = Kubectl::new(addons::NAMESPACE).get("deployment", COREDNS).await?;
                let deployment = deployment.unwrap_or_default();
                let image = images(&deployment["spec"]["template"]["spec"]).next();
                addons.push(addons::coredns::daemon_set(image.unwrap_or(&settings.image)));
            }
        }
        let existing = existing_addons(&kubectl, &values).await?;
        addons.retain(|object| existing.iter().all(|it| !it.replaces.contains(object)));
        Ok(Self {
            values,
            kubectl,
            objects,
            addons,
            existing,
        })
    }

    pub(super) fn stage(&self, stage: Stage) -> Vec<Value> {
        self.objects
            .iter()
            .filter(|it| Stage::of(it) == stage)
            .cloned()
            .collect()
    }

    /// The workloads other than Jobs.
    pub(super) fn servers(&self) -> Vec<Value> {
        self.objects
            .iter()
            .filter(|it| is_workload(it) && kind(it) != "Job")
            .cloned()
            .collect()
    }

    /// Patches the cluster's CoreDNS, and returns the resulting Deployment.
    pub(super) async fn patch_coredns(&self, settings: &CoreDns, dry_run: bool) -> anyhow::Result<Vec<Value>> {
        let patch = addons::coredns::patch(settings, self.values.is_node_local());
        self.patch_system(&format!("deployment/{COREDNS}"), &patch, dry_run)
            .await
    }

    /// Points the DNS Service at the add-on's pods, which must be ready, and stops the other ones.
    pub(super) async fn switch_dns(&self, settings: &CoreDns) -> anyhow::Result<()> {
        let is_node_local = self.values.is_node_local();
        let patch = addons::coredns::service_patch(is_node_local);
        self.patch_system(addons::coredns::SERVICE, &patch, false).await?;
        if is_node_local {
            return self.patch_coredns(settings, false).await.map(drop);
        }
        self.kubectl
            .delete(&[addons::coredns::daemon_set(&settings.image)])
            .await
    }

    async fn patch_system(&self, object: &str, patch: &Value, dry_run: bool) -> anyhow::Result<Vec<Value>> {
        let patch = format!("--patch={patch}");
        let mode = if dry_run { "--dry-run=server" } else { "--dry-run=none" };
        let args = ["patch", object, "--namespace", addons::NAMESPACE, &patch, mode];
        self.kubectl.objects(&args, &[]).await
    }
}

async fn existing_addons(kubectl: &Kubectl, values: &Values) -> anyhow::Result<Vec<Existing>> {
    let Some(platform) = &values.platform else {
        return Ok(Vec::new());
    };
    let all = async |kinds| kubectl.objects(&["get", kinds, "--all-namespaces"], &[]).await;
    let mut present = all("daemonsets,apiservices,runtimeclasses").await?;
    if platform.addons.metallb.is_some() && present.iter().any(|it| name(it) == "v1beta1.metallb.io") {
        present.extend(all("ipaddresspools.metallb.io").await?);
    }
    Ok(addons::existing(&platform.addons, &present))
}

/// Names a Secret for [`Kubectl::live`].
pub(super) fn secret(namespace: &str, name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": name}})
}

/// Copies the files that the manifests refer to and that are not generated.
fn copy_inputs(from: &Path, to: &Path) -> io::Result<()> {
    let mut names = [FILE, "secrets"].into_iter().filter(|it| from.join(it).exists());
    names.try_for_each(|name| copy(&from.join(name), &to.join(name)))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !from.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    fs::DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}
