//! One round of repairs: as many at a time as the servers can do, under SeaweedFS's lock.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_model::seaweedfs::{Busy, Step, Topology};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::{Client, Error, Lock};

/// Between renewals of the lock, which lasts for ten seconds.
const LOCK_EVERY: Duration = Duration::from_secs(3);
/// After this no further step of a plan is begun: its look is old, and something more urgent may have happened.
const BEGIN_WITHIN: Duration = Duration::from_secs(5);

/// What is due by one look.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// In their order, each with the most that it may copy in bytes a second; 0: no limit.
    pub steps: Vec<(Step, u64)>,
    /// The look.
    pub seen: Arc<Topology>,
    /// How many steps of the round had ended before the look. Only their volumes may get another step.
    pub ended_before: usize,
}

/// A step that has ended.
#[derive(Debug)]
pub struct Ended {
    /// The step.
    pub step: Step,
    /// Whether there was anything to do.
    pub result: Result<bool, Error>,
    /// The look that it was planned on.
    pub seen: Arc<Topology>,
}

/// What a round tells as it goes.
#[derive(Debug)]
pub enum Progress {
    /// A step has begun, with the most that it may copy in bytes a second; 0: no limit.
    Begun(Step, u64),
    /// One has ended.
    Ended(Ended),
}

/// What became of a round with one plan.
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

    /// As [`Self::carry_out_plans`], with the [steps](Plan::steps) of one look.
    pub async fn carry_out_all(&self, steps: Vec<(Step, u64)>, seen: &Topology, lock: &mut Lock) -> Round {
        let (_, plans) = watch::channel(Plan {
            steps,
            seen: Arc::new(seen.clone()),
            ended_before: 0,
        });
        let mut ended = Vec::new();
        let tell = |progress| {
            if let Progress::Ended(it) = progress {
                ended.push((it.step, it.result));
            }
        };
        let broken = self.carry_out_plans(plans, lock, tell).await.err();
        Round { ended, broken }
    }

    /// Carries out the steps of the newest plan, each as soon as its servers are free, until none runs. So a long copy holds up only its
    /// own servers.
    ///
    /// # Errors
    /// The lock was lost. Whatever was under way then was broken off.
    pub async fn carry_out_plans(
        &self,
        mut plans: watch::Receiver<Plan>,
        lock: &mut Lock,
        mut tell: impl FnMut(Progress),
    ) -> Result<(), Error> {
        let carry_out = async |(mut step, rate): (Step, u64), seen: Arc<Topology>| {
            let result = self.replicas(&seen, step.volume(), rate).carry_out(&mut step).await;
            Ended { step, result, seen }
        };
        let (mut busy, mut running) = (Busy::default(), FuturesUnordered::new());
        let (mut late, mut renewal) = (pin!(sleep(BEGIN_WITHIN)), pin!(sleep(LOCK_EVERY)));
        let mut plan = plans.borrow_and_update().clone();
        loop {
            for (step, rate) in busy.begin_all(&mut plan.steps) {
                tell(Progress::Begun(step.clone(), rate));
                running.push(carry_out((step, rate), plan.seen.clone()));
            }
            tokio::select! {
                // After this process stood still the lock may be somebody else's: that is found out before any further call.
                biased;
                () = &mut renewal => {
                    renewal.set(sleep(LOCK_EVERY));
                    lock.renew().await?;
                }
                Ok(()) = plans.changed() => {
                    plan = plans.borrow_and_update().clone();
                    busy.release(plan.ended_before);
                    late.set(sleep(BEGIN_WITHIN));
                }
                () = &mut late, if !plan.steps.is_empty() => plan.steps.clear(),
                ended = running.next() => {
                    let Some(ended) = ended else { return Ok(()) };
                    busy.end(&ended.step);
                    tell(Progress::Ended(ended));
                }
            }
        }
    }
}
