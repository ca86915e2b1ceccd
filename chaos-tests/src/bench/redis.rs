//! What the Redis router costs, beside other proxies, and for how long clients cannot write when masters are lost.
//!
//! ```text
//!   redis-benchmark ─────────────────► one redis-server        direct
//!   redis-benchmark ─► nutcracker ────► three redis-servers     nutcracker
//!   redis-benchmark ─► Envoy ─────────► a cluster of six        envoy
//!   redis-benchmark ─► router ────────► the same cluster        router
//! ```
//! Every path does the same work in the same round, one after the other, and the order turns each round.

mod load;
mod memory;
mod outage;
mod paced;
mod peers;
mod scale;
mod stalls;
mod unaided;

pub use load::{Load, loads};
pub use memory::{idle_kib, memory};
pub use outage::{Fault, outages};
pub use paced::paced;
pub use peers::{Path, Stage};
pub use scale::scale;
pub use stalls::stalls;
pub use unaided::unaided;
