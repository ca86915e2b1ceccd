//! `lab demo --model`: pushes, rollouts, a MariaDB failover and the loss of a Triton under inference load.
//!
//! It runs the `quorate model` commands that a user would type, and prints each of them.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use quorate_output::{Console, Exit, Problem};
use quorate_registry::manifest::SAMPLES_FILE;
use quorate_supervisor::config::RaftProfile;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::account::FailoverReport;
use super::inference::{CLIENTS, Inferences};
use super::{DemoOptions, lab_options, ready, show_failover, stay};
use crate::up::{self, Until};
use crate::{Inventory, LabDir, UpOptions, process};

const MODEL: &str = "demo";
const TRITONS: u16 = 2;
/// Load before a Triton is killed, and again afterwards.
const AROUND_KILL: Duration = Duration::from_secs(3);

/// Runs the demo, with `first` as the initial version.
pub(super) async fn perform(
    console: Console,
    dir: &LabDir,
    first: &Path,
    options: &DemoOptions,
) -> anyhow::Result<Exit> {
    let request = first_sample(first)?;
    for model in options.model.iter().chain(&options.broken_model) {
        first_sample(model)?;
    }
    console.remark(format_args!(
        "starting MariaDB, SeaweedFS, a model registry and {TRITONS} Triton servers in {} (20 to 90 s)",
        dir.path().display()
    ));
    let lab = UpOptions {
        triton: TRITONS,
        // Loading models saturates a small machine.
        raft_profile: RaftProfile::Tolerant,
        ..lab_options()
    };
    let runner = up::start(console, dir, &lab, Until::ProcessExits).await?;
    let program = std::env::current_exe().context("finding this program's own file")?;
    let demo = Demo {
        console,
        dir,
        options,
        program,
    };
    let exit = tokio::select! {
        exit = Box::pin(demo.run(first, &request)) => exit?,
        signal = quorate_output::interrupted() => return signal.map(|()| Exit::Failure),
    };
    if !options.once {
        stay(console, dir, runner).await?;
    }
    Ok(exit)
}

/// The body of an inference request with the inputs of a model's first sample.
fn first_sample(model: &Path) -> Result<Value, Problem> {
    let path = model.join(SAMPLES_FILE);
    let read = || {
        let bytes = std::fs::read(&path)?;
        quorate_registry::samples::parse(&bytes).map_err(anyhow::Error::msg)?;
        let samples: Value = serde_json::from_str(&quorate_deploy::config::decode(&bytes)?)?;
        let inputs = samples.pointer("/0/inputs").context("the list is empty")?;
        anyhow::Ok(json!({"inputs": inputs}))
    };
    read().map_err(|error| {
        let remedy = "name a Triton model directory with sample requests (docs/models.md), or run `make demo-platform`";
        Problem::usage(
            format!("cannot read a sample request from `{}`", path.display()),
            remedy,
        )
        .because(error)
    })
}

struct Demo<'a> {
    console: Console,
    dir: &'a LabDir,
    options: &'a DemoOptions,
    program: PathBuf,
}

impl Demo<'_> {
    async fn run(&self, first: &Path, request: &Value) -> anyhow::Result<Exit> {
        self.release(first, Exit::Ok).await?;
        let (inventory, stop) = (Inventory::require(self.dir)?, CancellationToken::new());
        self.console.remark(format_args!(
            "{CLIENTS} clients now send inference requests to each Triton, without retries"
        ));
        let tritons = inventory.platform.iter().filter(|it| it.is_triton());
        let load = try_join_all(tritons.map(|triton| Inferences::run(&triton.id, &triton.url, MODEL, request, &stop)));
        let changes = Box::pin(async {
            let outcome = self.change().await;
            stop.cancel();
            outcome
        });
        let (inferences, (account, broken)) = tokio::try_join!(load, changes)?;
        let routed = self.kill_triton(&inventory, request).await?;
        if self.console.json {
            let cluster = ready(&inventory).await?.clusters.into_iter().next();
            let epoch = cluster.as_ref().map(|it| it.epoch);
            let mariadb = account.document(cluster.and_then(|it| it.primary), epoch, None, None);
            self.console.document(
                &json!({"mariadb": mariadb, "inferences": inferences, "route": routed, "rolled_back": broken}),
            )?;
        } else {
            self.command(&["status"]).status().await?;
            self.console.line("");
            account.print(self.console);
            inferences.iter().chain([&routed]).for_each(|it| it.print(self.console));
        }
        let is_clean =
            |it: &Inferences| it.failed == 0 && broken.is_none_or(|version| !it.served.contains_key(&version));
        let has_failed_over = routed.failed <= CLIENTS as u64;
        Ok(
            if has_failed_over && account.lost.is_empty() && inferences.iter().all(is_clean) {
                Exit::Ok
            } else {
                Exit::Failure
            },
        )
    }

    /// The failover and the rollouts. Also returns the number of the broken version.
    async fn change(&self) -> anyhow::Result<(FailoverReport, Option<u64>)> {
        let account = show_failover(self.console, self.dir).await?;
        for model in self.options.model.iter().skip(1) {
            self.release(model, Exit::Ok).await?;
        }
        let Some(model) = &self.options.broken_model else {
            return Ok((account, None));
        };
        self.console
            .remark("the next version is broken, so its rollout is expected to fail");
        Ok((account, Some(self.release(model, Exit::Failure).await?)))
    }

    async fn kill_triton(&self, inventory: &Inventory, request: &Value) -> anyhow::Result<Inferences> {
        let route = inventory
            .routers
            .iter()
            .find_map(|it| it.inference_http.as_ref())
            .context("the lab has no inference route")?;
        let victim = inventory
            .platform
            .iter()
            .find(|it| it.is_triton())
            .context("the lab has no Triton")?;
        let (url, label, stop) = (
            format!("http://{route}"),
            format!("the route, while {} was killed", victim.id),
            CancellationToken::new(),
        );
        let kill = async {
            sleep(AROUND_KILL).await;
            self.console.remark("");
            self.console.remark(format_args!(
                "the clients now use the route; killing Triton {} with SIGKILL",
                victim.id
            ));
            self.console.remark("only calls that it is running may fail: they are not repeated, because one might have caused the crash");
            ensure!(
                victim
                    .pid
                    .is_some_and(|pid| process::signal(pid, self.dir, Signal::KILL)),
                "cannot kill {}",
                victim.id
            );
            sleep(AROUND_KILL).await;
            stop.cancel();
            Ok(())
        };
        Ok(tokio::try_join!(Inferences::run(&label, &url, MODEL, request, &stop), kill)?.0)
    }

    /// Pushes and deploys a directory, and returns its version.
    async fn release(&self, model: &Path, expected: Exit) -> anyhow::Result<u64> {
        let logs = format!("the logs are in {}", self.dir.path().join("log").display());
        let mut push = self.command(&["push", MODEL, &model.to_string_lossy()]);
        let pushed = push
            .arg("--json")
            .stdout(Stdio::piped())
            .spawn()?
            .wait_with_output()
            .await?;
        let result = String::from_utf8_lossy(&pushed.stdout);
        ensure!(
            pushed.status.success(),
            Problem::new(format!("the push failed ({}) {result}", pushed.status), logs)
        );
        let version = serde_json::from_str::<Value>(&result)?["version"]
            .as_u64()
            .context("the push returned no version")?;
        let status = self.command(&["deploy", MODEL, &version.to_string()]).status().await?;
        let expected = expected as i32;
        ensure!(
            status.code() == Some(expected),
            Problem::new(
                format!("the rollout of version {version} ended with {status}; expected {expected}"),
                logs
            )
        );
        Ok(version)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        self.console.remark("");
        self.console
            .remark(format_args!("$ quorate model {}", arguments.join(" ")));
        let mut command = Command::new(&self.program);
        command.arg("--lab").arg(self.dir.path()).arg("model").args(arguments);
        // These would direct the command at the user's real registry.
        for name in ["QUORATE_REGISTRY", "QUORATE_TOKEN_FILE", "QUORATE_CA"] {
            command.env_remove(name);
        }
        command
            .stdin(Stdio::null())
            .stdout(std::io::stderr())
            .kill_on_drop(true);
        command
    }
}
