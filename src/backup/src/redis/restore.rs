//! Restores a snapshot through a router. A first pass loads every RDB and looks for conflicts; only the second one writes.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use quorate_model::UnixMillis;
use quorate_model::redis::key_slot;
use quorate_redis::{Client, DumpedKey, Keyspace};
use serde::Serialize;

use super::layout::check_coverage;
use super::scratch::Server;
use super::snapshot::USERS_FILE;
use super::{Details, Scratch, Shard};
use crate::repository::{Lineage, Manifest};
use crate::scratch_space::require_space;
use crate::{Context as _, Error, Progress, Result, rfc3339};

/// Longer than a router waits for a silent master.
const REPLY_MAX: Duration = Duration::from_secs(120);
/// The values in one pipeline, unless a single one is larger.
const BATCH_BYTES: u64 = 4 << 20;
/// Repeats of a pipeline during a failover, in addition to the router's own wait.
const RETRY_DELAYS_S: [u64; 4] = [1, 2, 4, 8];
/// With the snapshot's ID, a key that exists during a restore. It lets a repeated run accept the keys of an interrupted one.
const MARKER_PREFIX: &str = "quorate:restore:";
const MARKER_TTL: Duration = Duration::from_secs(24 * 3600);
const READ: &str = "cannot read from the scratch Redis server";
const INSPECT: &str = "cannot inspect the Redis cluster";

/// The cluster to restore into.
#[derive(Debug, Clone)]
pub struct Destination {
    /// The account and TLS settings for the router.
    pub client: Client,
    /// `host:port` of the router.
    pub address: String,
    /// Existing keys and function libraries may be replaced.
    pub overwrite: bool,
    /// Only check and count.
    pub dry_run: bool,
}

/// What was restored or checked.
#[derive(Debug, Clone, Serialize)]
pub struct Outcome {
    /// When the snapshot was taken.
    pub time: UnixMillis,
    /// Its keys that have not expired since.
    pub keys: u64,
    /// How many of them already existed in the cluster.
    pub existing: u64,
    /// Its function libraries.
    pub libraries: usize,
    /// Its ACL users; for a restore, only those that the cluster lacked.
    pub users: usize,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} keys, {} function libraries and {} ACL users from the snapshot of {}",
            self.keys,
            self.libraries,
            self.users,
            rfc3339(self.time)
        )?;
        if self.existing > 0 {
            write!(f, "; {} of the keys already existed", self.existing)?;
        }
        Ok(())
    }
}

/// Loads every shard of a snapshot into the scratch server and counts its keys.
pub async fn drill(lineage: &Lineage, manifest: &Manifest, scratch: &Scratch, progress: &Progress) -> Result<Outcome> {
    progress
        .run(async {
            let mut snapshot = Snapshot::download(lineage, manifest, scratch, progress).await?;
            let outcome = snapshot.survey(None).await;
            snapshot.close().await;
            outcome
        })
        .await
}

/// Restores keys, function libraries and missing ACL users. Other keys and existing users are left as they are.
pub async fn restore(
    lineage: &Lineage,
    manifest: &Manifest,
    scratch: &Scratch,
    destination: &Destination,
    progress: &Progress,
) -> Result<Outcome> {
    progress
        .run(async {
            let Destination { client, address, .. } = destination;
            let connected = client.keyspace(address, REPLY_MAX).await;
            let mut cluster = connected.with_context(|| format!("cannot connect to the Redis router at {address}"))?;
            let mut snapshot = Snapshot::download(lineage, manifest, scratch, progress).await?;
            let outcome = Box::pin(snapshot.restore(&mut cluster, destination)).await;
            snapshot.close().await;
            outcome
        })
        .await
}

/// A snapshot whose files are verified and on the local disk.
struct Snapshot<'a> {
    manifest: &'a Manifest,
    progress: &'a Progress,
    server: Server,
    shards: Vec<(Shard, PathBuf)>,
    users: BTreeMap<String, String>,
    /// Filled by [`Snapshot::survey`].
    libraries: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl<'a> Snapshot<'a> {
    async fn download(
        lineage: &Lineage,
        manifest: &'a Manifest,
        scratch: &Scratch,
        progress: &'a Progress,
    ) -> Result<Self> {
        let details: Details = manifest.details()?;
        check_coverage(details.shards.iter().map(|shard| &shard.slots).collect())
            .map_err(|error| Error::damaged(format!("Redis snapshot {} is incomplete: {error}", manifest.id)))?;
        let users = lineage.read_bytes(manifest.file(USERS_FILE)?).await?;
        let users = serde_json::from_slice(&users).context("cannot read the snapshot's ACL users")?;
        let server = Server::start(scratch).await?;
        let bytes = manifest.bytes();
        require_space(server.directory(), None, bytes).await?;
        progress.step(format!("reading Redis snapshot {}", manifest.id));
        progress.total(bytes);
        let mut shards = Vec::new();
        for shard in details.shards {
            let path = server.directory().join(format!("{}.rdb", shards.len()));
            lineage
                .read_to_file(manifest.file(&shard.file)?, &path, progress)
                .await?;
            shards.push((shard, path));
        }
        Ok(Self {
            manifest,
            progress,
            server,
            shards,
            users,
            libraries: BTreeMap::new(),
        })
    }

    async fn survey(&mut self, mut cluster: Option<&mut Keyspace>) -> Result<Outcome> {
        let (mut keys, mut existing) = (0, 0);
        let version = self.manifest.server_version.as_deref().unwrap_or("unknown");
        for (shard, path) in &self.shards {
            self.progress.step(format!("checking {}", shard.file));
            let loaded = self.server.load(path).await;
            loaded.with_context(|| {
                format!(
                    "the scratch Redis server cannot load {}, which version {version} wrote",
                    shard.file
                )
            })?;
            let source = &mut self.server.keyspace;
            self.libraries.extend(source.libraries().await.context(READ)?);
            let mut cursor = Some(0);
            while let Some(page) = next_page(source, shard, &mut cursor).await? {
                keys += page.len() as u64;
                if let Some(cluster) = &mut cluster {
                    existing += cluster.count_existing(&page).await.context(INSPECT)?;
                }
            }
        }
        Ok(Outcome {
            time: self.manifest.time,
            keys,
            existing,
            libraries: self.libraries.len(),
            users: self.users.len(),
        })
    }

    async fn restore(&mut self, cluster: &mut Keyspace, destination: &Destination) -> Result<Outcome> {
        let users = cluster.users().await.context(INSPECT)?;
        // A declared account's saved password may have been revoked since.
        self.users
            .retain(|name, rules| !users.contains(name) && !rules.contains(quorate_redis::ACCOUNT_MARKER));
        let outcome = self.survey(Some(&mut *cluster)).await?;
        if destination.dry_run {
            return Ok(outcome);
        }
        let marker = format!("{MARKER_PREFIX}{}", self.manifest.id).into_bytes();
        let resumed = cluster
            .count_existing(std::slice::from_ref(&marker))
            .await
            .context(INSPECT)?
            > 0;
        let present = cluster.libraries().await.context(INSPECT)?;
        let changed = self
            .libraries
            .iter()
            .filter(|(name, code)| present.get(*name).is_some_and(|other| other != *code))
            .count();
        if !destination.overwrite && (changed > 0 || (outcome.existing > 0 && !resumed)) {
            return Err(Error::exists(format!(
                "restoring the Redis snapshot of {} would replace {} existing keys and {changed} function libraries; confirm with --overwrite",
                rfc3339(outcome.time),
                outcome.existing
            )));
        }
        // An interrupted overwrite leaves old values behind, so it must not be resumed without --overwrite.
        if !destination.overwrite {
            cluster
                .set_marker(&marker, MARKER_TTL)
                .await
                .context("cannot write to the Redis cluster")?;
        }
        self.write(cluster, destination.overwrite)
            .await
            .context("the Redis restore is incomplete; fix the cause and repeat it")?;
        cluster
            .delete(&marker)
            .await
            .context("cannot finish the Redis restore")?;
        Ok(outcome)
    }

    async fn write(&mut self, cluster: &mut Keyspace, replace: bool) -> Result<()> {
        for (shard, path) in &self.shards {
            self.progress.step(format!("restoring {}", shard.file));
            self.server.load(path).await.context(READ)?;
            let source = &mut self.server.keyspace;
            let mut cursor = Some(0);
            while let Some(page) = next_page(source, shard, &mut cursor).await? {
                let sizes = source.sizes(&page).await.context(READ)?;
                for batch in batches(page, &sizes) {
                    write_batch(cluster, &source.dump(&batch).await.context(READ)?, replace).await?;
                }
                self.progress.add(sizes.iter().flatten().sum());
            }
        }
        for code in self.libraries.values() {
            cluster.load_library(code).await.context("FUNCTION LOAD failed")?;
        }
        for (name, rules) in &self.users {
            cluster
                .create_user(name, rules)
                .await
                .with_context(|| format!("cannot create ACL user {name:?}"))?;
        }
        Ok(())
    }

    /// Frees the memory of a sidecar.
    async fn close(mut self) {
        let _replaced_by_next_load = self.server.keyspace.flush().await;
    }
}

/// Skips keys in slots that the shard did not own: clients could not see them, and they could replace the owner's values.
async fn next_page(source: &mut Keyspace, shard: &Shard, cursor: &mut Option<u64>) -> Result<Option<Vec<Vec<u8>>>> {
    let Some(current) = *cursor else { return Ok(None) };
    let (next, mut keys) = source.scan(current).await.context(READ)?;
    *cursor = (next != 0).then_some(next);
    keys.retain(|key| shard.slots.contains(key_slot(key)) && !key.starts_with(MARKER_PREFIX.as_bytes()));
    Ok(Some(keys))
}

fn batches(keys: Vec<Vec<u8>>, sizes: &[Option<u64>]) -> Vec<Vec<Vec<u8>>> {
    let mut batches: Vec<Vec<Vec<u8>>> = Vec::new();
    let mut bytes = 0;
    for (key, size) in keys.into_iter().zip(sizes) {
        let size = size.unwrap_or_default();
        bytes += size;
        match batches.last_mut() {
            Some(batch) if bytes <= BATCH_BYTES => batch.push(key),
            _ => {
                batches.push(vec![key]);
                bytes = size;
            }
        }
    }
    batches
}

async fn write_batch(cluster: &mut Keyspace, keys: &[DumpedKey], replace: bool) -> Result<()> {
    for delay in RETRY_DELAYS_S {
        match cluster.restore(keys, replace).await {
            Err(error)
                if matches!(
                    error.code(),
                    Some("UNCERTAIN" | "CLUSTERDOWN" | "TRYAGAIN" | "NOREPLICAS")
                ) => {}
            result => return result.context("RESTORE failed"),
        }
        tokio::time::sleep(Duration::from_secs(delay)).await;
    }
    cluster.restore(keys, replace).await.context("RESTORE failed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_value_gets_a_pipeline_of_its_own() {
        let sizes = [Some(1), None, Some(2 * BATCH_BYTES), Some(1), Some(1)];
        let keys: Vec<Vec<u8>> = (0..5).map(|key| vec![key]).collect();
        let batches = batches(keys.clone(), &sizes);
        assert_eq!(batches.iter().map(Vec::len).collect::<Vec<_>>(), [2, 1, 2]);
        assert_eq!(batches.concat(), keys);
    }
}
