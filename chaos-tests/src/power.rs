//! Power cuts that lose the page cache, under writes to all three engines.
//!
//! A round's seed decides the hosts, the activity that the cut interrupts, and its moment. Even seeds cut all
//! hosts. Odd seeds cut one, which stays off until all writes have resumed. The tier must recover unaided, with every acknowledged write.

mod activity;
mod ledger;
mod site;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::bench::progress;
use crate::keys::{self, Access, Engine};
use activity::{Activity, Models};
use ledger::Ledger;
use site::Site;

/// What to run.
#[derive(Debug)]
pub struct Options {
    /// One round for each.
    pub seeds: std::ops::Range<u64>,
    /// The longest wait for writes, and for a healthy tier.
    pub heal: Duration,
    /// Receives the lab's logs after a failure.
    pub evidence: PathBuf,
}

/// Runs the rounds on one lab, until `stop` is set. The process must have its own mount namespace.
///
/// # Errors
/// A write was lost, or the tier did not recover.
pub fn run(binary: &Path, options: &Options, stop: &AtomicBool) -> Result<()> {
    let _already_installed = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let activities = Vec::from_iter(options.seeds.clone().map(Activity::of));
    let site = Site::up(binary, &activities, options.heal)?;
    let result = rounds(&site, options, stop);
    if result.is_err() {
        site.save_logs(&options.evidence)?;
    }
    result.with_context(|| format!("the logs are in {}", options.evidence.display()))
}

/// Names a step before it begins, so that the output of a run that is killed shows where its time went.
fn step<T>(what: &str, run: impl FnOnce() -> Result<T>) -> Result<T> {
    progress(&format!("  {what} …"));
    let begun = Clock.now();
    let result = run().with_context(|| what.to_owned());
    progress(&format!("    {:.1?}", Clock.now().since(begun)));
    result
}

fn rounds(site: &Site, options: &Options, stop: &AtomicBool) -> Result<()> {
    let access = Access::of(&site.lab.info()?)?;
    step("restarting on the hosts' disks", || site.wait_healthy(options.heal))?;
    step("creating a table and a bucket", || keys::prepare(&access))?;
    let (mut all, mut models) = (Vec::new(), Models::default());
    for seed in options.seeds.clone().take_while(|_| !stop.load(Ordering::Relaxed)) {
        let ledgers = Engine::ALL.map(|engine| Ledger::new(engine, &access, seed));
        round(site, seed, &ledgers, &mut models, options.heal)
            .with_context(|| format!("in the round with seed {seed}"))?;
        all.extend(ledgers);
    }
    // The last round has just read its own keys.
    let mut earlier = all.iter().rev().skip(Engine::ALL.len());
    earlier.try_for_each(Ledger::verify).context("after a later round")?;
    models.verify(&site.lab)?;
    for engine in Engine::ALL {
        let count: usize = all
            .iter()
            .filter(|it| it.engine == engine)
            .map(Ledger::acknowledged)
            .sum();
        progress(&format!("{engine:?}: {count} writes acknowledged, none lost"));
    }
    Ok(())
}

fn round(site: &Site, seed: u64, ledgers: &[Ledger], models: &mut Models, heal: Duration) -> Result<()> {
    let (mut random, activity) = (StdRng::seed_from_u64(seed), Activity::of(seed));
    let host = (seed % 2 == 1).then(|| random.random_range(0..site::DATA_HOSTS));
    let delay = Duration::from_millis(random.random_range(activity.window_ms()));
    activity.prepare(&site.lab, seed)?;
    let waits = thread::scope(|scope| -> Result<_> {
        let _writing = Vec::from_iter(ledgers.iter().map(|ledger| ledger.write_in(scope)));
        step("waiting for the first writes", || ledger::await_writes(ledgers, heal))?;
        let work = scope.spawn(|| activity.run(&site.lab, seed, models));
        thread::sleep(delay);
        step("cutting the power", || site.power_off(host))?;
        if host.is_none() {
            site.power_on()?;
        }
        let waits = step("waiting for writes to resume", || ledger::await_writes(ledgers, heal));
        site.power_on()?;
        let waits = waits?;
        // The cut may make the command fail.
        if let Err(error) = work.join().ok().context("the activity panicked")? {
            progress(&format!(
                "  interrupted: {}",
                error.to_string().lines().next().unwrap_or_default()
            ));
        }
        Ok(waits)
    })?;
    step("waiting for a healthy tier", || site.wait_healthy(heal))?;
    step("reading the keys", || ledgers.iter().try_for_each(Ledger::verify))?;
    activity.verify(&site.lab, seed)?;
    let hosts = host.map_or_else(|| "all hosts".to_owned(), |host| format!("host {}", host + 1));
    progress(&format!(
        "seed {seed}: {hosts}, {delay:?} into {activity:?}; longest write gaps {waits:.1?}"
    ));
    Ok(())
}
