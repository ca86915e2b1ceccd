//! The inputs and results of a Redis agent's decisions.

use quorate_model::agent::AutomationBlocker;
use quorate_model::redis::{NodeId, Step};
use quorate_planner::redis::AofExtent;

/// The state of a stopped or frozen master's data directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataDirState {
    /// It has keys, and its AOF is not known to have lost synced writes.
    pub has_all_data: bool,
    /// The last exit ended in [`AfterExit::KeepRole`].
    pub keeps_role: bool,
    /// That exit was [`Exit::Saved`], so no replica can have more.
    pub is_complete: bool,
    /// How much of the replication stream the AOF has, if that is known.
    pub aof: Option<AofExtent>,
    /// A restart from the AOF is enabled and has not been tried, and the AOF is intact.
    pub may_restart: bool,
}

/// How a server process exited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// It shut down with all of its data on disk.
    Saved,
    /// It shut down without an AOF or a new snapshot.
    Unsaved,
    /// It failed or was killed after the agent was asked to stop.
    FailedToStop,
    /// It failed or was killed at any other time.
    Crashed,
}

/// A restart of a master from an AOF that has writes which its replicas lack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restart {
    /// The replica to promote if the restart fails.
    pub fallback: NodeId,
    /// The bytes that the restart saves.
    pub gap: u64,
}

/// The action after the exit of a master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AfterExit {
    /// Nothing; the next start decides.
    Nothing,
    /// Promote a replica.
    TakeOver(Step),
    /// Restart at once.
    Restart(Restart),
    /// The order forbids the promotion.
    Forbidden(AutomationBlocker),
    /// Record that the server is to start as the master again.
    KeepRole {
        /// The reason, for the log.
        why: String,
    },
}

/// The action for a frozen master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WhileFrozen {
    /// Nothing: it may have the only copy of its data.
    Wait,
    /// Promote a replica, and decide again.
    TakeOver(Step),
    /// The order forbids any action.
    Forbidden(AutomationBlocker),
    /// Kill it.
    Kill {
        /// The reason, for the log.
        why: &'static str,
    },
}

/// Whether a former master may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// Yes; as a replica if it has been replaced.
    Now {
        /// The reason, for the log.
        why: &'static str,
    },
    /// Yes, with a deadline.
    Restart(Restart),
    /// Promote a replica, and decide again.
    AfterTakeover(Step),
    /// No: a replica may have more, and the order forbids its promotion.
    Forbidden(AutomationBlocker),
    /// No: it has lost data, and no replica can be promoted.
    Blocked {
        /// The reason, for the log.
        why: String,
    },
}
