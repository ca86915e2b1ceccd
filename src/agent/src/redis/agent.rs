//! The settings and state that all tasks of a Redis agent share.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::redis::{AgentReport, Observations, Step, TakeoverCause};
use quorate_planner::redis::Offsets;
use quorate_redis::{Client, DataDir};

use super::decision::Rules;
use super::takeovers::Takeovers;
use crate::host::node::Node;

/// The interval between polls of a server.
pub(super) const POLL_EVERY: Duration = Duration::from_millis(100);
/// The interval at which the reason for a wait is logged again.
pub(super) const LOG_EVERY: Duration = Duration::from_secs(10);

/// The options for running a server.
#[derive(Debug, Clone)]
pub struct Options {
    /// The server's command line.
    pub command: Vec<String>,
    /// `host:port` names that locate the other nodes after their addresses have changed.
    pub nodes: Vec<String>,
    /// Skips the checks that delay a start until it is safe.
    pub start_empty: bool,
    /// Keeps `min-replicas-to-write` at 1 while the server has a replica.
    pub fence_writes: bool,
    /// Persists ACL changes and copies them between nodes.
    pub sync_users: bool,
    /// How long a restart from the AOF may make no progress; zero allows no restart.
    pub restart_timeout: Duration,
    /// Disk space beyond which older quarantined AOFs keep only their unreplicated writes; zero quarantines none.
    pub quarantine_bytes: u64,
}

pub(super) struct Agent {
    pub(super) client: Client,
    pub(super) data_dir: DataDir,
    pub(super) options: Options,
    pub(super) node: Arc<Node<AgentReport>>,
    /// The recent replication offsets of the current server process.
    pub(super) offsets: RefCell<Offsets>,
    /// Whether the server reported no keys just before its planned stop.
    pub(super) stopped_without_keys: Cell<bool>,
    pub(super) takeovers: Takeovers,
}

impl Agent {
    /// Makes a decision under the order in force.
    pub(super) fn decide<T>(&self, decision: impl FnOnce(Rules<'_>) -> T) -> T {
        decision(Rules {
            order: &self.node.order(),
            offsets: &self.offsets.borrow(),
            now: Clock.unix(),
        })
    }

    /// Records the masters' offsets, and sets the lag of the replicas of unreachable masters.
    pub(super) fn record_offsets(&self, observations: &mut Observations) {
        self.offsets.borrow_mut().compare(observations, Clock.now());
    }

    /// Polls the server and all nodes that it knows. The result has the server under the address that the other nodes use,
    /// which is usually not [`DataDir::address`].
    pub(super) async fn poll_cluster(&self) -> Observations {
        self.client.poll(std::slice::from_ref(&self.data_dir.address)).await
    }

    /// Carries out a takeover or a handover (a planned failover) and records it for the supervisors. Returns the
    /// outcome for the log.
    pub(super) async fn promote(&self, step: &Step, cause: TakeoverCause, observations: &Observations) -> String {
        let outcome = match Box::pin(self.client.execute(step, observations)).await {
            Ok(()) => {
                self.takeovers.record(step, cause, observations);
                step.to_string()
            }
            Err(error) => format!("failed: {step}: {}", chain(&error)),
        };
        // Conflicts are keys that had different values on two masters.
        match self.client.take_conflicts() {
            Some(conflicts) => format!("{outcome}; warning: {conflicts}"),
            None => outcome,
        }
    }
}
