//! Lints, warnings denied: of everything, and of the program with what stands for the next version.

use crate::context::Context;
use crate::outcome::Outcome;

const PARTS: [&[&str]; 2] = [
    &["--workspace", "--all-targets"],
    // With an example, dependencies have the features of the first part and are not checked again.
    &[
        "--workspace",
        "--bin",
        "quorate",
        "--examples",
        "--features",
        "quorate/next",
    ],
];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    for part in PARTS {
        let mut command = context.cargo(&["clippy", "--locked"]);
        command.args(part).args(["--", "-D", "warnings"]);
        if !context.run(command)?.success() {
            let remedy = "see the lints above (needs clippy: `rustup component add clippy`)";
            return Ok(Outcome::from_findings(vec![remedy.to_owned()], ""));
        }
    }
    Ok(Outcome::passed(""))
}
