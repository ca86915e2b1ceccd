//! How long an upload waits at a planned restart of a gateway, a filer or the leading master.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use quorate_api::clock::Clock;
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use super::peers::Stage;
use crate::bench::{Figure, Unit};
use crate::lab::{Lab, Server};
use crate::s3::Client;

/// Clients that upload without a pause, so that a restart meets some with a lock.
const WRITERS: u32 = 8;
/// Of each upload, in bytes.
const SIZE: usize = 8192;
/// Uploads before the restart.
const BEFORE: Duration = Duration::from_secs(2);
/// Uploads after the server answers again, in which a filer rejoins the lock ring.
const AFTER: Duration = Duration::from_secs(4);
/// Polls for that answer: two minutes.
const POLLS_MAX: u32 = 600;
const POLL_EVERY: Duration = Duration::from_millis(200);

/// The longest upload through the router, for each of `rounds` restarts of each kind of server.
///
/// # Errors
/// If an upload fails, or a server does not return.
pub async fn restarts(lab: &Lab, stage: &Stage, rounds: usize, progress: impl Fn(&str)) -> Result<Vec<Figure>> {
    let servers = lab.info()?.seaweedfs.context("no SeaweedFS")?;
    let mut figures = Vec::new();
    // None: whichever master leads.
    for (name, server, target_ms) in [
        ("a gateway restarted: longest upload", servers.gateways.first(), 3000.0),
        ("a filer restarted: longest upload", servers.filers.first(), 3000.0),
        ("the leading master restarted: longest upload", None, 5000.0),
    ] {
        let mut samples = Vec::new();
        for round in 1..=rounds {
            let server = match server {
                Some(server) => server,
                None => leader(&servers.masters).await?,
            };
            let longest = restart(lab, &stage.router()?.client, server).await?;
            progress(&format!("  {round}/{rounds} {name}: {longest:.1?}"));
            samples.push(longest.as_secs_f64() * 1000.0);
        }
        figures.extend(Figure::of(name, Unit::Milliseconds, samples, &[("max", target_ms)]));
    }
    Ok(figures)
}

async fn restart(lab: &Lab, client: &Client, server: &Server) -> Result<Duration> {
    let (tasks, stop) = (TaskTracker::new(), Arc::new(AtomicBool::new(false)));
    let writers = Vec::from_iter((0..WRITERS).map(|nth| tasks.spawn(write(client.clone(), nth, stop.clone()))));
    sleep(BEFORE).await;
    lab.must(&["lab", "restart", &server.id])?;
    answers(server).await?;
    sleep(AFTER).await;
    stop.store(true, Ordering::Relaxed);
    let mut longest = Duration::ZERO;
    for writer in writers {
        longest = longest.max(writer.await??);
    }
    Ok(longest)
}

/// Every upload has a new key.
async fn write(client: Client, nth: u32, stop: Arc<AtomicBool>) -> Result<Duration> {
    let mut longest = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        let begun = Clock.now();
        client
            .put(&format!("restarts/{nth}/{}", begun.as_micros()), vec![3; SIZE])
            .await?;
        longest = longest.max(Clock.now().since(begun));
    }
    Ok(longest)
}

async fn answers(server: &Server) -> Result<()> {
    for _ in 0..POLLS_MAX {
        if reqwest::get(format!("http://{}/healthz", server.address)).await.is_ok() {
            return Ok(());
        }
        sleep(POLL_EVERY).await;
    }
    bail!("{} does not answer after its restart", server.id)
}

async fn leader(masters: &[Server]) -> Result<&Server> {
    for master in masters {
        let status = reqwest::get(format!("http://{}/cluster/status", master.address)).await?;
        let status: serde_json::Value = serde_json::from_str(&status.text().await?)?;
        if status.get("IsLeader") == Some(&true.into()) {
            return Ok(master);
        }
    }
    bail!("no master leads")
}
