//! File after file.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use super::differ::{Difference, differences};
use super::reasons::Reasons;
use super::stage::Stage;
use super::suite::{Output, Suite, Way};

/// Tiers that may be lost before it is their fault and not the files'.
const LOST_MAX: u32 = 10;
const UNSUPPORTED: &str = "it requires a feature that this server does not have";
const TOO_SLOW: &str = "the direct run did not end in time";

/// What to run.
#[derive(Debug)]
pub struct Options {
    /// Names of files, in order.
    pub files: Vec<String>,
    /// Stop after comparing this many. Files that cannot run directly on the primary are then passed over.
    pub sample: Option<usize>,
    /// Longest that one run of one file may take.
    pub limit: Duration,
    /// No further file once this is true.
    pub stop: Arc<AtomicBool>,
}

/// What came of one file.
#[derive(Debug, Serialize)]
pub struct Compared {
    /// Its name.
    pub file: String,
    /// How long the direct run took.
    pub direct_ms: u64,
    /// How long it took through the router.
    pub through_ms: u64,
    /// Lines that the direct run printed.
    pub lines: usize,
    /// What differs.
    pub differences: Vec<Difference>,
    /// Why nothing could be compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_compared: Option<String>,
}

/// What came of all of them.
#[derive(Debug, Default)]
pub struct Tally {
    /// In the order in which they were run.
    pub files: Vec<Compared>,
    /// Reasons for differences that are no longer there.
    pub outlived: Vec<String>,
}

impl Compared {
    fn nothing(file: &str, why: String) -> Self {
        Self {
            file: file.to_owned(),
            direct_ms: 0,
            through_ms: 0,
            lines: 0,
            differences: Vec::new(),
            not_compared: Some(why),
        }
    }

    /// Whether the result needs investigation.
    #[must_use]
    pub fn failed(&self) -> bool {
        self.not_compared.is_some() || self.unexplained().next().is_some()
    }

    /// The differences that have no reason.
    pub fn unexplained(&self) -> impl Iterator<Item = &Difference> {
        self.differences
            .iter()
            .filter(|difference| difference.because.is_none())
    }
}

/// The files that are run by default: one a line, without what follows a `#`.
///
/// # Errors
/// If the list cannot be read.
pub fn choice(list: &Path) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(list).with_context(|| list.display().to_string())?;
    let names = text.lines().filter_map(|line| line.split('#').next());
    let names = names.map(str::trim).filter(|name| !name.is_empty());
    Ok(names.map(str::to_owned).collect())
}

/// Runs the files, each directly and through the router, and passes every result to `each`.
///
/// # Errors
/// If the tier does not start.
pub fn run(binary: &Path, reasons: &mut Reasons, options: &Options, each: &mut dyn FnMut(&Compared)) -> Result<Tally> {
    let suite = Suite::find()?;
    ensure!(!options.files.is_empty(), "no file is left to be run");
    let mut tally = Tally::default();
    let (mut stage, mut lost) = (None, 0);
    for file in &options.files {
        if options.stop.load(Ordering::Relaxed) || options.sample == Some(tally.files.len()) {
            break;
        }
        let here = match &mut stage {
            Some(stage) => stage,
            None => stage.insert(Stage::set(binary)?),
        };
        let mut compared = compare(here, &suite, file, options.limit).unwrap_or_else(|error| {
            // What it has done to the servers must not count for the others.
            (stage, lost) = (None, lost + 1);
            Compared::nothing(file, format!("{error:#}"))
        });
        if options.sample.is_some()
            && [UNSUPPORTED, TOO_SLOW]
                .map(Some)
                .contains(&compared.not_compared.as_deref())
        {
            continue;
        }
        for difference in &mut compared.differences {
            reasons.explain(file, difference);
        }
        each(&compared);
        tally.files.push(compared);
        ensure!(lost < LOST_MAX, "{lost} tiers were lost; the last one at file {file}");
    }
    let run: Vec<&str> = tally.files.iter().map(|compared| compared.file.as_str()).collect();
    tally.outlived = reasons.outlived(&run);
    Ok(tally)
}

fn compare(stage: &mut Stage, suite: &Suite, file: &str, limit: Duration) -> Result<Compared> {
    let (around, between) = (stage.direct.clone(), stage.through.clone());
    let mut go = |way: &Way| -> Result<Output> {
        stage.clean()?;
        suite.run(file, way, limit)
    };
    let direct = go(&around)?;
    if direct.skipped {
        return Ok(Compared::nothing(file, UNSUPPORTED.to_owned()));
    }
    if !direct.ended {
        return Ok(Compared::nothing(file, TOO_SLOW.to_owned()));
    }
    let through = go(&between)?;
    let late = || "the run through the router did not end in time".to_owned();
    let mut compared = Compared {
        file: file.to_owned(),
        direct_ms: milliseconds(direct.took),
        through_ms: milliseconds(through.took),
        lines: direct.lines.len(),
        differences: differences(&direct.lines, &through.lines, None),
        not_compared: (!through.ended).then(late),
    };
    if through.ended && !compared.differences.is_empty() {
        let again = go(&around)?;
        compared.differences = differences(&direct.lines, &through.lines, Some(&again.lines));
    }
    Ok(compared)
}

fn milliseconds(took: Duration) -> u64 {
    u64::try_from(took.as_millis()).unwrap_or(u64::MAX)
}
