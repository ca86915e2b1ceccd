//! `kubectl`, which whoever upgrades has: it knows how to merge what was changed by others.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::rest::EpochList;
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::manifests;
use crate::output::Problem;

/// For one command.
const LIMIT: Duration = Duration::from_secs(120);
/// For a former primary to be a replica, and between two looks at that.
const REJOIN_MAX: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Commands in one namespace.
#[derive(Debug)]
pub(super) struct Kubectl {
    namespace: String,
}

impl Kubectl {
    pub(super) fn new(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
        }
    }

    pub(super) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The objects of a folder.
    pub(super) async fn render(&self, dir: &Path) -> anyhow::Result<Vec<Value>> {
        let dir = dir.to_str().context("the directory's name is not UTF-8")?;
        let text = self.run(&["kustomize", dir], &[]).await?;
        manifests::kubectl_yaml::parse(&text).context("reading the output of `kubectl kustomize`")
    }

    /// An object as it is; none if there is none.
    pub(super) async fn get(&self, kind: &str, name: &str) -> anyhow::Result<Option<Value>> {
        let namespace = self.namespace.as_str();
        let args = [
            "get",
            kind,
            name,
            "--namespace",
            namespace,
            "--ignore-not-found",
            "--output",
            "json",
        ];
        let text = self.run(&args, &[]).await?;
        if text.trim().is_empty() {
            return Ok(None);
        }
        Ok(Some(serde_json::from_str(&text)?))
    }

    /// The objects of these kinds that carry a label.
    pub(super) async fn list(&self, kinds: &str, label: &str) -> anyhow::Result<Vec<Value>> {
        let args = [
            "get",
            kinds,
            "--namespace",
            &self.namespace,
            "--selector",
            label,
            "--output",
            "json",
        ];
        let mut list: Value = serde_json::from_str(&self.run(&args, &[]).await?)?;
        Ok(serde_json::from_value(list["items"].take())?)
    }

    /// An object as it would be, by the API server's own word.
    pub(super) async fn rehearse(&self, object: &Value) -> anyhow::Result<Value> {
        let args = ["apply", "--dry-run=server", "--output", "json", "--filename", "-"];
        let text = self.run(&args, std::slice::from_ref(object)).await?;
        Ok(serde_json::from_str(&text)?)
    }

    pub(super) async fn apply(&self, objects: &[Value]) -> anyhow::Result<()> {
        self.run(&["apply", "--filename", "-"], objects).await?;
        Ok(())
    }

    /// Makes a database pod the primary of its cluster, and gives the former one time to acknowledge again: its pod looks ready meanwhile.
    pub(super) async fn switch_over(&self, pod: &str) -> anyhow::Result<()> {
        let (cluster, _) = pod.rsplit_once('-').unwrap_or_default();
        if self.primary(cluster).await.as_deref() == Some(pod) {
            return Ok(());
        }
        self.quorate(&["switchover", "--cluster", cluster, "--to", pod, "--why", "upgrade"])
            .await?;
        let whole = async {
            while self.quorate(&["status"]).await.is_err() {
                sleep(LOOK_EVERY).await;
            }
        };
        // `status` may have another complaint. By then readiness tells Kubernetes the truth.
        let _either_way = timeout(REJOIN_MAX, whole).await;
        Ok(())
    }

    /// The primary of the cluster's latest epoch, if it is open. `status` is no use here: it fails while the tier is degraded.
    async fn primary(&self, cluster: &str) -> Option<String> {
        let text = self.quorate(&["epochs", "--cluster", cluster, "--json"]).await.ok()?;
        let latest = serde_json::from_str::<EpochList>(&text).ok()?.epochs.pop()?;
        latest.opened_after_ms.and(latest.primary)
    }

    /// An operator's verb, in a supervisor's pod.
    async fn quorate(&self, verb: &[&str]) -> anyhow::Result<String> {
        let exec = [
            "exec",
            "--namespace",
            &self.namespace,
            "statefulset/supervisor",
            "--",
            "quorate",
        ];
        self.run(&[&exec[..], verb].concat(), &[]).await
    }

    async fn run(&self, args: &[&str], input: &[Value]) -> anyhow::Result<String> {
        let spoken = || format!("kubectl {}", args.join(" "));
        let mut child = Command::new("kubectl")
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| {
                Problem::new("`kubectl` cannot be started", "install it, or add it to PATH").because(error)
            })?;
        let mut stdin = child.stdin.take().context("stdin was asked for")?;
        let text = if input.is_empty() {
            String::new()
        } else {
            manifests::yaml(input)?
        };
        let feeding = async {
            // Why it did not read everything, it says itself.
            let _ = stdin.write_all(text.as_bytes()).await;
            drop(stdin);
        };
        let ended = async { tokio::join!(feeding, child.wait_with_output()).1 };
        let ended = timeout(LIMIT, ended)
            .await
            .with_context(|| format!("`{}` timed out", spoken()))??;
        if !ended.status.success() {
            // It repeats a patch that was refused, and that may hold secrets.
            let said = String::from_utf8_lossy(&ended.stderr);
            let said: Vec<&str> = said
                .lines()
                .filter(|line| !line.contains("{\"") && !line.contains("{\\\""))
                .collect();
            let said = said.join("\n");
            let hint = if said.contains("updates to statefulset spec") {
                "Kubernetes cannot change a StatefulSet's volume claims; docs/kubernetes.md explains how to enlarge them"
            } else if input.is_empty() {
                "`kubectl get nodes` must work here: see KUBECONFIG"
            } else {
                "`kubectl diff -k DIR` shows what was to be changed"
            };
            return Err(Problem::new(format!("`{}` failed: {said}", spoken()), hint).into());
        }
        Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
    }
}
