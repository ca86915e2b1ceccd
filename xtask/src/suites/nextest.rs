//! Calls of cargo-nextest. It builds once, in [`list`]; each suite then reuses that build.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::events::Events;
use super::program::Test;
use super::table::Suite;
use crate::context::{Context, Environment};
use crate::level::Level;

const BINARIES: &str = "nextest-binaries.json";
const METADATA: &str = "cargo-metadata.json";

/// Builds all tests, and returns nextest's list of them.
pub(super) fn list(context: &Context) -> anyhow::Result<Value> {
    let installed = context.cargo(&["nextest", "--version"]).output()?.status.success();
    ensure!(installed, "cargo-nextest is missing: run `scripts/setup.sh --dev`");
    let mut build = context.cargo(&["nextest", "list", "--locked", "--workspace"]);
    build.args(["--list-type", "binaries-only", "--message-format", "json"]);
    build.args(context.features());
    let metadata = context.cargo(&["metadata", "--locked", "--format-version", "1"]);
    for (mut command, file) in [(build, BINARIES), (metadata, METADATA)] {
        let status = command.stdout(File::create(context.results().join(file))?).status()?;
        ensure!(status.success(), "the tests do not build; see above");
    }
    let mut list = reusing(context, "list");
    let output = list
        .args(["--message-format", "json"])
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "the tests cannot be listed; see above");
    serde_json::from_slice(&output.stdout).context("reading nextest's list")
}

/// Runs these tests, each in a process of its own. Returns whether nextest exited successfully.
pub(super) fn run(
    context: &Context,
    suite: &Suite,
    tests: &[&Test],
    environment: &Environment,
    events: &mut Events,
) -> anyhow::Result<bool> {
    let config = context.results().join("nextest.toml");
    let minutes = suite.level.test_timeout().as_secs() / 60;
    let timeout = format!("slow-timeout = {{ period = \"60s\", terminate-after = {minutes} }}");
    fs::write(&config, format!("[profile.default]\nretries = 0\n{timeout}\n"))?;
    let shown = if suite.level == Level::Check { "slow" } else { "pass" };

    let mut command = reusing(context, "run");
    command.arg("--config-file").arg(config);
    command.args([
        "--no-fail-fast",
        "--status-level",
        shown,
        "--final-status-level",
        "fail",
    ]);
    command.args([
        "--test-threads",
        &suite.jobs.to_string(),
        "--message-format",
        "libtest-json",
    ]);
    for tests in tests.chunk_by(|one, other| one.binary == other.binary) {
        // Linux limits one argument to 128 KiB, and nextest evaluates a long union recursively.
        for tests in tests.chunks(50) {
            let names: Vec<String> = tests.iter().map(|test| format!("test(={})", test.name)).collect();
            command.args([
                "-E",
                &format!("binary_id(={}) & ({})", tests[0].binary, names.join(" | ")),
            ]);
        }
    }
    command.envs(environment.iter().cloned());
    command.env("NEXTEST_EXPERIMENTAL_LIBTEST_JSON", "1");
    let mut child = command.stdout(Stdio::piped()).spawn().context("starting nextest")?;
    for line in BufReader::new(child.stdout.take().context("no stdout")?).lines() {
        events.read(&line?);
    }
    Ok(child.wait()?.success())
}

fn reusing(context: &Context, verb: &str) -> Command {
    let mut command = context.cargo(&["nextest", verb]);
    command.arg("--binaries-metadata").arg(context.results().join(BINARIES));
    command.arg("--cargo-metadata").arg(context.results().join(METADATA));
    command
}
