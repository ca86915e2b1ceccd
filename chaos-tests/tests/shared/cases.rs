//! Named tests that share one lab, one after the other.

use std::io::Write as _;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;
use libtest_mimic::{Arguments, Failed, Trial};
use quorate_chaos::setup::set_up;

/// A test that starts a lab of its own.
pub(crate) type Alone = (&'static str, fn() -> Result<()>);
/// A test that uses the shared lab.
type Shared<W> = (&'static str, fn(&W) -> Result<()>);

/// The tests of one program, in the order in which they run. Each field is the prefix of its tests' names.
pub(crate) struct Cases<'a, W> {
    /// These leave every server running.
    pub(crate) quiet: &'a [&'a [Shared<W>]],
    /// These kill, freeze or reconfigure servers.
    pub(crate) faults: &'a [&'a [Shared<W>]],
    /// The shared lab is stopped before these: two labs starve each other.
    pub(crate) alone: &'a [&'a [Alone]],
}

/// Runs them. `up` starts the lab when the first test needs it, and again after a failure: in a broken lab each further test would fail
/// too, and only after minutes.
pub(crate) fn run<W: Send + 'static>(cases: &Cases<'_, W>, up: fn() -> Result<W>) -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = Some(1);
    let shared: Arc<Mutex<Option<Result<W, String>>>> = Arc::default();
    let sharing = named("quiet", cases.quiet).chain(named("faults", cases.faults));
    let trials = sharing.map(|(name, run)| {
        let shared = shared.clone();
        Trial::test(name.clone(), move || {
            let mut shared = shared.lock().unwrap_or_else(PoisonError::into_inner);
            let made = shared
                .take()
                .unwrap_or_else(|| set_up(&name, up).map_err(|error| format!("{error:#}")));
            let world = made.inspect_err(|why| *shared = Some(Err(why.clone())))?;
            let result = run(&world);
            *shared = result.is_ok().then_some(Ok(world));
            verdict(result)
        })
    });
    let alone = named("alone", cases.alone).map(|(name, run)| {
        let shared = shared.clone();
        Trial::test(name, move || {
            shared.lock().unwrap_or_else(PoisonError::into_inner).take();
            verdict(run())
        })
    });
    libtest_mimic::run(&arguments, trials.chain(alone).collect()).exit_code()
}

fn named<F: Copy>(prefix: &str, groups: &[&[(&str, F)]]) -> impl Iterator<Item = (String, F)> {
    let cases = groups.iter().copied().flatten();
    cases.map(move |(name, run)| (format!("{prefix}::{name}"), *run))
}

/// Prints a failure at once: the harness does so only after the last test.
fn verdict(result: Result<()>) -> Result<(), Failed> {
    result.map_err(|error| {
        let _ = writeln!(std::io::stderr(), "{error:#}");
        format!("{error:#}").into()
    })
}
