//! Keeps an eye on the masters while the leader moves the keys of a slot. That can take minutes, and a failover outranks it.

use std::time::Duration;

use quorate_model::redis::{Sights, Step, Trouble, Winner};
use quorate_planner::redis::examine_declared;
use quorate_redis::Client;
use tokio::time::sleep;

use crate::config::RedisConfig;

/// Between looks. Most moves have ended before the first.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Whether a step of this repair may be broken off. Not while a torn slot is open: later nothing tells whose keys are the younger ones.
pub(super) fn gives_way(step: &Step, trouble: &Trouble) -> bool {
    let is_torn = |step: &Step| matches!(step, Step::Finish { winner, .. } if *winner == Winner::Receiver);
    matches!(step, Step::Finish { .. } | Step::Return { .. }) && !trouble.next_steps().iter().any(is_torn)
}

/// Returns once a master should be replaced.
pub(super) async fn outage(client: &Client, config: &RedisConfig, sights: &Sights) {
    let seeds: Vec<String> = sights.keys().cloned().collect();
    for round in 0.. {
        sleep(LOOK_EVERY).await;
        let sights = client.sample(&seeds, round).await;
        let found = examine_declared(&sights, config.nodes.len(), config.policy.into());
        if found.steps().any(|step| matches!(step, Step::TakeOver { .. })) {
            return;
        }
    }
}
