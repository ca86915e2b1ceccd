//! What `make verify` is about to run, and how long each stage took last time.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;

/// One file per stage, with the seconds of its last pass on any source tree.
#[derive(Debug)]
pub(crate) struct Durations {
    folder: PathBuf,
}

impl Durations {
    pub(crate) fn open(folder: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&folder).with_context(|| format!("creating {}", folder.display()))?;
        Ok(Self { folder })
    }

    pub(crate) fn record(&self, stage: &str, took: Duration) -> anyhow::Result<()> {
        let path = self.folder.join(stage);
        fs::write(&path, took.as_secs().to_string()).with_context(|| format!("writing {}", path.display()))
    }

    fn last(&self, stage: &str) -> Option<u64> {
        fs::read_to_string(self.folder.join(stage)).ok()?.parse().ok()
    }

    /// A line for each stage that will run, and their sum. `passed` is the number of stages that need no repeat.
    pub(crate) fn plan(&self, stages: &[&str], passed: usize) -> anyhow::Result<String> {
        let mut text = format!("{:<22} last time\n", "To run");
        for stage in stages {
            let last = self.last(stage).map_or_else(|| "unknown".to_owned(), minutes);
            writeln!(text, "  {stage:<20} {last}")?;
        }
        let known: Vec<u64> = stages.iter().filter_map(|stage| self.last(stage)).collect();
        write!(text, "  {:<20} {}", "total", minutes(known.iter().sum()))?;
        if known.len() < stages.len() {
            write!(text, ", plus {} unknown", stages.len() - known.len())?;
        }
        if passed > 0 {
            write!(
                text,
                "\nPassed earlier on this source tree: {passed}. FRESH=1 repeats them."
            )?;
        }
        writeln!(
            text,
            "\nAfter an interruption, the same command continues with the unfinished stage."
        )?;
        Ok(text)
    }
}

fn minutes(seconds: u64) -> String {
    format!("{} min {} s", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_plan_has_the_last_durations_of_the_stages_that_will_run() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Durations::open(folder.path().to_owned()).unwrap();
        for (stage, seconds) in [("fmt", 9), ("redis", 1), ("redis", 130), ("backup", 55)] {
            open().record(stage, Duration::from_secs(seconds)).unwrap();
        }
        let plan = open().plan(&["redis", "backup", "upgrade"], 1).unwrap();
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let lines: Vec<String> = plan.lines().map(words).collect();
        assert_eq!(
            lines[1..6],
            [
                "redis 2 min 10 s",
                "backup 0 min 55 s",
                "upgrade unknown",
                "total 3 min 5 s, plus 1 unknown",
                "Passed earlier on this source tree: 1. FRESH=1 repeats them."
            ]
        );
    }
}
