//! The planned stop of a Redis server: a master hands over first.

use std::process::ExitStatus;
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine, Sight, Sights, Step, TakeoverCause};
use quorate_planner::redis::is_still_there;
use tokio::time::{Instant, sleep, timeout};

use super::agent::{Agent, POLL_EVERY};
use crate::host::error::ServeError;
use crate::host::process::Process;

/// How long a stop waits for a replica that was just restarted: Docker kills after 10 s, and the handover is still to come.
const SUCCESSOR_MAX: Duration = Duration::from_secs(7);
/// For how long a handover is tried again. Either server may stall for a moment, as when it syncs a file.
const RETRY_MAX: Duration = Duration::from_secs(3);

/// Lets a replica take over, and then ends the server.
pub(super) async fn stop(agent: &Agent, server: &mut Process) -> Result<ExitStatus, ServeError> {
    let deadline = Instant::now() + RETRY_MAX;
    while let Some((own, _)) = agent.home.cluster() {
        let sights = agent.poll_cluster().await;
        if let Some(step) = agent.decide(|rules| rules.hand_over(&own.id, &sights)) {
            let outcome = agent.promote(&step, TakeoverCause::Stopping, &sights).await;
            tracing::info!("{outcome}");
        }
        if !may_hand_over(agent, &sights) {
            break;
        }
        if Instant::now() >= deadline {
            tracing::warn!("{} stops without a handover: no replica was ready", own.id);
            break;
        }
        sleep(POLL_EVERY).await;
    }
    server.stop().await
}

fn may_succeed(agent: &Agent, own: &NodeId, other: &NodeLine) -> bool {
    other.master() == Some(own) && !agent.decide(|rules| rules.order.is_in_maintenance(&other.id, rules.now))
}

/// Whether it still has slots and a replica, and neither is known to be gone. Its `nodes.conf` tells also while it is silent.
fn may_hand_over(agent: &Agent, sights: &Sights) -> bool {
    let may_live = |address: &String| !matches!(sights.get(address), Some(Sight::Refuses | Sight::Unreachable { .. }));
    let known = agent.home.nodes().unwrap_or_default();
    let Some(own) = known.values().find(|line| line.myself && !line.slots.is_empty()) else {
        return false;
    };
    let replicas = known.values().filter(|line| may_succeed(agent, &own.id, line));
    may_live(&agent.home.address) && replicas.filter_map(|line| line.address.as_ref()).any(may_live)
}

/// A replica that was just restarted gets a full copy, and then writes its first log. Without the copy the shard would stand still. If it
/// led without the log and died, neither server could start without a person.
pub(super) async fn wait_for_successor(agent: &Agent) {
    let Some(why) = unready(agent).await else { return };
    tracing::info!("the handover waits until {why}");
    let ready = async {
        while unready(agent).await.is_some() {
            sleep(POLL_EVERY).await;
        }
    };
    if timeout(SUCCESSOR_MAX, ready).await.is_err() {
        tracing::warn!("the handover waits no longer than {SUCCESSOR_MAX:?}");
    }
}

/// What is worth waiting for.
async fn unready(agent: &Agent) -> Option<String> {
    let (own, _) = agent.home.cluster()?;
    let sights = agent.poll_cluster().await;
    let Some(Step::HandOver { node, .. }) = agent.decide(|rules| rules.hand_over(&own.id, &sights)) else {
        let runs = |address: &String| matches!(sights.get(address), Some(Sight::Answers(_) | Sight::Busy { .. }));
        let known = agent.home.nodes()?;
        let mut replicas = known.values().filter(|line| may_succeed(agent, &own.id, line));
        let copying = replicas.find(|line| line.address.as_ref().is_some_and(runs))?;
        return runs(&agent.home.address).then(|| format!("{} has finished its full synchronization", copying.id));
    };
    let (address, _) = sights.iter().find(|(_, sight)| is_still_there(&node, sight))?;
    let asked = async { agent.client.peer(address).await?.is_rewriting_log().await };
    let is_rewriting = asked.await.unwrap_or_else(|error| error.is_timeout());
    is_rewriting.then(|| format!("{node} has rewritten its AOF"))
}
