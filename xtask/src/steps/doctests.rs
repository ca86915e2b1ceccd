//! Examples in the documentation, which nextest does not run.

use crate::context::Context;
use crate::outcome::{Outcome, Tally};

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let mut command = context.cargo(&["test", "--locked", "--quiet", "--workspace", "--no-fail-fast", "--doc"]);
    command.args(context.features());
    let mut tally = Tally::default();
    let status = context.run_reading(command, |line| tally += Tally::parse(line).unwrap_or_default())?;
    if status.success() && tally.passed == 0 {
        return Ok(Outcome::skipped("the documentation has no example to run"));
    }
    Ok(Outcome::from_tests(tally, status.success()))
}
