//! What failed tests said, picked from what libtest prints. Build servers keep only the end of a log.

/// Lines kept of one failure.
const LINES_MAX: usize = 12;
/// So many of them are its first ones: an error comes before the status that is added to it.
const FIRST_LINES: usize = 4;
/// Characters kept of one line.
const WIDTH_MAX: usize = 600;
/// Failures kept; more than these have one cause.
const TESTS_MAX: usize = 5;

/// Reads the output of a test run, line by line.
#[derive(Debug, Default)]
pub(super) struct Failures {
    /// Each test's name and its first and last lines: a panic's message follows whatever the test printed.
    tests: Vec<(String, Vec<String>)>,
    inside: bool,
}

impl Failures {
    /// A failure begins with `---- name stdout ----`, or `---- name ----`, and ends at the next one or at `failures:`; or at its backtrace,
    /// which would push the message out.
    pub(super) fn read(&mut self, line: &str) {
        if let Some(title) = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" ----")) {
            self.inside = self.tests.len() < TESTS_MAX;
            if self.inside {
                self.tests
                    .push((title.trim_end_matches(" stdout").to_owned(), Vec::new()));
            }
        } else if line == "failures:" || line.eq_ignore_ascii_case("stack backtrace:") {
            self.inside = false;
        } else if let Some((_, said)) = self.tests.last_mut().filter(|_| self.inside && !line.is_empty()) {
            if said.len() == LINES_MAX {
                said.remove(FIRST_LINES);
            }
            said.push(line.chars().take(WIDTH_MAX).collect());
        }
    }

    /// One finding for each failed test.
    pub(super) fn findings(self) -> Vec<String> {
        let finding = |(name, said): (String, Vec<String>)| format!("{name}: {}", said.join("\n      "));
        self.tests.into_iter().map(finding).collect()
    }
}

#[cfg(test)]
mod unit {
    use super::*;

    fn findings(output: &str) -> Vec<String> {
        let mut failures = Failures::default();
        output.lines().for_each(|line| failures.read(line));
        failures.findings()
    }

    #[test]
    fn each_failure_is_told_with_its_message() {
        let output = "test a ... FAILED\n\nfailures:\n\n---- a stdout ----\nleft: 1\nright: 2\n\n---- s69 ----\n0,1,7\n\n\
                      failures:\n    a\n    s69\n\ntest result: FAILED.\nrunning 3 tests\n";
        assert_eq!(findings(output), ["a: left: 1\n      right: 2", "s69: 0,1,7"]);
    }

    #[test]
    fn a_backtrace_does_not_push_the_message_out() {
        for title in ["stack backtrace:", "Stack backtrace:"] {
            let output = format!(
                "---- a stdout ----\nError: why\n\n{title}\n{}",
                "   1: frame\n".repeat(20)
            );
            assert_eq!(findings(&output), ["a: Error: why"]);
        }
    }

    #[test]
    fn of_a_long_output_both_ends_are_kept() {
        let output = format!(
            "---- a stdout ----\nthe error\n{}the panic\nfailures:\n",
            "noise\n".repeat(100)
        );
        let found = findings(&output).concat();
        assert!(
            found.starts_with("a: the error") && found.ends_with("the panic"),
            "{found}"
        );
        assert_eq!(found.lines().count(), LINES_MAX);
    }
}
