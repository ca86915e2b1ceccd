//! Runs the chosen steps in order, goes on after a failure, and reports all of them at the end.

use std::io::{self, Write};
use std::time::Duration;

use serde_json::json;

use crate::Selection;
use crate::context::Context;
use crate::outcome::{Outcome, Tally, Verdict};
use crate::steps::{self, Kind, Step};
use crate::stopwatch::Stopwatch;

/// A step that has run.
struct Done {
    name: &'static str,
    outcome: Outcome,
    took: Duration,
}

/// Who asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gate {
    /// Everything.
    Verify,
    /// What a build server has time for. The report ends with the sum of all checks.
    Test,
}

/// True when no step failed.
pub(crate) fn run(context: &Context, selection: &Selection, gate: Gate) -> anyhow::Result<bool> {
    let mut done = Vec::new();
    for step in steps::ALL.iter().filter(|step| chosen(step, selection)) {
        if !selection.json {
            writeln!(io::stdout(), "\n==> {}: {}", step.name, step.about)?;
        }
        let watch = Stopwatch::start();
        let left_out = step.kind == Kind::Long && gate == Gate::Test && selection.only.is_empty();
        let run = if left_out { steps::left_out } else { step.run };
        let outcome =
            run(context).unwrap_or_else(|error| Outcome::from_findings(vec![format!("{error:#}")], "could not run"));
        let entry = Done {
            name: step.name,
            outcome,
            took: watch.elapsed(),
        };
        if !selection.json {
            report_step(&entry)?;
        }
        done.push(entry);
    }
    if selection.json {
        writeln!(io::stdout(), "{:#}", document(&done))?;
    } else {
        report_summary(&done, gate == Gate::Test)?;
    }
    Ok(!done
        .iter()
        .any(|entry| matches!(entry.outcome.verdict, Verdict::Failed(_))))
}

/// Prints the steps.
pub(crate) fn list() -> io::Result<()> {
    let mut out = io::stdout().lock();
    for step in steps::ALL {
        writeln!(out, "{:<14} {}", step.name, step.about)?;
    }
    Ok(())
}

fn chosen(step: &Step, selection: &Selection) -> bool {
    if selection.only.is_empty() {
        return match step.kind {
            Kind::Static => true,
            Kind::Test | Kind::Long => !selection.skip_tests,
            Kind::Part => false,
        };
    }
    selection.only.iter().any(|name| name == step.name)
}

fn report_step(entry: &Done) -> io::Result<()> {
    let mut out = io::stdout().lock();
    report_findings(&mut out, entry)?;
    writeln!(out, "    {}", verdict_line(entry))
}

fn report_findings(out: &mut impl Write, entry: &Done) -> io::Result<()> {
    if let Verdict::Failed(findings) = &entry.outcome.verdict {
        for finding in findings {
            writeln!(out, "    {finding}")?;
        }
    }
    Ok(())
}

fn report_summary(done: &[Done], closing_line: bool) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "\nSummary")?;
    for entry in done {
        writeln!(out, "  {:<14} {}", entry.name, verdict_line(entry))?;
        // Once more: build servers keep only the end of a log.
        report_findings(&mut out, entry)?;
    }
    if closing_line {
        let sum = sum(done);
        writeln!(
            out,
            "\n{} passed, {} failed, {} skipped",
            sum.passed, sum.failed, sum.skipped
        )?;
    }
    Ok(())
}

fn verdict_line(entry: &Done) -> String {
    let word = match &entry.outcome.verdict {
        Verdict::Passed => "ok".to_owned(),
        Verdict::Failed(findings) => format!("FAILED ({} finding(s))", findings.len()),
        Verdict::Skipped(why) => format!("skipped: {why}"),
    };
    let note = if entry.outcome.note.is_empty() {
        String::new()
    } else {
        format!("  {}", entry.outcome.note)
    };
    format!("{word}  {:.1} s{note}", entry.took.as_secs_f64())
}

fn sum(done: &[Done]) -> Tally {
    let mut sum = Tally::default();
    for entry in done {
        sum += entry.outcome.tally;
    }
    sum
}

fn document(done: &[Done]) -> serde_json::Value {
    let steps: Vec<_> = done
        .iter()
        .map(|entry| {
            let (verdict, details) = match &entry.outcome.verdict {
                Verdict::Passed => ("passed", Vec::new()),
                Verdict::Failed(findings) => ("failed", findings.clone()),
                Verdict::Skipped(why) => ("skipped", vec![why.clone()]),
            };
            json!({
                "name": entry.name,
                "verdict": verdict,
                "details": details,
                "note": entry.outcome.note,
                "duration_ms": u64::try_from(entry.took.as_millis()).unwrap_or(u64::MAX),
            })
        })
        .collect();
    let sum = sum(done);
    json!({ "version": 1, "steps": steps, "passed": sum.passed, "failed": sum.failed, "skipped": sum.skipped })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(name: &'static str, outcome: Outcome) -> Done {
        Done {
            name,
            outcome,
            took: Duration::from_millis(1500),
        }
    }

    #[test]
    fn the_document_names_every_step_and_sums_the_tally() {
        let entries = [
            done("fmt", Outcome::passed("")),
            done("deny", Outcome::skipped("not installed")),
            done("purity", Outcome::from_findings(vec!["a.rs:1: x".to_owned()], "1 file")),
        ];
        let document = document(&entries);
        assert_eq!(document["steps"][2]["details"][0], "a.rs:1: x");
        assert_eq!(document["steps"][0]["duration_ms"], 1500);
        assert_eq!(
            (&document["passed"], &document["failed"], &document["skipped"]),
            (&json!(1), &json!(1), &json!(1))
        );
    }

    #[test]
    fn skip_tests_leaves_out_test_steps_unless_named() {
        let test_step = steps::ALL
            .iter()
            .find(|step| step.kind == Kind::Test)
            .expect("there are test steps");
        let mut selection = Selection {
            only: Vec::new(),
            skip_tests: true,
            json: false,
        };
        assert!(!chosen(test_step, &selection));
        selection.only.push(test_step.name.to_owned());
        assert!(chosen(test_step, &selection));
    }

    #[test]
    fn the_gate_does_not_run_a_part_of_a_step_twice() {
        let part = steps::ALL.iter().find(|step| step.kind == Kind::Part);
        let part = part.expect("`make check` names one");
        let mut selection = Selection {
            only: Vec::new(),
            skip_tests: false,
            json: false,
        };
        assert!(!chosen(part, &selection));
        selection.only.push(part.name.to_owned());
        assert!(chosen(part, &selection));
    }
}
