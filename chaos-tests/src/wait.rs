//! Waits for levels, in tests without a runtime.

use std::fmt;
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Result, ensure};
use quorate_api::clock::Clock;

/// Far above what anything takes, since machines are shared.
const WAIT_MAX: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(20);

/// A wait that reached its limit, with a description of what was awaited.
#[derive(Debug)]
pub struct TimedOut(pub String);

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TimedOut {}

/// Waits until something is so. An error counts as "not yet".
///
/// # Errors
/// After a minute and a half.
pub fn until(what: &str, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
    let begun = Clock.now();
    loop {
        let polled = Clock.now();
        let last = match is_so() {
            Ok(true) => return Ok(()),
            Ok(false) => String::new(),
            Err(error) => format!(": {error:#}"),
        };
        ensure!(
            Clock.now().since(begun) < WAIT_MAX,
            TimedOut(format!("{what}: not within {WAIT_MAX:?}{last}"))
        );
        // Poll an expensive condition less often.
        sleep(Clock.now().since(polled).clamp(POLL, 20 * POLL));
    }
}

/// Checks that a condition holds throughout `time`.
///
/// # Errors
/// If it does not, or cannot be evaluated.
pub fn stays(what: &str, time: Duration, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
    const POLLS: u32 = 30;
    for _ in 0..POLLS {
        ensure!(is_so()?, "not all the time: {what}");
        sleep(time / POLLS);
    }
    Ok(())
}
