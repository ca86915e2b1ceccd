//! The tests that start no server: those inside the crates, and the planner's scenarios.

use super::tests::result_line;
use crate::context::Context;
use crate::outcome::{Outcome, Tally};

const TESTS: [&[&str]; 2] = [
    &["--workspace", "--lib", "--bins", "--test", "scenarios"],
    // A further engine, as the next version may bring one.
    &["--package", "quorate-planner", "--features", "next", "--lib", "tally"],
];

/// Modules inside the router that start a `mariadbd`. `make test` runs them.
const WITH_SERVERS: [&str; 5] = [
    "recover::real_test::",
    "auth::tests::logins::",
    "auth::tests::passwords::",
    "auth::tests::proxy::",
    "auth::tests::tls::",
];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let (mut tally, mut passed) = (Tally::default(), true);
    for tests in TESTS {
        let mut command = context.cargo(&["test", "--locked", "--no-fail-fast", "--quiet"]);
        command.args(tests).arg("--");
        command.args(WITH_SERVERS.iter().flat_map(|module| ["--skip", module]));
        let status = context.run_reading(command, |line| {
            if let Some(counts) = result_line(line) {
                tally += counts;
            }
        })?;
        passed &= status.success();
    }
    Ok(Outcome::from_tests(tally, passed))
}
