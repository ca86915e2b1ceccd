//! The router's overhead compared with the alternatives, on real servers. `proxy` is the agent's proxy port.
//!
//! ```text
//!   client ─────────────────────────────► proxy ─► mariadbd     direct
//!   client ─► HAProxy, TCP, one thread ─► proxy ─► mariadbd     haproxy
//!   client ─► HAProxy ═ TLS ═► HAProxy ─► proxy ─► mariadbd     haproxy-tls
//!   client ─► router, `tunnel` ══ TLS ══► proxy ─► mariadbd     tunnel
//!   client ─► router, `rw` ══════ TLS ══► proxy ─► mariadbd ×3  split
//! ```
//! In each round all paths do the same work in turn, in rotating order. Background load therefore affects them alike, and
//! only ratios and differences within a round are compared.

mod bulk;
mod client;
mod consistency;
mod cost;
mod failover;
mod haproxy;
mod idle;
mod latency;
mod load;
mod path;
mod read_write;
mod scale_out;
mod stage;
mod storm;
mod sysbench;

pub use bulk::bulk_rate;
pub use consistency::consistency_cost;
pub use cost::{Plan, cpu_per_query};
pub use failover::failovers;
pub use idle::idle_sessions;
pub use latency::added_latency;
pub use load::{Load, Mode};
pub use path::PathName;
pub use read_write::read_write_cost;
pub use scale_out::scale_out;
pub use stage::Stage;
pub use storm::storms;
