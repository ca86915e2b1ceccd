//! Brings a cluster to the state that a task describes.
//!
//! The migration lock lets only one slot migration run at a time. In an offline rollback, migrated keys read as missing
//! until they are back.

use quorate_api::chain;
use quorate_model::redis::{HealthReport, NodeId, Observations, Policy, SlotMigration, Step, Task};
use quorate_planner::redis::{open_migrations, resume_rebalance, resume_reshard, switchover_target};
use quorate_redis::{Client, StepError};

use super::migration::migrate;
use super::session::GOSSIP_DELAY;
use super::{OperationError, Session, members, not_converging, repair};

/// Runs or resumes a task, and returns the state of the cluster afterwards.
///
/// # Errors
/// If it is refused, fails or is stopped.
pub async fn run(session: &mut Session<'_>, task: &Task) -> Result<HealthReport, OperationError> {
    if session.is_resumed() {
        // A former leader that is frozen or partitioned still holds the migration lock.
        let observations = session.poll().await;
        session.ensure_may_continue().await?;
        if let Err(error) = Box::pin(session.client.disconnect_migrators(&observations)).await {
            session.host.note(chain(&error));
        }
    }
    let ended = match task {
        Task::Switchover { from, to } => Box::pin(switchover(session, from, to)).await,
        Task::Fix { policy } => {
            let repaired = Box::pin(repair(session, *policy)).await;
            repaired.and_then(|(report, is_done)| is_done.then_some(report).ok_or_else(not_converging))
        }
        // `anchor_slot` is one of the target's own slots, which identifies its shard after a failover.
        Task::Reshard {
            migrations,
            anchor_slot,
        } => {
            migrate(session, &|observations| {
                resume_reshard(observations, *anchor_slot, migrations)
            })
            .await
        }
        Task::Rebalance { weights, masters } => {
            migrate(session, &|observations| {
                resume_rebalance(observations, weights, masters)
            })
            .await
        }
        Task::Add(new) => Box::pin(members::add(session, new)).await,
        Task::Remove { node, replicas } => Box::pin(members::remove(session, node, replicas)).await,
        Task::Rollback { migrations, offline } => Box::pin(rollback(session, migrations, *offline)).await,
    };
    session.report_conflicts();
    ended
}

async fn switchover(session: &Session<'_>, from: &NodeId, to: &NodeId) -> Result<HealthReport, OperationError> {
    let (observations, report) = session.check(Policy::Store).await?;
    if report.shards.iter().any(|shard| shard.master == *to) {
        return Ok(report);
    }
    let node = switchover_target(&observations, from, Some(to)).map_err(OperationError::refused)?;
    session
        .execute(
            &[Step::HandOver {
                node,
                from: from.clone(),
            }],
            &observations,
        )
        .await?;
    tokio::time::sleep(GOSSIP_DELAY).await;
    Ok(session.check(Policy::Store).await?.1)
}

async fn rollback(
    session: &mut Session<'_>,
    planned: &[SlotMigration],
    offline: bool,
) -> Result<HealthReport, OperationError> {
    let (observations, _) = session.check(Policy::Store).await?;
    // An interrupted rollback is an open migration in the opposite direction. That one must be finished, not reverted.
    let mut open = open_migrations(&observations);
    open.retain(|migration| {
        planned
            .iter()
            .any(|it| (&it.from, &it.to) == (&migration.from, &migration.to))
    });
    if open.is_empty() && !session.is_resumed() {
        session
            .host
            .warn("no slot migration is open between two reachable masters".to_owned());
    }
    for migration in &open {
        session.ensure_may_continue().await?;
        Box::pin(revert(session.client, migration, offline, &observations))
            .await
            .map_err(|error| {
                let what = format!(
                    "Redis slots {} were not returned to {}: {}",
                    migration.slots,
                    migration.from,
                    chain(&error)
                );
                OperationError::failed(
                    what,
                    "`quorate redis check` shows their state; `quorate redis fix` closes them",
                )
            })?;
        session.host.note(format!(
            "slots {} and their keys are back at {}",
            migration.slots, migration.from
        ));
        session.pause(GOSSIP_DELAY).await?;
    }
    if session.is_resumed() {
        return Ok(repair(session, Policy::Store).await?.0);
    }
    Ok(session.check(Policy::Store).await?.1)
}

async fn revert(
    client: &Client,
    migration: &SlotMigration,
    offline: bool,
    observations: &Observations,
) -> Result<(), StepError> {
    let slots: Vec<u16> = migration.slots.iter().collect();
    let mut migrator = client
        .slot_migrator(&migration.from, &migration.to, observations)
        .await?;
    match migrator.roll_back(&slots).await {
        Err(StepError::Irreversible(_)) if offline => migrator.roll_back_offline(&slots).await,
        outcome => outcome.map(drop),
    }
}
