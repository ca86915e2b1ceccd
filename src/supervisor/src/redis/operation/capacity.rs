//! Measures planned slot migrations and checks that their targets have the memory for them.

use std::collections::BTreeSet;
use std::fmt;

use indicatif::HumanBytes;
use quorate_model::redis::{NodeId, Observations, SlotMigration};
use quorate_planner::redis::migration_capacity;
use quorate_redis::{Client, Footprint, StepError};
use serde::Serialize;

use super::{ErrorKind, OperationError, Session};

/// A planned migration with its size.
#[derive(Serialize)]
pub(super) struct Measured<'a> {
    #[serde(flatten)]
    migration: &'a SlotMigration,
    keys: u64,
    bytes: u64,
}

pub(super) async fn measure<'a>(
    client: &Client,
    migration: &'a SlotMigration,
    observations: &Observations,
) -> Result<Measured<'a>, StepError> {
    let slots: Vec<u16> = migration.slots.iter().collect();
    let Footprint { keys, bytes } = Box::pin(client.footprint(&migration.from, &slots, observations)).await?;
    Ok(Measured { migration, keys, bytes })
}

impl fmt::Display for Measured<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} ({} keys, about {})",
            self.migration,
            self.keys,
            HumanBytes(self.bytes)
        )
    }
}

/// Returns the refusal if a target would run out of memory. One that evicts keys only gets a warning, because a cache
/// is normally full.
pub(super) async fn refusal(
    session: &Session<'_>,
    migrations: &[SlotMigration],
    observations: &Observations,
    warnings: &mut Vec<String>,
) -> Result<Option<OperationError>, StepError> {
    let client = session.client;
    let targets: BTreeSet<&NodeId> = migrations.iter().map(|migration| &migration.to).collect();
    for target in targets {
        let Some(memory) = client.memory(target, observations).await? else {
            continue;
        };
        let mut needed = 0;
        for migration in migrations.iter().filter(|migration| migration.to == *target) {
            needed += measure(client, migration, observations).await?.bytes;
        }
        let room = migration_capacity(memory.used, memory.limit);
        if needed <= room {
            continue;
        }
        let [needed, room, used, limit] = [needed, room, memory.used, memory.limit].map(HumanBytes);
        let what = format!(
            "Redis master {target} has room for {room}, but the slots need about {needed} ({used} used, maxmemory {limit})"
        );
        if !memory.evicts {
            let remedy = "raise `maxmemory` on it and its replicas, migrate fewer slots, or choose another master";
            return Ok(Some(OperationError::new(ErrorKind::Refused, what, remedy)));
        }
        warnings.push(format!("warning: {what}; it will evict keys"));
    }
    Ok(None)
}
