//! Runs one boot of the server: starts it, spawns its background tasks, and reports its exit.

use std::sync::Arc;
use std::time::Duration;

use quorate_mariadb::act::own_position;
use quorate_mariadb::observe;
use quorate_mariadb::parse::groups::binlog_end;
use quorate_mariadb::process::{ProcessError, Server};
use quorate_mariadb::{Facts, Session};
use quorate_model::mariadb::ExitReason;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::kill::Kill;
use super::start::Doubt;
use super::{
    Job, Site, behind, binlog, crowd, doctor, locks, observe as watching, probes, refill, room, schedule, size, start,
    steps,
};
use crate::mariadb::machine::{Binlog, Event, Probe};
use quorate_api::chain;

/// Crash recovery of a large server takes long; the machine and its operators see that it is starting.
const READY_MAX: Duration = Duration::from_secs(24 * 3600);
/// Timeout of the first queries after the server accepts connections.
const FIRST_LOOK: Duration = Duration::from_secs(10);
/// Timeout of `mariadbd --version`.
const VERSION_MAX: Duration = Duration::from_secs(20);

/// One boot.
pub(super) struct Life {
    pub(super) site: Arc<Site>,
    pub(super) boot: u64,
    pub(super) binlog: Binlog,
    pub(super) kill: Kill,
}

impl Life {
    pub(super) async fn run(self, jobs: mpsc::Receiver<Job>, asked: mpsc::Receiver<Probe>) {
        let exit = match start::start(&self.site, self.binlog.clone()).await {
            Ok((server, doubt)) => {
                self.site.tasks.spawn(tell_version(self.site.clone()));
                self.attend(&server, doubt, jobs, asked).await
            }
            Err(error) => start::exit_reason(&error),
        };
        let boot = self.boot;
        tracing::warn!(boot, exit = exit.text.as_str(), "mariadbd ended");
        self.tell(Event::ServerExited { boot, exit }).await;
        let index = self.site.config.layout.binlog_index();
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
        self.tell(Event::FinalBinlog { boot, position }).await;
    }

    async fn tell(&self, event: Event) {
        let _agent_is_stopping = self.site.events.send(event).await;
    }

    /// Supervises the process until it exits, and returns the reason.
    async fn attend(
        &self,
        server: &Server,
        doubt: Option<Doubt>,
        jobs: mpsc::Receiver<Job>,
        asked: mpsc::Receiver<Probe>,
    ) -> ExitReason {
        let ready = tokio::select! {
            ready = server.ready(&self.site.connector, READY_MAX) => Some(ready),
            _ = self.kill.ordered() => None,
        };
        let tasks = CancellationToken::new();
        let _end_of_boot = tasks.clone().drop_guard();
        match ready {
            Some(Ok(mut session)) => {
                if let Some(doubt) = doubt {
                    start::prove(&self.site, doubt).await;
                }
                if let Err(error) = own_position(&mut session, FIRST_LOOK).await {
                    tracing::error!(error = %chain(&error), "cannot read the replication position");
                }
                if let Ok(facts) = observe(&mut session, FIRST_LOOK).await {
                    self.welcome(facts, session, jobs, asked, &tasks).await;
                } else {
                    tracing::error!(
                        boot = self.boot,
                        "the server accepts connections but does not answer; killing it"
                    );
                    self.kill.order("it did not answer after its start");
                }
            }
            Some(Err(error @ ProcessError::DiedAtStart { .. })) => return chain(&error).into(),
            Some(Err(error)) => {
                tracing::error!(error = %chain(&error), "the server does not come up; killing it");
                self.kill.order("it did not come up");
            }
            None => {}
        }
        let why = tokio::select! {
            exit = server.exited() => return exit.reason(),
            why = self.kill.ordered() => why,
        };
        if let Err(error) = server.kill() {
            tracing::error!(error = %chain(&error), "cannot kill the server");
        }
        // A process that hangs in the kernel blocks here, so its death is not reported before it is real.
        server.exited().await;
        format!("killed by its agent, since {why}").into()
    }

    async fn welcome(
        &self,
        facts: Facts,
        session: Session,
        jobs: mpsc::Receiver<Job>,
        asked: mpsc::Receiver<Probe>,
        tasks: &CancellationToken,
    ) {
        let (site, boot) = (&self.site, self.boot);
        site.durability.barrier.reset();
        let facts = facts.report(None);
        self.tell(Event::ServerUp { boot, facts }).await;
        let spawn = |work: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>| {
            let stop = tasks.clone();
            site.tasks.spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = work => {}
                }
            });
        };
        spawn(Box::pin(steps::work(site.clone(), session, jobs)));
        spawn(Box::pin(watching::facts(site.clone(), boot)));
        spawn(Box::pin(poll_commits(site.clone())));
        spawn(Box::pin(watching::lag(site.clone())));
        spawn(Box::pin(binlog::work(site.clone(), self.kill.clone())));
        spawn(Box::pin(crowd::work(site.clone(), self.kill.clone())));
        spawn(Box::pin(probes::work(site.clone(), asked)));
        spawn(Box::pin(locks::work(site.clone())));
        spawn(Box::pin(behind::work(site.clone())));
        spawn(Box::pin(room::work(site.clone(), boot)));
        spawn(Box::pin(doctor::work(site.clone())));
        spawn(Box::pin(super::log_space::work(site.clone())));
        spawn(Box::pin(super::retention::work(site.clone())));
        spawn(Box::pin(size::work(site.clone())));
        spawn(Box::pin(schedule::work(site.clone())));
        spawn(Box::pin(refill::work(site.clone())));
    }
}

async fn poll_commits(site: Arc<Site>) {
    site.durability.barrier.run(&site.connector).await;
}

/// Reports the binary's version at each start, because a package upgrade may have replaced it. The start does not wait
/// for this.
async fn tell_version(site: Arc<Site>) {
    match site.launch.binaries.check_version(VERSION_MAX).await {
        Ok(version) => {
            let _agent_is_stopping = site.events.send(Event::Version(version)).await;
        }
        Err(error) => tracing::error!(error = %chain(&error), "the server's program is not one that Quorate supports"),
    }
}
