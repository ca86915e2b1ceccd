//! Rollout decisions, without IO or a clock.
//!
//! The registry stores one [`Pool`] per set of Triton pods. A syncer sends a [`Report`], the registry applies it in a
//! transaction, and the syncer receives its [`Orders`]. A new version can crash Triton, so at most one pod of a pool
//! has a [`Trial`] at any time, whatever the model.

mod canary;
#[cfg(test)]
mod canary_test;
mod changes;
mod pool;
mod progress;
mod protocol;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

pub use canary::CanaryChange;
pub use pool::{Deployment, Event, EventKind, FailedRollout, Pod, Pool, Rollout, RolloutError};
pub use progress::Waiting;
pub use protocol::{
    CanaryCalls, Cause, Failure, HighestVersions, Orders, Outcome, Policy, Report, Strategy, Trial, TrialResult,
    Versions, Watch,
};
