//! The MariaDB simulation: the real supervisor, agent and router state machines in virtual time.
//!
//! One seed determines all clocks, delays, faults and choices. The state machines are the production code; their I/O,
//! Raft and the servers are simulated.
//!
//! ```text
//!   hosts, links, ledger   the state of hosts, connections, the Raft log and acknowledged writes
//!   config, faults         the seed's parameters, and fault injection
//!   event, world           the events, and the loop that dispatches them
//!     tier/                Raft, links, and the I/O of supervisors and routers
//!     nodes/               the agent's I/O, clients, and a model of the server facts in docs/protocol.md
//!   oracle                 invariant checks at each event that could violate one
//!   truth                  the ground truth for the checks in `invariants`
//!   liveness               the check that the cluster recovers after the last fault
//!   sabotage               planted bugs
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
        repairs: world.raft.committed_state().epoch.0,
        acknowledged_writes: world.oracle.acknowledged.len(),
        lines: world.trace.into_lines(),
    }
}
