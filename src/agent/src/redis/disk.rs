//! Monitors the server's disk and reports to the supervisors when it is filling. Before it is full, a master hands over
//! to a replica.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::files::disk_space;
use quorate_model::UnixMillis;
use quorate_model::redis::{Observation, Step, TakeoverCause};
use quorate_planner::redis::{has_room, is_nearly_full};
use quorate_redis::{Client, DataDir, NodeQueryError, Peer};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::agent::Agent;
use super::integrity::blocking_io;

/// The interval between measurements.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// A handover is attempted after this many consecutive measurements call for one. By then the replica's agent has
/// published its own disk usage.
const TRY_EVERY: u64 = 5;
/// The interval between checks of the AOF's write status. The server retries a failed write once a second.
const AOF_STATUS_EVERY: Duration = Duration::from_millis(500);
/// The delay after a failed rewrite, since each attempt may fill the disk again.
const REWRITE_EVERY: Duration = Duration::from_secs(60);
/// A temporary file that has not grown for this long has no writer.
const ABANDONED_AFTER: Duration = Duration::from_mins(10);

/// Monitors the disk for as long as the server runs.
pub(super) async fn monitor(agent: &Agent) -> ! {
    let Agent { client, data_dir, .. } = agent;
    let (mut announcement, mut full_measurements) = (None, 0_u64);
    loop {
        sleep(MEASURE_EVERY).await;
        let Some(percent) = disk_percent(data_dir).await else {
            (announcement, full_measurements) = (None, 0);
            continue;
        };
        announcement = announce(client, data_dir, announcement, percent).await.ok();
        full_measurements = if is_nearly_full(percent) {
            full_measurements + 1
        } else {
            0
        };
        if full_measurements > 0 && full_measurements.is_multiple_of(TRY_EVERY) {
            hand_over(agent, percent).await;
        }
    }
}

/// Deletes the temporary files that killed servers have left behind.
pub(super) async fn remove_temporary_files(data_dir: &DataDir) -> ! {
    loop {
        let before = UnixMillis(Clock.unix().0.saturating_sub(ABANDONED_AFTER.as_secs() * 1000));
        blocking_io(data_dir, move |data_dir| data_dir.remove_temporary_files(before)).await;
        sleep(ABANDONED_AFTER).await;
    }
}

/// Publishes the disk usage in a connection's name and returns that connection. The notice ends when it closes.
async fn announce(
    client: &Client,
    data_dir: &DataDir,
    cached_peer: Option<Peer>,
    percent: u64,
) -> Result<Peer, NodeQueryError> {
    let mut server = match cached_peer {
        Some(server) => server,
        None => client.peer(&data_dir.address).await?,
    };
    server.announce_disk(percent).await?;
    Ok(server)
}

async fn hand_over(agent: &Agent, percent: u64) {
    let Agent { client, data_dir, .. } = agent;
    let membership = blocking_io(data_dir, DataDir::membership).await;
    let Some((own, _)) = membership.filter(|(own, _)| !own.slots.is_empty()) else {
        return;
    };
    let observations = agent.poll_cluster().await;
    let Some(step) = agent.decide(|rules| rules.hand_over_full_disk(&own.id, &observations)) else {
        return;
    };
    let Step::HandOver { node, .. } = &step else { return };
    let can_write = |observation: &Observation| matches!(observation, Observation::Reachable(view) if view.id == *node && view.write_refusal.is_none());
    let Some((address, _)) = observations.iter().find(|(_, observation)| can_write(observation)) else {
        return;
    };
    if !client
        .agent_presence(address)
        .await
        .is_some_and(|it| has_room(it.disk_percent))
    {
        return;
    }
    let outcome = agent.promote(&step, TakeoverCause::DiskFull, &observations).await;
    tracing::warn!("the disk is {percent} % full: {outcome}");
}

/// Rewrites the AOF once it is writable again after a failure. Valkey 9.1 can leave a partial command in it, and then
/// cannot load it.
pub(super) async fn rewrite_failed_aof(client: &Client, data_dir: &DataDir) -> ! {
    let mut has_failed = false;
    loop {
        sleep(AOF_STATUS_EVERY).await;
        let Ok(mut server) = client.peer(&data_dir.address).await else {
            continue;
        };
        while let Ok(fails) = server.has_aof_failed().await {
            if fails && !std::mem::replace(&mut has_failed, true) {
                tracing::warn!("the server cannot write its AOF; check the disk");
            }
            if has_failed && !fails && has_room(disk_percent(data_dir).await) {
                has_failed = !rewrite(&mut server).await.unwrap_or(false);
                if has_failed {
                    tracing::warn!(
                        "the AOF may be damaged, and its rewrite failed: free disk space, or run BGREWRITEAOF"
                    );
                    sleep(REWRITE_EVERY).await;
                }
            }
            sleep(AOF_STATUS_EVERY).await;
        }
    }
}

/// Rewrites the AOF, and returns whether that succeeded.
async fn rewrite(server: &mut Peer) -> Result<bool, NodeQueryError> {
    server.rewrite_aof().await?;
    while server.is_rewriting_aof().await? {
        sleep(AOF_STATUS_EVERY).await;
    }
    server.has_rewritten_aof().await
}

/// The disk usage in percent, if the disk is filling.
async fn disk_percent(data_dir: &DataDir) -> Option<u64> {
    let dir = data_dir.dir().to_owned();
    // A hung disk must not block the agent's other tasks.
    let space = spawn_blocking(move || disk_space(&dir).ok()).await.ok().flatten();
    space.filter(|it| it.is_filling()).map(|it| it.used_percent())
}
