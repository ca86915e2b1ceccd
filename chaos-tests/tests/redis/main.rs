//! The Redis router on real servers: a cluster of six behaves like one server, even while its masters die.
//!
//! ```text
//!   differ     random commands, to one server and through the router: the same replies
//!   clients    application patterns: transactions, channels, queues, scans, scripts, large values
//!   suite      commands that concern all masters or a busy one
//!   garbage    requests that are not valid RESP
//!   refusals   a master that lacks a replica, or cannot write its files, refuses writes
//!   users      ACL users with key prefixes
//!   live       settings and slots change while the router serves
//!   libraries  client libraries of five languages
//!   members    servers join and leave, and slots migrate, under load
//!   tls        the same with TLS, in a separate lab
//!   control    a planned handover and a Raft leader change under load
//!   failover   the same while masters are killed and frozen
//!   healing    several failures at once, restarts, and damaged files
//!   sessions   a refused SELECT, a lost subscription (no lab)
//!   keyless    scripts that declare no keys (no lab)
//!   cache      locks, invalidation and TTLs on the cache port (no lab)
//!   buffers    stalls and memory limits (no lab)
//!   durability replicated writes (no lab)
//!   pacing     random sizes and pacing, compared with one server (no lab)
//! ```
//! The other tests share one lab and run in sequence; those that kill servers come last. No test asserts a duration.

mod buffers;
mod cache;
#[path = "../shared/cases.rs"]
mod cases;
mod clients;
mod control;
mod differ;
mod durability;
mod failover;
mod garbage;
mod healing;
mod keyless;
mod libraries;
mod live;
mod load;
mod members;
mod pacing;
mod refusals;
mod sessions;
mod suite;
mod tls;
mod users;
mod world;

use std::process::ExitCode;

use anyhow::Result;

use cases::Cases;
use world::World;

/// One named test.
type Case = (&'static str, fn(&World) -> Result<()>);

fn main() -> ExitCode {
    let cases = Cases {
        quiet: &[
            differ::CASES,
            clients::CASES,
            suite::CASES,
            garbage::CASES,
            users::CASES,
            libraries::CASES,
        ],
        faults: &[
            refusals::CASES,
            live::CASES,
            members::CASES,
            control::CASES,
            failover::CASES,
            healing::CASES,
            tls::CASES,
        ],
        alone: &[
            sessions::CASES,
            keyless::CASES,
            cache::CASES,
            buffers::CASES,
            pacing::CASES,
            durability::CASES,
        ],
    };
    cases::run(&cases, World::up)
}
