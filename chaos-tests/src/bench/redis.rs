//! What the Redis router costs, beside other proxies, and for how long clients cannot write when masters are lost.
//!
//! ```text
//!   redis-benchmark ─────────────────► one redis-server        direct
//!   redis-benchmark ─► nutcracker ────► three redis-servers     nutcracker
//!   redis-benchmark ─► Envoy ─────────► a cluster of six        envoy
//!   redis-benchmark ─► router ────────► the same cluster        router
//! ```
//! Every path does the same work in the same round, one after the other, and the order turns each round.

#[cfg(feature = "bench")]
mod durability;
#[cfg(feature = "bench")]
mod load;
mod memory;
#[cfg(feature = "bench")]
mod outage;
#[cfg(feature = "bench")]
mod paced;
#[cfg(feature = "bench")]
mod peers;
#[cfg(feature = "bench")]
mod scale;
#[cfg(feature = "bench")]
mod stalls;
#[cfg(feature = "bench")]
mod unaided;

#[cfg(feature = "bench")]
pub use durability::durability;
#[cfg(feature = "bench")]
pub use load::{Load, loads};
pub use memory::{idle_kib, memory};
#[cfg(feature = "bench")]
pub use outage::{Fault, outages};
#[cfg(feature = "bench")]
pub use paced::paced;
#[cfg(feature = "bench")]
pub use peers::{Path, Stage};
#[cfg(feature = "bench")]
pub use scale::scale;
#[cfg(feature = "bench")]
pub use stalls::stalls;
#[cfg(feature = "bench")]
pub use unaided::unaided;
