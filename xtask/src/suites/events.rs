//! How tests ended, from libtest's JSON events. A test without an event has not passed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::program::{Binary, Test};

/// Lines of a failed test's output that the summary repeats: build servers keep only the end of a log.
const LINES_MAX: usize = 25;

/// How a test ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TestStatus {
    Passed,
    /// Passed after its set-up was repeated.
    Flaky,
    /// Failed, with the last lines of its output.
    Failed(String),
    Skipped,
}

/// One row of the results.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TestResult {
    pub(crate) binary: String,
    pub(crate) name: String,
    pub(crate) ending: TestStatus,
    pub(crate) took: Duration,
}

/// The results so far, keyed by `package::target$name`.
#[derive(Debug, Default)]
pub(super) struct Events(BTreeMap<String, (TestStatus, Duration)>);

impl TestStatus {
    pub(crate) const fn word(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Flaky => "flaky",
            Self::Failed(_) => "failed",
            Self::Skipped => "skipped",
        }
    }

    /// The test's name and ending, if `event` reports one.
    pub(super) fn of(event: &Value) -> Option<(&str, Self)> {
        let ending = match (event["type"].as_str()?, event["event"].as_str()?) {
            ("test", "ok") => Self::Passed,
            ("test", "failed") => {
                let parts = ["stdout", "reason"].map(|key| event[key].as_str().unwrap_or(""));
                let lines: Vec<&str> = parts.iter().flat_map(|part| part.lines()).collect();
                Self::Failed(lines[lines.len().saturating_sub(LINES_MAX)..].join("\n"))
            }
            _ => return None,
        };
        Some((event["name"].as_str()?, ending))
    }
}

impl TestResult {
    pub(super) fn skipped(test: &Test) -> Self {
        Self::new(test, TestStatus::Skipped, Duration::ZERO)
    }

    fn new(test: &Test, ending: TestStatus, took: Duration) -> Self {
        Self {
            binary: test.binary.clone(),
            name: test.name.clone(),
            ending,
            took,
        }
    }
}

impl Events {
    /// Takes one line of nextest's output.
    pub(super) fn read(&mut self, line: &str) {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        if let Some((key, ending)) = TestStatus::of(&event) {
            let took = Duration::try_from_secs_f64(event["exec_time"].as_f64().unwrap_or(0.0));
            self.0.insert(key.to_owned(), (ending, took.unwrap_or_default()));
        }
    }

    pub(super) fn insert(&mut self, binary: &Binary, name: &str, ending: TestStatus, took: Duration) {
        self.0.insert(key(binary, name), (ending, took));
    }

    /// `flaky` has the names of the tests whose set-up was repeated, one per line.
    pub(super) fn result(&self, binary: &Binary, test: &Test, flaky: &str) -> TestResult {
        let (ending, took) = match self.0.get(&key(binary, &test.name)) {
            Some((TestStatus::Passed, took)) if flaky.lines().any(|name| name == test.name) => {
                (TestStatus::Flaky, *took)
            }
            Some(ended) => ended.clone(),
            None => (TestStatus::Failed("did not run".to_owned()), Duration::ZERO),
        };
        TestResult::new(test, ending, took)
    }
}

fn key(binary: &Binary, name: &str) -> String {
    format!("{}::{}${name}", binary.package, binary.target)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_test_that_ended_well_has_passed() {
        let mut events = Events::default();
        for (name, event) in [
            ("a", "ok"),
            ("b", "ok"),
            ("c", "failed"),
            ("d", "started"),
            ("e", "ignored"),
        ] {
            events.read(&format!(
                r#"{{"type":"test","event":"{event}","name":"p::t${name}","exec_time":1.5,"stdout":"lost"}}"#
            ));
        }
        events.read("not JSON");
        let binary = Binary {
            id: "p::t".to_owned(),
            package: "p".to_owned(),
            target: "t".to_owned(),
            path: "t".into(),
            folder: ".".into(),
        };
        let result = |name: &str| {
            let test = Test {
                binary: binary.id.clone(),
                name: name.to_owned(),
                suite: "unit".to_owned(),
                skipped: false,
            };
            events.result(&binary, &test, "b\nc\n")
        };
        assert_eq!(result("a").ending, TestStatus::Passed);
        assert_eq!(result("a").took, Duration::from_millis(1500));
        assert_eq!(result("b").ending, TestStatus::Flaky);
        assert_eq!(result("c").ending, TestStatus::Failed("lost".to_owned()));
        for absent in ["d", "e", "f"] {
            assert_eq!(result(absent).ending, TestStatus::Failed("did not run".to_owned()));
        }
    }
}
