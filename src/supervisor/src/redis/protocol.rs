//! The messages between the Redis controller, which decides, and its driver, which does the I/O.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::cluster::JobId;
use quorate_model::redis::{
    ConflictWinner, Eligibility, NodeId, Observations, PublishedMap, RedisFinding, Shard, Step, Task,
};
use quorate_planner::redis::RouterReach;

use super::operation::{OperationError, Preview};

/// How the driver polls.
#[derive(Debug, Clone, Default)]
pub struct Poll {
    /// Counts the repairs that have ended. A poll that began before the last one is not acted on.
    pub generation: u64,
    /// Whether a repair is pending.
    pub urgent: bool,
    /// Whether every node of a large cluster is asked for its node list.
    pub all_views: bool,
    /// The shards that get test writes; none unless this supervisor leads.
    pub probed_shards: Option<Vec<Shard>>,
    /// The committed addresses, in case no configured one leads to the cluster.
    pub committed_map: Option<PublishedMap>,
}

impl Poll {
    /// The time from the end of one poll to the next.
    #[must_use]
    pub const fn interval(&self) -> Duration {
        Duration::from_millis(if self.urgent { 160 } else { 300 })
    }
}

/// A report from the driver to the controller.
#[derive(Debug, Clone)]
pub enum DriverReport {
    /// The replies of all nodes.
    Polled {
        /// The observation of each address.
        observations: Observations,
        /// [`Poll::generation`] when the poll began.
        generation: u64,
    },
    /// The connectivity of the cluster's routers, which applies to the next poll. Empty while none has a fault.
    Routers(Vec<RouterReach>),
    /// The running job has migrated more slots.
    Migrated {
        /// The slots of this round that are done.
        done: u64,
        /// The slots of this round that remain.
        left: u64,
    },
}

/// Work for the driver.
#[derive(Debug, Clone)]
pub enum Action {
    /// Executes the [next steps](RedisFinding::next_steps) of each finding, in order.
    Repair {
        /// The findings.
        findings: Vec<RedisFinding>,
        /// The poll that they are based on.
        observations: Arc<Observations>,
    },
    /// Bars replicas from Redis's own elections. It needs no leadership.
    Bar {
        /// The replicas.
        nodes: Vec<NodeId>,
        /// The poll in which they answered.
        observations: Arc<Observations>,
    },
    /// Searches a new master for keys of other masters' slots, and marks those slots for the next poll.
    ScanForStrandedKeys {
        /// The master's shard.
        shard: Shard,
        /// The poll in which it answered.
        observations: Arc<Observations>,
    },
    /// Runs an operator's job.
    Job {
        /// The job.
        id: JobId,
        /// Its goal.
        task: Task,
        /// The addresses that answer.
        seeds: Vec<String>,
        /// The committed lists of lagging replicas and of nodes in maintenance mode, which must not be promoted.
        eligibility: Eligibility,
        /// Whether an earlier attempt may have been interrupted.
        resumed: bool,
    },
    /// Lets a job stop once its open slots are closed, however long that takes.
    StopJob(JobId),
    /// Adds takeovers to the metrics: the lost bytes of each.
    CountTakeovers(Vec<u64>),
}

/// The result of an [`Action`].
#[derive(Debug, Clone)]
pub enum Outcome {
    /// One result for each finding that was attempted.
    Repaired(Vec<Repaired>),
    /// An attempt at a job has ended.
    Job {
        /// Its result.
        result: Result<(), OperationError>,
        /// Its warnings and last steps.
        output: Vec<String>,
    },
    /// Whether any other action succeeded.
    Done(bool),
}

/// The result of one finding's repair.
#[derive(Debug, Clone, Default)]
pub struct Repaired {
    /// The steps that succeeded.
    pub done: Vec<Step>,
    /// The first one that did not.
    pub failed: Option<(Step, Failure)>,
    /// A description of keys that had two values.
    pub conflicts: Option<String>,
}

/// Why a step was not completed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// No server was contacted, so it can be retried at once.
    #[error("no quorum has confirmed that this supervisor still leads")]
    NoQuorum,
    /// The action was cancelled.
    #[error("interrupted by a failover, a pause or a leader change")]
    Interrupted,
    /// A server failed or refused.
    #[error("{0}")]
    Server(String),
}

/// An operation that was planned against the live cluster.
#[derive(Debug, Clone)]
pub struct Request {
    /// The plan. A failure is passed on too, because a repeated request is answered with its first result.
    pub preview: Result<Preview, OperationError>,
    /// A dry run is allowed while a job is running.
    pub dry_run: bool,
}

/// Whether a step moves keys, which can take minutes.
pub(super) const fn moves_keys(step: &Step) -> bool {
    matches!(step, Step::FinishMigration { .. } | Step::ReturnKeys { .. })
}

/// The repair of a torn slot must not be interrupted: afterwards nothing shows which side has the newer keys.
pub(super) fn is_uninterruptible(finding: &RedisFinding) -> bool {
    finding.next_steps().iter().any(|step| {
        matches!(
            step,
            Step::FinishMigration {
                winner: ConflictWinner::Target,
                ..
            }
        )
    })
}
