//! The checks that the agent makes before it starts its server, so that the start loses no data.

use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::redis::{NodeLine, Observations, TakeoverCause};
use quorate_planner::redis::{clear_fail_flag, is_replaced, successor_of};
use quorate_redis::{Client, DataDir};
use tokio::time::sleep;
use tracing::{info, warn};

use super::agent::{Agent, LOG_EVERY, POLL_EVERY};
use super::decision::{Start, owns_slots};
use super::recovery::Recovery;
use super::{addresses, integrity};
use crate::host::error::ServeError;

/// Supervisors replace a dead master within this time. After it, the agent does.
const SUPERVISORS_MAX: Duration = Duration::from_secs(2);
/// For how long after a start the agent clears other nodes' `fail` flags.
const CLEAR_FLAGS_FOR: Duration = Duration::from_secs(15);
const PROMOTE_BY_HAND: &str = "promote the best replica with `redis-cli -h HOST -p PORT cluster failover takeover`";

/// Repairs `nodes.conf`, and quarantines data that the start would delete.
pub(super) async fn prepare(agent: &Agent) -> Result<(), ServeError> {
    let Agent { client, data_dir, .. } = agent;
    integrity::restore_nodes_conf(data_dir);
    addresses::refresh(client, data_dir, &agent.options.nodes).await;
    integrity::quarantine_unique_data(client, data_dir, data_dir.is_ahead()).await
}

/// Waits until the start is safe. Returns whether it is a restart from the AOF instead of a takeover.
pub(super) async fn wait(agent: &Agent) -> Result<bool, ServeError> {
    let (Agent { client, data_dir, .. }, recovery) = (agent, Recovery::new(agent));
    let Some((own, mut others)) = data_dir.membership().filter(|(own, _)| owns_slots(own)) else {
        return Ok(false);
    };
    // If an earlier restart from the AOF failed, promote the replica that was eligible at the crash.
    recovery.fall_back(&own.id, &others).await;
    let has_replicas = data_dir
        .nodes()
        .is_none_or(|nodes| nodes.values().any(|it| it.slots.is_empty()));
    let client = &client.polling();
    let (begun, mut logged, mut may_restart) = (Clock.now(), None, true);
    loop {
        let (mut observations, mut files) = (client.poll(&others).await, recovery.files());
        files.may_restart &= may_restart;
        if agent
            .decide(|rules| rules.recoverable_bytes(&own.id, &files, &observations))
            .is_some()
        {
            observations = recovery.await_replica_drain(&own.id, &others).await;
        }
        let now = Clock.now();
        let why = match agent.decide(|rules| rules.start(&own.id, has_replicas, &files, &observations)) {
            Start::Now { why } => {
                info!("{} starts: {why}", own.id);
                return rejoin(agent, &own, &observations).map(|()| false);
            }
            Start::Restart(restart) if recovery.begin(&own.id, &restart, &observations).await => return Ok(true),
            Start::Restart(_) => {
                may_restart = false;
                continue;
            }
            Start::AfterTakeover(step) if now.since(begun) < SUPERVISORS_MAX => format!("until {step}"),
            Start::AfterTakeover(step) => agent.promote(&step, TakeoverCause::Exited, &observations).await,
            Start::Forbidden(blocker) => format!(
                "a replica may have writes that this server lacks, and is not promoted because {blocker}. End that, or {PROMOTE_BY_HAND}"
            ),
            Start::Blocked { why } => format!(
                "{}, and {why}. Start the replicas, or {PROMOTE_BY_HAND}. `--start-empty` would delete their data",
                if data_dir.has_data() {
                    "its AOF is truncated"
                } else {
                    "it has no data"
                }
            ),
        };
        if logged
            .as_ref()
            .is_none_or(|(at, before)| now.since(*at) > LOG_EVERY || *before != why)
        {
            warn!("{} waits: {why}", own.id);
            logged = Some((now, why));
        }
        sleep(POLL_EVERY).await;
        addresses::refresh(client, data_dir, &agent.options.nodes).await;
        if let Some((_, current_addresses)) = data_dir.membership() {
            others = current_addresses;
        }
    }
}

/// Prepares a master that has been replaced to start as a replica.
fn rejoin(agent: &Agent, own: &NodeLine, observations: &Observations) -> Result<(), ServeError> {
    let successor = successor_of(own, observations);
    if successor.is_some() || is_replaced(own, observations) {
        Recovery::new(agent).quarantine(successor.as_ref(), observations)?;
    }
    if let Some(master) = successor
        && let Err(error) = agent.data_dir.rewrite_as_replica_of(&master)
    {
        warn!("cannot write `nodes.conf`, so the server starts as a master instead of a replica of {master}: {error}");
    }
    Ok(())
}

/// Some nodes still flag a restarted master as failed. Its replica could then be elected while clients write to it, and those writes
/// would be lost. So this also runs during a pause.
pub(super) async fn clear_failure_flags(client: &Client, data_dir: &DataDir) {
    let Some((own, mut addresses)) = data_dir.membership() else {
        return;
    };
    addresses.push(data_dir.address.clone());
    let (client, begun) = (client.polling(), Clock.now());
    while Clock.now().since(begun) < CLEAR_FLAGS_FOR {
        let observations = client.poll(&addresses).await;
        for step in clear_fail_flag(&own.id, &observations) {
            // Supervisors do the same, and may have been first.
            if let Err(error) = client.execute(&step, &observations).await {
                info!("{step}: {}", chain(&error));
            }
        }
        sleep(POLL_EVERY).await;
    }
}
