//! Runs a program whose tests share one lab. nextest would start a lab for each of them.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use anyhow::Context as _;
use serde_json::Value;

use super::catalog::Catalog;
use super::events::{Events, TestStatus};
use super::program::Test;
use super::table::Suite;
use crate::context::Environment;
use crate::stopwatch::Stopwatch;

/// Runs `tests`, which all belong to one program. Returns whether it exited successfully.
pub(super) fn run(
    catalog: &Catalog,
    suite: &Suite,
    tests: &[&Test],
    environment: &Environment,
    events: &mut Events,
) -> anyhow::Result<bool> {
    let binary = catalog.binary(tests.first().context("no tests")?);
    let mut command = Command::new(&binary.path);
    command.current_dir(&binary.folder).envs(environment.iter().cloned());
    command.args(["--format", "json", "--exact"]);
    for other in catalog.tests.iter().filter(|test| test.binary == binary.id) {
        if tests.iter().all(|test| test.name != other.name) {
            command.args(["--skip", &other.name]);
        }
    }
    watch(command, suite.level.test_timeout(), |name, ending, took| {
        let (word, seconds) = (ending.word(), took.as_secs_f64());
        let _ = writeln!(io::stderr(), "{word:>12} [{seconds:8.3}s] {} {name}", binary.id);
        events.insert(binary, name, ending, took);
    })
}

/// Reports each test as it ends. One that exceeds `timeout` fails, and the program is killed: its lab ends with it.
fn watch(
    mut command: Command,
    timeout: Duration,
    mut ended: impl FnMut(&str, TestStatus, Duration),
) -> anyhow::Result<bool> {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
    let mut child = child.context("starting the tests")?;
    let stdout = BufReader::new(child.stdout.take().context("no stdout")?);
    let (sender, lines) = sync_channel(64);
    std::thread::spawn(move || {
        stdout
            .split(b'\n')
            .map_while(Result::ok)
            .try_for_each(|line| sender.send(line))
    });
    let (mut running, mut watch) = (None, Stopwatch::start());
    loop {
        let line = match lines.recv_timeout(timeout.saturating_sub(watch.elapsed())) {
            Ok(line) => line,
            Err(RecvTimeoutError::Disconnected) => return Ok(child.wait()?.success()),
            Err(RecvTimeoutError::Timeout) => break,
        };
        let Ok(event) = serde_json::from_slice::<Value>(&line) else {
            writeln!(io::stderr(), "{}", String::from_utf8_lossy(&line))?;
            continue;
        };
        if event["event"] == "started" {
            (running, watch) = (event["name"].as_str().map(str::to_owned), Stopwatch::start());
        } else if let Some((name, ending)) = TestStatus::of(&event) {
            ended(name, ending, watch.elapsed());
            (running, watch) = (None, Stopwatch::start());
        }
    }
    child.kill()?;
    child.wait()?;
    if let Some(name) = running {
        ended(
            &name,
            TestStatus::Failed(format!("timed out after {timeout:?}")),
            timeout,
        );
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_that_hangs_is_killed_and_named() {
        let event = |name, what| format!(r#"echo '{{"type":"test","name":"{name}","event":"{what}"}}'"#);
        let script = [event("a", "started"), event("a", "ok"), event("b", "started")].join(";");
        let mut command = Command::new("sh");
        command.args(["-c", &format!("{script}; exec sleep 600")]);
        let mut seen = Vec::new();
        let ended_well = watch(command, Duration::from_secs(3), |name, ending, _| {
            seen.push((name.to_owned(), ending.word()));
        });
        assert!(!ended_well.unwrap());
        assert_eq!(seen, [("a".to_owned(), "passed"), ("b".to_owned(), "failed")]);
    }
}
