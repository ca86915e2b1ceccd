//! Executes the state machine's steps, one at a time on a persistent session.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::act::{
    self, ActError, Backlog, CommitFreeze, EpochRow, EventScheduler, Source, apply_delayed, arm_semi_sync, attach,
    drain, open_writes, reset_replication, resume, salvage, set_innodb_strict_mode, set_semi_sync, stop_receiving,
    write_epoch_row,
};
use quorate_mariadb::filters::clear_before_start;
use quorate_mariadb::{Session, SqlError, observe};
use quorate_model::mariadb::{GtidSet, ServerFacts, StepError, StepErrorKind, StuckCode, StuckReason};
use tokio::sync::mpsc;

use super::{ServerContext, StepJob, refill};
use crate::mariadb::machine::{Event, Step, StepResult};
use quorate_api::chain;

/// Timeout of a statement that normally takes milliseconds. After a timeout the step fails and the state machine
/// decides again.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for stopping the I/O thread; longer than the state machine waits before it kills the server.
const STOP_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout of one drain step. A longer backlog takes several steps.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an attach waits for the few transactions that a replica typically has not applied when its primary dies.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// The epoch row waits for its acknowledgement until the server is killed.
const EPOCH_ROW_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// Executes queued steps until the server exits.
pub(super) async fn work(context: Arc<ServerContext>, session: Session, mut jobs: mpsc::Receiver<StepJob>) {
    let mut worker = Worker {
        context,
        session: Some(session),
        frozen: None,
        protected: true,
        strict: false,
    };
    worker.prepare_applier().await;
    while let Some(StepJob { id, step, cancel }) = jobs.recv().await {
        let name = format!("{step:?}");
        let opened = matches!(step, Step::AllowWrites);
        let began = tokio::time::Instant::now();
        let result = tokio::select! {
            result = worker.run(step) => result.unwrap_or_else(|error| StepResult::Failed(stuck_reason(&error))),
            () = cancel.cancelled() => StepResult::Failed("given up".into()),
        };
        if matches!(result, StepResult::Failed(_)) {
            // Reconnect, because a newly granted privilege applies only to new sessions.
            worker.session = None;
        }
        let took_ms = began.elapsed().as_secs_f64() * 1e3;
        match &result {
            StepResult::Failed(why) => tracing::warn!(step = name, took_ms, why = why.text.as_str(), "step failed"),
            StepResult::Done(_) | StepResult::Written(_) | StepResult::Frozen(_) => {
                tracing::info!(step = name, took_ms, "step done");
            }
        }
        if worker
            .context
            .events
            .send(Event::StepDone { id, result })
            .await
            .is_err()
        {
            return;
        }
        if opened && let Err(error) = worker.remove_source_settings().await {
            tracing::warn!(error = %chain(&error), "the new primary still knows its former source");
        }
    }
}

fn stuck_reason(error: &ActError) -> StuckReason {
    let code = if error.is_log_damaged() {
        StuckCode::LogDamaged
    } else {
        StuckCode::Other
    };
    StuckReason {
        code,
        text: chain(error),
        step_error: Some(step_error(error)),
    }
}

fn step_error(error: &ActError) -> StepError {
    let (kind, number) = match error {
        ActError::Sql(error) if error.is_timeout() => (StepErrorKind::Timeout, None),
        ActError::Sql(error) => (StepErrorKind::Sql, error.server_code()),
        ActError::Log(_) => (StepErrorKind::Log, None),
        ActError::StillReceiving { .. } | ActError::StillReplicating => (StepErrorKind::StillReplicating, None),
        ActError::Unapplied { .. } | ActError::NotDrained { .. } => (StepErrorKind::Unapplied, None),
        ActError::ApplierStopped { .. } => (StepErrorKind::ApplierStopped, None),
        ActError::OldSessions { .. } => (StepErrorKind::OldSessions, None),
        ActError::NotArmed { .. } => (StepErrorKind::NotArmed, None),
        ActError::NotFrozen { .. } => (StepErrorKind::NotFrozen, None),
    };
    StepError { kind, number }
}

struct Worker {
    context: Arc<ServerContext>,
    session: Option<Session>,
    /// The commit freeze, if any. Dropping it releases the commits.
    frozen: Option<CommitFreeze>,
    /// Whether commits wait for an acknowledgement. False only if the order allows unprotected commits.
    protected: bool,
    /// Whether InnoDB's strict mode was on at startup, and so is restored on promotion.
    strict: bool,
}

impl Worker {
    /// Prepares the server for replication. The applier must accept whatever the primary did, so strict mode is off
    /// until a promotion.
    async fn prepare_applier(&mut self) {
        let context = self.context.clone();
        if let Ok(session) = self.session().await {
            // `refill` restores the rows of MEMORY tables, which a restart loses.
            refill::begin(&context, session).await;
            if let Err(error) = clear_before_start(session, QUERY_TIMEOUT).await {
                tracing::warn!(error = %chain(&error), "a filter may leave out what the primary does");
            }
        }
        let before = async { set_innodb_strict_mode(self.session().await?, false, QUERY_TIMEOUT).await };
        match before.await {
            Ok(before) => self.strict = before,
            Err(error) => {
                tracing::warn!(error = %chain(&error), "definitions that are not strict may stop replication");
            }
        }
    }

    // `local` is the source's position in the local GTID domain. Received transactions up to `discardable` may be
    // dropped unapplied, because the source has them.
    async fn attach(&mut self, local: GtidSet, discardable: GtidSet) -> Result<(), ActError> {
        let source = Source {
            local,
            ..self.context.source.clone()
        };
        let backlog = if discardable.is_empty() {
            Backlog::Refuse
        } else {
            Backlog::CoveredBy(discardable)
        };
        let session = self.session().await?;
        if resume(session, &source, QUERY_TIMEOUT).await? {
            return Ok(());
        }
        match attach(session, &source, &backlog, QUERY_TIMEOUT).await {
            // A busy replica is always a few transactions behind. Wait for them here, because the new primary is
            // waiting for this replica.
            Err(ActError::Unapplied { received, .. }) => {
                drain(session, &received, CATCH_UP_TIMEOUT).await?;
                attach(session, &source, &backlog, QUERY_TIMEOUT).await
            }
            attached => attached,
        }
    }

    async fn run(&mut self, step: Step) -> Result<StepResult, ActError> {
        match step {
            Step::Salvage => {
                salvage(self.session().await?, DRAIN_TIMEOUT * 60).await?;
            }
            Step::StopReceiving => {
                let stopped = stop_receiving(self.session().await?, STOP_TIMEOUT).await?;
                return Ok(StepResult::Done(
                    stopped.observation.report(self.context.snapshot.lag()),
                ));
            }
            Step::DrainRelayLog { received } => {
                let session = self.session().await?;
                apply_delayed(session, DRAIN_TIMEOUT * 60).await?;
                drain(session, &received, DRAIN_TIMEOUT).await?;
            }
            Step::Attach {
                source_local,
                discardable,
                ..
            } => self.attach(source_local, discardable).await?,
            Step::ArmSemiSync => {
                self.context.durability.reply_barrier.enforce(true);
                if self.strict {
                    set_innodb_strict_mode(self.session().await?, true, QUERY_TIMEOUT).await?;
                }
                let observation = arm_semi_sync(self.session().await?, QUERY_TIMEOUT).await?;
                return Ok(StepResult::Done(observation.report(None)));
            }
            Step::WriteEpoch { epoch, operation } => {
                let node = self.context.node.clone();
                let row = EpochRow {
                    epoch,
                    operation,
                    node,
                    protected: self.protected,
                };
                let gtid = write_epoch_row(self.session().await?, &row, EPOCH_ROW_TIMEOUT).await?;
                return Ok(StepResult::Written(gtid));
            }
            Step::SetProtection { on } => {
                self.context.durability.reply_barrier.enforce(on);
                set_semi_sync(self.session().await?, on, QUERY_TIMEOUT).await?;
                self.protected = on;
            }
            Step::AllowWrites => {
                let (protected, context) = (self.protected, self.context.clone());
                refill::empty_before_open(&context, self.session().await?).await;
                let observation =
                    open_writes(self.session().await?, EventScheduler::On, protected, QUERY_TIMEOUT).await?;
                return Ok(StepResult::Done(observation.report(None)));
            }
            Step::Freeze { limit } => {
                let frozen = act::freeze(&self.context.connector, limit).await?;
                let position = frozen.position().clone();
                self.frozen = Some(frozen);
                return Ok(StepResult::Frozen(position));
            }
            Step::Unfreeze => {
                if let Some(frozen) = self.frozen.take() {
                    frozen.thaw(QUERY_TIMEOUT).await?;
                }
            }
        }
        Ok(StepResult::Done(self.observe().await?))
    }

    /// Removes the former source's settings, the part of a promotion that can wait until clients are served.
    async fn remove_source_settings(&mut self) -> Result<(), ActError> {
        reset_replication(self.session().await?, QUERY_TIMEOUT).await
    }

    async fn session(&mut self) -> Result<&mut Session, SqlError> {
        if self.session.as_ref().is_none_or(Session::is_broken) {
            self.session = None;
        }
        match self.session {
            Some(ref mut session) => Ok(session),
            None => {
                let session = self.context.connector.connect(QUERY_TIMEOUT).await?;
                Ok(self.session.insert(session))
            }
        }
    }

    async fn observe(&mut self) -> Result<ServerFacts, SqlError> {
        let lag = self.context.snapshot.lag();
        Ok(observe(self.session().await?, QUERY_TIMEOUT).await?.report(lag))
    }
}
