//! Questions that cost too much for every look.

use std::time::Duration;

use quorate_model::redis::{SlotSet, key_slot};
use redis::{Value, cmd};

use crate::Client;
use crate::client::ANSWER_MAX;
use crate::line::names;
use crate::peer::{DISK, PARENT};

/// A write that takes longer is held up.
const WRITE_MAX: Duration = Duration::from_secs(1);
/// Names that are tried for a key in the right slot; every slot is among the first 200,000.
const KEYS_MAX: u32 = 200_000;

impl Client {
    /// Why the master of `slots` at `address` takes no write although it serves a read; none if it does, or if that cannot be told.
    ///
    /// The write is `SET … XX` of a key that does not exist. It passes every check of a write, and changes nothing.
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

    /// Whether the server at `address` has `cluster-require-full-coverage yes`; none if it does not tell.
    pub async fn requires_coverage(&self, address: &str) -> Option<bool> {
        let mut connection = self.open(address, ANSWER_MAX).await.ok()?;
        let mut question = cmd("CONFIG");
        question.arg(&["GET", "cluster-require-full-coverage"]);
        let (_, value): (String, String) = question.query_async(&mut connection).await.ok()?;
        Some(value == "yes")
    }

    /// What the connections of the server at `address` tell of its parent; none if it does not list them.
    pub async fn parent(&self, address: &str) -> Option<Parent> {
        let mut connection = self.open(address, ANSWER_MAX).await.ok()?;
        let names = names(&mut connection, PARENT).await.ok()?;
        let percent = |name: &String| name.strip_prefix(PARENT)?.strip_prefix(DISK)?.parse().ok();
        Some(Parent {
            is_there: !names.is_empty(),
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

/// A server's parent, as others see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parent {
    /// Whether the server is the child of `quorate redis serve`.
    pub is_there: bool,
    /// How full its disk is, if it is filling.
    pub disk_percent: Option<u64>,
}
