//! The result of a stage.

use std::fmt;
use std::ops::AddAssign;

use crate::suites::{TestResult, TestStatus};

/// Counts of single checks: tests of a test run, or the step itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) passed: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

impl Tally {
    /// Reads a closing line such as `test result: ok. 3 passed; 0 failed; 1 ignored` or `1999 passed, 1 failed in 41 s`.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let words: Vec<&str> = line.split([' ', ';', ',']).filter(|word| !word.is_empty()).collect();
        let before = |word| words.windows(2).find(|pair| pair[1] == word)?[0].parse().ok();
        Some(Self {
            passed: before("passed")?,
            failed: before("failed")?,
            skipped: before("ignored").unwrap_or(0),
        })
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} passed, {} failed, {} skipped",
            self.passed, self.failed, self.skipped
        )
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

/// The verdict of one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The check passed.
    Passed,
    /// The check failed. Each entry names one location and its remedy.
    Failed(Vec<String>),
    /// The check did not run, for this reason.
    Skipped(String),
}

/// A verdict with its counts and a note for the summary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) verdict: Verdict,
    pub(crate) tally: Tally,
    pub(crate) note: String,
    pub(crate) tests: Vec<TestResult>,
}

impl Outcome {
    pub(crate) fn passed(note: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Passed,
            tally: Tally {
                passed: 1,
                ..Tally::default()
            },
            note: note.into(),
            tests: Vec::new(),
        }
    }

    pub(crate) fn skipped(why: impl Into<String>) -> Self {
        Self {
            verdict: Verdict::Skipped(why.into()),
            tally: Tally {
                skipped: 1,
                ..Tally::default()
            },
            note: String::new(),
            tests: Vec::new(),
        }
    }

    /// Passes if `findings` is empty.
    pub(crate) fn from_findings(findings: Vec<String>, note: impl Into<String>) -> Self {
        if findings.is_empty() {
            return Self::passed(note);
        }
        Self {
            verdict: Verdict::Failed(findings),
            tally: Tally {
                failed: 1,
                ..Tally::default()
            },
            note: note.into(),
            tests: Vec::new(),
        }
    }

    /// The outcome of a test run. A failing exit code without a failed test counts as one failure: a crash, or a target
    /// that does not compile.
    pub(crate) fn from_tests(mut tally: Tally, exit_ok: bool) -> Self {
        if !exit_ok && tally.failed == 0 {
            tally.failed = 1;
        }
        let verdict = if tally.failed == 0 {
            Verdict::Passed
        } else {
            Verdict::Failed(vec![format!("{} failed; the output above names them", tally.failed)])
        };
        Self {
            verdict,
            tally,
            note: tally.to_string(),
            tests: Vec::new(),
        }
    }

    /// The outcome of a suite, with one finding per failed test.
    pub(crate) fn from_results(tests: Vec<TestResult>, exit_ok: bool) -> Self {
        let (mut tally, mut findings) = (Tally::default(), Vec::new());
        for test in &tests {
            match &test.ending {
                TestStatus::Passed | TestStatus::Flaky => tally.passed += 1,
                TestStatus::Skipped => tally.skipped += 1,
                TestStatus::Failed(output) => {
                    tally.failed += 1;
                    findings.push(format!("{} {}: {output}", test.binary, test.name));
                }
            }
        }
        let mut outcome = Self::from_tests(tally, exit_ok);
        if !findings.is_empty() {
            outcome.verdict = Verdict::Failed(findings);
        }
        Self { tests, ..outcome }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_exit_without_a_failed_test_is_one_failure() {
        let outcome = Outcome::from_tests(
            Tally {
                passed: 3,
                ..Tally::default()
            },
            false,
        );
        assert_eq!(
            outcome.tally,
            Tally {
                passed: 3,
                failed: 1,
                skipped: 0
            }
        );
        assert!(matches!(outcome.verdict, Verdict::Failed(_)));
    }

    #[test]
    fn closing_lines_are_read_and_other_lines_are_not() {
        let read = |line| Tally::parse(line).map(|tally| tally.to_string());
        let libtest = "test result: FAILED. 10 passed; 2 failed; 1 ignored; 0 measured; 5 filtered out";
        assert_eq!(read(libtest).unwrap(), "10 passed, 2 failed, 1 skipped");
        assert_eq!(
            read("1999 passed, 1 failed in 41 s").unwrap(),
            "1999 passed, 1 failed, 0 skipped"
        );
        assert_eq!(read("seed 7 failed: repeat with --seed 7"), None);
        assert_eq!(read("running 3 tests"), None);
    }

    #[test]
    fn findings_decide_the_verdict() {
        assert_eq!(Outcome::from_findings(Vec::new(), "x").verdict, Verdict::Passed);
        let broken = Outcome::from_findings(vec!["a".to_owned()], "x");
        assert_eq!(broken.tally.failed, 1);
    }
}
