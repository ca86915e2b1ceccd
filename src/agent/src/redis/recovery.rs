//! Saves writes that only a crashed master's AOF has (docs/decisions/redis-failover.md).
//!
//! Rule: replicas that lack such writes are barred while the master restarts from its AOF. If the restart fails or
//! stalls, the replica that was eligible at the crash takes over. Unless quarantine is disabled, the AOF of a replaced
//! master is preserved whenever its successor is not known to have all of it.
//!
//! A master that exits and is not replaced is marked as ahead of its replicas, and keeps its role at the next start.
//! *Unobserved* writes are those beyond the last offset that the agent read from the server.

use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::files::disk_space;
use quorate_model::redis::{NodeId, Observation, Observations, Step, TakeoverCause};
use quorate_planner::redis::{AofExtent, StartDecision, decide_start, examine, has_stalled_replica, replicas_of};
use quorate_redis::{Checkpoint, Checkpoints, Client, DataDir, Divergence, Saved};
use tokio::time::{sleep, timeout};

use super::agent::{Agent, LOG_EVERY, POLL_EVERY};
use super::decision::{DataDirState, Restart};
use super::integrity::blocking_io;
use crate::host::error::ServeError;
use crate::host::process::bytes_read;

/// The most polls of replicas that are still reading a dead master's stream. `DRAIN_PAUSE` separates them.
const DRAIN_POLLS: usize = 50;
const DRAIN_PAUSE: Duration = Duration::from_millis(10);
/// How long the decision waits for a replica that is stalled, or still reading and behind.
const DRAIN_MAX: Duration = Duration::from_secs(3);
/// The interval between polls of a server that is not a master, and of replicas that are resynchronizing.
const SLOW_POLL: Duration = Duration::from_millis(500);
/// How long the agent waits to readmit barred replicas. Supervisors and `fix` readmit later ones.
const READMIT_MAX: Duration = Duration::from_secs(600);

/// Recovery for one server.
#[derive(Clone, Copy)]
pub(super) struct Recovery<'a> {
    agent: &'a Agent,
    client: &'a Client,
    data_dir: &'a DataDir,
}

pub(super) fn has_all_data(data_dir: &DataDir) -> bool {
    (data_dir.has_data() || data_dir.saved() == Saved::NoKeys) && !data_dir.is_aof_truncated()
}

impl<'a> Recovery<'a> {
    pub(super) const fn new(agent: &'a Agent) -> Self {
        Self {
            agent,
            client: &agent.client,
            data_dir: &agent.data_dir,
        }
    }

    /// Keeps the checkpoint current while the server is a master.
    pub(super) async fn record(self) -> ! {
        let (mut checkpoints, mut saved) = (Checkpoints::default(), None);
        loop {
            sleep(POLL_EVERY).await;
            let Ok(mut server) = self.client.peer(&self.data_dir.address).await else {
                continue;
            };
            while let Ok(position) = server.write_position().await {
                let pause = if position.is_some() { POLL_EVERY } else { SLOW_POLL };
                if let Some(position) = position
                    && let Some(end) = blocking_io(self.data_dir, |data_dir| {
                        // An AOF is *superseded* if it predates the last full synchronization.
                        data_dir.aof_end().filter(|_| !data_dir.is_aof_superseded())
                    })
                    .await
                    && let Some(checkpoint) = checkpoints.observe(position, end)
                    && saved.as_ref() != Some(&checkpoint)
                {
                    // If this fails, the previous checkpoint remains valid.
                    saved = blocking_io(self.data_dir, |data_dir| {
                        data_dir.save_checkpoint(&checkpoint).ok().map(|()| checkpoint)
                    })
                    .await;
                }
                sleep(pause).await;
            }
        }
    }

    fn extent(self, covered: fn(&DataDir, &Checkpoint) -> Option<u64>) -> Option<AofExtent> {
        let checkpoint = self.data_dir.checkpoint()?;
        Some(AofExtent {
            covered_offset: covered(self.data_dir, &checkpoint)?,
            has_unobserved: self.data_dir.has_unobserved_writes(&checkpoint),
            observed_offset: checkpoint.observed_offset,
            replication_id: checkpoint.replication_id,
        })
    }

    /// Reads the data directory.
    pub(super) fn files(self) -> DataDirState {
        if !has_all_data(self.data_dir) {
            return DataDirState::default();
        }
        let intact = self.extent(DataDir::covered_offset);
        DataDirState {
            has_all_data: true,
            keeps_role: self.data_dir.is_ahead(),
            is_complete: self.data_dir.saved() != Saved::Unknown,
            may_restart: intact.is_some()
                && !self.agent.options.restart_timeout.is_zero()
                && self.data_dir.fallback().is_none(),
            aof: intact.or_else(|| self.extent(DataDir::truncated_offset)),
        }
    }

    /// Polls the other nodes until the replicas have read all that the dead master sent. Replicas with a gap are barred at once, so that
    /// neither supervisors nor Redis promote them. The result does not show these bars.
    pub(super) async fn await_replica_drain(self, own: &NodeId, others: &[String]) -> Observations {
        let (begun, files) = (Clock.now(), self.files());
        let extent = self.agent.decide(|rules| rules.restartable(&files));
        let (mut polls, mut barred) = (0, BTreeSet::new());
        loop {
            let mut observations = self.client.poll(others).await;
            for observation in observations.values_mut() {
                if let Observation::Reachable(view) = observation
                    && barred.contains(&view.id)
                {
                    (view.replication.barred, view.replication.awaited_bytes) = (false, 0);
                }
            }
            let ahead = extent.filter(|it| it.recoverable(own, &observations).is_some());
            if let Some(extent) = ahead {
                for replica in replicas_of(own, &observations).filter(|it| !it.replication.barred) {
                    if barred.insert(replica.id.clone()) {
                        self.bar(&replica.id, Some(extent.covered_offset), &observations).await;
                    }
                }
            }
            let is_reading = replicas_of(own, &observations).any(|it| it.replication.link_up);
            let is_undecided = match ahead {
                Some(_) => is_reading || has_stalled_replica(own, &observations),
                None => {
                    extent.is_some()
                        && has_stalled_replica(own, &observations)
                        && matches!(decide_start(own, false, &observations), StartDecision::Wait { .. })
                }
            };
            if (is_reading && polls < DRAIN_POLLS) || (is_undecided && Clock.now().since(begun) < DRAIN_MAX) {
                polls += 1;
                sleep(DRAIN_PAUSE).await;
                continue;
            }
            for replica in barred.iter().filter(|_| ahead.is_none()) {
                self.bar(replica, None, &observations).await;
            }
            return observations;
        }
    }

    fn is_in_maintenance(self, replica: &NodeId) -> bool {
        self.agent.node.order().is_in_maintenance(replica, Clock.unix())
    }

    async fn bar(self, replica: &NodeId, until: Option<u64>, observations: &Observations) {
        if until.is_none() && self.is_in_maintenance(replica) {
            return;
        }
        if let Err(error) = self.client.bar_until(replica, until, observations).await {
            tracing::warn!("cannot change whether {replica} may be promoted: {}", chain(&error));
        }
    }

    /// Records the restart of the master `from`, and returns whether that worked. `observations` are those of [`Recovery::await_replica_drain`].
    pub(super) async fn begin(self, from: &NodeId, restart: &Restart, observations: &Observations) -> bool {
        let Restart { fallback: node, gap } = restart;
        if let Err(error) = self.data_dir.save_fallback(node) {
            tracing::warn!("{from} is not restarted, because its directory is not writable: {error}");
            self.bar(node, None, observations).await;
            return false;
        }
        tracing::warn!(
            "{from} restarts from its AOF: replica {node} lacks at least {gap} bytes of it, and is promoted only if the restart fails or \
             stalls for {} s",
            self.agent.options.restart_timeout.as_secs()
        );
        true
    }

    /// Returns if a restart stalls. Otherwise readmits the server's replicas once they are in sync, and never returns.
    pub(super) async fn deadline(self, is_restart: bool, pid: Option<u32>) {
        let loaded = async {
            let client = self.client.polling();
            while !matches!(
                client.poll_address(&self.data_dir.address).await,
                Observation::Reachable(_)
            ) {
                sleep(POLL_EVERY).await;
            }
        };
        let seconds = self.agent.options.restart_timeout.as_secs();
        let overdue = async {
            self.until_stalled(pid).await;
            // Killing the server is of no use while the replica may not be promoted.
            let fallback = self.data_dir.fallback();
            while self
                .agent
                .decide(|rules| rules.promotion_blocker(fallback.as_ref()?))
                .is_some()
            {
                sleep(SLOW_POLL).await;
            }
        };
        tokio::select! {
            () = loaded => {}
            () = overdue, if is_restart => {
                return tracing::warn!("the server has read nothing more of its AOF within {seconds} s (--restart-timeout) and is killed");
            }
        }
        self.data_dir.clear_fallback();
        // After a timeout the supervisors readmit the remaining replicas.
        let _left_to_the_supervisors = timeout(READMIT_MAX, self.readmit()).await;
        pending::<()>().await;
    }

    /// Returns once loading has made no progress for the restart timeout. A loading server replies only occasionally,
    /// and not every kernel counts a process's reads, so either source counts as progress.
    async fn until_stalled(self, pid: Option<u32>) {
        let (mut progress, mut advanced_at, mut logged_at) = ((None, None), Clock.now(), Clock.now());
        while Clock.now().since(advanced_at) < self.agent.options.restart_timeout {
            sleep(SLOW_POLL).await;
            let status = async { self.client.peer(&self.data_dir.address).await?.sync_status().await };
            let loaded = status.await.ok().map(|it| it.read_bytes);
            let current = (progress.0.max(loaded), progress.1.max(pid.and_then(bytes_read)));
            if current != progress {
                (progress, advanced_at) = (current, Clock.now());
            }
            if Clock.now().since(logged_at) >= LOG_EVERY {
                tracing::info!(read_bytes = progress.0.or(progress.1), "the server is loading its AOF");
                logged_at = Clock.now();
            }
        }
    }

    async fn readmit(self) {
        let Some((own, _)) = self.data_dir.membership().filter(|(own, _)| !own.slots.is_empty()) else {
            return;
        };
        let client = self.client.polling();
        loop {
            let observations = client.poll(std::slice::from_ref(&self.data_dir.address)).await;
            let barred: Vec<&NodeId> = replicas_of(&own.id, &observations)
                .filter(|it| it.replication.barred && !self.is_in_maintenance(&it.id))
                .map(|it| &it.id)
                .collect();
            if barred.is_empty()
                && !observations
                    .values()
                    .any(|it| matches!(it, Observation::Unresponsive | Observation::Busy { .. }))
            {
                return;
            }
            for step in examine(&observations).steps() {
                if let Step::SetBarred { node, barred: false } = step
                    && barred.contains(&node)
                {
                    self.bar(node, None, &observations).await;
                }
            }
            sleep(SLOW_POLL).await;
        }
    }

    /// After a failed restart, promotes the replica that was eligible at the crash. Returns whether that was attempted.
    pub(super) async fn fall_back(self, own: &NodeId, others: &[String]) -> bool {
        let (Some(node), Some(checkpoint)) = (self.data_dir.fallback(), self.data_dir.checkpoint()) else {
            return false;
        };
        let observations = self.client.poll_with_retries(others).await;
        let Some(step) = self
            .agent
            .decide(|rules| rules.fall_back(own, &node, &checkpoint.replication_id, &observations))
        else {
            return false;
        };
        let outcome = self
            .agent
            .promote(&step, TakeoverCause::RestartFailed, &observations)
            .await;
        for replica in replicas_of(own, &observations) {
            self.bar(&replica.id, None, &observations).await;
        }
        tracing::warn!("{own} failed to restart from its AOF: {outcome}");
        true
    }

    /// Before a replaced master starts: preserves its AOF unless `successor` is known to have all of it.
    pub(super) fn quarantine(self, successor: Option<&NodeId>, observations: &Observations) -> Result<(), ServeError> {
        let (data_dir, limit) = (self.data_dir, self.agent.options.quarantine_bytes);
        if limit == 0 || data_dir.aof_end().is_none() || !data_dir.has_data() {
            return Ok(());
        }
        let extent = self.extent(DataDir::covered_offset);
        let (divergence, why) = match extent.as_ref().and_then(|it| it.is_ahead_of(successor?, observations)) {
            Some(false) => return Ok(()),
            Some(true) => (Divergence::Known, "the AOF has writes that the new master lacks"),
            None => (
                Divergence::Possible,
                "the AOF may have writes that the new master lacks",
            ),
        };
        let extent = extent.or_else(|| self.extent(DataDir::truncated_offset));
        let replicated = extent
            .and_then(|it| data_dir.replicated_bytes(&data_dir.checkpoint()?, it.offset_of(successor?, observations)?));
        let directory = data_dir
            .preserve_aof(divergence, replicated, Clock.unix())
            .map_err(|source| ServeError::Quarantine { why, source })?;
        tracing::warn!("{why}; it is quarantined in {}", directory.display());
        // The resynchronization needs room for a snapshot and a new AOF.
        let room = disk_space(data_dir.dir()).map_or(u64::MAX, |space| space.free / 2);
        if let Err(error) = data_dir.trim_quarantine(limit.min(room), room) {
            tracing::warn!("cannot remove replicated writes from the quarantined AOFs: {error}");
        }
        Ok(())
    }
}
