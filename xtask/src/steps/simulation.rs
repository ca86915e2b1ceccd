//! The deterministic simulation over many seeds.

use anyhow::Context as _;

use crate::context::Context;
use crate::level::Level;
use crate::outcome::{Outcome, Tally};

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let mut command = context.program("sim")?;
    let seeds = if context.level() == Level::Verify {
        "2000"
    } else {
        "500"
    };
    command.args(["--seeds", seeds, "--from", &context.seed().to_string()]);
    let mut tally = None;
    let status = context.run_reading(command, |line| tally = Tally::parse(line).or(tally))?;
    let tally = tally.context("the simulation printed no count")?;
    Ok(Outcome::from_tests(tally, status.success()))
}
