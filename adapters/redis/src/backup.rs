//! Backups of keys during their migration. `MIGRATE` deletes a key at the source before the target's replica has it
//! (docs/decisions/redis-slot-migration.md).

use std::fmt;

use quorate_model::redis::{Observations, key_slot};
use redis::cmd;

use crate::node_connection::{NodeConnection, views};
use crate::timeouts::STEP_TIMEOUT;
use crate::{Client, StepError};

/// The largest key that is backed up, in bytes of server memory. Backups are held in this process.
pub(crate) const VALUE_MAX: usize = 16 << 20;

/// A key of database 0, as it was just before it left the source.
pub struct Backup {
    key: Vec<u8>,
    /// The reply to `DUMP`; `None` if the key is too large or the account may not read it.
    dump: Option<Vec<u8>>,
    /// 0 if it does not expire.
    expires_unix_ms: i64,
}

impl fmt::Debug for Backup {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name())
    }
}

impl Backup {
    /// The key, quoted for `redis-cli`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("\"{}\"", self.key.escape_ascii())
    }

    /// A `redis-cli` command that restores the key unless it exists; `None` if the value was not backed up.
    #[must_use]
    pub fn restore_command(&self) -> Option<String> {
        let dump = self.dump.as_ref()?.escape_ascii();
        Some(format!(
            "RESTORE {} {} \"{dump}\" ABSTTL",
            self.name(),
            self.expires_unix_ms
        ))
    }

    /// The size of the dump in bytes.
    pub(crate) fn size(&self) -> usize {
        self.dump.as_ref().map_or(0, Vec::len)
    }
}

impl NodeConnection {
    pub(crate) async fn back_up(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Backup>, StepError> {
        let sizes: Vec<Option<usize>> = self
            .query_each(cmd("MEMORY").arg("USAGE"), keys, "MEMORY USAGE")
            .await?;
        let expiries: Vec<Option<i64>> = self.query_each(&cmd("PEXPIRETIME"), keys, "PEXPIRETIME").await?;
        let fits = |size: &Option<usize>| size.is_some_and(|size| size <= VALUE_MAX);
        let small = keys.iter().zip(&sizes).filter(|(_, size)| fits(size));
        let small: Vec<Vec<u8>> = small.map(|(key, _)| key.clone()).collect();
        let mut dumps = self.query_each(&cmd("DUMP"), &small, "DUMP").await?.into_iter();
        let backups = keys
            .iter()
            .zip(&sizes)
            .zip(expiries)
            .map(|((key, size), expires)| Backup {
                key: key.clone(),
                dump: if fits(size) { dumps.next().flatten() } else { None },
                expires_unix_ms: expires.unwrap_or(0).max(0),
            });
        Ok(backups.collect())
    }
}

impl Client {
    /// For each key, whether the owner of its slot has it; `None` if the owner does not reply or redirects to another
    /// master.
    pub async fn keys_exist(&self, backups: &[Backup], observations: &Observations) -> Vec<Option<bool>> {
        let mut found = vec![None; backups.len()];
        // The `myself` line of each polled node's `CLUSTER NODES`.
        for owner in views(observations).filter_map(|view| view.own_line()) {
            let all = backups.iter().zip(&mut found);
            let owned = all.filter(|(backup, _)| owner.slots.contains(key_slot(&backup.key)));
            let (keys, results): (Vec<_>, Vec<_>) = owned.map(|(backup, result)| (backup.key.clone(), result)).unzip();
            if !keys.is_empty()
                && let Ok(mut connection) = self.connection(&owner.id, observations, STEP_TIMEOUT).await
                && let Ok(replies) = connection.query_each(&cmd("EXISTS"), &keys, "EXISTS").await
            {
                results
                    .into_iter()
                    .zip(replies)
                    .for_each(|(result, exists)| *result = exists);
            }
        }
        found
    }
}
