//! The agent's write fence: a master that was replaced without noticing accepts no writes.
//!
//! With `min-replicas-to-write 1`, a master refuses writes as soon as its replica disconnects to take over. If that
//! were set permanently, it would also refuse them whenever the replica dies. The agent therefore sets it while there
//! is a replica, and lifts it once the other nodes confirm that none has taken over.

use std::time::Duration;

use quorate_api::chain;
use quorate_planner::redis::may_write_alone;
use quorate_redis::{Client, DataDir, NodeQueryError, Peer};
use tokio::time::sleep;

use super::agent::POLL_EVERY;
use super::decision::{WriteFence, write_fence};
use super::integrity::blocking_io;
use crate::host::ticks::next_tick;

const SETTING: &str = "min-replicas-to-write";
/// The polling interval while the fence cannot block writes, because fencing is off or the server is not a master.
const SLOW_POLL: Duration = Duration::from_millis(500);

/// Additional start arguments for a server with a write fence. It starts unfenced, regardless of what `CONFIG REWRITE`
/// left in its file.
pub(super) fn arguments() -> [String; 4] {
    ["--min-replicas-to-write", "0", "--min-replicas-max-lag", "2"].map(str::to_owned)
}

/// Keeps open the named connection that shows supervisors that the server has an agent. With `fence_writes`, also
/// maintains the write fence.
pub(super) async fn maintain(client: &Client, data_dir: &DataDir, fence_writes: bool) -> ! {
    let mut has_warned = false;
    loop {
        sleep(POLL_EVERY).await;
        // The server is starting, stopping or busy.
        let Ok(mut server) = client.peer(&data_dir.address).await else {
            continue;
        };
        let Err(error) = watch(client, data_dir, &mut server, fence_writes).await;
        if matches!(&error, NodeQueryError::Server(error) if matches!(error.code(), Some("NOPERM" | "NOAUTH" | "ERR")))
        {
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(
                    "the account needs CLIENT SETNAME, INFO and CONFIG SET: {}",
                    chain(&error)
                );
            }
            sleep(SLOW_POLL).await;
        }
    }
}

async fn watch(
    client: &Client,
    data_dir: &DataDir,
    server: &mut Peer,
    fence_writes: bool,
) -> Result<!, NodeQueryError> {
    server.announce_agent().await?;
    let mut polling: Option<Client> = None;
    loop {
        let requirement = server.replica_requirement().await?;
        let fence = fence_writes.then(|| write_fence(&requirement));
        // Connections to the other nodes are kept only while they are polled.
        polling.take_if(|_| !matches!(fence, Some(WriteFence::LiftUnlessReplaced)));
        let client: &Client = polling.get_or_insert_with(|| client.polling());
        match fence {
            Some(WriteFence::Set) => server.config_set(&[(SETTING, "1".to_owned())]).await?,
            Some(WriteFence::Lift) => server.config_set(&[(SETTING, "0".to_owned())]).await?,
            Some(WriteFence::LiftUnlessReplaced) if is_still_master(client, data_dir).await => {
                server.config_set(&[(SETTING, "0".to_owned())]).await?;
                tracing::warn!(
                    "no replica is in sync and none was promoted: the master accepts writes without a replica"
                );
            }
            _ => {}
        }
        next_tick(if fence_writes && requirement.is_master {
            POLL_EVERY
        } else {
            SLOW_POLL
        })
        .await;
    }
}

async fn is_still_master(client: &Client, data_dir: &DataDir) -> bool {
    let Some((own, mut addresses)) = blocking_io(data_dir, DataDir::membership).await else {
        return true;
    };
    addresses.push(data_dir.address.clone());
    may_write_alone(&own.id, &client.poll(&addresses).await)
}
