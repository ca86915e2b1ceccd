//! A rotation on Kubernetes: writes the Secrets and their copies, runs the accounts' Jobs, and restarts workloads.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::rest::StatusView;
use quorate_output::{Console, Problem};
use serde_json::Value;

use super::restarts::{self, Restarts};
use super::site::{RotateOptions, Site, WHY};
use crate::install::connect::kubernetes;
use crate::install::kubectl::Kubectl;
use crate::install::upgrade::preflight;
use crate::install::{accounts, secret_storage};
use crate::kubernetes::inspect::{has_condition, items, kind, name};
use crate::kubernetes::{self as manifests, catalogue, routers};
use crate::secrets::{Entry, Kind, SecretSet};
use crate::site::quorate_yaml::{SecretStorage, Values, load};

/// Timeout of a command in a supervisor's pod.
const COMMAND_MAX: Duration = Duration::from_secs(30);
/// A change of this annotation makes the kubelet refresh the pod's Secret volumes at once.
const REFRESH: &str = "quorate.io/refreshed";

pub(super) struct OnKubernetes<'a> {
    console: Console,
    dir: &'a Path,
    patience: Duration,
    values: Values,
    kubectl: Kubectl,
    dead: Vec<String>,
}

impl<'a> OnKubernetes<'a> {
    pub(super) async fn open(console: Console, options: &'a RotateOptions) -> anyhow::Result<Self> {
        let (dir, values) = (&options.dir, load::read_existing(&options.dir)?);
        if options.ssh_user.is_some() {
            return Err(Problem::usage("--ssh-user is for a site on hosts", "omit it").into());
        }
        if !manifests::is_current(dir, &values) {
            let remedy = format!(
                "run `quorate manifests {0}` and `quorate upgrade {0}` first",
                dir.display()
            );
            return Err(Problem::usage("the manifests are older than quorate.yaml", remedy).into());
        }
        let kubectl = Kubectl::new(&values.namespace);
        let nodes = kubectl.objects(&["get", "nodes"], &[]).await?;
        let dead = nodes.iter().filter(|it| !has_condition(it, "Ready"));
        Ok(Self {
            console,
            dir,
            patience: Duration::from_secs(options.patience * 60),
            dead: dead.map(|it| name(it).to_owned()).collect(),
            values,
            kubectl,
        })
    }

    /// The namespaces in which pods may have a router.
    fn namespaces(&self) -> BTreeSet<&str> {
        let applications = self.values.applications.iter().filter_map(|it| it.split('/').next());
        applications.chain([self.values.namespace.as_str()]).collect()
    }

    async fn write_secrets(&self, objects: &[Value]) -> anyhow::Result<()> {
        let tier = kubernetes(&self.values.namespace).await?;
        let rendered = Vec::from_iter(objects.iter().filter(|it| kind(it) == "Secret").cloned());
        self.kubectl.apply(&rendered).await?;
        for change in preflight::secrets(&self.kubectl, self.dir, &self.values).await? {
            change.apply().await?;
        }
        for namespace in self.namespaces() {
            for group in self.values.router_groups() {
                if let Some(change) = secret_storage::refresh_copy(&tier, &kubernetes(namespace).await?, group).await? {
                    change.apply().await?;
                }
            }
        }
        Ok(())
    }

    /// Annotates the pods of supervisors and routers, which reload their secrets. Without that, it takes up to two minutes.
    async fn refresh_pods(&self, secrets: &SecretSet) -> anyhow::Result<()> {
        let groups = self.values.router_groups();
        let reloaded =
            Vec::from_iter(groups.flat_map(|it| [true, false].map(|is_sidecar| routers::secret(it, is_sidecar))));
        let mounts = |volume: &Value| {
            let sources = items(&volume["projected"]["sources"])
                .iter()
                .map(|it| &it["secret"]["name"]);
            let mut names = sources
                .chain([&volume["secret"]["secretName"]])
                .filter_map(Value::as_str);
            names.any(|it| it == "quorate-supervisors" || reloaded.iter().any(|name| name == it))
        };
        let annotation = format!("{REFRESH}={}", restarts::digest(&secrets.rotations_file()?));
        for namespace in self.namespaces() {
            let pods = self
                .kubectl
                .objects(&["get", "pods", "--namespace", namespace], &[])
                .await?;
            let pods = Vec::from_iter(
                pods.iter()
                    .filter(|pod| items(&pod["spec"]["volumes"]).iter().any(mounts))
                    .map(name),
            );
            let command = [
                &["annotate", "--overwrite", "--namespace", namespace, "pods"],
                &pods[..],
                &[&annotation],
            ]
            .concat();
            if !pods.is_empty() {
                let _fails_for_a_pod_that_has_just_ended = self.kubectl.run(&command, &[]).await;
            }
        }
        Ok(())
    }
}

impl Site for OnKubernetes<'_> {
    fn entries(&self) -> Vec<Entry> {
        catalogue::entries(&self.values)
    }

    fn dead_hosts(&self) -> &[String] {
        &self.dead
    }

    async fn edit<T>(&self, change: impl FnOnce(&Path) -> anyhow::Result<T>) -> anyhow::Result<T> {
        match self.values.secrets {
            SecretStorage::Folder => change(&self.dir.join("secrets")),
            SecretStorage::Cluster => {
                secret_storage::edit_root(&kubernetes(&self.values.namespace).await?, change).await
            }
        }
    }

    async fn install(&self, secrets: &SecretSet) -> anyhow::Result<()> {
        manifests::write(self.dir, &[])?;
        let mut objects = self.kubectl.render(self.dir).await?;
        preflight::prepare(&self.kubectl, &self.values, &mut objects).await?;
        self.write_secrets(&objects).await?;
        self.refresh_pods(secrets).await?;
        // First, so that no session can log in with a revoked password after the restart that closes it.
        if secrets
            .iter()
            .any(|(entry, state)| matches!(entry.kind, Kind::Account(_)) && state.stage().is_some())
        {
            let jobs = Vec::from_iter(objects.iter().filter(|it| accounts::is_job(it)).cloned());
            accounts::run_jobs(&self.kubectl, &jobs, self.patience).await?;
        }
        let restarts = Restarts {
            console: self.console,
            values: &self.values,
            patience: self.patience,
            dead: &self.dead,
        };
        restarts.run(secrets, objects).await
    }

    async fn status(&self) -> anyhow::Result<StatusView> {
        let printed = self.kubectl.in_supervisor(&["status", "--json"], COMMAND_MAX).await?;
        serde_json::from_slice(&printed.stdout).context("`quorate status` fails in the supervisors' pods")
    }

    async fn back_up(&self) -> anyhow::Result<()> {
        if self.values.backup.is_some() {
            let ended = self
                .kubectl
                .in_supervisor(&["backup", "create", "--no-wait", "--why", WHY], COMMAND_MAX)
                .await?;
            anyhow::ensure!(
                ended.status.success(),
                "{}",
                String::from_utf8_lossy(&ended.stderr).trim()
            );
        }
        Ok(())
    }
}
