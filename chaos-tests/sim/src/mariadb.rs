//! The MariaDB simulation: the real supervisor, agent and router machines in virtual time.
//!
//! One seed decides everything: clocks, delays, faults, choices. The machines are those of production; what surrounds
//! them here is simulated.
//!
//! ```text
//!   hosts, links, ledger ── what there is
//!   config ── the seed's choices               faults ── what goes wrong
//!   world ─── takes the next event
//!     tier/ ───── the agreed log, links and partitions; shells around the real supervisor and router machines
//!     nodes/ ──── the agent's shell, clients, and a database that models the server facts in docs/protocol.md
//!   oracle, truth ── the invariants, where they could be broken      liveness ── the way back after the last fault
//! ```
//!
//! Start with [`run`], then `world.rs`.

mod config;
mod event;
mod faults;
mod hosts;
mod ledger;
mod links;
mod liveness;
mod nodes;
mod oracle;
mod sabotage;
mod tier;
mod truth;
mod world;

pub use sabotage::Sabotage;

use crate::Outcome;

/// Runs a seed.
#[must_use]
pub fn run(seed: u64, sabotage: Option<Sabotage>, trace: bool) -> Outcome {
    let mut world = world::World::new(seed, sabotage, trace);
    faults::schedule(&mut world);
    world.run();
    Outcome {
        seed,
        breach: world.oracle.breach.clone(),
        hash: world.trace.hash(),
        events: world.trace.events,
        span: world.now,
        repairs: world.raft.agreed().epoch.0,
        promised: world.oracle.promised.len(),
        lines: world.trace.into_lines(),
    }
}
