//! Tests of the whole system that have make targets of their own.

use std::process::{Command, Stdio};

use crate::context::{Context, is_root};
use crate::outcome::Outcome;

pub(super) fn upgrade(context: &Context) -> anyhow::Result<Outcome> {
    make(context, &["test-upgrade"])
}

/// One suite on a new cluster. Each is a stage, so that an interrupted run repeats only one.
pub(super) fn kubernetes(context: &Context, suite: &str) -> anyhow::Result<Outcome> {
    if !is_root()? {
        return Ok(Outcome::skipped("needs root"));
    }
    let (suite, seed) = (format!("SUITES={suite}"), format!("SEED={}", context.seed()));
    make(context, &["test-kubernetes", &suite, &seed])
}

fn make(context: &Context, arguments: &[&str]) -> anyhow::Result<Outcome> {
    let mut command = Command::new("make");
    command.current_dir(context.root()).args(arguments).stdin(Stdio::null());
    // In these targets ONLY selects scenarios, not stages.
    command.env_remove("ONLY").env_remove("MAKEFLAGS");
    let failed = !context.run(command)?.success();
    let findings = failed.then(|| format!("`make {}` failed; see above", arguments.join(" ")));
    Ok(Outcome::from_findings(findings.into_iter().collect(), ""))
}
