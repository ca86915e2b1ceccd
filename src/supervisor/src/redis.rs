//! Redis Clusters: every supervisor looks at all their nodes, and the leader mends what another one sees as well.
//!
//! ```text
//!   watcher ─ looks at every node ─► planner: what is wrong ─► opinion ─► the other supervisors
//!      ▲                                       │
//!      └── their opinions ── agreed, and this one leads ─► the steps, one by one
//! ```
//!
//! Nothing of it is in the Raft log: the truth about a Redis Cluster is in its nodes, and each step is right or refused there
//! whoever sends it. What Raft gives is that one supervisor acts, and proves before each step that it still leads.

mod history;
mod probes;
mod status;
mod watcher;

pub(crate) use watcher::Watcher;

/// Opinions on Redis Clusters, and their status.
pub(crate) type Board = crate::board::Board<quorate_model::redis::Step, quorate_api::rest::RedisStatus>;
