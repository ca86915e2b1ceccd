//! Measures planned slot migrations and checks that their targets have the memory for them.

use std::collections::BTreeSet;

use indicatif::HumanBytes;
use quorate_model::redis::{NodeId, Shift, Sights};
use quorate_planner::redis::migration_capacity;
use quorate_redis::{Client, Footprint, StepError};
use serde::Serialize;

use crate::output::{Console, Exit, Problem};

/// A planned migration with its size.
#[derive(Serialize)]
struct Measured<'a> {
    #[serde(flatten)]
    shift: &'a Shift,
    keys: u64,
    bytes: u64,
}

async fn measure<'a>(client: &Client, shift: &'a Shift, sights: &Sights) -> Result<Measured<'a>, StepError> {
    let slots: Vec<u16> = shift.slots.iter().collect();
    let Footprint { keys, bytes } = client.footprint(&shift.from, &slots, sights).await?;
    Ok(Measured { shift, keys, bytes })
}

/// Prints what a dry run would migrate.
pub(super) async fn show(console: Console, client: &Client, shifts: &[Shift], sights: &Sights) -> anyhow::Result<()> {
    let mut all = Vec::new();
    for shift in shifts {
        all.push(measure(client, shift, sights).await?);
    }
    if console.json {
        return console.document(&all);
    }
    if all.is_empty() {
        console.line("nothing would move");
    }
    for Measured { shift, keys, bytes } in all {
        console.line(format_args!("{shift} ({keys} keys, about {})", HumanBytes(bytes)));
    }
    Ok(())
}

/// Returns the refusal if a target would run out of memory. One that evicts keys only gets a warning, because a cache is normally full.
pub(super) async fn refusal(
    console: Console,
    client: &Client,
    shifts: &[Shift],
    sights: &Sights,
) -> Result<Option<Problem>, StepError> {
    for target in shifts.iter().map(|shift| &shift.to).collect::<BTreeSet<&NodeId>>() {
        let Some(memory) = client.memory(target, sights).await? else {
            continue;
        };
        let mut needed = 0;
        for shift in shifts.iter().filter(|shift| shift.to == *target) {
            needed += measure(client, shift, sights).await?.bytes;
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
            return Ok(Some(Problem::new(what, remedy).exiting(Exit::Refused)));
        }
        console.remark(format_args!("warning: {what}; it will evict keys"));
    }
    Ok(None)
}
