//! Keys that have different values on the source and the target of a migration. Only the application can merge them, so
//! the losing value is kept under another name (docs/decisions/redis-slot-migration.md).

use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{MutexGuard, PoisonError};

use quorate_model::redis::{ConflictWinner, key_slot};
use redis::{FromRedisValue, cmd};

use crate::conflict_counts::PREFIX;
use crate::node_connection::NodeConnection;
use crate::{Client, Conflicts, StepError};

/// The TTL of a losing value, unless it would have expired sooner: one week.
const KEPT_MS: i64 = 7 * 24 * 3600 * 1000;
/// The largest value that is kept, in bytes of server memory, because it passes through this process.
const VALUE_MAX: usize = 32 << 20;
/// The number of hash tags that are tried. The first 200,000 cover every slot.
const TAGS_MAX: u32 = 200_000;

impl Client {
    /// The conflicts that this client's steps, including failed ones, have found since the last call.
    #[must_use]
    pub fn take_conflicts(&self) -> Option<Conflicts> {
        Some(std::mem::take(&mut *self.conflicts())).filter(|conflicts| *conflicts != Conflicts::default())
    }

    /// Copies the losing value of `key` to the target under another name, if the two values differ. `masters` holds the
    /// source and the target.
    pub(crate) async fn save_losing_value(
        &self,
        masters: [&mut NodeConnection; 2],
        key: &[u8],
        winner: ConflictWinner,
    ) -> Result<(), StepError> {
        match copy(masters, key, winner).await {
            Ok(Copied::TooLarge) => self.conflicts().dropped += 1,
            Ok(Copied::Kept) => self.conflicts().kept += 1,
            Ok(Copied::Equal) => {}
            // A retry would be refused too, and the whole slot is unavailable until the repair ends.
            Err(StepError::Refused { source, .. }) if matches!(source.code(), Some("NOPERM" | "OOM" | "ERR")) => {
                self.conflicts().dropped += 1;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn conflicts(&self) -> MutexGuard<'_, Conflicts> {
        self.conflicts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outcome for the losing value.
enum Copied {
    Kept,
    Equal,
    TooLarge,
}

async fn copy(
    [source, target]: [&mut NodeConnection; 2],
    key: &[u8],
    winner: ConflictWinner,
) -> Result<Copied, StepError> {
    let (winning, losing) = match winner {
        ConflictWinner::Source => (&mut *source, &mut *target),
        ConflictWinner::Target => (&mut *target, &mut *source),
    };
    if is_too_large(losing, key).await? {
        return Ok(Copied::TooLarge);
    }
    let ttl_ms: Option<i64> = read(losing, "PTTL", key).await?;
    let value: Option<Vec<u8>> = read(losing, "DUMP", key).await?;
    let other: Option<Vec<u8>> = if is_too_large(winning, key).await? {
        None
    } else {
        read(winning, "DUMP", key).await?
    };
    let Some(value) = value.filter(|value| Some(value) != other.as_ref()) else {
        return Ok(Copied::Equal);
    };
    let ttl_ms = ttl_ms.filter(|ms| *ms >= 0).map_or(KEPT_MS, |ms| ms.clamp(1, KEPT_MS));
    // `MIGRATE` sends this command too, so the account is allowed to run it.
    let mut restore = cmd("RESTORE-ASKING");
    restore.arg(name(key, &value)).arg(ttl_ms).arg(value).arg("REPLACE");
    target.execute(&restore, "RESTORE-ASKING").await.map(|_| Copied::Kept)
}

async fn is_too_large(connection: &mut NodeConnection, key: &[u8]) -> Result<bool, StepError> {
    connection.execute(&cmd("ASKING"), "ASKING").await?;
    let size = connection
        .query_each(cmd("MEMORY").arg("USAGE"), &[key.to_vec()], "MEMORY USAGE")
        .await?;
    Ok(size.iter().any(|size| *size > Some(VALUE_MAX)))
}

/// Reads a key on either side of a migration. The source returns `ASK` for a key that it no longer has.
async fn read<T: FromRedisValue>(
    connection: &mut NodeConnection,
    command: &str,
    key: &[u8],
) -> Result<Option<T>, StepError> {
    connection.execute(&cmd("ASKING"), "ASKING").await?;
    match connection.query(cmd(command).arg(key), command).await {
        Err(StepError::Refused { source, .. }) if source.code() == Some("ASK") => Ok(None),
        reply => reply,
    }
}

/// The name for a losing value, in the key's slot. A repeated repair produces the same name, and a different value a
/// different one.
fn name(key: &[u8], value: &[u8]) -> Vec<u8> {
    let slot = key_slot(key);
    let tag = (0..TAGS_MAX).find(|tag| key_slot(tag.to_string().as_bytes()) == slot);
    let mut hasher = DefaultHasher::new();
    hasher.write(value);
    let prefix = format!("{PREFIX}{{{}}}:{:016x}:", tag.unwrap_or_default(), hasher.finish());
    [prefix.as_bytes(), key].concat()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_name_is_in_the_slot_of_any_key() {
        let slots: BTreeSet<u16> = (0..TAGS_MAX).map(|tag| key_slot(tag.to_string().as_bytes())).collect();
        assert_eq!(slots.len(), 16_384);
        for key in ["", "plain", "{tag}key", "a{}b}"].map(str::as_bytes) {
            assert_eq!(key_slot(&name(key, b"1")), key_slot(key));
            assert_ne!(name(key, b"1"), name(key, b"2"));
        }
    }
}
