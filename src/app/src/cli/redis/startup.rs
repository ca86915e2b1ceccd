//! What the agent checks before it starts its server, so that the start loses no data.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::redis::{NodeLine, Role, Sights};
use quorate_planner::redis::{Gate, gate, is_replaced, successor_of};
use quorate_redis::{Client, Home};
use tokio::time::sleep;

use super::newcomer::{LOOK_EVERY, SAY_EVERY};
use super::recovery::Recovery;
use super::{addresses, damage, promote};
use crate::output::Console;

/// Supervisors replace a dead master within this time. Who has none does it here.
const SUPERVISORS_MAX: Duration = Duration::from_secs(2);

/// Sees to the files. Says whether the server has more than its replicas had when it ended.
pub(super) async fn prepare(console: Console, client: &Client, home: &Home, names: &[String]) -> anyhow::Result<bool> {
    damage::restore_state(console, home);
    addresses::refresh(console, client, home, names).await;
    let was_ahead = home.is_ahead() && home.has_data();
    damage::quarantine_unique_data(console, client, home, was_ahead).await?;
    Ok(was_ahead && has_all_data(home))
}

pub(super) fn has_all_data(home: &Home) -> bool {
    home.has_data() && !home.is_log_short()
}

/// Waits until the start does no harm. Returns whether it is a restart from the AOF in place of a takeover.
pub(super) async fn wait(recovery: Recovery<'_>, names: &[String], is_ahead: bool) -> bool {
    let Recovery {
        console, client, home, ..
    } = recovery;
    let Some((own, mut others)) = home
        .cluster()
        .filter(|(own, _)| own.role == Role::Master && !own.slots.is_empty())
    else {
        return false;
    };
    recovery.fall_back(&own.id, &others).await;
    // Without replicas there is no copy to protect, and empty masters would wait for each other.
    let has_no_replicas = home
        .nodes()
        .is_some_and(|nodes| nodes.values().all(|it| !it.slots.is_empty()));
    let begun = Clock.now();
    let mut said = None;
    loop {
        let mut sights = client.look(&others).await;
        if recovery.gap(&own.id, &sights).is_some() {
            sights = recovery.drain(&own.id, &others).await;
        }
        let now = Clock.now();
        let why = match gate(&own.id, has_all_data(home) || has_no_replicas, &sights) {
            Gate::After(_) if is_ahead => {
                console.remark(format_args!(
                    "{} starts: its replicas lacked something when it ended",
                    own.id
                ));
                return false;
            }
            Gate::Open { why } => {
                console.remark(format_args!("{} starts: {why}", own.id));
                rejoin(recovery, &own, &sights);
                return false;
            }
            Gate::After(step) if recovery.begin(&step, &sights).await => return true,
            Gate::After(step) if now.since(begun) < SUPERVISORS_MAX => format!("until {step}"),
            Gate::After(step) => promote(client, &step, &sights).await,
            Gate::Closed { why } => format!(
                "{}, and {why}. Start the replicas; or let the best of them lead (`redis-cli -h HOST -p PORT cluster failover takeover` there); \
                 `--start-empty` would delete what they have",
                if home.has_data() {
                    "its log has lost its end"
                } else {
                    "it has no data"
                }
            ),
        };
        if said
            .as_ref()
            .is_none_or(|(at, before)| now.since(*at) > SAY_EVERY || *before != why)
        {
            console.remark(format_args!("{} waits: {why}", own.id));
            said = Some((now, why));
        }
        sleep(LOOK_EVERY).await;
        addresses::refresh(console, client, home, names).await;
        if let Some((_, present)) = home.cluster() {
            others = present;
        }
    }
}

/// Prepares a master that has been replaced to start as a replica.
fn rejoin(recovery: Recovery<'_>, own: &NodeLine, sights: &Sights) {
    let successor = successor_of(own, sights);
    if successor.is_some() || is_replaced(own, sights) {
        recovery.quarantine(successor.as_ref(), sights);
    }
    if let Some(leader) = successor
        && let Err(error) = recovery.home.follow(&leader)
    {
        recovery.console.remark(format_args!(
            "it starts as a master, and not as a replica of {leader}: {error}"
        ));
    }
}
