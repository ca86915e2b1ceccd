//! The lab's inference platform: a model registry, and Triton servers with a syncer each.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use anyhow::Context as _;
use quorate_deploy::credentials::replace_private;
use quorate_output::{Problem, Progress};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};

use super::addresses::loopback;
use super::dir::{LabDir, TOKENS};
use super::hosts::Hosts;
use super::inventory::{Inventory, PlatformEntry};
use super::spec::{LabSpec, ListenerKind, REGISTRY};
use super::{accounts, show};

/// Each Triton holds its own copy of every model in memory.
pub(super) const TRITONS_MAX: u16 = 4;
const SYNCER_TOKEN: &str = "token-syncer";
/// The size of each Triton's local response cache.
const CACHE_BYTES: u32 = 16 << 20;
const POLL: Duration = Duration::from_millis(100);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks that Triton is installed, if the lab needs it.
pub(super) fn check(spec: &LabSpec) -> Result<(), Problem> {
    match spec.triton {
        0 => Ok(()),
        _ => program().map(drop),
    }
}

fn program() -> Result<PathBuf, Problem> {
    let path = env::var_os("PATH").unwrap_or_default();
    let installed = env::home_dir().map(|home| home.join(".cache/quorate-triton/bin"));
    let mut files = env::split_paths(&path)
        .chain(installed)
        .map(|folder| folder.join("tritonserver"));
    files.find(|file| file.is_file()).ok_or_else(|| {
        Problem::new(
            "`tritonserver` is not on PATH or in ~/.cache/quorate-triton/bin",
            "install it with `scripts/setup.sh --triton`, or use --registry for a lab without Triton",
        )
    })
}

/// Creates the syncers' token and returns the registry's configuration.
pub(super) fn configure_registry(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<Value> {
    accounts::ensure(dir, SYNCER_TOKEN)?;
    let _may_be_missing = fs::remove_file(start_file(dir));
    let router = spec
        .router_ports()
        .into_iter()
        .next()
        .context("the lab has no router")?;
    let s3 = router.listener(ListenerKind::S3, None).context("the lab has no S3")?;
    // In adopted data, `app` may have a password that the lab does not know.
    let user = if spec.origin.is_some() {
        accounts::ADMIN
    } else {
        accounts::APP
    };
    Ok(json!({
        "listen": spec.registry_address(),
        "mariadb": {"address": router.rw, "user": user, "password_file": dir.secret(user)},
        "s3": {"endpoint": format!("http://{s3}"), "secret_key_file": dir.secret(accounts::APP)},
        "tokens": [{"name": "syncer", "role": "syncer", "token_file": dir.secret(SYNCER_TOKEN)}],
        "status_url": spec.supervisor_ports().first().map(|it| format!("https://{}/", it.api)),
        "tokens_file": dir.secret(TOKENS),
    }))
}

pub(super) fn syncer_config(dir: &LabDir, spec: &LabSpec, id: &str) -> anyhow::Result<Value> {
    let triton = spec
        .triton_ports()
        .into_iter()
        .find(|it| it.syncer_id == id)
        .context("an unknown syncer")?;
    let registry = spec.registry_address().context("the lab has no registry")?;
    Ok(json!({
        "registry": [format!("http://{registry}")],
        "token_file": dir.secret(SYNCER_TOKEN),
        "pod": triton.id,
        "directory": repository(dir, &triton.id),
        "triton": loopback(triton.grpc),
        "listen": loopback(triton.syncer),
        "watch_s": 1,
    }))
}

fn repository(dir: &LabDir, triton: &str) -> PathBuf {
    dir.data(triton).join("models")
}

pub(super) fn create_repository(dir: &LabDir, triton: &str) -> anyhow::Result<()> {
    let path = repository(dir, triton);
    fs::create_dir_all(&path).with_context(|| format!("creating `{}`", path.display()))
}

/// Triton exits with the runner. The Python backend's processes then free their shared memory and exit, so the lab must not kill them.
pub(super) fn triton_command(dir: &LabDir, id: &str) -> anyhow::Result<Command> {
    let spec = LabSpec::load(dir)?.context("the lab has no layout")?;
    let own = spec
        .triton_ports()
        .into_iter()
        .find(|it| it.id == id)
        .context("an unknown Triton")?;
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(program()?)
        .arg(format!("--model-repository={}", repository(dir, id).display()))
        .args(["--model-control-mode=explicit", "--strict-readiness=false"])
        .arg(format!("--cache-config=local,size={CACHE_BYTES}"))
        // Otherwise Triton's AWS SDK queries the cloud metadata service.
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("ORT_DISABLE_TELEMETRY", "1");
    for (protocol, port) in [("http", own.http), ("grpc", own.grpc), ("metrics", own.metrics)] {
        command.args([
            format!("--{protocol}-address=127.0.0.1"),
            format!("--{protocol}-port={port}"),
        ]);
    }
    Ok(command)
}

/// The platform's part of `lab.json`, before any process runs.
pub(super) fn entries(spec: &LabSpec) -> Vec<PlatformEntry> {
    let hosts = Hosts::of(spec);
    let entry = |id: &str, address: &str| PlatformEntry {
        id: id.to_owned(),
        host: hosts.name(id),
        pid: None,
        url: format!("http://{address}"),
        grpc: None,
        metrics: None,
    };
    let mut all = Vec::from_iter(spec.registry_address().map(|address| PlatformEntry {
        metrics: Some(format!("http://{address}/metrics")),
        ..entry(REGISTRY, &address)
    }));
    for triton in spec.triton_ports() {
        all.push(PlatformEntry {
            grpc: Some(loopback(triton.grpc)),
            metrics: Some(format!("http://{}/metrics", loopback(triton.metrics))),
            ..entry(&triton.id, &loopback(triton.http))
        });
        all.push(entry(&triton.syncer_id, &loopback(triton.syncer)));
    }
    all
}

/// Exists once the engines are up and restored. Before that, the registry could order versions whose files are still missing.
fn start_file(dir: &LabDir) -> PathBuf {
    dir.control().with_file_name("start-registry")
}

pub(super) async fn wait_for_engines(dir: &LabDir) {
    while !start_file(dir).exists() {
        sleep(POLL).await;
    }
}

/// Lets the registry start, and waits until all the platform's processes are ready.
pub(super) async fn open(dir: &LabDir, spec: &LabSpec, limit: Duration, progress: &mut Progress) -> anyhow::Result<()> {
    if !spec.registry {
        return Ok(());
    }
    replace_private(&start_file(dir), b"")?;
    let (client, deadline) = (http_client(PROBE_TIMEOUT)?, Instant::now() + limit);
    for process in entries(spec) {
        let (id, seconds) = (&process.id, limit.as_secs());
        progress.stage(format_args!("waiting for {id}"));
        let path = if process.is_triton() {
            "v2/health/live"
        } else {
            "readyz"
        };
        let Err(error) = probe_until(&client, &format!("{}/{path}", process.url), deadline).await else {
            continue;
        };
        if !error.is_status() || id == REGISTRY || process.is_triton() {
            let remedy = format!("see {}; a slow machine may need --timeout", dir.log(id).display());
            return Err(Problem::new(format!("{id} is not ready after {seconds} s"), remedy)
                .because(error)
                .into());
        }
        // A deployed model may no longer load. The lab must stay up so that it can be replaced.
        progress.milestone(format_args!(
            "warning: {id} is not ready after {seconds} s; see `quorate model status`"
        ));
    }
    if spec.triton > 0 {
        let _status_shows_the_cause = timeout(PROBE_TIMEOUT, reported_healthy(&Inventory::require(dir)?)).await;
    }
    Ok(())
}

/// The supervisors learn of the platform only from the routers' next report.
async fn reported_healthy(inventory: &Inventory) {
    loop {
        let inference = show::status(inventory).await.ok().and_then(|status| status.inference);
        if inference.is_some_and(|it| it.findings.is_empty()) {
            return;
        }
        sleep(POLL).await;
    }
}

async fn probe_until(client: &reqwest::Client, url: &str, deadline: Instant) -> reqwest::Result<()> {
    loop {
        let response = client
            .get(url)
            .send()
            .await
            .and_then(reqwest::Response::error_for_status);
        if response.is_ok() || Instant::now() >= deadline {
            return response.map(drop);
        }
        sleep(POLL).await;
    }
}

pub(super) fn http_client(timeout: Duration) -> anyhow::Result<reqwest::Client> {
    let builder = reqwest::Client::builder().no_proxy().tls_certs_only([]);
    builder.timeout(timeout).build().context("creating an HTTP client")
}
