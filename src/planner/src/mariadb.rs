//! The MariaDB planner: decides the primary, the ack set and each node's role.
//!
//! ```text
//!            register ── every phase
//!  Forming   forming ─────────────► Begin(1)
//!  Revoking  revoke (orders) · safe ─► elect ─► Elect        switchover: freeze, or abort in place
//!  Elected   rejoin (orders) · open ─────────► Open          candidate ─► begin (lost, or another is ready)
//!  Open      rejoin (orders) · ackset · routers              suspect ─► begin ─► Begin(e+1)
//!            needs ─► rebuild · source ─► RebuildBegan, Task::Rebuild
//!            routes, verdict, forecast ── every phase
//! ```
//!
//! Each module has one concern, reads a `View` (the inputs) and writes to a `Draft`. `safe` proves that a candidate has
//! every acknowledged write, `needs` finds replicas that need a rebuild, and `verdict` derives each node's status.
//! `readiness` estimates how soon a candidate could open, and `versions` has the rules for rolling upgrades. The
//! invariants I1 to I20 are in docs/protocol.md.
//!
//! Decisions contain no sentences. They return the types in `explain`, which `text` renders for operators and the log.
//!
//! In the diagram, `register` commits each data directory's incarnation, `suspect` detects a failed primary, and
//! `rejoin` makes the other nodes replicate from the new one. `routers` maintains the set of routers that agents
//! accept, `source` chooses a rebuild's donor, and `forecast` predicts the outcome of losing the primary now.

mod accepted_loss;
mod ackset;
mod audit;
mod begin;
mod candidate;
mod diverged;
mod draft;
mod elect;
mod explain;
mod forecast;
mod forming;
mod handover;
mod loss;
mod maintenance;
mod needs;
mod open;
mod outlook;
mod packet_loss;
mod plan;
mod proof;
mod proof_kind;
mod rank;
mod reachability;
mod readiness;
mod rebuild;
mod recovered;
mod refused;
mod register;
mod rejoin;
mod remediation;
mod revoke;
mod rewound;
mod routers;
mod routes;
mod safe;
mod seed;
mod service;
mod source;
mod stale;
mod stream;
mod suspect;
mod switchover;
mod tail;
mod text;
mod verdict;
mod versions;
mod view;

pub use audit::{Defect, EpochStep, Invariant, Violation, audit};
pub use loss::{Loss, loss_precheck};
pub use maintenance::maintenance_precheck;
pub use outlook::{Outlook, outlook};
pub use plan::plan;
pub use rebuild::rebuild_precheck;
pub use refused::Refused;
pub use stale::{plan_if_log_behind, unknown_without_quorum};
pub use switchover::switchover_precheck;
