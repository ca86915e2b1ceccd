//! The decision logic, as pure functions: [`plan`] and [`audit`].
//!
//! `plan` takes the replicated state and the observations, and returns the changes to commit, each node's order and the
//! route table. It gives a reason for each action, and a condition and deadline for each deferred one. The same
//! function serves live decisions, dry runs and explanations (I20 in docs/protocol.md). `audit` checks the plan against
//! the invariants without sharing its code; a plan that violates one is never executed.
//!
//! The crate has no I/O, clock, randomness or state of its own, so a new leader calls `plan` and continues.
//!
//! Start with [`mariadb`]. [`redis`] and [`seaweedfs`] diagnose a cluster and propose repairs.

pub mod backup;
pub mod links;
pub mod mariadb;
pub mod redis;
pub mod seaweedfs;

pub use mariadb::{
    Loss, Refused, Violation, audit, loss_precheck, maintenance_precheck, plan, rebuild_precheck, switchover_precheck,
};
