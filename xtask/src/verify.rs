//! Runs the stages of a level in order, and stops at the first one that fails.

use std::fs;
use std::io::{self, Write as _};

use anyhow::ensure;

use crate::Selection;
use crate::context::Context;
use crate::level::Level;
use crate::outcome::{Outcome, Verdict};
use crate::plan::Durations;
use crate::report::{Report, StageResult};
use crate::resume::Progress;
use crate::steps::{self, Step};
use crate::stopwatch::Stopwatch;
use crate::suites::{self, Catalog, Suite, Table};

/// One part of the gate.
#[derive(Debug, Clone, Copy)]
enum Stage<'a> {
    Step(&'static Step),
    Suite(&'a Suite),
}

impl<'a> Stage<'a> {
    /// All stages in running order: by level, and within a level the steps, the suites, then the system tests.
    fn all(suites: &'a [Suite]) -> Vec<Self> {
        let mut all: Vec<Self> = steps::ALL.iter().map(Self::Step).collect();
        all.extend(suites.iter().map(Self::Suite));
        all.sort_by_key(|stage| (stage.level(), stage.topics().contains(&steps::SYSTEM)));
        all
    }

    fn name(self) -> &'a str {
        match self {
            Self::Step(step) => step.name,
            Self::Suite(suite) => &suite.name,
        }
    }

    const fn level(self) -> Level {
        match self {
            Self::Step(step) => step.level,
            Self::Suite(suite) => suite.level,
        }
    }

    fn topics(self) -> Vec<&'a str> {
        match self {
            Self::Step(step) => step.topics.to_vec(),
            Self::Suite(suite) => suite.topics.iter().map(String::as_str).collect(),
        }
    }

    fn is_selected_by(self, word: &str) -> bool {
        self.name() == word || self.topics().contains(&word)
    }
}

/// True when no stage failed.
pub(crate) fn run(context: &Context, selection: &Selection) -> anyhow::Result<bool> {
    let table = Table::load(context)?;
    let stages = choose(&table.suites, context.level(), selection)?;
    fs::create_dir_all(context.results())?;
    let progress = (context.level() == Level::Verify && selection.test.is_none())
        .then(|| Progress::open(context.root(), context.results().join("passed")))
        .transpose()?;
    let has_passed = |name: &str| !selection.fresh && progress.as_ref().is_some_and(|it| it.has_passed(name));
    let durations = Durations::open(context.results().join("durations"))?;
    if progress.is_some() {
        let (passed, left): (Vec<_>, Vec<_>) = stages.iter().map(|it| it.name()).partition(|name| has_passed(name));
        write!(io::stderr(), "{}", durations.plan(&left, passed.len())?)?;
    }
    let (mut report, mut catalog) = (Report::new(context), None);
    for stage in stages {
        let (name, watch) = (stage.name(), Stopwatch::start());
        let outcome = if report.has_failed() && !selection.keep_going {
            Outcome::skipped("an earlier stage failed")
        } else if has_passed(name) {
            Outcome::skipped("passed earlier on this source tree")
        } else {
            writeln!(io::stderr(), "\n==> {name}")?;
            let outcome = run_stage(context, stage, selection, &table, &mut catalog)
                .unwrap_or_else(|error| Outcome::from_findings(vec![format!("{error:#}")], "could not run"));
            if let Some(progress) = &progress {
                progress.record(name, outcome.verdict == Verdict::Passed)?;
                if outcome.verdict == Verdict::Passed {
                    durations.record(name, watch.elapsed())?;
                }
            }
            outcome
        };
        report.add(StageResult::new(name, outcome, watch.elapsed()))?;
    }
    if let (Some(catalog), true) = (&catalog, selection.only.is_empty() && selection.test.is_none()) {
        let later = table.suites.iter().filter(|suite| suite.level > context.level());
        report.leave_out(later.map(|suite| catalog.size(suite)).sum());
    }
    report.finish(selection.json)?;
    if let Some(filter) = &selection.test {
        ensure!(
            report.has_failed() || report.sum().passed > 0,
            "no test that `make {}` runs has `{filter}` in its name",
            context.level().name()
        );
    }
    Ok(!report.has_failed())
}

fn run_stage(
    context: &Context,
    stage: Stage<'_>,
    selection: &Selection,
    table: &Table,
    catalog: &mut Option<Catalog>,
) -> anyhow::Result<Outcome> {
    match stage {
        Stage::Step(step) => (step.run)(context),
        Stage::Suite(suite) => {
            let built = catalog.take().map_or_else(|| Catalog::build(context, table), Ok)?;
            suites::run(
                context,
                catalog.insert(built),
                suite,
                selection.test.as_deref().unwrap_or(""),
            )
        }
    }
}

/// Prints the stages.
pub(crate) fn list(context: &Context) -> anyhow::Result<()> {
    let (table, mut out) = (Table::load(context)?, io::stdout().lock());
    writeln!(out, "{:<20} {:<7} {:<26} checks", "stage", "level", "topics")?;
    for stage in Stage::all(&table.suites) {
        let about = match stage {
            Stage::Step(step) => step.about,
            Stage::Suite(_) => "see chaos-tests/suites.txt",
        };
        let (name, level, topics) = (stage.name(), stage.level().name(), stage.topics().join(" "));
        writeln!(out, "{name:<20} {level:<7} {topics:<26} {about}")?;
    }
    Ok(())
}

fn choose<'a>(suites: &'a [Suite], level: Level, selection: &Selection) -> anyhow::Result<Vec<Stage<'a>>> {
    let mut stages = Stage::all(suites);
    stages.retain(|stage| stage.level() <= level);
    for word in &selection.only {
        ensure!(
            stages.iter().any(|stage| stage.is_selected_by(word)),
            "`make {}` has no stage or topic `{word}`; `cargo xtask steps` lists them",
            level.name()
        );
    }
    stages.retain(|stage| {
        (selection.only.is_empty() || selection.only.iter().any(|word| stage.is_selected_by(word)))
            && (!selection.skip_tests || stage.is_selected_by(steps::STATIC))
            && (selection.test.is_none() || matches!(stage, Stage::Suite(_)))
    });
    ensure!(!stages.is_empty(), "these options select no stage");
    Ok(stages)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(level: Level, only: &[&str]) -> anyhow::Result<Vec<String>> {
        let table = Table::parse("suite unit check 2\nsuite redis-chaos test 1 redis\nsuite healing verify 2 redis")?;
        let selection = Selection {
            only: only.iter().map(|word| (*word).to_owned()).collect(),
            ..Selection::default()
        };
        let stages = choose(&table.suites, level, &selection)?;
        Ok(stages.iter().map(|stage| stage.name().to_owned()).collect())
    }

    #[test]
    fn each_level_begins_with_the_one_before() {
        let [check, test, verify] = [Level::Check, Level::Test, Level::Verify].map(|it| chosen(it, &[]).unwrap());
        assert!(test.starts_with(&check) && verify.starts_with(&test));
        assert_eq!((check[0].as_str(), check[check.len() - 1].as_str()), ("fmt", "unit"));
        assert_eq!(test.last().unwrap(), "redis-chaos");
        assert_eq!(verify.len(), steps::ALL.len() + 3);
    }

    #[test]
    fn a_topic_selects_its_stages_and_an_unknown_word_is_an_error() {
        assert_eq!(
            chosen(Level::Test, &["redis", "fmt"]).unwrap(),
            ["fmt", "simulation", "redis-chaos"]
        );
        assert_eq!(
            chosen(Level::Verify, &["redis"]).unwrap(),
            ["simulation", "redis-chaos", "fuzz", "healing"]
        );
        assert!(chosen(Level::Verify, &["reddis"]).is_err() && chosen(Level::Test, &["healing"]).is_err());
    }
}
