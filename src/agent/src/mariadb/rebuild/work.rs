//! Runs the rebuild that the state machine requests, retrying until it succeeds or is cancelled.
//!
//! Rule: the copy is prepared, given a new `server_id`, and marked complete with an identity file before it replaces
//! the data directory. The replacement itself is never cancelled. Invariant: the old directory is quarantined, and is
//! marked as deletable only if it is known to have no unique transactions.
//!
//! In this file `state` is the donor's binlog state, as a GTID set.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::Layout;
use quorate_mariadb::backup::{
    Adoption, BackupError, LostTransactions, Tools, adopt, find_lost, mark_complete, prepare, write_lost,
};
use quorate_mariadb::config::ServerConfig;
use quorate_mariadb::identity::{IDENTITY_FILE, Identity};
use quorate_mariadb::process::Launch;
use quorate_model::legacy::DataMark;
use quorate_model::mariadb::{GtidSet, RebuildProgress, RebuildStep};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::copy::{Counts, blocking, clear, copy};
use super::error::RebuildError;
use super::place::{install_copy, work_dir};
use super::quarantine::{LOST_SQL, Limits, QuarantineNote, enforce_retention};
use crate::mariadb::feed::DialContext;
use crate::mariadb::machine::{self, Event, RebuildJob};
use crate::mariadb::server::ServerContext;
use quorate_api::chain;

/// The initial and the maximum delay between attempts.
const RETRY_AFTER: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
/// How often progress is reported.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// How often the quarantine's retention limits are applied.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3600);
/// Timeout for starting a server on the prepared copy. It takes seconds, or longer with a large buffer pool or slow
/// disk.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// The task that rebuilds. Dropping its future ends every program that it has started.
pub(crate) struct RebuildWorker {
    pub(crate) context: Arc<ServerContext>,
    pub(crate) dial_context: DialContext,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) wanted: watch::Receiver<Option<RebuildJob>>,
    pub(crate) config: crate::mariadb::config::Rebuild,
}

/// The outcome of an attempt that did not fail.
enum Outcome {
    Installed(Identity),
    /// The job was cancelled or changed.
    Cancelled,
}

impl RebuildWorker {
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        tokio::select! {
            () = stop.cancelled() => {}
            () = self.work() => {}
        }
    }

    async fn work(&mut self) {
        let mut idle = false;
        loop {
            let Some(job) = self.wanted.borrow_and_update().clone() else {
                self.clean_up(idle).await;
                match timeout(CLEANUP_INTERVAL, self.wanted.changed()).await {
                    Ok(Err(_)) => return,
                    Ok(Ok(())) => idle = false,
                    Err(_) => idle = true,
                }
                continue;
            };
            let installed = match self.rebuild(job).await {
                Outcome::Installed(identity) => Some(identity),
                Outcome::Cancelled => None,
            };
            let done = installed.is_some();
            let installed = installed.map(|identity| machine::Identity {
                node: identity.node,
                incarnation: identity.incarnation,
                server_id: identity.server_id,
            });
            if self.events.send(Event::RebuildEnded { installed }).await.is_err() {
                return;
            }
            if done && self.wanted.changed().await.is_err() {
                return;
            }
        }
    }

    /// Retries until the rebuild succeeds or is cancelled.
    async fn rebuild(&mut self, mut job: RebuildJob) -> Outcome {
        let mut pause = RETRY_AFTER;
        let mut last_error = None;
        loop {
            tracing::info!(operation = %job.operation, source = %job.source, "rebuilding the data directory");
            let mut reporter = ProgressReporter::new(&job, last_error.take(), self.events.clone());
            let (copied, changes) = (reporter.counts.clone(), self.wanted.clone());
            match self.attempt(&job, &mut reporter).await {
                Ok(outcome @ Outcome::Installed(_)) => return outcome,
                Ok(Outcome::Cancelled) => {}
                Err(error) => {
                    let why = chain(&error);
                    tracing::warn!(operation = %job.operation, why, "the rebuild did not succeed; trying again");
                    reporter.wait(why.clone()).await;
                    last_error = Some(why);
                    // Keep backing off after a failure on the donor, because each aborted backup has blocked its
                    // commits.
                    let refused = matches!(error, RebuildError::Donor { .. });
                    if !refused && copied.copied.load(Ordering::Relaxed) > 0 {
                        pause = RETRY_AFTER;
                    }
                    let mut changes = changes;
                    let _early = timeout(pause, changes.changed()).await;
                    pause = pause.saturating_mul(2).min(RETRY_AFTER_MAX);
                }
            }
            match self.wanted.borrow_and_update().clone() {
                Some(next) if next.operation == job.operation => job = next,
                Some(_) | None => return Outcome::Cancelled,
            }
        }
    }

    async fn attempt(&self, job: &RebuildJob, reporter: &mut ProgressReporter) -> Result<Outcome, RebuildError> {
        let home = self.home();
        let incarnation = job.incarnation(&self.context.node);
        let current = Identity::read(&Layout::below(&home).datadir()).map_err(BackupError::from)?;
        if let Some(current) = current.filter(|current| current.incarnation == incarnation) {
            return Ok(Outcome::Installed(current));
        }
        let complete = Layout::below(work_dir(&home)).datadir();
        let ready = Identity::read(&complete).map_err(BackupError::from)?;
        let identity = match ready.filter(|identity| identity.incarnation == incarnation) {
            Some(identity) => identity,
            None => {
                let counts = reporter.counts.clone();
                let copying = copy(&self.dial_context, job, &home, &counts);
                let state = tokio::select! {
                    state = reporter.during(RebuildStep::Copying, copying) => state?,
                    () = self.changed_from(|wanted| wanted == job) => return Ok(Outcome::Cancelled),
                };
                // The data has been copied, so a change of source no longer cancels the attempt.
                tokio::select! {
                    made = self.complete(job, &state, reporter) => made?,
                    () = self.changed_from(|wanted| wanted.operation == job.operation) => return Ok(Outcome::Cancelled),
                }
            }
        };
        // This cannot be cancelled, because the state machine must learn which directory is in place.
        reporter.step = RebuildStep::Installing;
        reporter.report().await;
        blocking(move || install_copy(&home).map_err(RebuildError::files(&home))).await?;
        self.context.connector.reset_log_state().await;
        tracing::info!(%incarnation, "the new data directory is in place");
        Ok(Outcome::Installed(identity))
    }

    /// Turns a raw copy into a usable data directory. Its identity file is written last.
    async fn complete(
        &self,
        job: &RebuildJob,
        state: &GtidSet,
        reporter: &mut ProgressReporter,
    ) -> Result<Identity, RebuildError> {
        let tools = Tools::discover().map_err(BackupError::from)?;
        let work = Layout::below(work_dir(&self.home())).with_socket(self.context.launch.layout.socket());
        let datadir = work.datadir();
        let buffer_pool_mib = self.context.config.tuning.buffer_pool_mib;
        reporter
            .during(RebuildStep::Preparing, prepare(&tools, &datadir, buffer_pool_mib))
            .await?;

        let old = self.context.launch.layout.datadir();
        let replaced = Identity::read(&old).map_err(BackupError::from)?;
        let identity = Identity {
            cluster: self.dial_context.cluster.clone(),
            node: self.context.node.clone(),
            incarnation: job.incarnation(&self.context.node),
            server_id: unused_server_id(state, replaced.as_ref()),
        };
        let adoption = Adoption {
            launch: &Launch {
                layout: work.clone(),
                ..self.context.launch.clone()
            },
            config: &ServerConfig {
                layout: work.clone(),
                server_id: identity.server_id,
                ..self.context.config.clone()
            },
            account: &self.context.secrets.agent,
            state,
            limit: START_TIMEOUT,
        };
        // Starts a server on the copy to set its GTID position, and stops it again.
        reporter.during(RebuildStep::Installing, adopt(adoption)).await?;

        let recording = self.record_errant_transactions(job, &tools, state, replaced.as_ref(), &identity);
        reporter.during(RebuildStep::Installing, recording).await?;
        let (run_as, final_identity) = (self.context.launch.run_as.clone(), identity.clone());
        let marking_complete = blocking(move || Ok(mark_complete(&datadir, &final_identity, run_as.as_deref())?));
        reporter.during(RebuildStep::Installing, marking_complete).await?;
        Ok(identity)
    }

    /// Writes the old directory's quarantine note, and exports its errant transactions as SQL. An unreadable old
    /// directory does not stop the rebuild; it is then never deleted automatically.
    async fn record_errant_transactions(
        &self,
        job: &RebuildJob,
        tools: &Tools,
        state: &GtidSet,
        replaced: Option<&Identity>,
        identity: &Identity,
    ) -> Result<(), RebuildError> {
        let work = work_dir(&self.home());
        let (old, source_state) = (self.context.launch.layout.datadir(), state.clone());
        let found = tokio::task::spawn_blocking(move || find_lost(&old, &source_state)).await;
        // The comparison reads only the binlog, so check whether the directory is flagged as having changes that the
        // binlog lacks.
        let divergence = self.context.connector.local_log().divergence().await;
        let mark = divergence.ok().flatten().as_deref().and_then(DataMark::decode);
        let is_unlogged = mark == Some(DataMark::UnloggedCommits) || self.context.durability.unlogged.occurred();
        // The binlog was truncated, and the storage engine has not been checked against it.
        let was_truncated = mark == Some(DataMark::UnverifiedTruncation);
        let lost = match found {
            Ok(Ok(lost)) => Some(lost),
            Ok(Err(error)) => {
                tracing::error!(error = %chain(&error), "cannot identify the old data directory's errant transactions; keeping it");
                None
            }
            Err(_) => None,
        };
        if let Some(lost) = lost.as_ref().filter(|lost| !lost.is_empty())
            && let Err(error) = write_lost(tools, lost, &work.join(LOST_SQL)).await
        {
            tracing::error!(error = %chain(&error), "cannot export the old data directory's errant transactions; keeping it");
        }
        let lost = lost.filter(|lost| !(is_unlogged || (was_truncated && lost.is_empty())));
        let at = Clock.unix();
        let note = QuarantineNote {
            why: why(job, lost.as_ref()),
            when: jiff::Timestamp::from_millisecond(i64::try_from(at.0).unwrap_or_default())
                .map_or_else(|_| String::new(), |when| when.to_string()),
            at,
            operation: job.operation.clone(),
            source: job.source.clone(),
            replaced: replaced.map_or_else(
                || quorate_model::Incarnation::new("unknown"),
                |old| old.incarnation.clone(),
            ),
            replaced_by: identity.incarnation.clone(),
            lost: lost.as_ref().map(|lost| lost.count),
            lost_last: lost.map(|lost| lost.last).unwrap_or_default(),
        };
        blocking(move || note.write(&work).map_err(RebuildError::files(&work))).await
    }

    /// Completes when the requested job no longer satisfies `same`.
    async fn changed_from(&self, same: impl Fn(&RebuildJob) -> bool) {
        let mut wanted = self.wanted.clone();
        let _agent_is_stopping = wanted.wait_for(|wanted| !wanted.as_ref().is_some_and(&same)).await;
    }

    fn home(&self) -> PathBuf {
        self.context.launch.layout.home().to_owned()
    }

    /// Cleans up while no rebuild is requested: removes an unfinished copy and applies the quarantine limits. A
    /// complete copy is kept until the worker has been idle for `CLEANUP_INTERVAL`, because it may be requested again after a
    /// restart of the agent.
    async fn clean_up(&self, idle: bool) {
        let (home, config) = (self.home(), self.config);
        let limits = Limits::new(config.quarantine_days, config.quarantine_gib);
        let cleanup = blocking(move || {
            let work = work_dir(&home);
            if idle || !Layout::below(&work).datadir().join(IDENTITY_FILE).exists() {
                clear(&work).map_err(RebuildError::files(&work))?;
            }
            enforce_retention(&home, limits).map_err(RebuildError::files(&home))
        });
        if let Err(error) = cleanup.await {
            tracing::warn!(error = %chain(&error), "cannot clean up after earlier rebuilds");
        }
    }
}

fn why(job: &RebuildJob, lost: Option<&LostTransactions>) -> String {
    let contents = match lost {
        None => "It may hold errant transactions, so it is never deleted automatically.".to_owned(),
        Some(lost) if lost.is_empty() => {
            "Everything in it is on other nodes too; it is deleted after a while.".to_owned()
        }
        Some(lost) => format!(
            "It holds {} transactions that the primary lacks, which are in {LOST_SQL}; it is never deleted by itself.",
            lost.count
        ),
    };
    format!(
        "Replaced by a copy of {}; `quorate events` shows why. {contents}",
        job.source
    )
}

/// Chooses a `server_id` that differs from the old directory's and from all in `state`, because a replica skips
/// transactions that carry its own id.
fn unused_server_id(state: &GtidSet, replaced: Option<&Identity>) -> u32 {
    loop {
        let id = rand::random_range(1 << 16..1 << 31);
        if state.iter().all(|gtid| gtid.server != id) && replaced.is_none_or(|old| old.server_id != id) {
            return id;
        }
    }
}

/// Reports a rebuild's progress to the state machine.
struct ProgressReporter {
    job: RebuildJob,
    step: RebuildStep,
    counts: Arc<Counts>,
    began: Instant,
    last_error: Option<String>,
    events: mpsc::Sender<Event>,
}

impl ProgressReporter {
    fn new(job: &RebuildJob, last_error: Option<String>, events: mpsc::Sender<Event>) -> Self {
        Self {
            job: job.clone(),
            step: RebuildStep::Waiting,
            counts: Arc::default(),
            began: Instant::now(),
            last_error,
            events,
        }
    }

    async fn report(&self) {
        let progress = RebuildProgress {
            operation: self.job.operation.clone(),
            source: self.job.source.clone(),
            step: self.step,
            copied: self.counts.copied.load(Ordering::Relaxed),
            total: self.counts.total.load(Ordering::Relaxed),
            elapsed: self.began.elapsed(),
            error: self.last_error.clone(),
        };
        let _agent_is_stopping = self.events.send(Event::RebuildProgressed(progress)).await;
    }

    async fn wait(&mut self, why: String) {
        self.step = RebuildStep::Waiting;
        self.last_error = Some(why);
        self.report().await;
    }

    /// Runs `work` and reports progress periodically meanwhile.
    async fn during<T>(&mut self, step: RebuildStep, work: impl Future<Output = T>) -> T {
        self.step = step;
        let mut work = std::pin::pin!(work);
        loop {
            self.report().await;
            tokio::select! {
                done = &mut work => return done,
                () = sleep(REPORT_EVERY) => {}
            }
        }
    }
}
