//! What the S3 router costs, beside other proxies, and for how long an upload waits when a volume server is lost.
//!
//! ```text
//!   client ────────────► a gateway           direct
//!   client ─► HAProxy ──► both gateways       haproxy
//!   client ─► nginx ────► both gateways       nginx
//!   client ─► router ───► both gateways       router
//! ```
//! Every path does the same work in the same round, one after the other, and the order turns each round.

mod clients;
mod durability;
mod elections;
mod listings;
mod load;
mod outage;
mod peers;
mod repair;
mod restarts;
mod triton;

pub use clients::{clients, memory};
pub use durability::durability;
pub use elections::elections;
pub use listings::listings;
pub use load::{large, small};
pub use outage::{Fault, outages};
pub use peers::{Path, Stage};
pub use repair::repairs;
pub use restarts::restarts;
pub use triton::triton;
