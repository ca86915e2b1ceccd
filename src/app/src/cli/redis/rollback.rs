//! `redis rollback`: returns half-migrated slots and their keys to the source.

use clap::Args;
use quorate_model::redis::{Shift, Sights};
use quorate_planner::redis::open_migrations;
use quorate_redis::{Client, StepError};
use tokio::time::sleep;

use super::{SETTLING, Target, capacity, exit, look, show, warn_of_conflicts};
use crate::output::{Console, Exit, Problem};

/// Which cluster, and whether its clients are stopped.
#[derive(Debug, Args)]
pub(super) struct RollbackOptions {
    #[command(flatten)]
    pub(super) target: Target,
    /// Go on even if migrated keys read as missing until they are back, as on Valkey. Stop the slots' clients first
    #[arg(long)]
    offline: bool,
    /// Only show what would move back
    #[arg(long)]
    dry_run: bool,
}

/// Rolls back every open migration.
pub(super) async fn run(console: Console, options: RollbackOptions) -> anyhow::Result<Exit> {
    let client = options.target.client()?;
    let (sights, _) = look(&client, &options.target.nodes).await?;
    let open = open_migrations(&sights);
    if options.dry_run {
        let reverse = |Shift { from, to, slots }| Shift {
            from: to,
            to: from,
            slots,
        };
        let back: Vec<Shift> = open.into_iter().map(reverse).collect();
        return capacity::show(console, &client, &back, &sights)
            .await
            .map(|()| Exit::Ok);
    }
    if open.is_empty() {
        console.remark("no slot migration is open between two reachable masters");
    }
    for shift in &open {
        let outcome = roll_back(&client, shift, options.offline, &sights).await;
        warn_of_conflicts(&client, |line| console.remark(line));
        outcome.map_err(|error| {
            let what = format!("Redis slots {} were not returned to {}", shift.slots, shift.from);
            Problem::new(
                what,
                "`quorate redis check` shows their state; `quorate redis fix` closes them",
            )
            .because(error)
        })?;
        console.remark(format_args!(
            "slots {} and their keys are back at {}",
            shift.slots, shift.from
        ));
        sleep(SETTLING).await;
    }
    let (_, found) = look(&client, &options.target.nodes).await?;
    show(console, &found)?;
    Ok(exit(&found))
}

async fn roll_back(client: &Client, shift: &Shift, offline: bool, sights: &Sights) -> Result<(), StepError> {
    let slots: Vec<u16> = shift.slots.iter().collect();
    let mut mover = client.mover(&shift.from, &shift.to, sights).await?;
    match mover.roll_back(&slots).await {
        Err(StepError::Irreversible(_)) if offline => mover.roll_back_offline(&slots).await,
        outcome => outcome.map(drop),
    }
}
