//! Distinguishes a stalled server from a machine that is down.
//!
//! The kernel accepts connections for a busy server until the listen queue is full. After that it drops them, which
//! looks like a machine without power. It also accepts them when every process on the machine is frozen, which looks
//! like a busy server.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::{NodeId, Observation, Observations};

use super::recovery::replicas_of;

/// A machine counts as running for this long after its kernel accepted a connection.
const RUNNING_FOR: Duration = Duration::from_secs(3);

/// The last time that each server accepted a connection without replying, by address.
#[derive(Debug, Clone, Default)]
pub struct Stalls(BTreeMap<String, Moment>);

impl Stalls {
    /// Reclassifies an unreachable server as unresponsive if it was unresponsive within `RUNNING_FOR`.
    pub fn correct(&mut self, observations: &mut Observations, now: Moment) {
        self.0.retain(|_, at| now.since(*at) < RUNNING_FOR);
        for (address, observation) in observations {
            match observation {
                Observation::Unresponsive => drop(self.0.insert(address.clone(), now)),
                Observation::Unreachable { .. } if self.0.contains_key(address) => {
                    *observation = Observation::Unresponsive;
                }
                _ => drop(self.0.remove(address)),
            }
        }
    }
}

/// Reclassifies an unresponsive master as unreachable if its agent is silent too, since a long command does not stop
/// the agent. Replicas stay unresponsive: one that wakes may have writes that the others lack.
pub(super) fn mark_frozen_hosts(observations: &mut Observations, silent_agents: &BTreeSet<NodeId>) {
    for master in silent_agents {
        let address = replicas_of(master, observations).find_map(|replica| replica.nodes.get(master)?.address.clone());
        if let Some(observation @ Observation::Unresponsive) = address.and_then(|it| observations.get_mut(&it)) {
            let why = "neither the server nor its agent responds".to_owned();
            *observation = Observation::Unreachable { why };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_of_connections_is_no_lost_machine_at_first() {
        let (mut stalls, gone) = (Stalls::default(), Observation::Unreachable { why: String::new() });
        for (second, seen, expected) in [
            (0, &gone, &gone),
            (1, &Observation::Unresponsive, &Observation::Unresponsive),
            (3, &gone, &Observation::Unresponsive),
            (4, &gone, &gone),
        ] {
            let mut observations = Observations::from([("a:1".to_owned(), seen.clone())]);
            stalls.correct(&mut observations, Moment::from_micros(second * 1_000_000));
            assert_eq!(&observations["a:1"], expected, "after {second} s");
        }
    }
}
