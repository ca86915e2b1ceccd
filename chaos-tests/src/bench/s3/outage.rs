//! How long an upload waits when a volume server is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use quorate_api::clock::Clock;
use quorate_api::rest::StatusView;
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{interval, sleep};
use tokio_util::task::TaskTracker;

use super::peers::Stage;
use crate::bench::{Figure, Unit};
use crate::lab::Lab;
use crate::s3::Client;

/// The number of clients. Each waits for its response, so a slow store receives fewer uploads than the target rate.
const WRITERS: u32 = 50;
/// Each upload, in bytes.
const SIZE: usize = 8192;
/// Before and after the fault.
const AROUND: Duration = Duration::from_secs(2);
const AFTER: Duration = Duration::from_secs(6);
/// Until everything is whole again.
const WHOLE_MAX: Duration = Duration::from_secs(120);

/// What happens to a volume server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL.
    Kill,
    /// SIGSTOP; its agent runs.
    Freeze,
    /// SIGSTOP for its agent too, for so long and until the writers have ended: only the supervisors and the router can
    /// help.
    Hang(Duration),
}

/// The longest upload through the router, for each of `rounds` faults under `rate` uploads a second.
///
/// # Errors
/// If an upload fails.
pub async fn outages(
    lab: &Lab,
    stage: &Stage,
    (fault, rate): (Fault, u32),
    rounds: usize,
    progress: impl Fn(&str),
) -> Result<Option<Figure>> {
    let (name, after) = match fault {
        Fault::Kill => ("a volume server killed: longest upload", AFTER),
        Fault::Freeze => ("a volume server frozen: longest upload", AFTER),
        Fault::Hang(time) => ("a volume server silent: longest upload", time),
    };
    let agent_hangs = matches!(fault, Fault::Hang(_));
    let router = stage.router()?;
    let (tasks, every) = (TaskTracker::new(), Duration::from_secs(WRITERS.into()) / rate.max(1));
    let mut samples = Vec::new();
    for round in 1..=rounds {
        whole(lab).await?;
        let stop = Arc::new(AtomicBool::new(false));
        let writers: Vec<_> = (0..WRITERS)
            .map(|nth| tasks.spawn(write(router.client.clone(), nth, every, stop.clone())))
            .collect();
        sleep(AROUND).await;
        let volumes = lab.info()?.seaweedfs.context("no SeaweedFS")?.volumes;
        let victim = volumes.get(round % volumes.len()).context("no volume server")?;
        let agent = victim.agent_pid.filter(|_| agent_hangs);
        let pids = agent
            .into_iter()
            .chain([victim.pid.context("a volume server does not run")?]);
        let pids: Vec<Pid> = pids.filter_map(Pid::from_raw).collect();
        let signal = if fault == Fault::Kill {
            Signal::KILL
        } else {
            Signal::STOP
        };
        pids.iter().try_for_each(|pid| kill_process(*pid, signal))?;
        sleep(after).await;
        stop.store(true, Ordering::Relaxed);
        let (mut longest, mut uploads) = (Duration::ZERO, 0);
        for writer in writers {
            let (own, count) = writer.await??;
            (longest, uploads) = (longest.max(own), uploads + count);
        }
        if agent_hangs {
            pids.iter().rev().try_for_each(|pid| kill_process(*pid, Signal::CONT))?;
        }
        let rate = f64::from(uploads) / (AROUND + after).as_secs_f64();
        progress(&format!(
            "  {round}/{rounds} {name}: {longest:.1?}, {rate:.0} uploads a second, none failed"
        ));
        samples.push(longest.as_secs_f64() * 1000.0);
    }
    let most = if fault == Fault::Kill { 1000.0 } else { 3000.0 };
    Ok(Figure::of(name, Unit::Milliseconds, samples, &[("max", most)]))
}

async fn write(client: Client, nth: u32, every: Duration, stop: Arc<AtomicBool>) -> Result<(Duration, u32)> {
    let (mut longest, mut count) = (Duration::ZERO, 0);
    sleep(every * nth / WRITERS).await;
    let mut turns = interval(every);
    while !stop.load(Ordering::Relaxed) {
        turns.tick().await;
        let begun = Clock.now();
        client.put(&format!("outage/{nth}/{count}"), vec![3; SIZE]).await?;
        longest = longest.max(Clock.now().since(begun));
        count += 1;
    }
    Ok((longest, count))
}

/// Returns once every volume has its copies.
async fn whole(lab: &Lab) -> Result<()> {
    let begun = Clock.now();
    while Clock.now().since(begun) < WHOLE_MAX {
        let status: StatusView = serde_json::from_slice(&lab.run(&["--json", "status"])?.stdout)?;
        let store = status.seaweedfs.first().context("no SeaweedFS in the status")?;
        if store.servers == 4 && store.volumes.is_some_and(|[all, complete]| all == complete) {
            return Ok(());
        }
        sleep(AROUND / 10).await;
    }
    bail!("SeaweedFS is not whole after {WHOLE_MAX:?}")
}
