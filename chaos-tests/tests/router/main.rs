//! The MySQL router on real servers: what applications see through it is what they see without it.
//!
//! ```text
//!   scenarios/   s50 … s74, each a promise of its own
//!   differ       random statements, directly and through the router, packet by packet
//!   pacing       random sizes and pacing, on a plain server and through the router
//!   clients      the same suite by real clients of several languages
//! ```
//! One lab serves all tests, one after the other; those that kill come last. Nothing here asserts a time.

#[path = "../shared/cases.rs"]
mod cases;
mod clients;
mod differ;
mod pacing;
mod scenarios;
mod sidecar;
mod world;

use std::process::ExitCode;

use anyhow::Result;

use cases::Cases;
use world::World;

/// One named test.
type Case = (&'static str, fn(&World) -> Result<()>);

fn main() -> ExitCode {
    let cases = Cases {
        quiet: &[scenarios::QUIET, &[differ::CASES, pacing::CASES, clients::CASES]].concat(),
        faults: scenarios::KILLING,
        alone: &[],
    };
    cases::run(&cases, World::up)
}
