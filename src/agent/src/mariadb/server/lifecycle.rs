//! Runs one boot of the server: starts it, spawns its background tasks, and reports the exit.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::act::repair_slave_position;
use quorate_mariadb::observe;
use quorate_mariadb::parse::groups::binlog_end;
use quorate_mariadb::process::{ProcessError, Server};
use quorate_mariadb::{Observation, Session};
use quorate_model::mariadb::ExitReason;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::kill::KillRequest;
use super::start::UnverifiedTruncation;
use super::{
    ServerContext, StepJob, applier_lag, binlog, connection_exhaustion, disk_wait, doctor, locks, observe as watching,
    probes, refill, schedule, size, start, steps,
};
use crate::mariadb::machine::{BinlogRecovery, Event, Probe};
use quorate_api::chain;

/// Crash recovery of a large server takes long; the state machine and operators see that it is starting.
const READY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Timeout of the first queries after the server accepts connections.
const FIRST_QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of `mariadbd --version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

/// One boot.
pub(super) struct Lifecycle {
    pub(super) context: Arc<ServerContext>,
    pub(super) boot: u64,
    pub(super) binlog: BinlogRecovery,
    pub(super) kill: KillRequest,
}

impl Lifecycle {
    pub(super) async fn run(self, jobs: mpsc::Receiver<StepJob>, probe_requests: mpsc::Receiver<Probe>) {
        let exit = match start::start(&self.context, self.binlog.clone()).await {
            Ok((server, truncation)) => {
                self.context.tasks.spawn(report_version(self.context.clone()));
                self.supervise(&server, truncation, jobs, probe_requests).await
            }
            Err(error) => start::exit_reason(&error),
        };
        let boot = self.boot;
        tracing::warn!(boot, exit = exit.text.as_str(), "mariadbd ended");
        self.send_event(Event::ServerExited { boot, exit }).await;
        let index = self.context.config.layout.binlog_index();
        let position = tokio::task::spawn_blocking(move || {
            if index.exists() {
                binlog_end(&index).map(Some)
            } else {
                Ok(None)
            }
        })
        .await;
        let position = match position {
            Ok(Ok(end)) => end,
            Ok(Err(error)) => {
                tracing::warn!(error = %chain(&error), "the dead server's binlog cannot be read");
                None
            }
            Err(_) => None,
        };
        self.send_event(Event::FinalBinlog { boot, position }).await;
    }

    async fn send_event(&self, event: Event) {
        let _agent_is_stopping = self.context.events.send(event).await;
    }

    /// Supervises the process until it exits, and returns the reason.
    async fn supervise(
        &self,
        server: &Server,
        truncation: Option<UnverifiedTruncation>,
        jobs: mpsc::Receiver<StepJob>,
        probe_requests: mpsc::Receiver<Probe>,
    ) -> ExitReason {
        let ready = tokio::select! {
            ready = server.ready(&self.context.connector, READY_TIMEOUT) => Some(ready),
            _ = self.kill.requested() => None,
        };
        let tasks = CancellationToken::new();
        let _end_of_boot = tasks.clone().drop_guard();
        match ready {
            Some(Ok(mut session)) => {
                // The binlog was truncated for this start. Check that InnoDB had committed nothing beyond that point.
                if let Some(truncation) = truncation {
                    start::verify_truncation(&self.context, truncation).await;
                }
                if let Err(error) = repair_slave_position(&mut session, FIRST_QUERY_TIMEOUT).await {
                    tracing::error!(error = %chain(&error), "cannot read the replication position");
                }
                if let Ok(observation) = observe(&mut session, FIRST_QUERY_TIMEOUT).await {
                    self.on_ready(observation, session, jobs, probe_requests, &tasks).await;
                } else {
                    tracing::error!(
                        boot = self.boot,
                        "the server accepts connections but does not answer; killing it"
                    );
                    self.kill.request("it did not answer after its start");
                }
            }
            Some(Err(error @ ProcessError::DiedAtStart { .. })) => return chain(&error).into(),
            Some(Err(error)) => {
                tracing::error!(error = %chain(&error), "the server does not come up; killing it");
                self.kill.request("it did not come up");
            }
            None => {}
        }
        let why = tokio::select! {
            exit = server.exited() => return exit.reason(),
            why = self.kill.requested() => why,
        };
        if let Err(error) = server.kill() {
            tracing::error!(error = %chain(&error), "cannot kill the server");
        }
        // A process that hangs in the kernel blocks here, so its death is not reported before it is real.
        server.exited().await;
        format!("killed by its agent, since {why}").into()
    }

    async fn on_ready(
        &self,
        observation: Observation,
        session: Session,
        jobs: mpsc::Receiver<StepJob>,
        probe_requests: mpsc::Receiver<Probe>,
        tasks: &CancellationToken,
    ) {
        let (context, boot) = (&self.context, self.boot);
        context.durability.reply_barrier.reset();
        let observation = observation.report(None);
        self.send_event(Event::ServerUp { boot, observation }).await;
        let spawn = |work: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>| {
            let stop = tasks.clone();
            context.tasks.spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = work => {}
                }
            });
        };
        spawn(Box::pin(steps::work(context.clone(), session, jobs)));
        spawn(Box::pin(watching::poll_server(context.clone(), boot)));
        spawn(Box::pin(poll_commits(context.clone())));
        spawn(Box::pin(watching::lag(context.clone())));
        spawn(Box::pin(binlog::work(context.clone(), self.kill.clone())));
        spawn(Box::pin(connection_exhaustion::work(
            context.clone(),
            self.kill.clone(),
        )));
        spawn(Box::pin(probes::work(context.clone(), probe_requests)));
        spawn(Box::pin(locks::work(context.clone())));
        spawn(Box::pin(applier_lag::work(context.clone())));
        spawn(Box::pin(disk_wait::work(context.clone(), boot)));
        spawn(Box::pin(doctor::work(context.clone())));
        spawn(Box::pin(super::log_space::work(context.clone())));
        spawn(Box::pin(super::retention::work(context.clone())));
        spawn(Box::pin(size::work(context.clone())));
        // Enables the scheduled events on a primary.
        spawn(Box::pin(schedule::work(context.clone())));
        // Restores the rows of MEMORY tables, which the restart lost.
        spawn(Box::pin(refill::work(context.clone())));
    }
}

async fn poll_commits(context: Arc<ServerContext>) {
    context.durability.reply_barrier.run(&context.connector).await;
}

/// Reports the binary's version at each start, because a package upgrade may have replaced it. The start does not wait
/// for this.
async fn report_version(context: Arc<ServerContext>) {
    match context.launch.binaries.check_version(VERSION_TIMEOUT).await {
        Ok(version) => {
            let _agent_is_stopping = context.events.send(Event::Version(version)).await;
        }
        Err(error) => tracing::error!(error = %chain(&error), "the server's program is not one that Quorate supports"),
    }
}
