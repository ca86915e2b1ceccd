//! Keys of which two masters of a move have different values. Only an application can merge them, so the value that does not count is
//! kept under another name (docs/decisions/redis-slot-migration.md).

use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{MutexGuard, PoisonError};

use quorate_model::redis::{Winner, key_slot};
use redis::{FromRedisValue, cmd};

use crate::line::Line;
use crate::{Client, StepError};

const PREFIX: &str = "quorate:conflict:";
/// For how long such a value is kept, unless it would have expired sooner: a week.
const KEPT_MS: i64 = 7 * 24 * 3600 * 1000;
/// Of a value, in bytes of its server's memory: it passes through this process.
const VALUE_MAX: usize = 32 << 20;
/// Hash tags that are tried; every slot is among the first 200,000.
const TAGS_MAX: u32 = 200_000;

/// What repairs have met. It names no keys: they may be secret, and this goes into logs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Conflicts {
    kept: usize,
    dropped: usize,
}

impl fmt::Display for Conflicts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kept, dropped } = self;
        write!(
            formatter,
            "keys that had conflicting values, and may lack writes now: {}",
            kept + dropped
        )?;
        if *kept > 0 {
            write!(
                formatter,
                "; the other values are kept for up to a week, see `redis-cli --scan --pattern '{PREFIX}*'`"
            )?;
        }
        if *dropped > 0 {
            write!(
                formatter,
                "; {dropped} could not be kept: that needs values of at most 32 MiB, free memory, and the right to DUMP and PTTL"
            )?;
        }
        Ok(())
    }
}

impl Client {
    /// What this client's steps have met since the last call, also those that failed.
    #[must_use]
    pub fn take_conflicts(&self) -> Option<Conflicts> {
        Some(std::mem::take(&mut *self.conflicts())).filter(|met| *met != Conflicts::default())
    }

    /// Copies the value of `key` that does not count to the receiver, under another name, if the two differ. `masters`: sender and receiver.
    pub(crate) async fn keep_conflict(
        &self,
        masters: [&mut Line; 2],
        key: &[u8],
        winner: Winner,
    ) -> Result<(), StepError> {
        match copy(masters, key, winner).await {
            Ok(Copied::TooLarge) => self.conflicts().dropped += 1,
            Ok(Copied::Kept) => self.conflicts().kept += 1,
            Ok(Copied::Equal) => {}
            // The server would refuse again, and the whole slot is out of use until the repair ends.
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

/// What became of the value that does not count.
enum Copied {
    Kept,
    Equal,
    TooLarge,
}

async fn copy([source, target]: [&mut Line; 2], key: &[u8], winner: Winner) -> Result<Copied, StepError> {
    let (winning, losing) = match winner {
        Winner::Sender => (&mut *source, &mut *target),
        Winner::Receiver => (&mut *target, &mut *source),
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
    // What `MIGRATE` sends, so the account may.
    let mut restore = cmd("RESTORE-ASKING");
    restore.arg(name(key, &value)).arg(ttl_ms).arg(value).arg("REPLACE");
    target.tell(&restore, "RESTORE-ASKING").await.map(|_| Copied::Kept)
}

async fn is_too_large(line: &mut Line, key: &[u8]) -> Result<bool, StepError> {
    line.tell(&cmd("ASKING"), "ASKING").await?;
    let size = line
        .ask_each(cmd("MEMORY").arg("USAGE"), &[key.to_vec()], "MEMORY USAGE")
        .await?;
    Ok(size.iter().any(|size| *size > Some(VALUE_MAX)))
}

/// At either master of a move. The sender says `ASK` of a key that it has no more.
async fn read<T: FromRedisValue>(line: &mut Line, command: &str, key: &[u8]) -> Result<Option<T>, StepError> {
    line.tell(&cmd("ASKING"), "ASKING").await?;
    match line.ask(cmd(command).arg(key), command).await {
        Err(StepError::Refused { source, .. }) if source.code() == Some("ASK") => Ok(None),
        answer => answer,
    }
}

/// In the key's slot. A repair that is repeated finds the same name, and another value of that key gets another one.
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
