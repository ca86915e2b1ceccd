//! A machine that is short of processors and disk, and a primary that must not be taken for dead because of it.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result};
use quorate_api::clock::Clock;
use quorate_model::Moment;

use super::progress;
use crate::checkers::{lost_writes, stored_ids, write_gap};
use crate::lab::Lab;
use crate::workloads::SetWorkload;
use quorate_testkit::Rng;

/// From the beginning of one disturbance to that of the next.
pub(super) const PERIOD: Duration = Duration::from_secs(15);
/// Longest disturbance.
const SECONDS_MAX: u64 = 9;
/// Processes at work at once, at most: eight for each of two cores.
const BUSY_MAX: u64 = 16;
const WRITERS: u64 = 4;
/// An hour of writes shall fit into memory.
const PACE: Duration = Duration::from_millis(20);
const RECOVERY: Duration = Duration::from_secs(60);

const CPU: &str = "while :; do :; done";
/// Writes that are flushed, one after the other, as a database beside this one does.
const DISK: &str = "while :; do dd if=/dev/zero of=\"$FILE\" bs=1M count=16 conv=fsync status=none; done";

/// What the stalls did.
#[derive(Debug)]
pub struct StallRun {
    /// Unplanned changes of primary, each with its time and the tier's reason.
    pub failovers: Vec<String>,
    /// Longest time between two acknowledged writes.
    pub gap: Duration,
    /// Acknowledged writes that are gone.
    pub lost: usize,
}

/// Starves the machine of processors, of its disk, or of both, again and again for `time`, and counts the failovers.
///
/// # Errors
/// If the lab does not answer or clients cannot write.
pub async fn stalls(lab: &Lab, time: Duration, run: u64) -> Result<StallRun> {
    let before = lab.wait_healthy(RECOVERY)?;
    let info = lab.info()?;
    let router = info.routers.first().context("no router in the lab")?;
    let options = SetWorkload::options(&info, &router.rw)?;
    SetWorkload::prepare(&options).await?;
    let workload = SetWorkload::paced(&options, WRITERS, run, PACE);
    let begun = Clock.now();
    let mut chance = Rng::new(run);
    let mut epoch = before.epoch;
    let mut failovers = Vec::new();
    while Clock.now().since(begun) < time {
        let struck = Clock.now();
        let busy = Busy::start(&mut chance, lab.dir())?;
        tokio::time::sleep(PERIOD).await;
        drop(busy);
        let now = lab.status()?;
        if now.epoch > epoch {
            let minute = struck.since(begun).as_secs() / 60;
            let why = reason(lab).unwrap_or_else(|error| error.to_string());
            let failover = format!("minute {minute}, epoch {}: {why}", now.epoch);
            progress(&format!("  failover: {failover}"));
            failovers.push(failover);
            epoch = now.epoch;
        }
    }
    let history = workload.finish().await?;
    lab.wait_healthy(RECOVERY)?;
    let stored = stored_ids(&options).await?;
    Ok(StallRun {
        failovers,
        gap: write_gap(&history, Moment::ZERO).context("nothing was acknowledged")?,
        lost: lost_writes(&history, &stored).lost.len(),
    })
}

/// The latest failover in the event log.
fn reason(lab: &Lab) -> Result<String> {
    let events = lab.must(&["events", "--limit", "20"])?;
    let begun = events.lines().rfind(|line| line.contains("failover"));
    Ok(begun.unwrap_or(&events).trim().to_owned())
}

/// Processes that keep the machine busy. Each ends by itself, whatever becomes of this one.
pub(super) struct Busy(Vec<Child>);

impl Busy {
    pub(super) fn start(chance: &mut Rng, folder: &Path) -> Result<Self> {
        let seconds = chance.range(1, SECONDS_MAX);
        let (cpu, disk) = match chance.below(4) {
            0 => (0, 0),
            1 => (chance.range(2, BUSY_MAX), 0),
            2 => (0, chance.range(1, BUSY_MAX / 2)),
            _ => (chance.range(2, BUSY_MAX), chance.range(1, BUSY_MAX / 2)),
        };
        let mut busy = Self(Vec::new());
        for (what, count) in [(CPU, cpu), (DISK, disk)] {
            for which in 0..count {
                busy.0.push(
                    Command::new("timeout")
                        .args([&seconds.to_string(), "sh", "-c", what])
                        .env("FILE", folder.join(format!("busy-{which}")))
                        .stdin(Stdio::null())
                        .spawn()
                        .context("starting `timeout`")?,
                );
            }
        }
        Ok(busy)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // Its time is over; it has ended or is about to.
            let _gone = child.wait();
        }
    }
}
