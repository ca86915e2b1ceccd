//! `make compat-redis`: Redis's own test suite, directly and through the router.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use quorate_chaos::bench::{Figure, Program, Report, Unit, progress};
use quorate_chaos::compat::redis::{Suite, differences};
use quorate_chaos::compat::{Reasons, choice};
use serde_json::json;

/// Runs files of Redis's test suite against a server and through a router, and reports the differences.
#[derive(Debug, Parser)]
struct Arguments {
    /// Only these files of the list, separated by commas: `unit/type/hash`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    #[command(flatten)]
    program: Program,
}

fn main() -> Result<ExitCode> {
    let Arguments { only, program } = Arguments::parse();
    program.run("compat-redis.json", async |binary, report| {
        compare(&only, binary, report)
    })
}

/// Fills the report; whether every reason is still needed.
fn compare(only: &[String], binary: &Path, report: &mut Report) -> Result<bool> {
    let lists = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("compat/redis");
    let (suite, mut reasons) = (Suite::find()?, Reasons::read(&lists.join("reasons.yaml"))?);
    let skipped = choice(&lists.join("skipped.txt"))?;
    let (mut run, mut same, mut explained, mut unexplained) = (Vec::new(), 0, 0, 0);
    for line in choice(&lists.join("files.txt"))? {
        let mut words = line.split_whitespace();
        let file = words.next().context("an empty line")?;
        if !only.is_empty() && !only.iter().any(|name| name == file) {
            continue;
        }
        let direct = suite.direct(file)?;
        let passed = direct.values().filter(|failure| failure.is_none()).count();
        ensure!(passed > 0, "no test of {file} passes against a server");
        for masters in words {
            let name = format!("{file}@{masters}");
            let skipped = skipped
                .iter()
                .filter_map(|line| line.strip_prefix(&name)?.strip_prefix(' '));
            let through = suite.through(file, binary, masters.parse()?, &skipped.collect::<Vec<_>>())?;
            let mut found = differences(&direct, &through);
            found
                .iter_mut()
                .for_each(|difference| reasons.explain(&name, difference));
            let open: Vec<_> = found.iter().filter(|difference| difference.because.is_none()).collect();
            let (all, differ, without) = (direct.len(), found.len(), open.len());
            progress(&format!(
                "{name:<28} {passed:>3} of {all:>3} pass directly; {differ:>3} differ, {without} without a reason"
            ));
            open.iter()
                .for_each(|difference| progress(&format!("    {}", difference.lines.concat())));
            same += passed - differ;
            explained += differ - without;
            unexplained += without;
            report
                .rounds
                .push(json!({"file": name, "passed": passed, "differences": found}));
            run.push(name);
        }
    }
    ensure!(!run.is_empty(), "compat/redis/files.txt has no such file");
    for (name, number, targets) in [
        ("tests that pass through the router too", same, &[][..]),
        ("tests that differ, with a reason", explained, &[]),
        ("tests that differ without a reason", unexplained, &[("max", 0.0)]),
    ] {
        let number = vec![f64::from(u32::try_from(number)?)];
        report.figures.extend(Figure::of(name, Unit::Count, number, targets));
    }
    let outlived = reasons.outlived(&run.iter().map(String::as_str).collect::<Vec<_>>());
    for reason in &outlived {
        progress(&format!("no longer differs, take it off the list of reasons: {reason}"));
    }
    Ok(outlived.is_empty())
}
