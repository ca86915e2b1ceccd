//! The differences that may remain, each with its reason: `chaos-tests/compat/reasons.yaml`. Pure, but for reading it.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result};
use regex::RegexSet;
use serde::Deserialize;

use super::differ::Difference;

/// One entry of the list.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    /// Why the difference may remain.
    because: String,
    /// The files that have it; any file if there are none.
    #[serde(default)]
    files: Vec<String>,
    /// It is not there every time.
    #[serde(default)]
    by_chance: bool,
    /// Regular expressions: a difference is of this kind if each of its lines, sign included, matches one.
    lines: Vec<String>,
}

/// An entry with its expressions compiled.
#[derive(Debug)]
struct Reason {
    because: String,
    files: Vec<String>,
    by_chance: bool,
    lines: RegexSet,
}

/// The list.
#[derive(Debug)]
pub struct Reasons {
    reasons: Vec<Reason>,
    /// Which of them explained something, and in which file.
    used: BTreeSet<(usize, String)>,
}

impl Reasons {
    /// Reads the list.
    ///
    /// # Errors
    /// If it cannot be read, or is not what it should be.
    pub fn read(path: &Path) -> Result<Self> {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        Self::parse(&text).with_context(|| path.display().to_string())
    }

    fn parse(text: &str) -> Result<Self> {
        let entries: Vec<Entry> = serde_saphyr::from_str(text)?;
        let compiled = entries.into_iter().map(|entry| {
            Ok(Reason {
                lines: RegexSet::new(&entry.lines).with_context(|| entry.because.clone())?,
                because: entry.because,
                files: entry.files,
                by_chance: entry.by_chance,
            })
        });
        Ok(Self {
            reasons: compiled.collect::<Result<_>>()?,
            used: BTreeSet::new(),
        })
    }

    /// Gives a difference its reason, if there is one.
    pub fn explain(&mut self, file: &str, difference: &mut Difference) {
        let fits = |reason: &Reason| {
            let concerns = reason.files.is_empty() || reason.files.iter().any(|name| name == file);
            concerns && difference.lines.iter().all(|line| reason.lines.is_match(line))
        };
        let Some(nth) = self.reasons.iter().position(fits) else {
            return;
        };
        self.used.insert((nth, file.to_owned()));
        difference.because = self.reasons.get(nth).map(|reason| reason.because.clone());
    }

    /// The entries that name files of which these were run, and found nothing there.
    #[must_use]
    pub fn outlived(&self, run: &[&str]) -> Vec<String> {
        let lasting = self.reasons.iter().enumerate().filter(|(_, reason)| !reason.by_chance);
        let named = lasting.flat_map(|(nth, reason)| {
            let files = reason.files.iter().filter(|file| run.contains(&file.as_str()));
            files.map(move |file| (nth, file, &reason.because))
        });
        named
            .filter(|(nth, file, _)| !self.used.contains(&(*nth, (*file).clone())))
            .map(|(_, file, because)| format!("{file}: {because}"))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str = "- because: ids are the router's\n  files: [kill, show]\n  lines: ['^[-+]\\d+$']\n";

    fn difference(lines: &[&str]) -> Difference {
        Difference {
            after: String::new(),
            lines: lines.iter().map(|line| (*line).to_owned()).collect(),
            because: None,
        }
    }

    #[test]
    fn a_reason_must_cover_every_line_and_name_the_file() {
        let mut reasons = Reasons::parse(LIST).unwrap();
        let mut explained = |file, lines: &[&str]| {
            let mut difference = difference(lines);
            reasons.explain(file, &mut difference);
            difference.because.is_some()
        };
        assert!(explained("kill", &["-1", "+2"]));
        assert!(!explained("kill", &["-1", "+two"]));
        assert!(!explained("select", &["-1", "+2"]));
        assert_eq!(
            reasons.outlived(&["kill", "show", "select"]),
            ["show: ids are the router's"]
        );
        assert!(reasons.outlived(&["kill"]).is_empty());
    }

    #[test]
    fn a_nondeterministic_difference_may_be_absent() {
        let reasons = Reasons::parse(&format!("{LIST}  by_chance: true\n")).unwrap();
        assert!(reasons.outlived(&["kill", "show"]).is_empty());
    }

    #[test]
    fn the_list_can_be_read() {
        Reasons::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/reasons.yaml")).unwrap();
    }
}
