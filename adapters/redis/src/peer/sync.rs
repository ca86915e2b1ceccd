//! A server's progress in loading, a full synchronization or an AOF rewrite.

use redis::cmd;

use super::Peer;
use crate::NodeQueryError;
use crate::parse::{Info, loading_replicas};

/// Counters from `INFO`. Each is 0 while the server does no such work.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SyncStatus {
    /// Whether it answers commands with `LOADING`.
    pub is_loading: bool,
    /// Whether it is a replica whose link is up.
    pub is_linked: bool,
    /// Whether an AOF rewrite runs or is scheduled.
    pub is_rewriting: bool,
    /// Bytes of an AOF or snapshot that it has loaded, or else received.
    pub read_bytes: u64,
    /// Keys that its child process has written.
    pub saved_keys: u64,
    /// Full synchronizations that it has served since its start.
    pub full_syncs: u64,
    /// For each replica that has received its snapshot and not yet loaded it, the seconds since its last keepalive.
    pub loading_replicas: Vec<u64>,
    /// The memory that its keys take, in bytes.
    pub data_bytes: u64,
    /// The size of its AOF, if it has one.
    pub aof_bytes: Option<u64>,
}

impl Peer {
    /// Reads the counters.
    ///
    /// # Errors
    /// If it does not answer.
    pub async fn sync_status(&mut self) -> Result<SyncStatus, NodeQueryError> {
        let sections = ["replication", "persistence", "stats", "memory"];
        let reply: String = cmd("INFO").arg(&sections).query_async(&mut self.connection).await?;
        let info = Info::of(&reply);
        let number = |field: &str| info.number(field).unwrap_or(0);
        Ok(SyncStatus {
            is_loading: number("loading") == 1,
            is_linked: info.text("master_link_status") == Some("up"),
            is_rewriting: number("aof_rewrite_in_progress") + number("aof_rewrite_scheduled") > 0,
            read_bytes: info
                .number("loading_loaded_bytes")
                .unwrap_or_else(|| number("master_sync_read_bytes")),
            saved_keys: number("current_save_keys_processed"),
            full_syncs: number("sync_full"),
            loading_replicas: loading_replicas(&info),
            data_bytes: number("used_memory_dataset").min(number("used_memory")),
            aof_bytes: info.number("aof_current_size"),
        })
    }
}
