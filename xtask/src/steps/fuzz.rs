//! The property tests of the Redis parsers, with one seed after the other until the time is up.

use std::env;
use std::time::Duration;

use crate::context::Context;
use crate::outcome::{Outcome, Tally};
use crate::stopwatch::Stopwatch;

/// The duration, unless `FUZZ_S` is set.
const SECONDS: u64 = 60;
/// Cases per test in one round, which takes a few seconds.
const CASES: u64 = 3000;
const TESTS: [&str; 8] = [
    "test",
    "--locked",
    "--quiet",
    "--workspace",
    "--lib",
    "--",
    "wire::fuzz::",
    "parse::fuzz::",
];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let number = |name, usual| env::var(name).map_or(Ok(usual), |text| text.parse::<u64>());
    let (time, first) = (Duration::from_secs(number("FUZZ_S", SECONDS)?), context.seed());
    let watch = Stopwatch::start();
    let (mut seed, mut cases) = (first, 0);
    loop {
        let mut command = context.cargo(&TESTS);
        command.env("PROPTEST_CASES", CASES.to_string());
        command.env("PROPTEST_RNG_SEED", seed.to_string());
        let output = command.output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let mut tally = Tally::default();
        stdout
            .lines()
            .filter_map(Tally::parse)
            .for_each(|counts| tally += counts);
        if !output.status.success() || tally.passed == 0 {
            let again = format!("repeat with `make fuzz SEED={seed} MINUTES=0`");
            let errors = String::from_utf8_lossy(&output.stderr).into_owned();
            return Ok(Outcome::from_findings(vec![stdout.into_owned(), errors], again));
        }
        cases += tally.passed * CASES;
        if watch.elapsed() >= time {
            return Ok(Outcome {
                note: format!("{cases} cases, seeds {first} to {seed}"),
                ..Outcome::from_tests(tally, true)
            });
        }
        seed += 1;
    }
}
