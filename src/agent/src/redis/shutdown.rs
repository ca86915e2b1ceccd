//! The planned stop of a Redis server. A master first hands over to a replica.

use std::process::ExitStatus;
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine, Observation, Observations, TakeoverCause};
use tokio::time::{Instant, sleep};

use super::agent::{Agent, POLL_EVERY};
use super::decision::owns_slots;
use crate::host::error::ServeError;
use crate::host::process::Process;

/// How long a handover, and the count of the keys, are retried. A server may stall briefly, as while it syncs a file.
const RETRY_MAX: Duration = Duration::from_secs(3);
/// How long a former master keeps answering with redirections. An idle router learns of the handover only by its next
/// poll, within 1.3 s. It cannot know whether a write that it has sent to an exiting server has run.
const REDIRECT_FOR: Duration = Duration::from_millis(1500);

/// Hands over to a replica if possible, then stops the server.
pub(super) async fn stop(agent: &Agent, server: &mut Process) -> Result<ExitStatus, ServeError> {
    let is_master = || agent.data_dir.membership().is_some_and(|(own, _)| owns_slots(&own));
    let (was_master, deadline) = (is_master(), Instant::now() + RETRY_MAX);
    while let Some((own, _)) = agent.data_dir.membership() {
        let observations = agent.poll_cluster().await;
        if let Some(step) = agent.decide(|rules| rules.hand_over(&own.id, &observations)) {
            let outcome = agent.promote(&step, TakeoverCause::Stopping, &observations).await;
            tracing::info!("{outcome}");
        }
        if !may_hand_over(agent, &observations) {
            break;
        }
        if Instant::now() >= deadline {
            tracing::warn!("{} stops without a handover: no replica was ready", own.id);
            break;
        }
        sleep(POLL_EVERY).await;
    }
    if was_master && !is_master() {
        sleep(REDIRECT_FOR).await;
    }
    // It may have been promoted again meanwhile.
    if is_master() {
        agent.stopped_without_keys.set(has_no_keys(agent).await);
    }
    server.stop().await
}

async fn has_no_keys(agent: &Agent) -> bool {
    let deadline = Instant::now() + RETRY_MAX;
    loop {
        match agent.client.poll_address(&agent.data_dir.address).await {
            Observation::Reachable(view) => return view.keys == 0,
            Observation::Unresponsive if Instant::now() < deadline => sleep(POLL_EVERY).await,
            _ => return false,
        }
    }
}

pub(super) fn is_promotable_replica(agent: &Agent, own: &NodeId, other: &NodeLine) -> bool {
    other.master() == Some(own) && !agent.decide(|rules| rules.order.is_in_maintenance(&other.id, rules.now))
}

/// Whether the server still has slots and a replica, and neither process is known to be gone. This reads `nodes.conf`,
/// which works even while the server is unresponsive.
fn may_hand_over(agent: &Agent, observations: &Observations) -> bool {
    let may_be_alive = |address: &String| {
        !matches!(
            observations.get(address),
            Some(Observation::ConnectionRefused | Observation::Unreachable { .. })
        )
    };
    let known = agent.data_dir.nodes().unwrap_or_default();
    let Some(own) = known.values().find(|line| line.myself && !line.slots.is_empty()) else {
        return false;
    };
    let replicas = known
        .values()
        .filter(|line| is_promotable_replica(agent, &own.id, line));
    may_be_alive(&agent.data_dir.address) && replicas.filter_map(|line| line.address.as_ref()).any(may_be_alive)
}
