//! Runs a migration from its stored phase, and again after a lost connection.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_copy::Session;
use tokio::time::{Instant, sleep};

use crate::binlog::position;
use crate::cutover::{self, Cutover};
use crate::endpoint::{Address, Endpoint};
use crate::error::{Error, ErrorKind, RESTART, Result};
use crate::fence::{self, Fence};
use crate::follow::{Direction, Follower};
use crate::migration::{Migration, Outcome};
use crate::preflight::{self, Preflight};
use crate::revert::{self, Revert};
use crate::scope::Scope;
use crate::state::{CUTOVER_LOCK, Phase, State, WRITER_LOCK};
use crate::{account_copy, copy};

/// How long transient failures are retried without progress.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const LOCK_TIMEOUT_SECONDS: u32 = 30;

/// What one attempt passes on to the next.
struct Attempts {
    restart: bool,
    failing_since: Option<Instant>,
    /// The bytes of the failed copy that came furthest.
    most_copied: u64,
    /// Why a revert stopped. It is reported once the tier is unfenced, and not retried: each attempt disconnects the applications.
    aborted: Option<Error>,
}

impl Attempts {
    /// Each copy starts over, so only one that came further than all before it is progress.
    const fn record_copy(&mut self, bytes: u64) {
        if bytes > self.most_copied {
            (self.most_copied, self.failing_since) = (bytes, None);
        }
    }
}

impl Migration {
    /// The source of the migration that was started in this tier, if any.
    ///
    /// # Errors
    /// The tier cannot be queried.
    pub async fn stored_source(tier: &Endpoint) -> Result<Option<Address>> {
        let state = State::load(&mut tier.open("tier").await?).await?;
        Ok(state.and_then(|state| state.source.parse().ok()))
    }

    /// Lists all obstacles and changes nothing.
    ///
    /// # Errors
    /// A connection breaks during the checks.
    pub fn check(&self) -> LocalBoxFuture<'_, Result<Preflight>> {
        Box::pin(async move { Box::pin(preflight::check(self, true)).await })
    }

    /// Runs until the tier, or on the way back the source, is open. Call it only if [`Self::check`] found no obstacle.
    ///
    /// # Errors
    /// A step failed or was interrupted; another run resumes it.
    pub fn run(self) -> LocalBoxFuture<'static, Result<Outcome>> {
        Box::pin(async move {
            let mut attempts = Attempts {
                restart: self.restart,
                failing_since: None,
                most_copied: 0,
                aborted: None,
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
                            return Err(self.explain(error, &attempts));
                        }
                        if (first || error.problem != reported) && attempts.aborted.is_none() {
                            self.notice(format!("{error}; retrying"));
                            reported = error.problem;
                        }
                    }
                }
                sleep(POLL).await;
            }
        })
    }

    fn explain(&self, mut error: Error, attempts: &Attempts) -> Error {
        if self.back && error.remedy == RESTART {
            "the tier is not affected. If the cause cannot be removed, return by dump and load"
                .clone_into(&mut error.remedy);
        }
        if attempts.aborted.is_some() {
            return error.context("the revert has failed, and the tier may stay fenced until the command is repeated");
        }
        error
    }

    /// Returns `None` while another process cuts over.
    async fn attempt(&self, attempts: &mut Attempts) -> Result<Option<Outcome>> {
        if attempts.aborted.is_none()
            && let Some(outcome) = self.interruptible(self.confirm_arrival()).await?
        {
            return Ok(Some(outcome));
        }
        let tier = if attempts.aborted.is_some() {
            // Even a cancelled run lifts its fence. Its abandoned session still holds the locks.
            self.tier.open("tier").await?.seize(fence::LOCK).await?;
            self.lock_tier().await?
        } else {
            self.interruptible(self.lock_tier()).await?
        };
        let Some(mut tier) = tier else { return Ok(None) };
        let stored = State::load(&mut tier).await?;
        if stored.is_none() {
            // The operator may have dropped the state after a cutover, while this process was suspended.
            Box::pin(preflight::check(self, false)).await?.require_clear()?;
        }
        let mut state = stored.unwrap_or_default();
        Box::pin(self.recover(&mut tier, &mut state)).await?;
        if let Some(cause) = attempts.aborted.take() {
            return Err(Error::refused(
                format!("{cause}; the tier is open and the source stays fenced"),
                cause.remedy,
            ));
        }
        match (state.phase.clone(), self.back) {
            (Phase::Done(_), false) => self.confirm_arrival().await,
            (Phase::Done(fence), true) => Box::pin(self.backward(tier, state, fence, attempts)).await,
            (_, false) => Box::pin(self.forward(tier, state, attempts)).await,
            (_, true) => self.confirm_arrival().await,
        }
    }

    /// The outcome, if the writes have already moved. It takes no lock, which a process that follows the other way may hold.
    async fn confirm_arrival(&self) -> Result<Option<Outcome>> {
        let mut tier = self.tier.open("tier").await?;
        let Some(state) = State::load(&mut tier).await? else {
            return Ok(None);
        };
        match (&state.phase, self.back) {
            (Phase::Done(fence), false) => cutover::confirm(self, &mut tier, &state, fence).await.map(Some),
            (Phase::Copying | Phase::Following, true) => revert::confirm(self, &mut tier, &state).await.map(Some),
            _ => Ok(None),
        }
    }

    /// Finishes or undoes an interrupted cutover or revert, so that exactly one server takes writes.
    async fn recover(&self, tier: &mut Session, state: &mut State) -> Result<()> {
        match state.phase.clone() {
            Phase::Fencing(fence) => {
                fence.lift(&self.source).await?;
                state.enter(Phase::Following, tier).await?;
                self.step("unfenced the source after an incomplete cutover".to_owned());
                self.check().await?.require_clear()
            }
            Phase::Opening(fence) => cutover::resume(self, tier, state, fence).await.map(drop),
            Phase::Reverting(fence, tier_fence) => {
                tier_fence.lift(tier).await?;
                self.step("unfenced the tier after an incomplete revert".to_owned());
                state.enter(Phase::Done(fence), tier).await
            }
            Phase::Returning(fence) => revert::open_source(self, tier, state, &fence).await,
            Phase::Copying | Phase::Following | Phase::Done(_) => Ok(()),
        }
    }

    async fn backward(
        &self,
        tier: Session,
        state: State,
        fence: Fence,
        attempts: &mut Attempts,
    ) -> Result<Option<Outcome>> {
        let follower = self.interruptible(revert::follower(self, tier, &state, &fence)).await?;
        let Some(max_pause) = self.cutover else {
            return self.interruptible(self.follow(follower, attempts)).await.map(|()| None);
        };
        let revert = Revert {
            migration: self,
            follower,
            state,
            fence,
            max_pause,
        };
        Box::pin(revert.run(&mut attempts.aborted)).await.map(Some)
    }

    async fn forward(&self, mut tier: Session, mut state: State, attempts: &mut Attempts) -> Result<Option<Outcome>> {
        state.source = self.source.address.to_string();
        let mut source = self.source.open("source").await?;
        if attempts.restart || state.phase == Phase::Copying {
            let copied = AtomicU64::new(0);
            self.interruptible(copy::copy(self, &mut source, &mut tier, &mut state, &copied))
                .await
                .inspect_err(|_| attempts.record_copy(copied.load(Ordering::Relaxed)))?;
            (attempts.restart, attempts.failing_since) = (false, None);
        } else {
            self.interruptible(account_copy::copy(&mut source, &mut tier, &mut state))
                .await?;
        }
        let follower = self
            .interruptible(Follower::resume(
                self,
                Direction::ToTier,
                Scope::default(),
                source,
                tier,
            ))
            .await?;
        if let Some(max_pause) = self.cutover {
            let cutover = Cutover {
                migration: self,
                follower,
                state,
                max_pause,
            };
            return Box::pin(cutover.run()).await.map(Some);
        }
        self.interruptible(self.follow(follower, attempts)).await.map(|()| None)
    }

    async fn lock_tier(&self) -> Result<Option<Session>> {
        let mut tier = self.tier.open("tier").await?;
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
    async fn follow(&self, mut follower: Follower<'_>, attempts: &mut Attempts) -> Result<()> {
        let (origin, command) = if self.back {
            ("the tier".to_owned(), "--revert` to return to the source")
        } else {
            (self.source.address.to_string(), "--cutover` to switch to the tier")
        };
        self.notice(format!(
            "following {origin} from GTID '{}'; run `quorate adopt {command}",
            follower.applied()
        ));
        let mut next_report = Instant::now();
        while follower.tier().lock_owner(CUTOVER_LOCK).await?.is_none() {
            let next_poll = Instant::now() + POLL;
            while Instant::now() < next_poll {
                if self.back {
                    follower.reach_present().await?;
                    tokio::time::sleep_until(next_poll).await;
                } else {
                    follower.batch(None).await?;
                }
            }
            attempts.failing_since = None;
            if Instant::now() >= next_report {
                next_report = Instant::now() + REPORT_INTERVAL;
                let current = follower
                    .direction
                    .shared(position::current(&mut follower.origin).await?);
                let behind = follower.applied().missing_count(&current);
                self.progress(format!(
                    "at GTID '{}', {behind} transactions behind",
                    follower.applied()
                ));
            }
        }
        Ok(())
    }
}
