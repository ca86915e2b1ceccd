//! Takes a snapshot, from replicas where possible.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::redis::{SlotSet, View};
use quorate_redis::Client;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::layout::Layout;
use crate::repository::{Kind, Lineage, Manifest};
use crate::{Context as _, Error, Progress, Result, now};

/// The ACL rules by user, as JSON. They include password hashes, so they are not in the unencrypted manifest.
pub(super) const USERS_FILE: &str = "users.json";
/// Together they outlast a failover.
const RETRY_DELAYS_S: [u64; 4] = [1, 2, 4, 8];
/// A replica gets two seconds to reach the master's offset.
const CATCH_UP_POLLS: usize = 20;
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(100);
const PIPE_BYTES: usize = 256 * 1024;

/// The `details` of a Redis manifest.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Details {
    /// Together they cover every slot once.
    pub shards: Vec<Shard>,
}

/// One shard of a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Shard {
    /// The name of its RDB in the manifest.
    pub file: String,
    /// The slots that it owned.
    pub slots: SlotSet,
    /// The address of the node that was copied.
    pub source: String,
    /// The master's key count when the snapshot started.
    pub keys: u64,
}

/// Stores and commits a snapshot. It starts again if a slot migrates, a master changes or a source fails.
pub async fn snapshot(
    lineage: &Lineage,
    cluster: &str,
    client: &Client,
    seeds: &[String],
    progress: &Progress,
) -> Result<Manifest> {
    let mut delays = RETRY_DELAYS_S.into_iter();
    loop {
        let mut manifest = lineage.draft(Kind::Redis, cluster);
        let Err(error) = progress
            .run(copy_shards(lineage, &mut manifest, client, seeds, progress))
            .await
        else {
            lineage.commit(&manifest).await?;
            return Ok(manifest);
        };
        lineage.discard(&manifest).await;
        progress.check()?;
        let Some(delay) = delays.next() else {
            return Err(Error::caused(
                format!("cannot take a snapshot of Redis cluster `{cluster}`"),
                &error,
            ));
        };
        progress.step(format!("retrying the Redis snapshot: {error}"));
        sleep(Duration::from_secs(delay)).await;
    }
}

async fn copy_shards(
    lineage: &Lineage,
    manifest: &mut Manifest,
    client: &Client,
    seeds: &[String],
    progress: &Progress,
) -> Result<()> {
    let before = Layout::observe(client, seeds).await?;
    let (mut shards, mut users) = (Vec::new(), BTreeMap::new());
    for (address, view) in before.nodes() {
        let Some(master) = before.masters.get(&view.id) else {
            continue;
        };
        let source = Box::pin(current_replica(client, &before, view))
            .await
            .unwrap_or(address);
        let file = format!("shard-{}.rdb", shards.len());
        progress.step(format!(
            "copying Redis shard {} of {} from {source}",
            shards.len() + 1,
            before.masters.len()
        ));
        let (writer, reader) = tokio::io::duplex(PIPE_BYTES);
        let copy = async {
            Box::pin(client.copy_rdb(source, writer))
                .await
                .with_context(|| format!("cannot read the RDB of {source}"))
        };
        tokio::try_join!(copy, Box::pin(lineage.put(manifest, &file, reader, progress)))?;

        let mut node = Box::pin(client.peer(source)).await.context(source)?;
        // A master without replicas gets a new replication ID at its first SYNC.
        if source != address
            && node.replication().await.context(source)?.replication_id != view.replication.replication_id
        {
            return Err(Error::failed(format!(
                "{source} changed its master during the snapshot"
            )));
        }
        users.extend(
            node.user_rules()
                .await
                .with_context(|| format!("ACL LIST failed on {source}"))?,
        );
        manifest.server_version = Some(view.version.clone());
        shards.push(Shard {
            file,
            slots: master.slots.clone(),
            source: source.to_owned(),
            keys: view.keys,
        });
    }
    // The end, so that a restore to a given time never includes a later write.
    manifest.time = now();
    if Layout::observe(client, seeds).await?.masters != before.masters {
        return Err(Error::failed("slots migrated or a master changed during the snapshot"));
    }
    let users = serde_json::to_vec(&users).context("cannot encode the ACL users")?;
    lineage.put(manifest, USERS_FILE, users.as_slice(), progress).await?;
    manifest.set_details(&Details { shards })
}

/// A replica that has everything that the master had when the snapshot started.
async fn current_replica<'a>(client: &Client, layout: &'a Layout, master: &View) -> Option<&'a str> {
    for (address, view) in layout.nodes() {
        if view.master() != Some(&master.id) {
            continue;
        }
        let Ok(mut replica) = client.peer(address).await else {
            continue;
        };
        for _ in 0..CATCH_UP_POLLS {
            let Ok(state) = replica.replication().await else { break };
            if !state.is_in_sync() || state.replication_id != master.replication.replication_id {
                break;
            }
            if state.offset >= master.replication.offset {
                return Some(address);
            }
            sleep(CATCH_UP_INTERVAL).await;
        }
    }
    None
}
