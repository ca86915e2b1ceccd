//! `chaos-tests/suites.txt`: which test belongs to which suite. The head of that file describes the format.

use std::fs;

use anyhow::{Context as _, bail, ensure};

use crate::context::Context;
use crate::level::Level;

const FILE: &str = "chaos-tests/suites.txt";

/// A stage of the gate that consists of tests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suite {
    pub(crate) name: String,
    pub(crate) level: Level,
    /// How many tests run at a time.
    pub(super) jobs: u8,
    /// Further words that select it.
    pub(crate) topics: Vec<String>,
}

/// One line below a suite.
#[derive(Debug)]
pub(super) struct Rule {
    line: usize,
    pub(super) suite: String,
    binary: String,
    pattern: String,
    pub(super) needs_root: bool,
}

/// The whole file.
#[derive(Debug, Default)]
pub(crate) struct Table {
    pub(crate) suites: Vec<Suite>,
    rules: Vec<Rule>,
}

impl Rule {
    fn matches(&self, binary: &str, name: &str) -> bool {
        let prefix = self.pattern.strip_suffix('*');
        (self.binary == "*" || self.binary == binary)
            && prefix.map_or(self.pattern == name, |prefix| name.starts_with(prefix))
    }

    fn precedence(&self) -> (bool, bool, usize) {
        (self.binary != "*", !self.pattern.ends_with('*'), self.pattern.len())
    }
}

impl Table {
    pub(crate) fn load(context: &Context) -> anyhow::Result<Self> {
        Self::parse(&fs::read_to_string(context.root().join(FILE)).with_context(|| format!("reading {FILE}"))?)
    }

    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let mut table = Self::default();
        for (line, content) in (1..).zip(text.lines()) {
            let words: Vec<&str> = content.split('#').next().unwrap_or("").split_whitespace().collect();
            table.add(line, &words).with_context(|| format!("{FILE}:{line}"))?;
        }
        Ok(table)
    }

    fn add(&mut self, line: usize, words: &[&str]) -> anyhow::Result<()> {
        match words {
            [] => {}
            ["suite", name, level, jobs, topics @ ..] => {
                ensure!(self.suites.iter().all(|it| it.name != *name), "`{name}` exists already");
                self.suites.push(Suite {
                    name: (*name).to_owned(),
                    level: Level::parse(level).context("the level must be check, test or verify")?,
                    jobs: jobs.parse().context("the number of jobs")?,
                    topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
                });
            }
            [binary, pattern] | [binary, pattern, "root"] => self.rules.push(Rule {
                line,
                suite: self.suites.last().context("no suite is open")?.name.clone(),
                binary: (*binary).to_owned(),
                pattern: (*pattern).to_owned(),
                needs_root: words.len() == 3,
            }),
            _ => bail!("expected `suite NAME LEVEL JOBS [TOPIC...]` or `BINARY TEST [root]`"),
        }
        Ok(())
    }

    /// The rule of each `(binary, name)`. Fails if a test has none, or if a rule selects no test, as after a test was
    /// renamed.
    pub(super) fn assign(&self, tests: &[(&str, &str)]) -> anyhow::Result<Vec<&Rule>> {
        let rule_of = |&(binary, name): &(&str, &str)| {
            let matching = self.rules.iter().filter(|rule| rule.matches(binary, name));
            let rule = matching.max_by_key(|rule| rule.precedence());
            rule.with_context(|| format!("{FILE}: no suite has `{binary} {name}`"))
        };
        let assigned: Vec<&Rule> = tests.iter().map(rule_of).collect::<anyhow::Result<_>>()?;
        let unused = self
            .rules
            .iter()
            .filter(|it| assigned.iter().all(|used| used.line != it.line));
        let unused: Vec<String> = unused
            .map(|it| format!("{FILE}:{}: `{} {}` selects no test", it.line, it.binary, it.pattern))
            .collect();
        ensure!(unused.is_empty(), unused.join("\n"));
        Ok(assigned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "
        suite unit check 2
        * *
        suite redis test 1 redis  # a comment
        lab quiet::*
        lab faults::crash root
        suite long verify 1 redis
        lab *
        lab quiet::slow
    ";
    const TESTS: [(&str, &str); 5] = [
        ("model", "quiet::slow"),
        ("lab", "quiet::slow_start"),
        ("lab", "faults::crash"),
        ("lab", "faults::crash_twice"),
        ("lab", "quiet::slow"),
    ];

    #[test]
    fn the_most_specific_line_decides() {
        let table = Table::parse(TABLE).unwrap();
        let assigned = table.assign(&TESTS).unwrap();
        let suites: Vec<&str> = assigned.iter().map(|rule| rule.suite.as_str()).collect();
        assert_eq!(suites, ["unit", "redis", "redis", "long", "long"]);
        assert!(assigned[2].needs_root && !assigned[1].needs_root);
    }

    #[test]
    fn a_renamed_test_does_not_leave_the_gate_unnoticed() {
        let mut tests = TESTS;
        tests[2].1 = "faults::kill";
        let error = Table::parse(TABLE).unwrap().assign(&tests).unwrap_err().to_string();
        assert!(error.ends_with(":6: `lab faults::crash` selects no test"), "{error}");
    }

    #[test]
    fn a_test_without_a_suite_and_a_wrong_line_are_errors() {
        let table = Table::parse("suite a test 1\nlab *").unwrap();
        assert!(table.assign(&TESTS).unwrap_err().to_string().contains("model"));
        for wrong in ["lab *", "suite a always 1", "suite a test 1\nlab a b"] {
            assert!(Table::parse(wrong).is_err(), "{wrong}");
        }
    }
}
