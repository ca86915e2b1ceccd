//! Measures the memory that slots use and that a master has left.

use std::collections::BTreeSet;

use quorate_model::redis::{NodeId, Observations};
use redis::{RedisResult, Value, cmd};

use super::MIGRATE_MAX;
use crate::node_connection::NodeConnection;
use crate::parse::Info;
use crate::{Client, StepError};

/// Keys that one measurement reads per database. The size of further keys is extrapolated slot by slot.
const SAMPLES_MAX: usize = 100_000;
/// The same per slot. The server lists them in one blocking command.
const SLOT_SAMPLES_MAX: usize = 10_000;
/// Commands in one pipeline.
const PIPELINE_MAX: usize = 256;

/// The keys and memory that a master has in a set of slots.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Footprint {
    /// The number of keys.
    pub keys: u64,
    /// Their estimated memory. Keys count as 0 if the account may not run `MEMORY USAGE`.
    pub bytes: u64,
}

/// The memory of a server that has `maxmemory` set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Memory {
    /// Bytes that count against the limit.
    pub used: u64,
    /// `maxmemory`.
    pub limit: u64,
    /// Whether it evicts keys at the limit.
    pub evicts: bool,
}

impl Client {
    /// Measures the keys that `node` stores in `slots`.
    ///
    /// # Errors
    /// The node is unreachable or refuses a command.
    pub async fn footprint(
        &self,
        node: &NodeId,
        slots: &[u16],
        observations: &Observations,
    ) -> Result<Footprint, StepError> {
        let mut connection = self.connection(node, observations, MIGRATE_MAX).await?;
        let databases = connection.databases().await?;
        connection.footprint(slots, &databases).await
    }

    /// The memory usage of `node`; `None` if it has no limit.
    ///
    /// # Errors
    /// The node is unreachable or refuses the command.
    pub async fn memory(&self, node: &NodeId, observations: &Observations) -> Result<Option<Memory>, StepError> {
        self.connection(node, observations, MIGRATE_MAX).await?.memory().await
    }
}

impl NodeConnection {
    pub(super) async fn memory(&mut self) -> Result<Option<Memory>, StepError> {
        let text: String = self.query(cmd("INFO").arg("memory"), "INFO memory").await?;
        let info = Info::of(&text);
        let number = |field| info.number(field).unwrap_or(0);
        Ok((number("maxmemory") > 0).then(|| Memory {
            used: number("used_memory").saturating_sub(number("mem_not_counted_for_evict")),
            limit: number("maxmemory"),
            evicts: info.text("maxmemory_policy") != Some("noeviction"),
        }))
    }

    pub(super) async fn footprint(&mut self, slots: &[u16], databases: &BTreeSet<u32>) -> Result<Footprint, StepError> {
        let mut total = Footprint::default();
        for database in databases {
            if databases.len() > 1 {
                self.execute(cmd("SELECT").arg(database), "SELECT").await?;
            }
            let mut non_empty = self.key_counts(slots).await?;
            // Small slots first: they leave their share of the samples to the large ones.
            non_empty.sort_unstable();
            let mut samples = SAMPLES_MAX;
            for (done, (count, slot)) in non_empty.iter().enumerate() {
                let keys = self
                    .keys(*slot, (samples / (non_empty.len() - done)).clamp(1, SLOT_SAMPLES_MAX))
                    .await?;
                samples = samples.saturating_sub(keys.len());
                total.keys += count;
                total.bytes += self.mean_size(&keys).await?.saturating_mul(*count);
            }
        }
        Ok(total)
    }

    /// The key count and the number of each slot that is not empty.
    async fn key_counts(&mut self, slots: &[u16]) -> Result<Vec<(u64, u16)>, StepError> {
        let mut non_empty = Vec::new();
        for slots in slots.chunks(PIPELINE_MAX) {
            let mut pipeline = redis::pipe();
            for slot in slots {
                pipeline.cmd("CLUSTER").arg("COUNTKEYSINSLOT").arg(slot);
            }
            let counts: Vec<u64> = self.query_pipeline(&pipeline, "CLUSTER COUNTKEYSINSLOT").await?;
            non_empty.extend(
                counts
                    .into_iter()
                    .zip(slots.iter().copied())
                    .filter(|(count, _)| *count > 0),
            );
        }
        Ok(non_empty)
    }

    async fn mean_size(&mut self, keys: &[Vec<u8>]) -> Result<u64, StepError> {
        let (mut bytes, mut measured) = (0_u64, 0_u64);
        for keys in keys.chunks(PIPELINE_MAX) {
            let mut pipeline = redis::pipe();
            for key in keys {
                // The slot may be importing.
                pipeline.cmd("ASKING").cmd("MEMORY").arg("USAGE").arg(key);
            }
            let replies: Vec<RedisResult<Value>> =
                self.query_pipeline(pipeline.ignore_errors(), "MEMORY USAGE").await?;
            for reply in replies {
                if let Ok(Value::Int(size)) = reply {
                    (bytes, measured) = (bytes + size.unsigned_abs(), measured + 1);
                }
            }
        }
        Ok(bytes.div_ceil(measured.max(1)))
    }
}
