//! Moves writes from the source to the tier. At no time do both accept them.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use crate::binlog::position;
use crate::catalog::{Table, databases};
use crate::error::{Error, ErrorKind, Result};
use crate::fence::Fence;
use crate::follow::Follower;
use crate::migration::{Migration, Outcome};
use crate::session::Session;
use crate::state::{Phase, Progress, State};
use crate::{accounts, checksum, tools};

/// Each round applies what the source wrote during the previous one.
const CATCH_UP_ROUNDS: u32 = 50;

pub(crate) struct Cutover<'a> {
    pub(crate) migration: &'a Migration,
    pub(crate) source: Session,
    pub(crate) follower: Follower,
    pub(crate) state: State,
    pub(crate) max_pause: Duration,
}

impl Cutover<'_> {
    pub(crate) async fn run(mut self) -> Result<Outcome> {
        let migration = self.migration;
        let (fence, unsettled) = migration.interruptible(self.prepare()).await?;
        migration.step(format!("fencing the source {}", migration.source.address));
        migration.notice(format!(
            "to lift the fence by hand, run as {}: {}",
            migration.source.user,
            fence.undo_script()
        ));
        let started = Instant::now();
        let limit = self.max_pause;
        let drained = timeout(limit, migration.interruptible(self.drain(&fence, &unsettled))).await;
        let drained = drained.unwrap_or_else(|_| {
            Err(Error::refused(
                format!("the cutover did not finish within --max-pause ({limit:?})"),
                "repeat it when no long transaction runs, or raise --max-pause",
            ))
        });
        if let Err(error) = drained {
            return Err(self.abort(&fence, error).await);
        }
        // If this commit's outcome is unknown, the next attempt reads it and either opens or unfences.
        let tier = &mut self.follower.tier;
        self.state.enter(Phase::Opening(fence.clone()), tier).await?;
        unlock(tier, &self.state).await?;
        let pause_ms = u64::try_from(started.elapsed().as_millis()).ok();
        let outcome = finish(migration, &mut self.source, tier, &mut self.state, fence).await?;
        Ok(Outcome { pause_ms, ..outcome })
    }

    /// Everything that can be done while the source takes writes.
    async fn prepare(&mut self) -> Result<(Fence, BTreeMap<String, Table>)> {
        self.catch_up().await?;
        let unsettled = checksum::compare_live(self.migration, &mut self.source, &mut self.follower).await?;
        // Reconnects now, because the source scans a binlog file to find the position.
        self.follower.batch(None).await?;
        self.catch_up().await?;
        self.follower.accounts_changed = false;
        accounts::copy(&mut self.source, &mut self.follower.tier, &mut self.state).await?;
        self.catch_up().await?;
        Fence::require_dedicated_account(&mut self.source).await?;
        Ok((Fence::plan(&mut self.source).await?, unsettled))
    }

    async fn catch_up(&mut self) -> Result<()> {
        self.migration.progress("catching up with the source".to_owned());
        for _ in 0..CATCH_UP_ROUNDS {
            let started = Instant::now();
            self.follower.reach(&position::current(&mut self.source).await?).await?;
            if started.elapsed() < self.max_pause / 10 {
                return Ok(());
            }
        }
        Err(Error::refused(
            format!(
                "the tier stays more than a tenth of --max-pause ({:?}) behind the source",
                self.max_pause
            ),
            "repeat the cutover under less write load, or raise --max-pause",
        ))
    }

    /// Fences the source and proves that the tier has its last transaction.
    async fn drain(&mut self, fence: &Fence, unsettled: &BTreeMap<String, Table>) -> Result<()> {
        self.state
            .enter(Phase::Fencing(fence.clone()), &mut self.follower.tier)
            .await?;
        fence.raise(&mut self.source).await?;
        self.follower.reach(&position::current(&mut self.source).await?).await?;
        if self.follower.accounts_changed {
            return Err(Error::failed("an account changed on the source during the cutover"));
        }
        checksum::compare_fenced(&mut self.source, &mut self.follower.tier, unsettled).await?;
        Fence::verify(&mut self.source).await?;
        checksum::require_position(&self.follower, &position::current(&mut self.source).await?)?;
        // The last chance to notice a lost tier while unfencing is still safe.
        self.follower.tier.run("DO 1").await
    }

    /// Unfences the source. The error is never retried, since each attempt disconnects the applications.
    async fn abort(self, fence: &Fence, cause: Error) -> Error {
        let migration = self.migration;
        drop(self);
        if let Err(error) = fence.lift(&migration.source).await {
            return Error::new(
                ErrorKind::Failed,
                format!("{cause}; the tier is closed, and the source may still be fenced: {error}"),
                format!("repeat the command, or run on the source: {}", fence.undo_script()),
            );
        }
        migration.step("the cutover failed; the source is unfenced".to_owned());
        if let Err(error) = record_unfenced(migration).await {
            migration.notice(format!("the next run will unfence the source again: {error}"));
        }
        Error::refused(
            format!("{cause}; the source is unfenced and the tier stays closed"),
            cause.remedy,
        )
    }
}

async fn record_unfenced(migration: &Migration) -> Result<()> {
    let mut tier = Session::open("tier", &migration.tier).await?;
    // Another process that gets the lock first does the same.
    if tier.lock(crate::state::WRITER_LOCK, 2).await?
        && let Some(mut state) = State::load(&mut tier).await?
        && matches!(state.phase, Phase::Fencing(_))
    {
        state.enter(Phase::Following, &mut tier).await?;
    }
    Ok(())
}

/// Completes a cutover that was interrupted after the final GTID was proven.
pub(crate) async fn resume(
    migration: &Migration,
    tier: &mut Session,
    state: &mut State,
    fence: Fence,
) -> Result<Outcome> {
    let mut source = Session::open("source", &migration.source).await.map_err(|error| {
        let accounts = state.unlock.join(", ");
        Error::refused(
            format!("cannot finish opening the tier: {error}"),
            format!("repeat the command. If the source is lost, recreate its events in the tier and run ALTER USER {accounts} ACCOUNT UNLOCK"),
        )
    })?;
    let (applied, current) = (
        Progress::load(tier).await?.applied,
        position::current(&mut source).await?,
    );
    if applied != current || !Fence::plan(&mut source).await?.locks_nothing() {
        return Err(Error::refused(
            format!(
                "the tier began to open at GTID '{applied}', but the source was unfenced since and is at '{current}'"
            ),
            "check which of the two the applications have written to. To keep the source, migrate into a new tier",
        ));
    }
    unlock(tier, state).await?;
    finish(migration, &mut source, tier, state, fence).await
}

async fn unlock(tier: &mut Session, state: &State) -> Result<()> {
    if state.unlock.is_empty() {
        return Ok(());
    }
    tier.run(format!(
        "ALTER USER IF EXISTS {} ACCOUNT UNLOCK",
        state.unlock.join(", ")
    ))
    .await
}

/// Creates the scheduled events, which start to run at once.
async fn finish(
    migration: &Migration,
    source: &mut Session,
    tier: &mut Session,
    state: &mut State,
    fence: Fence,
) -> Result<Outcome> {
    let outcome = Outcome::read(tier, &fence).await?;
    migration.step(format!(
        "the tier is open for writes at the source's final GTID '{}'",
        outcome.final_gtid
    ));
    let events = async {
        let dump = tools::dump(&migration.source, &databases(source).await?, tools::EVENTS).await?;
        tools::load(&migration.tier, tier, dump).await
    };
    events
        .await
        .map_err(|error| error.context("the tier is open, but its scheduled events are incomplete"))?;
    state.enter(Phase::Done(fence), tier).await?;
    Ok(outcome)
}
