//! The deterministic simulation over many seeds.

use anyhow::Context as _;

use crate::context::Context;
use crate::level::Level;
use crate::outcome::{Outcome, Tally};

/// The seeds of each engine in `make test`. `make verify` runs four times as many.
const SEEDS: [(&str, u32); 2] = [("mariadb", 500), ("redis,seaweedfs", 50)];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let factor = if context.level() == Level::Verify { 4 } else { 1 };
    let (mut total, mut succeeded) = (Tally::default(), true);
    for (engines, seeds) in SEEDS {
        let mut command = context.program("sim")?;
        command.args(["--engine", engines, "--seeds", &(factor * seeds).to_string()]);
        command.args(["--from", &context.seed().to_string()]);
        let mut tally = None;
        let status = context.run_reading(command, |line| tally = Tally::parse(line).or(tally))?;
        total += tally.context("the simulation printed no count")?;
        succeeded &= status.success();
    }
    Ok(Outcome::from_tests(total, succeeded))
}
