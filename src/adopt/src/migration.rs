//! Runs a migration from its stored phase, and again after a lost connection.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use serde::Serialize;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::binlog::position;
use crate::cutover::{self, Cutover};
use crate::error::{Error, ErrorKind, Result};
use crate::fence::Fence;
use crate::follow::Follower;
use crate::preflight::{self, Preflight};
use crate::session::{Address, Endpoint, Session};
use crate::state::{CUTOVER_LOCK, Phase, Progress, State, WRITER_LOCK};
use crate::{accounts, copy};

/// How long transient failures are retried without progress.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const LOCK_TIMEOUT_SECONDS: u32 = 30;

/// One run of `quorate adopt` against a running source.
#[derive(Debug)]
pub struct Migration {
    /// The old primary.
    pub source: Endpoint,
    /// A router's tunnel listener, with the administrator's account.
    pub tier: Endpoint,
    /// A prepared backup to take the initial copy from.
    pub backup: Option<PathBuf>,
    /// Discards the existing copy.
    pub restart: bool,
    /// Cuts over, pausing writes for at most this long. Without it, the run follows until another one cuts over.
    pub cutover: Option<Duration>,
    /// Receives messages. A full queue drops them, so that it cannot prolong the write pause.
    pub updates: mpsc::Sender<Update>,
    /// The current activity.
    pub activity: watch::Sender<String>,
    /// Stops the run, after unfencing the source if the tier has not begun to open.
    pub cancel: CancellationToken,
}

/// A message for the operator.
#[derive(Debug)]
pub enum Update {
    /// A step that belongs in the audit log.
    Step(String),
    /// Anything else.
    Notice(String),
}

/// A completed migration.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The source's last position, all of which is in the tier.
    pub final_gtid: String,
    /// The time from fencing to opening, if this run did both.
    pub pause_ms: Option<u64>,
    /// SQL that makes the source writable again.
    pub unfence_sql: String,
}

impl Outcome {
    pub(crate) async fn read(tier: &mut Session, fence: &Fence) -> Result<Self> {
        let final_gtid = Progress::load(tier).await?.applied.to_string();
        Ok(Self {
            final_gtid,
            pause_ms: None,
            unfence_sql: fence.undo_script(),
        })
    }
}

/// What one attempt passes on to the next.
struct Attempts {
    restart: bool,
    failing_since: Option<Instant>,
}

impl Migration {
    /// The source of the migration that was started in this tier, if any.
    ///
    /// # Errors
    /// The tier cannot be queried.
    pub async fn stored_source(tier: &Endpoint) -> Result<Option<Address>> {
        let state = State::load(&mut Session::open("tier", tier).await?).await?;
        Ok(state.and_then(|state| state.source.parse().ok()))
    }

    /// Lists all obstacles and changes nothing.
    ///
    /// # Errors
    /// A connection breaks during the checks.
    pub fn check(&self) -> LocalBoxFuture<'_, Result<Preflight>> {
        Box::pin(async move { Box::pin(preflight::check(self)).await })
    }

    /// Runs until the tier is open. Call it only if [`Self::check`] found no obstacle.
    ///
    /// # Errors
    /// A step failed or was interrupted; another run resumes it.
    pub fn run(self) -> LocalBoxFuture<'static, Result<Outcome>> {
        Box::pin(async move {
            let mut attempts = Attempts {
                restart: self.restart,
                failing_since: None,
            };
            let mut reported = String::new();
            loop {
                match Box::pin(self.attempt(&mut attempts)).await {
                    Ok(Some(outcome)) => return Ok(outcome),
                    Ok(None) => self.progress("waiting for the cutover in another process".to_owned()),
                    Err(error) => {
                        let first = attempts.failing_since.is_none();
                        let since = attempts.failing_since.get_or_insert_with(Instant::now);
                        if error.kind != ErrorKind::Transient || since.elapsed() > RETRY_TIMEOUT {
                            return Err(error);
                        }
                        if first || error.problem != reported {
                            self.notice(format!("{error}; retrying"));
                            reported = error.problem;
                        }
                    }
                }
                sleep(POLL).await;
            }
        })
    }

    /// Returns `None` while another process cuts over.
    async fn attempt(&self, attempts: &mut Attempts) -> Result<Option<Outcome>> {
        let Some(mut tier) = self.interruptible(self.lock_tier()).await? else {
            return Ok(None);
        };
        let stored = State::load(&mut tier).await?;
        if stored.is_none() {
            // The operator may have dropped the state after a cutover, while this process was suspended.
            self.check().await?.require_clear()?;
        }
        let mut state = stored.unwrap_or_default();
        match state.phase.clone() {
            Phase::Done(fence) => return Outcome::read(&mut tier, &fence).await.map(Some),
            Phase::Opening(fence) => return cutover::resume(self, &mut tier, &mut state, fence).await.map(Some),
            Phase::Fencing(fence) => {
                fence.lift(&self.source).await?;
                state.enter(Phase::Following, &mut tier).await?;
                self.step("unfenced the source after an incomplete cutover".to_owned());
                self.check().await?.require_clear()?;
            }
            Phase::Copying | Phase::Following => {}
        }
        state.source = self.source.address.to_string();
        let mut source = Session::open("source", &self.source).await?;
        if attempts.restart || state.phase == Phase::Copying {
            self.interruptible(copy::copy(self, &mut source, &mut tier, &mut state))
                .await?;
            attempts.restart = false;
        } else {
            self.interruptible(accounts::copy(&mut source, &mut tier, &mut state))
                .await?;
        }
        let follower = self.interruptible(Follower::resume(self, &mut source, tier)).await?;
        if let Some(max_pause) = self.cutover {
            let cutover = Cutover {
                migration: self,
                source,
                follower,
                state,
                max_pause,
            };
            return Box::pin(cutover.run()).await.map(Some);
        }
        self.interruptible(self.follow(source, follower, attempts))
            .await
            .map(|()| None)
    }

    async fn lock_tier(&self) -> Result<Option<Session>> {
        let mut tier = Session::open("tier", &self.tier).await?;
        let locks: &[&str] = match self.cutover {
            Some(_) => &[CUTOVER_LOCK, WRITER_LOCK],
            None if tier.lock_owner(CUTOVER_LOCK).await?.is_some() => return Ok(None),
            None => &[WRITER_LOCK],
        };
        for lock in locks {
            if !tier.lock(lock, LOCK_TIMEOUT_SECONDS).await? {
                // After a failover, a cutover can reconnect between the check above and the lock.
                if self.cutover.is_none() && tier.lock_owner(CUTOVER_LOCK).await?.is_some() {
                    return Ok(None);
                }
                let owner = tier.lock_owner(lock).await?.unwrap_or_default();
                return Err(Error::refused(
                    format!("another `quorate adopt` is writing to the tier on connection {owner}"),
                    "wait for its copy or statement to finish, or stop it. If its host is gone, KILL that connection",
                ));
            }
        }
        Ok(Some(tier))
    }

    /// Returns when another process starts a cutover.
    async fn follow(&self, mut source: Session, mut follower: Follower, attempts: &mut Attempts) -> Result<()> {
        self.notice(format!(
            "following {} from GTID '{}'; run `quorate adopt --cutover` to switch to the tier",
            self.source.address,
            follower.applied()
        ));
        let mut next_report = Instant::now();
        while follower.tier.lock_owner(CUTOVER_LOCK).await?.is_none() {
            let next_poll = Instant::now() + POLL;
            while Instant::now() < next_poll {
                follower.batch(None).await?;
            }
            attempts.failing_since = None;
            if Instant::now() >= next_report {
                next_report = Instant::now() + REPORT_INTERVAL;
                let behind = follower.applied().missing(&position::current(&mut source).await?);
                self.progress(format!(
                    "at GTID '{}', {behind} transactions behind",
                    follower.applied()
                ));
            }
        }
        Ok(())
    }

    /// Boxes the step, which keeps its callers' futures small.
    pub(crate) fn interruptible<T>(&self, step: impl Future<Output = Result<T>>) -> impl Future<Output = Result<T>> {
        let step = Box::pin(step);
        async move {
            self.cancel
                .run_until_cancelled(step)
                .await
                .unwrap_or_else(|| Err(Error::interrupted()))
        }
    }

    pub(crate) fn step(&self, text: String) {
        let _ = self.updates.try_send(Update::Step(text));
    }

    pub(crate) fn notice(&self, text: String) {
        let _ = self.updates.try_send(Update::Notice(text));
    }

    pub(crate) fn progress(&self, text: String) {
        self.activity.send_replace(text);
    }
}
