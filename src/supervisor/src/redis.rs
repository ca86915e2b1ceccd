//! Redis Clusters: every supervisor looks at all their nodes, and the leader mends what another one sees as well.
//!
//! ```text
//!   watcher ─ looks at every node ─► planner: what is wrong ─► opinion ─► the other supervisors
//!      ▲                                       │
//!      └── their opinions ── agreed, and this one leads ─► the steps, one by one
//! ```
//!
//! The truth about a Redis Cluster is in its nodes, and each step is right or refused there whoever sends it. Raft makes one supervisor
//! act, which proves before each step that it still leads. The log keeps the map and the incidents, so that both outlast a supervisor.

mod history;
mod outage;
mod probes;
mod recorder;
mod status;
mod watcher;

pub(crate) use watcher::Watcher;

/// Opinions on Redis Clusters, and their status.
pub(crate) type Board = crate::board::Board<quorate_model::redis::Step, quorate_api::rest::RedisStatus>;
