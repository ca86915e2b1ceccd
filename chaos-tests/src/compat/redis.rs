//! Redis's own Tcl suite in external mode: against one server in cluster mode, and through the router.
//!
//! Every run gets new servers. A test that passes directly must pass through the router, or have a reason.

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::Difference;
use crate::free_port;
use crate::standalone::{Masters, Router};

/// Left out on both ways. The router refuses `DEBUG` and replication commands; the last needs gigabytes.
const TAGS: &str = "-needs:debug -needs:repl -large-memory";
/// A file is given up after so many seconds without a result.
const SILENCE_MAX_S: &str = "300";

/// The folder of Redis's sources.
#[derive(Debug)]
pub struct Suite(PathBuf);

/// The tests of one run by name, each with its failure message, or `None` if it passed.
pub type Results = BTreeMap<String, Option<String>>;

impl Suite {
    /// Where `scripts/setup.sh` puts it.
    ///
    /// # Errors
    /// If it is not there.
    pub fn find() -> Result<Self> {
        let folder = PathBuf::from(env::var_os("HOME").context("HOME is not set")?).join(".cache/quorate-redis-suite");
        let is_there = folder.join("tests/test_helper.tcl").is_file();
        ensure!(
            is_there,
            "Redis's test suite is missing: `scripts/setup.sh --compat-redis` installs it"
        );
        Ok(Self(folder))
    }

    /// Runs a file against one server.
    ///
    /// # Errors
    /// If the server or the suite does not start.
    pub fn direct(&self, file: &str) -> Result<Results> {
        let masters = Masters::start(1, &[])?;
        self.run(file, masters.addresses.first().context("no master")?, &[])
    }

    /// Runs a file through the router `binary`, in front of so many masters, without the tests that match one of `skipped`.
    ///
    /// # Errors
    /// If a server, the router or the suite does not start.
    pub fn through(&self, file: &str, binary: &Path, masters: u16, skipped: &[&str]) -> Result<Results> {
        let masters = Masters::start(masters, &[])?;
        let router = Router::start(binary, &masters.addresses, |_| {})?;
        self.run(file, &router.store, skipped)
    }

    fn run(&self, file: &str, address: &str, skipped: &[&str]) -> Result<Results> {
        let (host, port) = address.rsplit_once(':').context("no port")?;
        let mut command = Command::new("tclsh");
        command.args([
            "tests/test_helper.tcl",
            "--host",
            host,
            "--port",
            port,
            "--single",
            file,
        ]);
        command.args(["--cluster-mode", "--durable", "--ignore-digest", "--no-latency"]);
        command.args(["--tags", TAGS, "--timeout", SILENCE_MAX_S]);
        command.args(skipped.iter().flat_map(|name| ["--skiptest", name]));
        command.args(["--baseport", &free_port()?.to_string()]);
        command.current_dir(&self.0).env("TERM", "dumb").stdin(Stdio::null());
        let output = command.output().context("starting tclsh")?;
        Ok(results(&String::from_utf8_lossy(&output.stdout), file))
    }
}

/// Reads `[ok]: NAME (3 ms)`, and `[err]: NAME in tests/FILE.tcl` with the line after it. A name that comes again gets a number.
fn results(output: &str, file: &str) -> Results {
    let (mut results, place) = (Results::new(), format!(" in tests/{file}.tcl"));
    let mut lines = output.lines().take_while(|line| line.trim() != "The End");
    while let Some(line) = lines.next() {
        let passed = line.strip_prefix("[ok]: ").and_then(|rest| rest.rsplit_once(" ("));
        let failed = line.strip_prefix("[err]: ").and_then(|rest| rest.strip_suffix(&place));
        let (name, failure) = match (passed, failed) {
            (Some((name, _)), _) => (name, None),
            (None, Some(name)) => (name, Some(lines.next().unwrap_or_default().chars().take(300).collect())),
            (None, None) => match line.strip_prefix("[skip]: ") {
                Some(name) => (name, Some("skipped".to_owned())),
                None => continue,
            },
        };
        let numbered = (2..).map(|nth| format!("{name} #{nth}"));
        let mut names = std::iter::once(name.to_owned()).chain(numbered);
        let free = names.find(|name| !results.contains_key(name)).unwrap_or_default();
        results.insert(free, failure);
    }
    results
}

/// The tests that pass directly but not through the router, each as the line `NAME: message`.
#[must_use]
pub fn differences(direct: &Results, through: &Results) -> Vec<Difference> {
    let passed = direct.iter().filter(|(_, failure)| failure.is_none());
    let differs = |(name, _): (&String, _)| {
        let failure = through.get(name).map_or(Some("not reached"), Option::as_deref)?;
        Some(Difference {
            after: name.clone(),
            lines: vec![format!("{name}: {failure}")],
            because: None,
        })
    };
    passed.filter_map(differs).collect()
}

#[cfg(test)]
mod tests {
    use super::super::Reasons;
    use super::*;

    #[test]
    fn tests_that_fail_or_are_not_reached_through_the_router_differ() {
        let direct = "[ok]: a (x) (1 ms)\n[ok]: a (x) (2 ms)\n[err]: b in tests/f.tcl\nno\n[ok]: c (0 ms)\n";
        let through = "[ok]: a (x) (9 ms)\n[err]: a (x) in tests/f.tcl\nExpected 1\n[TIMEOUT]: clients\n";
        let found = differences(&results(direct, "f"), &results(through, "f"));
        let lines: Vec<&str> = found.iter().map(|difference| difference.lines[0].as_str()).collect();
        assert_eq!(lines, ["a (x) #2: Expected 1", "c: not reached"]);
    }

    #[test]
    fn the_reasons_can_be_read() {
        Reasons::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("compat/redis/reasons.yaml")).unwrap();
    }
}
