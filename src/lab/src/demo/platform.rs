//! `lab demo --model`: pushes, rollouts, a MariaDB failover and the loss of a Triton under inference load.
//!
//! It runs the `quorate model` commands that a user would type, and prints each of them with `--verbose`.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use quorate_output::{Exit, Problem};
use quorate_registry::manifest::SAMPLES_FILE;
use quorate_supervisor::config::RaftProfile;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::account::FailoverReport;
use super::health::ready;
use super::inference::{CLIENTS, Inferences};
use super::load::Load;
use super::options::DemoOptions;
use super::screen::Screen;
use super::session::{Verdict, conclude, lab_options};
use super::{mariadb, summary};
use crate::dir::LabDir;
use crate::faults::{Fault, KillScope, Target, inject};
use crate::inventory::Inventory;
use crate::options::UpOptions;
use crate::up::{self, Until};
use crate::{database, process, show};

const MODEL: &str = "demo";
const TRITONS: u16 = 2;
/// Load before a Triton is killed, and again afterwards.
const AROUND_KILL: Duration = Duration::from_secs(3);

/// Runs the demo, with `first` as the initial version.
pub(super) async fn perform(
    screen: Screen,
    dir: &LabDir,
    first: &Path,
    options: &DemoOptions,
) -> anyhow::Result<Verdict> {
    let request = first_sample(first)?;
    for model in options.model.iter().chain(&options.broken_model) {
        first_sample(model)?;
    }
    screen.detail(format_args!(
        "starting MariaDB, SeaweedFS, a model registry and {TRITONS} Triton servers in {} (20 to 90 s)",
        dir.path().display()
    ));
    let lab = UpOptions {
        triton: TRITONS,
        // Loading models saturates a small machine.
        raft_profile: RaftProfile::Tolerant,
        ..lab_options()
    };
    screen.step("starting the lab (20 to 90 s)").done();
    let runner = up::start(screen.stages(), dir, &lab, Until::ProcessExits).await?;
    let program = std::env::current_exe().context("finding this program's own file")?;
    let demo = Demo {
        screen,
        dir,
        options,
        program,
    };
    conclude(screen, dir, options, runner, Box::pin(demo.run(first, &request))).await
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
    screen: Screen,
    dir: &'a LabDir,
    options: &'a DemoOptions,
    program: PathBuf,
}

impl Demo<'_> {
    async fn run(&self, first: &Path, request: &Value) -> anyhow::Result<Verdict> {
        self.release("deploying the model", first, Exit::Ok).await?;
        let (inventory, stop) = (Inventory::require(self.dir)?, CancellationToken::new());
        self.screen.detail(format_args!(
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
        let is_clean =
            |it: &Inferences| it.failed == 0 && broken.is_none_or(|version| !it.served.contains_key(&version));
        let has_failed_over = routed.failed <= CLIENTS as u64;
        let has_passed = has_failed_over && account.lost.is_empty() && inferences.iter().all(is_clean);
        let verdict = if has_passed { Verdict::Passed } else { Verdict::Failed };
        let (console, status) = (self.screen.console, ready(&inventory).await?);
        if console.json {
            let mariadb = account.document(&status);
            console.document(
                &json!({"mariadb": mariadb, "inferences": inferences, "route": routed, "rolled_back": broken}),
            )?;
            return Ok(verdict);
        }
        if self.screen.verbose || !has_passed {
            self.command(&["status"]).status().await?;
            console.line("");
            account.print(console);
            inferences.iter().chain([&routed]).for_each(|it| it.print(console));
        }
        let mut page = summary::page(console, &[account.row()], &status);
        for it in inferences.iter().chain([&routed]) {
            page.line(it.summary());
        }
        if let Some(version) = broken {
            page.line(format_args!("the broken version {version} was rolled back"));
        }
        console.line(page);
        Ok(verdict)
    }

    /// The failover and the rollouts. Also returns the number of the broken version.
    async fn change(&self) -> anyhow::Result<(FailoverReport, Option<u64>)> {
        let account = Box::pin(self.kill_primary()).await?;
        for model in self.options.model.iter().skip(1) {
            self.release("rolling out the next version under load", model, Exit::Ok)
                .await?;
        }
        let Some(model) = &self.options.broken_model else {
            return Ok((account, None));
        };
        let step = "rolling out a broken version, which must be rolled back";
        Ok((account, Some(self.release(step, model, Exit::Failure).await?)))
    }

    /// Kills the primary under write load, waits for the recovery, and verifies the writes.
    async fn kill_primary(&self) -> anyhow::Result<FailoverReport> {
        let inventory = Inventory::require(self.dir)?;
        let (opts, load) = (database::writing(&inventory)?, Load::new(mariadb::WRITES_MIN));
        self.screen.status(&ready(&inventory).await?);
        let mut progress = self.screen.step("MariaDB: killing the primary under load");
        mariadb::prepare(&opts).await?;
        let killing = async {
            load.warm_up().await;
            let primary = mariadb::primary(&show::status(&inventory).await?)?;
            let text = format!("now killing the primary {primary} with SIGKILL");
            self.screen.milestone(&mut progress, text);
            inject(
                self.dir,
                Fault::Kill(KillScope::Server),
                &Target::Process(primary.clone()),
            )
            .await?;
            load.killed();
            anyhow::Ok(primary)
        };
        let (outcomes, primary) = tokio::try_join!(async { Ok(mariadb::write(&opts, &load).await) }, killing)?;
        load.require_recovery("MariaDB", self.dir)?;
        progress.stage("reading everything back from the new primary");
        FailoverReport::verify(&opts, primary, &load, outcomes).await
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
        self.screen.detail("only calls that the killed Triton is running may fail: they are not repeated, because one might have caused the crash");
        let _progress = self
            .screen
            .step(format_args!("Triton: killing {} under callers of the route", victim.id));
        let kill = async {
            sleep(AROUND_KILL).await;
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
    async fn release(&self, step: &str, model: &Path, expected: Exit) -> anyhow::Result<u64> {
        let progress = self.screen.step(step);
        // With `--verbose`, the commands show their own progress.
        let _progress = (!self.screen.verbose).then_some(progress);
        let mut push = self.command(&["push", MODEL, &model.to_string_lossy()]);
        let pushed = self
            .run_command(push.arg("--json").stdout(Stdio::piped()), "the push", Exit::Ok)
            .await?;
        let version = serde_json::from_slice::<Value>(&pushed)?["version"]
            .as_u64()
            .context("the push returned no version")?;
        let mut deploy = self.command(&["deploy", MODEL, &version.to_string()]);
        self.run_command(&mut deploy, &format!("the rollout of version {version}"), expected)
            .await?;
        Ok(version)
    }

    /// Returns the captured stdout. Without `--verbose`, the output is printed only as the cause of an error.
    async fn run_command(&self, command: &mut Command, what: &str, expected: Exit) -> anyhow::Result<Vec<u8>> {
        if !self.screen.verbose {
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
        }
        let output = command.spawn()?.wait_with_output().await?;
        let (status, expected) = (output.status, expected as i32);
        if status.code() == Some(expected) {
            return Ok(output.stdout);
        }
        let logs = format!("the logs are in {}", self.dir.path().join("log").display());
        let problem = Problem::new(format!("{what} ended with {status}; expected {expected}"), logs);
        let printed = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        Err(problem.because(anyhow::Error::msg(printed)).into())
    }

    fn command(&self, arguments: &[&str]) -> Command {
        self.screen.detail("");
        self.screen
            .detail(format_args!("$ quorate model {}", arguments.join(" ")));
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
