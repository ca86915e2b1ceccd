//! Migrates slots while clients are served. It plans again after each round, because masters may fail meanwhile.
//!
//! A round polls the cluster, plans the remaining migrations and runs them. The keys in transit are backed up, because
//! they may exist only on the target when it fails.

use quorate_api::chain;
use quorate_model::redis::{HealthReport, Observations, Policy, SlotMigration};
use quorate_planner::redis::Refusal;
use quorate_redis::StepError;

use super::rescue::{self, AtRiskKeys};
use super::session::{GOSSIP_DELAY, ROUNDS_MAX};
use super::{ErrorKind, OperationError, Session, capacity, not_converging, repair};

/// The number of slots that are open at the same time.
const BATCH: usize = 16;

/// Returns the remaining migrations, or the reason that none may start.
type Remaining<'a> = &'a (dyn Fn(&Observations) -> Result<Vec<SlotMigration>, Refusal> + Sync);

/// Migrates until nothing remains.
pub(super) async fn migrate(
    session: &mut Session<'_>,
    remaining: Remaining<'_>,
) -> Result<HealthReport, OperationError> {
    // Copies of the keys that were in transit when a node failed.
    let mut at_risk = AtRiskKeys::default();
    let ended = Box::pin(rounds(session, remaining, &mut at_risk)).await;
    let verified = rescue::verify_arrival(session, at_risk).await;
    ended.and_then(|report| verified.map(|()| report))
}

async fn rounds(
    session: &mut Session<'_>,
    remaining: Remaining<'_>,
    at_risk: &mut AtRiskKeys,
) -> Result<HealthReport, OperationError> {
    let (mut may_be_open, mut has_begun) = (session.is_resumed(), session.is_resumed());
    for _ in 0..ROUNDS_MAX {
        let (observations, report) = session.check(Policy::Store).await?;
        let migrations = match remaining(&observations) {
            Ok(migrations) if migrations.is_empty() => return Ok(report),
            Ok(migrations) => migrations,
            Err(why) if !may_be_open => return Err(OperationError::refused(why)),
            Err(_) => {
                repair(session, Policy::Store).await?;
                may_be_open = false;
                continue;
            }
        };
        may_be_open = true;
        let mut warnings = Vec::new();
        let checked = Box::pin(capacity::refusal(session, &migrations, &observations, &mut warnings)).await;
        match checked {
            Ok(None) => warnings.into_iter().for_each(|line| session.host.warn(line)),
            Ok(Some(refusal)) => return Err(refusal),
            Err(error) if !has_begun => return Err(error.into()),
            // A master has failed since the poll.
            Err(error) => {
                session.host.note(chain(&error));
                continue;
            }
        }
        session.seeds.extend(observations.keys().cloned());
        if std::mem::replace(&mut has_begun, true) {
            session.host.note("continuing with the remaining slots".to_owned());
        }
        Box::pin(round(session, &migrations, &observations, at_risk)).await?;
        session.pause(GOSSIP_DELAY).await?;
    }
    Err(not_converging())
}

/// If a node fails, the rest is left to the next round. A cancellation waits for the open slots.
async fn round(
    session: &Session<'_>,
    migrations: &[SlotMigration],
    observations: &Observations,
    at_risk: &mut AtRiskKeys,
) -> Result<(), OperationError> {
    let total: usize = migrations.iter().map(|migration| migration.slots.len()).sum();
    let (mut done, mut keys) = (0, 0);
    for migration in migrations {
        session.ensure_may_continue().await?;
        let mut migrator = match session
            .client
            .slot_migrator(&migration.from, &migration.to, observations)
            .await
        {
            Ok(migrator) => migrator,
            Err(error) => return interrupted(session, &error, done, total),
        };
        let slots: Vec<u16> = migration.slots.iter().collect();
        for batch in slots.chunks(BATCH) {
            match Box::pin(migrator.slots(batch)).await {
                Ok(moved) => (done, keys) = (done + batch.len(), keys + moved),
                Err(error) => {
                    at_risk.add(session, migrator.into_backups());
                    return interrupted(session, &error, done, total);
                }
            }
            session.host.progress(done, total, keys);
            if session.stop.is_cancelled() {
                let remedy = format!(
                    "no slot is open; to continue, repeat the command, with `--slots {}` if it had that option; after `add`, run `quorate redis rebalance`",
                    total - done
                );
                return Err(OperationError::new(
                    ErrorKind::Cancelled,
                    format!("stopped after {done} of {total} slots"),
                    remedy,
                ));
            }
        }
    }
    session
        .host
        .note(format!("{done} slots with {keys} keys moved in this round"));
    Ok(())
}

/// Fails if another round would meet the same error.
fn interrupted(session: &Session<'_>, error: &StepError, done: usize, total: usize) -> Result<(), OperationError> {
    let what = format!(
        "the slot migration stopped after {done} of {total} slots: {}",
        chain(error)
    );
    let remedy = match error {
        StepError::Busy(_) => "wait until `quorate redis check` no longer reports `slot.moving`",
        StepError::TargetFull { .. } => {
            "raise `maxmemory` on the target and its replicas, run `quorate redis fix`, and repeat the command"
        }
        _ => {
            session.host.note(what);
            return Ok(());
        }
    };
    Err(OperationError::failed(what, remedy))
}
