//! The context of an operation: a client, seed addresses, and the terminal or job that hosts it.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::chain;
use quorate_model::redis::{Eligibility, HealthReport, Observations, Policy, Step};
use quorate_planner::redis::{Offsets, examine_declared, reachable_views, respect_maintenance};
use quorate_redis::Client;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::OperationError;

/// The most rounds of changes. One repair can reveal the next, but needing more rounds means that something reverts
/// them.
pub(super) const ROUNDS_MAX: usize = 12;
/// The time for a change to spread over the cluster bus.
pub(super) const GOSSIP_DELAY: Duration = Duration::from_millis(1500);

/// The environment of an operation. By default its output is discarded and it needs no permission.
pub trait OperationHost: Sync + fmt::Debug {
    /// Reports a step.
    fn note(&self, _line: String) {}

    /// Reports something that the operator must still see when the operation has ended.
    fn warn(&self, line: String) {
        self.note(line);
    }

    /// Reports that `done` of the `total` slots of this round have been migrated, with this number of `keys`.
    fn progress(&self, _done: usize, _total: usize, _keys: usize) {}

    /// Whether the operation may make its next change.
    fn may_act(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }
}

impl OperationHost for () {}

/// The additional context of an operation that runs in a supervisor. There the controller performs all failovers,
/// because it knows the replicas' lag.
#[derive(Debug, Clone, Default)]
pub struct SupervisorContext {
    /// The committed lists of lagging replicas and of nodes in maintenance mode, which must not be promoted.
    pub eligibility: Eligibility,
    /// Whether an earlier attempt may have left the work half done.
    pub resumed: bool,
    /// Where keys are saved that a migration may have lost.
    pub key_backup_dir: Option<PathBuf>,
}

/// One operation's access to a cluster.
#[derive(Debug)]
pub struct Session<'a> {
    pub(super) client: &'a Client,
    /// Receives the operation's progress messages and output.
    pub(super) host: &'a dyn OperationHost,
    /// Grows with each round, because the first addresses may fail.
    pub(super) seeds: BTreeSet<String>,
    /// Stops the operation at the next point where no slot is open.
    pub stop: CancellationToken,
    /// None for a command that runs in the CLI, without the supervisors.
    pub supervision: Option<SupervisorContext>,
}

impl<'a> Session<'a> {
    /// A session with the cluster that `seeds` lead to.
    #[must_use]
    pub fn new(client: &'a Client, seeds: &[String], host: &'a dyn OperationHost) -> Self {
        Self {
            client,
            host,
            seeds: seeds.iter().cloned().collect(),
            stop: CancellationToken::new(),
            supervision: None,
        }
    }

    /// Polls and examines the cluster. Unresponsive nodes get a few seconds.
    ///
    /// # Errors
    /// If no node answers.
    pub async fn check(&self, policy: Policy) -> Result<(Observations, HealthReport), OperationError> {
        self.examine(Box::pin(self.client.poll_with_retries(&self.addresses())).await, policy)
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.seeds.iter().cloned().collect()
    }

    pub(super) async fn poll(&self) -> Observations {
        Box::pin(self.client.poll(&self.addresses())).await
    }

    pub(super) fn examine(
        &self,
        mut observations: Observations,
        policy: Policy,
    ) -> Result<(Observations, HealthReport), OperationError> {
        if reachable_views(&observations).next().is_none() {
            let errors: Vec<String> = observations
                .iter()
                .map(|(address, observation)| format!("{address}: {observation}"))
                .collect();
            let tls = if self.client.is_encrypted() {
                ""
            } else {
                ". The nodes may require TLS: pass --cacert, and if needed --cert, --key and --tls-name"
            };
            return Err(OperationError::failed(
                format!("no node of a Redis Cluster answers ({})", errors.join("; ")),
                format!("name a node that runs with `cluster-enabled yes`; with a password: --password-file{tls}"),
            ));
        }
        let eligibility = self
            .supervision
            .as_ref()
            .map(|it| it.eligibility.clone())
            .unwrap_or_default();
        Offsets::default().exclude(&mut observations, &eligibility);
        let mut report = examine_declared(&observations, usize::MAX, policy);
        respect_maintenance(&mut report, &observations, &eligibility.maintenance);
        Ok((observations, report))
    }

    pub(super) fn is_resumed(&self) -> bool {
        self.supervision.as_ref().is_some_and(|it| it.resumed)
    }

    /// Fails if the operation was cancelled, or its supervisor is no longer the confirmed leader.
    pub(super) async fn ensure_may_continue(&self) -> Result<(), OperationError> {
        if self.stop.is_cancelled() {
            return Err(OperationError::cancelled());
        }
        if self.host.may_act().await {
            return Ok(());
        }
        Err(OperationError::no_quorum())
    }

    pub(super) async fn pause(&self, duration: Duration) -> Result<(), OperationError> {
        self.stop
            .run_until_cancelled(sleep(duration))
            .await
            .ok_or_else(OperationError::cancelled)
    }

    /// Executes steps that belong together, until one fails.
    pub(super) async fn execute(&self, steps: &[Step], observations: &Observations) -> Result<(), OperationError> {
        self.ensure_may_continue().await?;
        for step in steps {
            Box::pin(self.client.execute(step, observations))
                .await
                .map_err(|error| {
                    OperationError::failed(
                        format!("step \"{step}\" failed: {}", chain(&error)),
                        "run `quorate redis fix`, then repeat the command",
                    )
                })?;
            self.host.note(step.to_string());
        }
        Ok(())
    }

    pub(super) fn report_conflicts(&self) {
        // A *conflict* is a key for which a repair found different values on two masters.
        if let Some(conflicts) = self.client.take_conflicts() {
            self.host.warn(format!("warning: {conflicts}"));
        }
    }
}
