//! Walks the filers' entries and checks that their chunks exist.
//!
//! A deleted chunk counts as missing: gateways still serve it, but only until the next vacuum.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::seaweedfs::{BrokenObjects, Topology};
use tokio::time::sleep;

use crate::call::Server;
use crate::messages::filer::{Chunk, ChunkedEntry};
use crate::replicas::ReadResult;
use crate::walk::{Walk, list, path};
use crate::{Client, Error};

/// Entries that are checked at a time without a rate limit.
const CONCURRENT_CHECKS: usize = 8;
/// The minimum cost of a disk read, in bytes.
const MIN_READ_COST: u64 = 64 << 10;
/// Seconds to wait for volume servers to register with a new master.
const WARM_UP_MAX: u32 = 20;

impl Client {
    /// Finds the objects with a missing chunk, and passes each path to `report`. None if the cluster has no filer. One
    /// copy of each chunk is read, at up to `bytes_per_second`; 0: no limit.
    ///
    /// # Errors
    /// A required server does not respond.
    pub async fn find_broken(
        &self,
        topology: &Topology,
        bytes_per_second: u64,
        report: impl Fn(&str),
    ) -> Result<Option<BrokenObjects>, Error> {
        if self.list_nodes("filer").await?.is_empty() {
            return Ok(None);
        }
        let mut scan = BrokenObjectScan {
            client: self,
            filer: self.filer().await?,
            topology: topology.clone(),
            bytes_per_second,
        };
        let mut broken = BrokenObjects::default();
        let mut walk = Walk::tree();
        while let Some((folder, entries)) = walk.next(&scan.filer).await? {
            for entry in Box::pin(scan.broken_among(&folder, &entries)).await? {
                report(&path(&folder, entry));
                broken.add(&path(&folder, entry));
            }
        }
        Ok(Some(broken))
    }
}

struct BrokenObjectScan<'a> {
    client: &'a Client,
    filer: Server,
    topology: Topology,
    bytes_per_second: u64,
}

impl BrokenObjectScan<'_> {
    /// Volumes move and clients delete objects meanwhile, so a suspect counts only with a fresh topology and an unchanged entry.
    async fn broken_among<'e>(
        &mut self,
        folder: &str,
        entries: &'e [ChunkedEntry],
    ) -> Result<Vec<&'e ChunkedEntry>, Error> {
        let (mut suspects, mut broken) = (Vec::new(), Vec::new());
        for batch in entries.chunks(if self.bytes_per_second == 0 {
            CONCURRENT_CHECKS
        } else {
            1
        }) {
            let results = join_all(batch.iter().map(|entry| self.is_complete(entry))).await;
            suspects.extend(
                batch
                    .iter()
                    .zip(results)
                    .filter(|(_, result)| !matches!(result, Ok(true)))
                    .map(|(entry, _)| entry),
            );
        }
        if !suspects.is_empty() {
            self.refresh().await?;
        }
        for entry in suspects {
            if !self.is_complete(entry).await?
                && list(&self.filer, folder, &entry.name, true, 1).await?.first() == Some(entry)
            {
                broken.push(entry);
            }
        }
        Ok(broken)
    }

    async fn refresh(&mut self) -> Result<(), Error> {
        for _ in 0..WARM_UP_MAX {
            if !self.client.is_warming_up().await {
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
        self.topology = self.client.poll_topology().await?;
        Ok(())
    }

    async fn is_complete(&self, entry: &ChunkedEntry) -> Result<bool, Error> {
        for chunk in &entry.chunks {
            if !self.exists(chunk).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Corrupt copies and erasure-coded volumes have findings of their own.
    async fn exists(&self, chunk: &Chunk) -> Result<bool, Error> {
        let is_sharded = |volume| {
            self.topology
                .servers
                .values()
                .any(|server| server.shards.contains_key(&volume))
        };
        let Some(id) = chunk.id.filter(|id| !is_sharded(id.volume)) else {
            return Ok(true);
        };
        let replicas = self.client.replicas(&self.topology, id.volume, self.bytes_per_second);
        let mut result = Ok(false);
        for holder in self.topology.holders(id.volume) {
            match replicas.read(&holder, id.object).await {
                Ok(ReadResult::Gone) => {}
                Ok(ReadResult::Intact | ReadResult::Corrupt | ReadResult::WrongId(_)) => {
                    replicas
                        .throttle(if chunk.is_manifest {
                            MIN_READ_COST
                        } else {
                            chunk.size.max(MIN_READ_COST)
                        })
                        .await;
                    return Ok(true);
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }
}
