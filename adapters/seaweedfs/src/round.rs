//! Runs one round of repairs under SeaweedFS's admin lock, with as many concurrent steps as the servers allow.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_model::seaweedfs::{RepairLimiter, Step, Topology};
use tokio::time::sleep;

use crate::{Client, Error, Lock};

/// No step starts later than this into a round: the plan's topology is then old, and something more urgent may have
/// happened.
const BEGIN_WITHIN: Duration = Duration::from_secs(5);

/// The outcome of running one plan.
#[derive(Debug, Default)]
pub struct RepairRound {
    /// The finished steps, each with whether it changed anything. The others are left for the next round.
    pub ended: Vec<(Step, Result<bool, Error>)>,
    /// Why the lock was lost, if it was. The running steps were then aborted.
    pub lock_error: Option<Error>,
}

impl Client {
    /// Sets the volume servers that are hung. Repair and scrub calls to them fail immediately, including running ones.
    /// A step then undoes its work on the other servers, as after any failure.
    pub fn set_hung_servers(&self, hung: BTreeSet<String>) {
        self.pool.hung_servers.send_replace(hung);
    }

    /// Runs one step at up to `rate` bytes a second, and returns whether it changed anything. The caller holds the [lock](Self::lock).
    /// A step that left a choice of copies names the chosen one afterwards.
    ///
    /// # Errors
    /// A server refuses or does not answer. No needed copy has then been unmounted.
    pub async fn execute(&self, step: &mut Step, rate: u64, topology: &Topology) -> Result<bool, Error> {
        Box::pin(self.replicas(topology, step.volume(), rate).execute(step)).await
    }

    /// Runs steps at their rates, each as soon as its servers are free, until none runs.
    pub async fn execute_all(&self, mut steps: Vec<(Step, u64)>, topology: &Topology, lock: &mut Lock) -> RepairRound {
        let execute = |(mut step, rate): (Step, u64)| async move {
            let result = self.execute(&mut step, rate, topology).await;
            (step, result)
        };
        // `slots` limits the steps that run on each server at once. It is unrelated to volume slots.
        let (mut slots, mut running, mut round) = (
            RepairLimiter::default(),
            FuturesUnordered::new(),
            RepairRound::default(),
        );
        let (mut start_deadline, mut renewal) = (pin!(sleep(BEGIN_WITHIN)), pin!(sleep(Lock::RENEW_EVERY)));
        while round.lock_error.is_none() {
            running.extend(slots.begin_all(&mut steps).into_iter().map(execute));
            tokio::select! {
                // If this process was suspended, another client may hold the lock. Renewing first detects that before
                // any further call.
                biased;
                () = &mut renewal => {
                    renewal.set(sleep(Lock::RENEW_EVERY));
                    round.lock_error = lock.renew().await.err();
                }
                () = &mut start_deadline, if !steps.is_empty() => steps.clear(),
                ended = running.next() => {
                    let Some((step, result)) = ended else { break };
                    slots.end(&step);
                    round.ended.push((step, result));
                }
            }
        }
        round
    }
}
