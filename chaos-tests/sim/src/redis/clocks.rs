//! Checks the invariant `clock-free` of docs/protocol.md: wrong clocks change no repair step.

use quorate_model::redis::{Observation, Observations, Step};
use quorate_planner::redis::examine;

use super::model::{Model, node};
use super::{Sabotage, Tier};

/// Checks a supervisor's poll, and returns it as its controller gets it.
pub(super) fn check_poll(
    tier: &mut Tier,
    model: &Model,
    sabotage: Option<Sabotage>,
    mut observations: Observations,
) -> Observations {
    // Only the failure of a node is judged by times.
    let all_answer = observations.values().all(|it| matches!(it, Observation::Reachable(_)));
    if all_answer || model.servers.iter().all(|it| it.clock_offset_ms == 0) {
        return observations;
    }
    let expected = steps(&with_true_clocks(model, observations.clone()));
    if sabotage == Some(Sabotage::ClocksCompared) {
        for observation in observations.values_mut() {
            if let Observation::Reachable(view) = observation {
                view.at_unix_ms = tier.unix().0;
            }
        }
    }
    let planned = steps(&observations);
    if planned != expected {
        tier.fail("clock-free", format!("{planned:?}, but with true clocks {expected:?}"));
    }
    observations
}

fn steps(observations: &Observations) -> Vec<Step> {
    examine(observations).steps().cloned().collect()
}

/// Removes the whole seconds of each clock's error. The planner tells a pong from gossip by the fraction.
fn with_true_clocks(model: &Model, mut observations: Observations) -> Observations {
    for observation in observations.values_mut() {
        let Observation::Reachable(view) = observation else {
            continue;
        };
        let error_ms = model.servers[node(&view.id)].clock_offset_ms / 1000 * 1000;
        view.at_unix_ms = view.at_unix_ms.saturating_add_signed(-error_ms);
        for line in view.nodes.values_mut().filter(|line| !line.myself) {
            line.pong_unix_ms = line.pong_unix_ms.saturating_add_signed(-error_ms);
        }
    }
    observations
}
