//! Checks that are too expensive for every poll.

use std::time::Duration;

use quorate_model::redis::{SlotSet, key_slot};
use redis::{Value, cmd};

use crate::Client;
use crate::node_connection::client_names;
use crate::peer::{AGENT_CONNECTION, DISK_USAGE_SEPARATOR};
use crate::timeouts::REPLY_TIMEOUT;

/// A test write that takes longer counts as blocked.
const WRITE_MAX: Duration = Duration::from_secs(1);
/// The number of names tried to find a key in the right slot. The first 200,000 cover every slot.
const KEYS_MAX: u32 = 200_000;

impl Client {
    /// The reason that the master of `slots` at `address` serves reads but refuses writes; `None` if it accepts writes
    /// or the result is inconclusive.
    ///
    /// The test write is `SET … XX` on a key that does not exist, which passes through every write check and changes
    /// nothing.
    pub async fn refused_write(&self, address: &str, slots: &SlotSet) -> Option<WriteRefusal> {
        let mut keys = (0..KEYS_MAX).map(|nth| format!("quorate:probe:{nth}"));
        let key = keys.find(|key| slots.contains(key_slot(key.as_bytes())))?;
        let mut connection = self.open(address, WRITE_MAX).await.ok()?;
        let exists: bool = cmd("EXISTS").arg(&key).query_async(&mut connection).await.ok()?;
        if exists {
            return None;
        }
        let written = cmd("SET")
            .arg(&[&key, "1", "XX"])
            .query_async::<Value>(&mut connection)
            .await;
        let error = written.and_then(Value::extract_error).err()?;
        let why = match error.code() {
            Some("OOM" | "MISCONF" | "NOREPLICAS") => error.to_string(),
            None if error.is_timeout() => "a test write gets no answer: writes are paused".to_owned(),
            _ => return None,
        };
        Some(WriteRefusal {
            why,
            lacks_replicas: error.code() == Some("NOREPLICAS"),
        })
    }

    /// Whether the server at `address` has `cluster-require-full-coverage yes`; `None` if the query fails.
    pub async fn requires_coverage(&self, address: &str) -> Option<bool> {
        let mut connection = self.open(address, REPLY_TIMEOUT).await.ok()?;
        let mut query = cmd("CONFIG");
        query.arg(&["GET", "cluster-require-full-coverage"]);
        let (_, value): (String, String) = query.query_async(&mut connection).await.ok()?;
        Some(value == "yes")
    }

    /// The state of the server's agent, derived from the connection names at `address`; `None` if `CLIENT LIST` fails.
    pub async fn agent_presence(&self, address: &str) -> Option<AgentPresence> {
        let mut connection = self.open(address, REPLY_TIMEOUT).await.ok()?;
        let names = client_names(&mut connection, AGENT_CONNECTION).await.ok()?;
        let percent = |name: &String| {
            name.strip_prefix(AGENT_CONNECTION)?
                .strip_prefix(DISK_USAGE_SEPARATOR)?
                .parse()
                .ok()
        };
        Some(AgentPresence {
            is_connected: !names.is_empty(),
            disk_percent: names.iter().filter_map(percent).max(),
        })
    }
}

/// Why a master refused a test write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteRefusal {
    /// For display.
    pub why: String,
    /// Whether the cause is `min-replicas-to-write`.
    pub lacks_replicas: bool,
}

/// A server's agent, as seen in the server's client list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AgentPresence {
    /// Whether the server runs under `quorate redis serve`.
    pub is_connected: bool,
    /// The disk usage in percent, if the disk is filling.
    pub disk_percent: Option<u64>,
}
