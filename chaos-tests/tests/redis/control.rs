//! A planned handover and a Raft leader change, with a ledger of acknowledged writes.

use anyhow::{Result, ensure};
use quorate_chaos::lab::Server;

use crate::Case;
use crate::load::{Load, Writes};
use crate::world::World;

pub(crate) const CASES: &[Case] = &[
    ("a_planned_handover_loses_nothing", handover),
    ("a_new_raft_leader_replaces_a_frozen_master", leader_change),
];

fn replaced(world: &World, master: &Server) -> Result<()> {
    world.until("another master", || {
        Ok(world.master("a").is_ok_and(|now| now.id != master.id))
    })
}

/// Scenario: A Redis master is restarted under load. It hands over first, and every increment is acknowledged and counted once.
fn handover(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Increment, 4)?;
    load.goes_on(world)?;
    let master = world.master("a")?;
    world.must(&["lab", "restart", &master.id])?;
    replaced(world, &master)?;
    world.whole()?;
    load.goes_on(world)?;
    let uncertain = load.check(world)?;
    ensure!(uncertain == 0, "{uncertain} writes have an unknown outcome");
    Ok(())
}

/// Scenario: The leading supervisor crashes under load, and then the machine of a Redis master freezes. No acknowledged write is lost.
fn leader_change(world: &World) -> Result<()> {
    let load = Load::start(world, Writes::Increment, 4)?;
    load.goes_on(world)?;
    world.replace_leader()?;
    let master = world.master("a")?;
    let frozen = World::hang(std::slice::from_ref(&master));
    replaced(world, &master)?;
    load.goes_on(world)?;
    drop(frozen);
    world.whole()?;
    load.check(world).map(drop)
}
