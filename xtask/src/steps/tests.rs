//! Unit and integration tests, counted from what libtest prints.

use super::failures::Failures;
use super::long;
use crate::context::Context;
use crate::outcome::{Outcome, Tally, Verdict};
use crate::scenarios;

/// Cargo's arguments for every test but those in the documentation.
pub(super) const ALL_TESTS: &[&str] = &[
    "test",
    "--locked",
    "--workspace",
    "--no-fail-fast",
    "--lib",
    "--bins",
    "--tests",
];

/// How a run of tests ended.
pub(super) struct Run {
    pub(super) outcome: Outcome,
    /// Tests that its arguments left out.
    filtered: u64,
}

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let long = long::listed(context)?;
    let mut args = [ALL_TESTS, &["--", "--exact"]].concat();
    args.extend(long.iter().flat_map(|name| ["--skip", name]));
    let Run { outcome, filtered } = with_programs(context, &args, "make test")?;
    anyhow::ensure!(
        outcome.tally.failed > 0 || usize::try_from(filtered) == Ok(long.len()),
        "{} has {} names, and {filtered} tests were left out: each name must be that of exactly one test",
        long::LIST,
        long.len()
    );
    Ok(outcome)
}

/// As [`cargo_test`], for tests that start programs: `cargo test` builds examples only as tests.
pub(super) fn with_programs(context: &Context, args: &[&str], how: &str) -> anyhow::Result<Run> {
    anyhow::ensure!(
        context.build_programs()?.success(),
        "the programs do not build; see above"
    );
    cargo_test(context, args, how)
}

/// Generated cases are the same in every run: what a change broke is told from what luck found. `PROPTEST_RNG_SEED` asks for others, and
/// `cargo test` alone for new ones each time.
const CASES: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

/// Runs `cargo` with `args` and sums its result lines. `how` is the command that docs/scenarios.md names for these tests.
pub(super) fn cargo_test(context: &Context, args: &[&str], how: &str) -> anyhow::Result<Run> {
    let (mut tally, mut filtered) = (Tally::default(), 0);
    let (mut ended, mut failures) = (Vec::new(), Failures::default());
    let mut cargo = context.cargo(args);
    if std::env::var_os(CASES.0).is_none() {
        cargo.env(CASES.0, CASES.1);
    }
    let status = context.run_reading(cargo, |line| {
        if let Some(counts) = result_line(line) {
            tally += counts;
            filtered += count_before(line, "filtered").unwrap_or(0);
        }
        ended.extend(test_line(line));
        failures.read(line);
    })?;
    scenarios::keep(context, how, &ended)?;
    let mut outcome = Outcome::from_tests(tally, status.success());
    let findings = failures.findings();
    if outcome.tally.failed > 0 && !findings.is_empty() {
        outcome.verdict = Verdict::Failed(findings);
    }
    Ok(Run { outcome, filtered })
}

/// `test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.01s`
pub(super) fn result_line(line: &str) -> Option<Tally> {
    let counts = line.strip_prefix("test result: ")?;
    Some(Tally {
        passed: count_before(counts, "passed")?,
        failed: count_before(counts, "failed")?,
        skipped: count_before(counts, "ignored")?,
    })
}

/// `test faults::a_switchover_loses_nothing ... ok`
fn test_line(line: &str) -> Option<(String, bool)> {
    let (name, word) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let passed = match word.trim() {
        "ok" => true,
        "FAILED" => false,
        _ => return None,
    };
    Some((name.trim().to_owned(), passed))
}

/// The number in front of `word`.
pub(super) fn count_before(text: &str, word: &str) -> Option<u64> {
    let words: Vec<&str> = text
        .split([' ', ';', ',', '.'])
        .filter(|part| !part.is_empty())
        .collect();
    let at = words.iter().position(|candidate| *candidate == word)?;
    words.get(at.checked_sub(1)?)?.parse().ok()
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn result_lines_are_summed_by_kind() {
        let ok = "test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 5 filtered out; finished in 0.01s";
        assert_eq!(
            result_line(ok),
            Some(Tally {
                passed: 3,
                failed: 0,
                skipped: 1
            })
        );
        let bad = "test result: FAILED. 10 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 1.20s";
        assert_eq!(
            result_line(bad),
            Some(Tally {
                passed: 10,
                failed: 2,
                skipped: 0
            })
        );
    }

    #[test]
    fn single_tests_are_known_by_name() {
        assert_eq!(test_line("test a::b ... ok"), Some(("a::b".to_owned(), true)));
        assert_eq!(test_line("test s50_x   ... FAILED"), Some(("s50_x".to_owned(), false)));
        assert_eq!(test_line("test a::b ... ignored, why"), None);
        assert_eq!(test_line("test result: ok. 3 passed"), None);
    }

    #[test]
    fn other_lines_count_nothing() {
        assert_eq!(result_line("test raft::tests::one ... ok"), None);
        assert_eq!(result_line("running 3 tests"), None);
        assert_eq!(count_before("passed 3", "passed"), None);
    }
}
