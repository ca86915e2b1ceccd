//! Finds torn and corrupt copies, beside everything else. Only the supervisor that leads does: it costs the servers' disks.

use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::{Step, Topology};
use quorate_planner::seaweedfs::{Check, Depth, Scrub};
use quorate_seaweedfs::Client;
use tokio::time::sleep;
use tracing::{debug, warn};

use super::{Keeper, LOOK_EVERY, Latest};

/// Most take a millisecond, which is less than it takes to find those that are due among thousands.
const TAILS_IN_A_ROW: usize = 64;

/// What was found.
#[derive(Debug, Default)]
pub(super) struct Scrubber(Mutex<Scrub>);

impl Scrubber {
    pub(super) fn mark(&self, topology: &mut Topology) {
        self.scrub().mark(topology);
    }

    pub(super) fn mended(&self, step: &Step) {
        self.scrub().mended(step);
    }

    /// Never returns. Reading all objects of a copy takes an hour, and a torn one shall not wait for that.
    pub(super) async fn run(&self, keeper: &Keeper, client: &Client, latest: &Latest) {
        let objects = async {
            if keeper.config.scrub_mib > 0 {
                self.check(Depth::Objects, keeper, client, latest).await;
            }
        };
        tokio::join!(self.check(Depth::Tail, keeper, client, latest), objects);
    }

    async fn check(&self, depth: Depth, keeper: &Keeper, client: &Client, latest: &Latest) {
        loop {
            let topology = latest.borrow().clone();
            let mut due = if keeper.leads() {
                self.scrub().due(&topology, depth, Clock.now())
            } else {
                Vec::new()
            };
            if due.is_empty() {
                sleep(LOOK_EVERY).await;
                continue;
            }
            if due.iter().any(|check| check.is_urgent) {
                due.retain(|check| check.is_urgent);
            }
            // What was read is forgotten with each change of leader. If all began with the same copy, the last ones would never have their turn.
            let first = usize::try_from(Clock.unix().0).unwrap_or_default() % due.len();
            due.rotate_left(first);
            due.truncate(if depth == Depth::Tail { TAILS_IN_A_ROW } else { 1 });
            for check in due {
                if !self.carry_out(check, keeper, client, &topology).await {
                    sleep(LOOK_EVERY).await;
                    break;
                }
            }
        }
    }

    /// Says whether the server has answered.
    async fn carry_out(&self, check: Check, keeper: &Keeper, client: &Client, topology: &Topology) -> bool {
        let (cluster, volume, at, depth) = (&keeper.name, check.volume, check.at.clone(), check.depth);
        let rate = u64::from(keeper.config.scrub_mib) << 20;
        let found = match depth {
            Depth::Tail => client.check_tail(topology, volume, &at).await,
            Depth::Objects => client.check_objects(topology, volume, &at, rate).await,
        };
        match found {
            Ok(damage) => {
                if damage.is_some() {
                    warn!(cluster, volume, at, ?depth, "a copy of a volume is damaged");
                }
                self.scrub().note(check, damage, Clock.now());
                true
            }
            Err(error) => {
                debug!(cluster, volume, at, error = %chain(&error), "a copy was not checked");
                self.scrub().postpone(check, Clock.now());
                false
            }
        }
    }

    fn scrub(&self) -> MutexGuard<'_, Scrub> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
