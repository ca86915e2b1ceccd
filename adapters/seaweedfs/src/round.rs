//! One round of repairs: as many at a time as the servers can do, under SeaweedFS's lock.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_model::seaweedfs::{Busy, Step, Topology};
use tokio::time::sleep;

use crate::{Client, Error, Lock};

/// Between renewals of the lock, which lasts for ten seconds.
const LOCK_EVERY: Duration = Duration::from_secs(3);
/// After this no further step is begun: the look that they come from is old, and something more urgent may have happened.
const BEGIN_WITHIN: Duration = Duration::from_secs(5);

/// What became of a round.
#[derive(Debug, Default)]
pub struct Round {
    /// The steps that have ended, each with whether there was anything to do. The others are left for the next round.
    pub ended: Vec<(Step, Result<bool, Error>)>,
    /// Why the lock was lost. Whatever was under way then was broken off.
    pub broken: Option<Error>,
}

impl Client {
    /// Says which volume servers hang now. The calls of repairs and scrubs to them fail at once, also those under way. A step then takes
    /// back what it had begun at the other servers, as after any failure.
    pub fn give_up_on(&self, hanging: BTreeSet<String>) {
        self.pool.hanging.send_replace(hanging);
    }

    /// Carries out steps in their order, each as soon as its servers are free. With each comes the most that it may copy, in bytes a second;
    /// 0: no limit.
    pub async fn carry_out_all(&self, mut steps: Vec<(Step, u64)>, seen: &Topology, lock: &mut Lock) -> Round {
        let carry_out = async |(mut step, rate): (Step, u64)| {
            let result = self.replicas(seen, step.volume(), rate).carry_out(&mut step).await;
            (step, result)
        };
        let (mut busy, mut running, mut round) = (Busy::default(), FuturesUnordered::new(), Round::default());
        let (mut late, mut renewal) = (pin!(sleep(BEGIN_WITHIN)), pin!(sleep(LOCK_EVERY)));
        loop {
            running.extend(steps.extract_if(.., |(step, _)| busy.begin(step)).map(carry_out));
            tokio::select! {
                // After this process stood still the lock may be somebody else's: that is found out before any further call.
                biased;
                () = &mut renewal => {
                    renewal.set(sleep(LOCK_EVERY));
                    if let Err(error) = lock.renew().await {
                        return Round { broken: Some(error), ..round };
                    }
                }
                () = &mut late, if !steps.is_empty() => steps.clear(),
                ended = running.next() => {
                    let Some(ended) = ended else { return round };
                    busy.end(&ended.0);
                    round.ended.push(ended);
                }
            }
        }
    }
}
