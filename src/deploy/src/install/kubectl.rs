//! Runs `kubectl` for `upgrade` and `platform`. Unlike a plain API client, it renders kustomizations and merges changes.

use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::rest::EpochList;
use quorate_output::{Exit, Problem};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::kubernetes::inspect::{name, namespace};

/// Timeout of one command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a pod may take to respond to `kubectl exec`.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait for a former primary to rejoin as a replica.
const REJOIN_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The error of a failed command.
pub(super) struct CommandError {
    pub(super) message: String,
    pub(super) hint: Option<&'static str>,
}

impl CommandError {
    fn of(ended: &Output) -> Self {
        // kubectl prints a rejected patch, which may contain secrets, so lines with JSON are dropped.
        let printed = String::from_utf8_lossy(&ended.stderr);
        let lines = printed
            .lines()
            .filter(|line| !line.contains("{\"") && !line.contains("{\\\""));
        Self {
            message: Vec::from_iter(lines).join("\n"),
            hint: printed.contains("updates to statefulset spec").then_some(
                "Kubernetes cannot change a StatefulSet's volume claims; docs/kubernetes.md explains how to enlarge them",
            ),
        }
    }
}

/// Runs commands in one namespace.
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

    /// A runner for the namespace of `object`.
    pub(super) fn of(object: &Value) -> Self {
        Self::new(namespace(object))
    }

    pub(super) fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Renders the kustomization in `dir`.
    pub(super) async fn render(&self, dir: &Path) -> anyhow::Result<Vec<Value>> {
        let dir = dir.to_str().context("the directory's name is not UTF-8")?;
        let text = self.run(&["kustomize", dir], &[]).await?;
        crate::config::kubectl_yaml::parse(&text).context("reading the output of `kubectl kustomize`")
    }

    /// The live state of an object, or `None` if it does not exist.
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
        self.objects(
            &["get", kinds, "--namespace", &self.namespace, "--selector", label],
            &[],
        )
        .await
    }

    /// The live state of those objects that exist, each in its own namespace.
    pub(super) async fn live(&self, objects: &[Value]) -> anyhow::Result<Vec<Value>> {
        if objects.is_empty() {
            return Ok(Vec::new());
        }
        self.objects(&["get", "--ignore-not-found", "--filename", "-"], &identities(objects))
            .await
    }

    /// Starts deleting the objects. Each remains until its pods are gone.
    pub(super) async fn delete(&self, objects: &[Value]) -> anyhow::Result<()> {
        if !objects.is_empty() {
            let args = [
                "delete",
                "--ignore-not-found",
                "--cascade=foreground",
                "--wait=false",
                "--filename",
                "-",
            ];
            self.run(&args, &identities(objects)).await?;
        }
        Ok(())
    }

    /// Runs a command that prints nothing, one object or a list.
    pub(super) async fn objects(&self, args: &[&str], input: &[Value]) -> anyhow::Result<Vec<Value>> {
        let text = self.run(&[args, &["--output", "json"][..]].concat(), input).await?;
        if text.trim().is_empty() {
            return Ok(Vec::new());
        }
        let mut printed: Value = serde_json::from_str(&text).context("reading kubectl's output")?;
        Ok(match printed.get_mut("items").map(Value::take) {
            Some(Value::Array(items)) => items,
            Some(_) => Vec::new(),
            None => vec![printed],
        })
    }

    /// The object as the API server would store it, from a server-side dry run.
    pub(super) async fn preview_apply(&self, object: &Value) -> anyhow::Result<Value> {
        let args = ["apply", "--dry-run=server", "--output", "json", "--filename", "-"];
        let text = self.run(&args, std::slice::from_ref(object)).await?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Applies the objects as a server-side dry run, and returns the error if any is rejected.
    pub(super) async fn dry_run(&self, objects: &[Value]) -> anyhow::Result<Option<CommandError>> {
        let ended = output(
            &["apply", "--dry-run=server", "--filename", "-"],
            objects,
            COMMAND_TIMEOUT,
        )
        .await?;
        Ok((!ended.status.success()).then(|| CommandError::of(&ended)))
    }

    pub(super) async fn apply(&self, objects: &[Value]) -> anyhow::Result<()> {
        if !objects.is_empty() {
            self.run(&["apply", "--filename", "-"], objects).await?;
        }
        Ok(())
    }

    /// Makes a database pod the primary of its cluster, then waits for the former primary to acknowledge writes again.
    /// The wait is needed because the former primary's pod still appears ready meanwhile.
    pub(super) async fn switch_over(&self, pod: &str, why: &str) -> anyhow::Result<()> {
        let (cluster, _) = pod.rsplit_once('-').unwrap_or_default();
        if self.primary(cluster).await.as_deref() == Some(pod) {
            return Ok(());
        }
        self.quorate(&["switchover", "--cluster", cluster, "--to", pod, "--why", why])
            .await?;
        let healthy = async {
            while self.quorate(&["status"]).await.is_err() {
                sleep(POLL_INTERVAL).await;
            }
        };
        // `status` may keep failing for an unrelated reason. After the timeout the pod's readiness is accurate, so the
        // rollout can continue.
        let _either_way = timeout(REJOIN_MAX, healthy).await;
        Ok(())
    }

    /// The primary of the cluster's latest epoch, if it is open. `status` is no use here: it fails while the tier is degraded.
    async fn primary(&self, cluster: &str) -> Option<String> {
        let text = self.quorate(&["epochs", "--cluster", cluster, "--json"]).await.ok()?;
        let latest = serde_json::from_str::<EpochList>(&text).ok()?.epochs.pop()?;
        latest.opened_after_ms.and(latest.primary)
    }

    /// Runs a `quorate` subcommand in a supervisor's pod.
    async fn quorate(&self, subcommand: &[&str]) -> anyhow::Result<String> {
        self.run(&self.exec_args("statefulset/supervisor", subcommand), &[])
            .await
    }

    /// Runs `quorate` in a supervisor that responds, and returns its output whatever the exit code.
    pub(super) async fn in_supervisor(&self, command: &[&str], limit: Duration) -> anyhow::Result<Output> {
        // The pods of a lost node count as ready for a while.
        for pod in ["supervisor-0", "supervisor-1", "supervisor-2"] {
            let probe = output(&self.exec_args(pod, &["--version"]), &[], PROBE_TIMEOUT).await;
            if probe.is_ok_and(|it| it.status.success()) {
                return output(&self.exec_args(pod, command), &[], limit).await;
            }
        }
        let remedy = format!("see `kubectl get pods -n {}`", self.namespace);
        Err(Problem::new("no supervisor pod responds", remedy)
            .exiting(Exit::Unreachable)
            .into())
    }

    fn exec_args<'a>(&'a self, pod: &'a str, command: &[&'a str]) -> Vec<&'a str> {
        let exec = ["exec", "--namespace", self.namespace.as_str(), pod, "--", "quorate"];
        [&exec[..], command].concat()
    }

    /// Runs `kubectl` with `input` on standard input, and returns its standard output.
    pub(super) async fn run(&self, args: &[&str], input: &[Value]) -> anyhow::Result<String> {
        let ended = output(args, input, COMMAND_TIMEOUT).await?;
        if !ended.status.success() {
            let CommandError { message: stderr, hint } = CommandError::of(&ended);
            let hint = hint.unwrap_or(if input.is_empty() {
                "`kubectl get nodes` must work here: see KUBECONFIG"
            } else {
                "`kubectl diff -k DIR` shows what was to be changed"
            });
            return Err(Problem::new(format!("`kubectl {}` failed: {stderr}", args.join(" ")), hint).into());
        }
        Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
    }
}

async fn output(args: &[&str], input: &[Value], limit: Duration) -> anyhow::Result<Output> {
    let mut child = Command::new("kubectl")
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| Problem::new("`kubectl` cannot be started", "install it, or add it to PATH").because(error))?;
    let mut stdin = child.stdin.take().context("stdin was asked for")?;
    let text = match input {
        [] => String::new(),
        [object] => object.to_string(),
        _ => json!({"apiVersion": "v1", "kind": "List", "items": input}).to_string(),
    };
    let feeding = async {
        // If kubectl stops reading its input, its exit status and stderr report the reason.
        let _ = stdin.write_all(text.as_bytes()).await;
        drop(stdin);
    };
    let ended = async { tokio::join!(feeding, child.wait_with_output()).1 };
    let ended = timeout(limit, ended).await;
    Ok(ended.with_context(|| format!("`kubectl {}` timed out", args.join(" ")))??)
}

/// Just enough of each object to name it, so that no error message can quote a Secret.
fn identities(objects: &[Value]) -> Vec<Value> {
    let identity = |it: &Value| json!({"apiVersion": it["apiVersion"], "kind": it["kind"], "metadata": {"name": name(it), "namespace": namespace(it)}});
    objects.iter().map(identity).collect()
}
