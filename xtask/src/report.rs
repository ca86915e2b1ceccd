//! The results of a run: a summary on the terminal, and `results.json` and `scenarios.md` in the folder of results.

use std::fs;
use std::io::{self, Write};
use std::time::Duration;

use serde_json::{Value, json};

use crate::context::Context;
use crate::level::Level;
use crate::outcome::{Outcome, Tally, Verdict};
use crate::scenarios;
use crate::suites::{TestResult, TestStatus};

/// How many of the slowest tests are printed.
const SLOWEST: usize = 10;

/// A stage that has ended.
#[derive(Debug)]
pub(crate) struct StageResult {
    name: String,
    outcome: Outcome,
    took: Duration,
}

/// All stages so far.
#[derive(Debug)]
pub(crate) struct Report<'a> {
    context: &'a Context,
    done: Vec<StageResult>,
    /// The number of tests that run only at higher levels.
    left_out: u64,
}

impl StageResult {
    pub(crate) fn new(name: &str, outcome: Outcome, took: Duration) -> Self {
        let name = name.to_owned();
        Self { name, outcome, took }
    }

    fn verdict(&self) -> (&'static str, &[String]) {
        match &self.outcome.verdict {
            Verdict::Passed => ("passed", &[]),
            Verdict::Failed(findings) => ("failed", findings),
            Verdict::Skipped(why) => ("skipped", std::slice::from_ref(why)),
        }
    }

    fn print(&self, out: &mut impl Write) -> io::Result<()> {
        let (name, seconds, note) = (&self.name, self.took.as_secs_f64(), &self.outcome.note);
        match &self.outcome.verdict {
            Verdict::Passed => writeln!(out, "  {name:<20} ok     {seconds:7.1} s  {note}"),
            Verdict::Skipped(why) => writeln!(out, "  {name:<20} skipped: {why}"),
            Verdict::Failed(findings) => {
                writeln!(out, "  {name:<20} FAILED {seconds:7.1} s  {note}")?;
                let mut lines = findings.iter().flat_map(|finding| finding.lines());
                lines.try_for_each(|line| writeln!(out, "      {line}"))
            }
        }
    }

    fn document(&self) -> Value {
        let test = |test: &TestResult| json!({"binary": test.binary, "name": test.name, "verdict": test.ending.word(), "duration_ms": millis(test.took)});
        let (verdict, details) = self.verdict();
        json!({
            "name": self.name, "verdict": verdict, "details": details, "note": self.outcome.note,
            "duration_ms": millis(self.took), "tests": self.outcome.tests.iter().map(test).collect::<Vec<_>>(),
        })
    }
}

impl<'a> Report<'a> {
    pub(crate) const fn new(context: &'a Context) -> Self {
        Self {
            context,
            done: Vec::new(),
            left_out: 0,
        }
    }

    /// The JSON file is written after each stage, so that an interrupted run leaves one too.
    pub(crate) fn add(&mut self, done: StageResult) -> io::Result<()> {
        if !matches!(done.outcome.verdict, Verdict::Skipped(_)) {
            done.print(&mut io::stderr())?;
        }
        self.done.push(done);
        self.write_document()
    }

    pub(crate) const fn leave_out(&mut self, tests: usize) {
        self.left_out = tests as u64;
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.sum().failed > 0
    }

    pub(crate) fn sum(&self) -> Tally {
        let mut sum = Tally {
            skipped: self.left_out,
            ..Tally::default()
        };
        for done in &self.done {
            sum += done.outcome.tally;
        }
        sum
    }

    pub(crate) fn finish(&self, json: bool) -> anyhow::Result<()> {
        let tests: Vec<&TestResult> = self.done.iter().flat_map(|done| &done.outcome.tests).collect();
        self.write_document()?;
        if !tests.is_empty() {
            let page = scenarios::render(self.context, &tests)?;
            fs::write(self.context.results().join("scenarios.md"), page)?;
        }
        if json {
            return Ok(writeln!(io::stdout(), "{:#}", self.document())?);
        }
        Ok(self.print(tests)?)
    }

    fn print(&self, mut tests: Vec<&TestResult>) -> io::Result<()> {
        let mut out = io::stdout().lock();
        tests.retain(|test| test.ending != TestStatus::Skipped);
        tests.sort_by_key(|test| std::cmp::Reverse(test.took));
        if !tests.is_empty() {
            writeln!(out, "\nSlowest tests")?;
        }
        for test in tests.iter().take(SLOWEST) {
            writeln!(
                out,
                "  {:6.1} s  {} {}",
                test.took.as_secs_f64(),
                test.binary,
                test.name
            )?;
        }
        let took: Duration = self.done.iter().map(|done| done.took).sum();
        writeln!(out, "\nSummary: {} min {} s", took.as_secs() / 60, took.as_secs() % 60)?;
        self.done.iter().try_for_each(|done| done.print(&mut out))?;
        for test in tests.iter().filter(|test| test.ending == TestStatus::Flaky) {
            writeln!(out, "FLAKY: the set-up of {} {} timed out once", test.binary, test.name)?;
        }
        if self.context.level() == Level::Verify {
            writeln!(
                out,
                "To repeat with the same seeds: make verify SEED={}",
                self.context.seed()
            )?;
        }
        if self.left_out > 0 {
            writeln!(out, "{} of the skipped tests run in `make verify`.", self.left_out)?;
        }
        writeln!(out, "Results: {}", self.context.results().display())?;
        writeln!(out, "\n{}", self.sum())
    }

    fn write_document(&self) -> io::Result<()> {
        fs::write(
            self.context.results().join("results.json"),
            format!("{:#}\n", self.document()),
        )
    }

    fn document(&self) -> Value {
        let (sum, steps) = (self.sum(), self.done.iter().map(StageResult::document));
        json!({
            "version": 1, "level": self.context.level().name(), "seed": self.context.seed(), "steps": steps.collect::<Vec<_>>(),
            "passed": sum.passed, "failed": sum.failed, "skipped": sum.skipped,
        })
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_names_every_step_and_sums_the_tally() {
        let context = Context::discover(false).unwrap();
        let mut report = Report::new(&context);
        let done = |name, outcome| StageResult::new(name, outcome, Duration::from_millis(1500));
        report.done = vec![
            done("fmt", Outcome::passed("")),
            done("purity", Outcome::from_findings(vec!["a.rs:1: x".to_owned()], "1 file")),
            done("deny", Outcome::skipped("an earlier stage failed")),
        ];
        let document = report.document();
        assert_eq!(document["steps"][1]["details"][0], "a.rs:1: x");
        assert_eq!(document["steps"][0]["duration_ms"], 1500);
        assert_eq!(
            (&document["passed"], &document["failed"], &document["skipped"]),
            (&json!(1), &json!(1), &json!(1))
        );
    }
}
