//! The way back: the fenced source follows the tier, and takes the writes again. At no time do both accept them.
//!
//! A revert leaves the tier closed and equal to the source, so a later migration follows on from there without a new copy.

use std::time::Duration;

use quorate_copy::{Program, Session, Table, database_options, sample};
use quorate_sql::quote::identifier;
use tokio::time::Instant;

use crate::accounts::Account;
use crate::binlog::{OWN_SERVER, position};
use crate::error::{Error, Result};
use crate::fence::{self, Fence};
use crate::follow::{Direction, Follower};
use crate::migration::{Migration, Outcome};
use crate::scope::Scope;
use crate::state::{Opened, Phase, Progress, State, WRITER_LOCK};
use crate::tier_fence::TierFence;
use crate::{account_changes, compare, cutover, events};

/// A router keeps the connection of a client that has left for a minute.
const POOL_SECONDS: u32 = 75;

/// Starts or resumes applying the tier's binlog to the source.
pub(crate) async fn follower<'a>(
    migration: &'a Migration,
    mut tier: Session,
    state: &State,
    fence: &Fence,
) -> Result<Follower<'a>> {
    let opened = opened(state)?;
    let mut source = migration.source.open("source").await?;
    // The caller holds this lock in the tier, so its owner here has lost the migration.
    source.seize(WRITER_LOCK).await?;
    cutover::require_untouched(&mut source, &mut tier, state, fence).await?;
    source.run(format!("SET SESSION server_id={OWN_SERVER}")).await?;
    tier.run(
        "CREATE TABLE IF NOT EXISTS quorate_adopt.barrier (id INT PRIMARY KEY, count BIGINT NOT NULL) ENGINE=InnoDB",
    )
    .await?;
    let scope = Scope::of_tier(&mut tier, &state.databases).await?;
    if position::by_server(&mut source).await? == opened.source {
        source.run("DROP DATABASE IF EXISTS quorate_adopt").await?;
    }
    State::create_tables(&mut source).await?;
    if source.one("SELECT COUNT(*) = 0 FROM quorate_adopt.progress").await? {
        account_changes::add_administrator(&mut source, &mut tier).await?;
        for name in opened.databases.iter().filter(|name| scope.includes(name)) {
            let options = database_options(&mut tier, name).await?.unwrap_or_default();
            source
                .run(format!("CREATE DATABASE IF NOT EXISTS {} {options}", identifier(name)))
                .await?;
        }
        Progress {
            applied: opened.tier.clone(),
            ddl_after: None,
        }
        .save(&mut source)
        .await?;
    }
    Follower::resume(migration, Direction::ToSource, scope, source, tier).await
}

pub(crate) fn opened(state: &State) -> Result<&Opened> {
    state.opened.as_ref().ok_or_else(|| {
        Error::refused(
            "this tier has no record of a cutover to return from",
            "before a cutover, the source still takes the writes. After one by an earlier release, dump the tier and load it there",
        )
    })
}

pub(crate) struct Revert<'a> {
    pub(crate) migration: &'a Migration,
    pub(crate) follower: Follower<'a>,
    pub(crate) state: State,
    /// The source's fence.
    pub(crate) fence: Fence,
    pub(crate) max_pause: Duration,
}

/// What is worked out before the write pause.
struct Plan {
    fence: TierFence,
    unsettled: Vec<Table>,
    /// The tier's events, for the source.
    events: Vec<Program>,
    has_enabled_events: bool,
}

impl Revert<'_> {
    /// An error while the tier may be fenced is also stored in `aborted`; the next attempt must lift that fence.
    pub(crate) async fn run(mut self, aborted: &mut Option<Error>) -> Result<Outcome> {
        let migration = self.migration;
        let plan = migration.interruptible(self.prepare()).await?;
        migration.step("fencing the tier".to_owned());
        let started = Instant::now();
        if let Err(error) = migration.within_pause(self.max_pause, self.drain(&plan)).await {
            return Err(Error::transient(aborted.insert(error).problem.clone()));
        }
        let Self {
            mut follower,
            mut state,
            mut fence,
            ..
        } = self;
        let (tier, source) = (&mut follower.origin, &mut follower.target);
        let locked = Vec::from_iter(
            state
                .unlock
                .iter()
                .filter(|name| !plan.fence.accounts.contains(name))
                .cloned(),
        );
        fence.amend(&locked, plan.has_enabled_events);
        state.tier_accounts = plan.fence.accounts;
        let applied = position::current(source).await?;
        let final_gtid = applied.to_string();
        // If this commit's outcome is unknown, the next attempt reads it and opens one of the two.
        tier.run("BEGIN").await?;
        Progress {
            applied,
            ddl_after: None,
        }
        .save(tier)
        .await?;
        state.enter(Phase::Returning(fence.clone()), tier).await?;
        tier.run("COMMIT").await?;
        open_source(migration, tier, &mut state, &fence).await?;
        let pause_ms = u64::try_from(started.elapsed().as_millis()).ok();
        source.run("DROP DATABASE IF EXISTS quorate_adopt").await?;
        Ok(Outcome {
            final_gtid,
            pause_ms,
            unfence_sql: String::new(),
        })
    }

    async fn prepare(&mut self) -> Result<Plan> {
        let follower = &mut self.follower;
        follower.catch_up(self.max_pause).await?;
        account_changes::require_definers(&mut follower.target, &mut follower.origin).await?;
        let unsettled = compare::live(self.migration, follower).await?;
        self.migration
            .progress("waiting for the administrator's other connections to end".to_owned());
        fence::require_dedicated_account(&mut follower.origin, POOL_SECONDS).await?;
        follower.catch_up(self.max_pause).await?;
        let Follower {
            origin: tier,
            target: source,
            scope,
            ..
        } = follower;
        let fence = TierFence::plan(tier, scope).await?;
        let mut events = fence.events.clone();
        for event in &mut events {
            event.translate_zone(tier, source).await?;
        }
        let known = Vec::from_iter(Account::read_all(source).await?.iter().map(Account::quoted));
        let missing = Vec::from_iter(fence.accounts.iter().filter(|name| !known.contains(name)).cloned());
        if !missing.is_empty() {
            self.migration
                .notice(format!("warning: the source lacks the accounts {}", sample(&missing)));
        }
        // A restart of the source may have started it.
        if source.one("SELECT @@event_scheduler = 'ON'").await? {
            source.run("SET GLOBAL event_scheduler=OFF").await?;
        }
        let has_enabled_events = tier
            .one("SELECT COUNT(*) > 0 FROM mysql.event WHERE status = 'ENABLED'")
            .await?;
        Ok(Plan {
            fence,
            unsettled,
            events,
            has_enabled_events,
        })
    }

    /// Fences the tier and proves that the source has its last transaction.
    async fn drain(&mut self, plan: &Plan) -> Result<()> {
        let follower = &mut self.follower;
        self.state
            .enter(
                Phase::Reverting(self.fence.clone(), plan.fence.clone()),
                &mut follower.origin,
            )
            .await?;
        plan.fence.raise(&mut follower.origin, &follower.scope).await?;
        follower.reach_present().await?;
        let changes = follower.changes;
        compare::fenced(follower, &plan.unsettled).await?;
        for event in events::read(&mut follower.target, &follower.scope).await? {
            event.remove(&mut follower.target).await?;
        }
        Program::create_all(&mut follower.target, &plan.events).await?;
        TierFence::verify(&mut follower.origin, &follower.scope).await?;
        // Heartbeats keep the tier's position moving, so the proof is that nothing else arrives.
        follower.reach_present().await?;
        if follower.changes != changes {
            return Err(Error::refused(
                "the tier took a write behind its fence",
                "stop what uses the administrator's account",
            ));
        }
        cutover::require_untouched(&mut follower.target, &mut follower.origin, &self.state, &self.fence).await
    }
}

/// The steps after the commit point.
pub(crate) async fn open_source(
    migration: &Migration,
    tier: &mut Session,
    state: &mut State,
    fence: &Fence,
) -> Result<()> {
    fence.lift(&migration.source).await.map_err(|mut error| {
        error.remedy = format!("repeat the command, or run on the source: {}", fence.undo_script());
        error.context("the tier is closed, and the source may still be fenced")
    })?;
    migration.step("the source is open for writes, and the tier is closed".to_owned());
    state.enter(Phase::Following, tier).await
}

/// Checks on both servers that a finished revert still stands.
pub(crate) async fn confirm(migration: &Migration, tier: &mut Session, state: &State) -> Result<Outcome> {
    opened(state)?;
    let scope = Scope::of_tier(tier, &state.databases).await?;
    TierFence::verify(tier, &scope).await?;
    let mut source = migration.source.open("source").await?;
    let applied = Progress::load(tier).await?.applied;
    if source.one("SELECT @@read_only").await? || !position::current(&mut source).await?.covers(&applied) {
        return Err(Error::refused(
            format!("the tier is closed, but the source is read-only or lacks GTID '{applied}'"),
            "check the source",
        ));
    }
    Ok(Outcome {
        final_gtid: applied.to_string(),
        pause_ms: None,
        unfence_sql: String::new(),
    })
}
