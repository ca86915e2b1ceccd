//! Unit and integration tests, counted from what libtest prints.

use crate::context::Context;
use crate::outcome::{Outcome, Tally};
use crate::scenarios;

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    // `cargo test` builds examples only as tests.
    let build = context.build_programs()?;
    if !build.success() {
        return Ok(Outcome::from_tests(Tally::default(), false));
    }
    cargo_test(
        context,
        &[
            "test",
            "--locked",
            "--workspace",
            "--no-fail-fast",
            "--lib",
            "--bins",
            "--tests",
        ],
    )
}

/// Generated cases are the same in every run: what a change broke is told from what luck found. `PROPTEST_RNG_SEED` asks for others, and
/// `cargo test` alone for new ones each time.
const CASES: (&str, &str) = ("PROPTEST_RNG_SEED", "1");

/// Runs `cargo` with `args` and sums its result lines.
pub(super) fn cargo_test(context: &Context, args: &[&str]) -> anyhow::Result<Outcome> {
    let mut tally = Tally::default();
    let mut ended = Vec::new();
    let mut cargo = context.cargo(args);
    if std::env::var_os(CASES.0).is_none() {
        cargo.env(CASES.0, CASES.1);
    }
    let status = context.run_reading(cargo, |line| {
        if let Some(counts) = result_line(line) {
            tally += counts;
        }
        ended.extend(test_line(line));
    })?;
    scenarios::keep(context, "make test", &ended)?;
    Ok(Outcome::from_tests(tally, status.success()))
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
