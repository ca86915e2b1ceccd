//! Lints, with warnings denied.

use crate::context::{Context, OPTIONAL};
use crate::outcome::Outcome;

/// Every target. Benchmarks and compatibility runners are checked, though not built.
pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    lint(context, &[&["--workspace", "--all-targets", "--features", OPTIONAL]])
}

/// Lints the code behind features that require a second check of other crates.
pub(super) fn run_variants(context: &Context) -> anyhow::Result<Outcome> {
    // With an example, dependencies have the features of the first run and are not checked again.
    let next = [
        "--workspace",
        "--bin",
        "quorate",
        "--examples",
        "--features",
        "quorate/next",
    ];
    lint(
        context,
        &[&next, &["--package", "quorate-s3-client", "--features", "sdk"]],
    )
}

fn lint(context: &Context, parts: &[&[&str]]) -> anyhow::Result<Outcome> {
    for part in parts {
        let mut command = context.cargo(&["clippy", "--locked"]);
        command.args(*part).args(["--", "-D", "warnings"]);
        if !context.run(command)?.success() {
            let remedy = "see the lints above (needs clippy: `rustup component add clippy`)";
            return Ok(Outcome::from_findings(vec![remedy.to_owned()], ""));
        }
    }
    Ok(Outcome::passed(""))
}
