//! Bars the agent's own replica from Redis's elections while the order excludes it, because it is in maintenance mode
//! or may lack acknowledged writes. A restart clears that setting on the server, and the supervisors may be down.

use std::future::pending;
use std::time::Duration;

use quorate_api::chain;
use quorate_model::redis::{Observation, Observations, Step};
use quorate_redis::Peer;
use tokio::time::{sleep, timeout};

use super::agent::Agent;
use super::decision::{DeadLink, ElectionBar};

/// Redis starts an election half a second after it has found the master failed.
const POLL_EVERY: Duration = Duration::from_millis(200);

/// Runs for as long as the server does.
pub(super) async fn enforce(agent: &Agent) -> ! {
    let Agent { client, data_dir, .. } = agent;
    let (mut bar, mut master, mut is_failing) = (ElectionBar::default(), None, false);
    let (client, mut dead_link) = (client.polling(), DeadLink::default());
    let mut cached_peer: Option<(String, Peer)> = None;
    // Only an agent with supervisors has a state directory.
    while agent.node.state_dir().is_some() {
        sleep(POLL_EVERY).await;
        let (previous_position, previous_peer) = (master.take(), cached_peer.take());
        if bar.is_idle(&agent.node.order()) {
            continue;
        }
        let Observation::Reachable(view) = client.poll_address(&data_dir.address).await else {
            continue;
        };
        let source = view.replication.source.clone();
        let probe = source.as_deref().and_then(|master| agent.node.link_to(master));
        if dead_link.next(&view.replication, previous_position.is_some(), probe.as_ref()) {
            let closed = async { client.peer(&data_dir.address).await?.close_master_link().await };
            if matches!(timeout(POLL_EVERY, Box::pin(closed)).await, Ok(Ok(()))) {
                tracing::warn!("the master's host does not answer: closed the replication link");
            }
        }
        if let Some(barred) = agent.decide(|rules| bar.next(rules, &view, previous_position.as_ref())) {
            let step = Step::SetBarred {
                node: view.id.clone(),
                barred,
            };
            let observations = Observations::from([(data_dir.address.clone(), Observation::Reachable(view))]);
            let outcome = Box::pin(client.execute(&step, &observations)).await;
            match &outcome {
                Ok(()) => tracing::info!("{step}"),
                Err(_) if is_failing => {}
                Err(error) => tracing::warn!("failed: {step}: {}", chain(error)),
            }
            is_failing = outcome.is_err();
        }
        let position = async {
            let source = source?;
            let mut peer = match previous_peer {
                Some((address, peer)) if address == source => peer,
                _ => client.peer(&source).await.ok()?,
            };
            let position = peer.replication().await.ok()?;
            Some((position, (source, peer)))
        };
        (master, cached_peer) = timeout(POLL_EVERY, position).await.ok().flatten().unzip();
    }
    pending().await
}
