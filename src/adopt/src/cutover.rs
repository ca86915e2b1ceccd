//! Moves writes from the source to the tier. At no time do both accept them.

use std::time::Duration;

use quorate_copy::{Program, Session, Table};
use tokio::time::Instant;

use crate::binlog::{OWN_SERVER, position};
use crate::error::{Error, ErrorKind, Result};
use crate::fence::{self, Fence};
use crate::follow::Follower;
use crate::migration::{Migration, Outcome};
use crate::scope::{Scope, databases};
use crate::state::{Opened, Phase, Progress, State};
use crate::{account_copy, accounts, compare, events};

pub(crate) struct Cutover<'a> {
    pub(crate) migration: &'a Migration,
    pub(crate) follower: Follower<'a>,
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
        let drained = migration
            .within_pause(self.max_pause, self.drain(&fence, &unsettled))
            .await;
        if let Err(error) = drained {
            return Err(self.abort(&fence, error).await);
        }
        // If this commit's outcome is unknown, the next attempt reads it and either opens or unfences.
        let tier = &mut self.follower.target;
        self.state.enter(Phase::Opening(fence.clone()), tier).await?;
        accounts::alter(tier, &self.state.unlock, "UNLOCK").await?;
        let pause_ms = u64::try_from(started.elapsed().as_millis()).ok();
        let outcome = finish(migration, &mut self.follower.origin, tier, &mut self.state, fence).await?;
        Ok(Outcome { pause_ms, ..outcome })
    }

    /// Everything that can be done while the source takes writes.
    async fn prepare(&mut self) -> Result<(Fence, Vec<Table>)> {
        self.follower.catch_up(self.max_pause).await?;
        let unsettled = compare::live(self.migration, &mut self.follower).await?;
        // Reconnects now, because the source scans a binlog file to find the position.
        self.follower.batch(None).await?;
        self.follower.catch_up(self.max_pause).await?;
        self.follower.accounts_changed = false;
        account_copy::copy(&mut self.follower.origin, &mut self.follower.target, &mut self.state).await?;
        fence::require_dedicated_account(&mut self.follower.origin, 1).await?;
        self.follower.catch_up(self.max_pause).await?;
        Ok((Fence::plan(&mut self.follower.origin).await?, unsettled))
    }

    /// Fences the source and proves that the tier has its last transaction.
    async fn drain(&mut self, fence: &Fence, unsettled: &[Table]) -> Result<()> {
        self.state
            .enter(Phase::Fencing(fence.clone()), &mut self.follower.target)
            .await?;
        fence.raise(&mut self.follower.origin).await?;
        self.follower.reach_present().await?;
        if self.follower.accounts_changed {
            return Err(Error::failed("an account changed on the source during the cutover"));
        }
        compare::fenced(&mut self.follower, unsettled).await?;
        Fence::verify(&mut self.follower.origin).await?;
        let last = position::current(&mut self.follower.origin).await?;
        compare::require_position(&self.follower, &last)?;
        // This is also the last chance to notice a lost tier while unfencing is still safe.
        self.state.opened = Some(Opened {
            source: position::by_server(&mut self.follower.origin).await?,
            tier: position::current(&mut self.follower.target).await?.split_local().0,
            databases: databases(&mut self.follower.target).await?,
        });
        Ok(())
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
    let mut tier = migration.tier.open("tier").await?;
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
    let mut source = migration.source.open("source").await.map_err(|error| {
        let accounts = state.unlock.join(", ");
        Error::refused(
            format!("cannot finish opening the tier: {error}"),
            format!("repeat the command. If the source is lost, recreate its events in the tier and run ALTER USER {accounts} ACCOUNT UNLOCK"),
        )
    })?;
    require_untouched(&mut source, tier, state, &fence).await?;
    accounts::alter(tier, &state.unlock, "UNLOCK").await?;
    finish(migration, &mut source, tier, state, fence).await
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
        let events = events::translated(source, tier, &Scope::default()).await?;
        Program::create_all(tier, &events).await.map_err(Error::from)
    };
    events
        .await
        .map_err(|error| error.context("the tier is open, but its scheduled events are incomplete"))?;
    // The tier ignores accounts with host names. A revert must not take them for ones that the operator has locked.
    let accounts = accounts::Account::read_all(tier).await?;
    state
        .unlock
        .retain(|name| accounts.iter().any(|it| it.can_log_in() && it.quoted() == *name));
    state.enter(Phase::Done(fence), tier).await?;
    Ok(outcome)
}

/// Checks on both servers that a finished cutover still stands.
pub(crate) async fn confirm(
    migration: &Migration,
    tier: &mut Session,
    state: &State,
    fence: &Fence,
) -> Result<Outcome> {
    let mut source = migration.source.open("source").await.map_err(|error| {
        Error::refused(
            format!("the tier has opened, but whether the source has taken writes since is unknown: {error}"),
            "if the source is retired, there is nothing left to do",
        )
    })?;
    require_untouched(&mut source, tier, state, fence).await?;
    let accounts = accounts::Account::read_all(tier).await?;
    if !state.unlock.is_empty()
        && !accounts
            .iter()
            .any(|it| it.can_log_in() && state.unlock.contains(&it.quoted()))
    {
        return Err(Error::refused(
            "the tier has opened, but all copied accounts have been locked or dropped since",
            "unlock them in the tier",
        ));
    }
    Outcome::read(tier, fence).await
}

/// Fails unless the source is fenced, and only this migration has written to it since the cutover.
pub(crate) async fn require_untouched(
    source: &mut Session,
    tier: &mut Session,
    state: &State,
    fence: &Fence,
) -> Result<()> {
    let (last, current) = (Progress::load(tier).await?.applied, position::current(source).await?);
    let is_unchanged = match &state.opened {
        Some(opened) => position::by_server(source)
            .await?
            .iter()
            .all(|gtid| gtid.server == OWN_SERVER || opened.source.iter().any(|it| it == gtid)),
        None => current == last,
    };
    if !is_unchanged {
        return Err(Error::refused(
            format!(
                "the tier opened at GTID '{last}', but the source has taken writes since and is at '{current}'; the tier lacks them"
            ),
            "check which of the two the applications have written to. To keep the source, adopt it into a new tier, or drop the copied \
             databases and quorate_adopt in this one first",
        ));
    }
    if !fence.holds(source).await? {
        return Err(Error::refused(
            format!("the tier opened at GTID '{last}', but the source was unfenced since and can take writes"),
            format!("to keep the tier, run on the source: {}", fence.redo_script()),
        ));
    }
    Ok(())
}
