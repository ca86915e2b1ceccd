//! Named tests that share one lab, one after the other.

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;
use libtest_mimic::{Arguments, Failed, Trial};
use quorate_api::clock::Clock;

/// A test that starts a lab of its own.
pub(crate) type Alone = (&'static str, fn() -> Result<()>);

/// Runs them; `up` makes what they share, when the first one needs it. It is made anew after a failure: in what that leaves, each
/// further test would fail too, and only after minutes. It is ended before those that run `alone`: two labs starve each other.
pub(crate) fn run<W: Send + 'static>(
    cases: impl Iterator<Item = (&'static str, fn(&W) -> Result<()>)>,
    alone: &[Alone],
    up: fn() -> Result<W>,
) -> ExitCode {
    let mut arguments = Arguments::from_args();
    // One lab, and tests that kill its servers.
    arguments.test_threads = Some(1);
    let shared: Arc<Mutex<Option<Result<W, String>>>> = Arc::default();
    let trials = cases.map(|(name, run)| {
        let shared = shared.clone();
        Trial::test(name, move || {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let made = shared
                .take()
                .unwrap_or_else(|| up().map_err(|error| format!("{error:#}")));
            let world = made.inspect_err(|why| *shared = Some(Err(why.clone())))?;
            let begun = Clock.now();
            let result = run(&world).map_err(|error| format!("{error:#}"));
            *shared = result.is_ok().then_some(Ok(world));
            // Beside the harness's own line: which tests are dear, and at once what went wrong.
            let said = result
                .as_ref()
                .err()
                .map_or_else(String::new, |error| format!("{error}\n"));
            let _ = write!(std::io::stderr(), "[{:.1?}] {said}", Clock.now().since(begun));
            result.map_err(Failed::from)
        })
    });
    let alone = alone.iter().map(|&(name, run)| {
        let shared = shared.clone();
        Trial::test(name, move || {
            shared.lock().unwrap_or_else(PoisonError::into_inner).take();
            run().map_err(|error| format!("{error:#}").into())
        })
    });
    libtest_mimic::run(&arguments, trials.chain(alone).collect()).exit_code()
}
