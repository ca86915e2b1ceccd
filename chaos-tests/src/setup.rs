//! The only retry in the tests: a set-up that timed out is repeated once, and the test is reported as flaky.

use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::wait::TimedOut;

/// Names the file in which the gate collects the flaky tests, one per line.
const REPORT: &str = "QUORATE_FLAKY_FILE";

/// Starts the servers of the test `name`. `up` must inject no fault and check no guarantee: its timeout is forgiven once.
///
/// # Errors
/// Any error of `up` that is no timeout, and its second timeout.
pub fn set_up<T>(name: &str, up: impl Fn() -> Result<T>) -> Result<T> {
    retry_once(name, std::env::var_os(REPORT).map(PathBuf::from).as_deref(), up)
}

/// As [`set_up`], for a `#[test]` function, whose thread has its name.
///
/// # Errors
/// As [`set_up`].
pub fn set_up_test<T>(up: impl Fn() -> Result<T>) -> Result<T> {
    set_up(std::thread::current().name().unwrap_or("unnamed"), up)
}

fn retry_once<T>(name: &str, report: Option<&Path>, up: impl Fn() -> Result<T>) -> Result<T> {
    let timeout = match up() {
        Err(error) if error.is::<TimedOut>() => error,
        other => return other,
    };
    writeln!(std::io::stderr(), "flaky: the set-up of {name} timed out: {timeout:#}")?;
    if let Some(path) = report {
        let file = File::options().create(true).append(true).open(path);
        let mut file = file.with_context(|| format!("opening {}", path.display()))?;
        file.write_all(format!("{name}\n").as_bytes())?;
    }
    up()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use anyhow::anyhow;

    use super::*;

    /// Whether the set-up succeeded, how often it ran, and the report.
    fn run(failures: u32, error: fn() -> anyhow::Error) -> (bool, u32, String) {
        let (report, attempts) = (tempfile::NamedTempFile::new().unwrap(), Cell::new(0));
        let result = retry_once("a_test", Some(report.path()), || {
            attempts.set(attempts.get() + 1);
            if attempts.get() > failures {
                Ok(())
            } else {
                Err(error())
            }
        });
        let reported = std::fs::read_to_string(report.path()).unwrap();
        (result.is_ok(), attempts.get(), reported)
    }

    #[test]
    fn a_timeout_is_retried_once_and_reported() {
        let timeout = || anyhow!(TimedOut("a leader".to_owned())).context("starting a lab");
        assert_eq!(run(0, timeout), (true, 1, String::new()));
        assert_eq!(run(1, timeout), (true, 2, "a_test\n".to_owned()));
        assert_eq!(run(2, timeout), (false, 2, "a_test\n".to_owned()));
    }

    #[test]
    fn no_other_error_is_retried() {
        assert_eq!(run(1, || anyhow!("not within 90s")), (false, 1, String::new()));
    }
}
