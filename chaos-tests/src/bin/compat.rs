//! `make compat`: MariaDB's own regression suite, directly and through the router.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use clap::Parser;
use quorate_chaos::bench::{Figure, Program, Report, Unit, interrupted, progress};
use quorate_chaos::compat::{Compared, Options, Reasons, Tally, choice, run, shuffled};

/// Differences printed per file; the JSON has all of them.
const PRINTED_MAX: usize = 5;
/// Lines printed per difference.
const LINES_MAX: usize = 6;

/// Runs files of MariaDB's regression suite against a server and through a router, and reports the differences.
#[derive(Debug, Parser)]
struct Arguments {
    /// Only these files, separated by commas: `TEST` of the suite `main`, or `SUITE.TEST` of `innodb`, `vcol`, `gcol` or `json`.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// This many random files of those suites, instead of the usual choice.
    #[arg(long, conflicts_with = "only")]
    sample: Option<usize>,
    /// Selects the sample.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Go on with this file of the choice.
    #[arg(long)]
    from: Option<String>,
    /// Longest that one run of one file may take, in seconds.
    #[arg(long, default_value_t = 120)]
    limit: u64,
    #[command(flatten)]
    program: Program,
}

impl Arguments {
    fn files(&self, lists: &Path) -> Result<Vec<String>> {
        if !self.only.is_empty() {
            return Ok(self.only.clone());
        }
        let mut files = match self.sample {
            Some(_) => shuffled(self.seed)?,
            None => choice(&lists.join("files.txt"))?,
        };
        if let Some(from) = &self.from {
            let before = files.iter().position(|file| file == from).unwrap_or(files.len());
            files.drain(..before);
        }
        Ok(files)
    }
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    arguments.program.run("compat.json", async |binary, report| {
        measure(&arguments, binary, report)
    })
}

/// Fills the report; whether everything that differs has its reason.
fn measure(arguments: &Arguments, binary: &Path, report: &mut Report) -> Result<bool> {
    let lists = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("compat");
    let mut reasons = Reasons::read(&lists.join("reasons.yaml"))?;
    let options = Options {
        files: arguments.files(&lists)?,
        sample: arguments.sample,
        limit: Duration::from_secs(arguments.limit),
        stop: interrupted("no further file; taking the lab down …")?,
    };
    let all = options.sample.unwrap_or(options.files.len());
    progress(&format!("{all} files; booting the lab …"));
    let mut nth = 0;
    let tally = run(binary, &mut reasons, &options, &mut |compared| {
        nth += 1;
        print_result(nth, all, compared);
    })?;
    summarise(&tally, report)?;
    Ok(tally.files.len() == all && !tally.files.iter().any(Compared::failed))
}

fn print_result(nth: usize, all: usize, compared: &Compared) {
    let unexplained = compared.unexplained().count();
    let explained = compared.differences.len() - unexplained;
    let verdict = match (&compared.not_compared, unexplained, explained) {
        (Some(why), ..) => format!("NOT COMPARED: {why}"),
        (None, 0, 0) => "same".to_owned(),
        (None, 0, _) => format!("{explained} differences, with a reason"),
        (None, ..) => format!("{unexplained} DIFFERENCES WITHOUT A REASON, {explained} with one"),
    };
    let Compared {
        file,
        direct_ms,
        through_ms,
        ..
    } = compared;
    progress(&format!(
        "{nth:>4}/{all} {file:<40} {direct_ms:>6} ms, {through_ms:>6} ms  {verdict}"
    ));
    for difference in compared.unexplained().take(PRINTED_MAX) {
        progress(&format!("          after: {}", difference.after));
        for line in difference.lines.iter().take(LINES_MAX) {
            progress(&format!("            {line}"));
        }
    }
}

fn summarise(tally: &Tally, report: &mut Report) -> Result<()> {
    let count = |wanted: &dyn Fn(&Compared) -> bool| tally.files.iter().filter(|it| wanted(it)).count();
    let same = count(&|it| it.not_compared.is_none() && it.differences.is_empty());
    let failed = count(&Compared::failed);
    for (name, number, targets) in [
        ("files that are the same", same, &[][..]),
        (
            "files that differ, with reasons",
            tally.files.len() - same - failed,
            &[],
        ),
        ("files that differ without a reason", failed, &[("max", 0.0)]),
    ] {
        let number = vec![f64::from(u32::try_from(number)?)];
        report.figures.extend(Figure::of(name, Unit::Count, number, targets));
    }
    for reason in &tally.outlived {
        progress(&format!("no longer differs, take it off the list of reasons: {reason}"));
    }
    report.rounds = tally.files.iter().map(serde_json::to_value).collect::<Result<_, _>>()?;
    Ok(())
}
