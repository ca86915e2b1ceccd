//! Keeps an eye on the masters while the leader moves the keys of a slot. That can take minutes, and a failover outranks it.

use std::time::Duration;

use quorate_model::redis::{Examination, Sights, Step};
use quorate_planner::redis::examine_declared;
use quorate_redis::Client;
use tokio::time::sleep;

use crate::config::RedisConfig;

/// Between looks. Most moves have ended before the first.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Returns once a master should be replaced that was not in `before`.
pub(super) async fn further_outage(client: &Client, config: &RedisConfig, before: &Examination, sights: &Sights) {
    let seeds: Vec<String> = sights.keys().cloned().collect();
    let is_new = |step: &Step| matches!(step, Step::TakeOver { .. }) && !before.steps().any(|old| old == step);
    for round in 0.. {
        sleep(LOOK_EVERY).await;
        let sights = client.sample(&seeds, round).await;
        let found = examine_declared(&sights, config.nodes.len(), config.policy.into());
        if found.steps().any(is_new) {
            return;
        }
    }
}
