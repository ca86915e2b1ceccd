//! The round of repairs that is under way: it gets a new plan at each look, and its results are told as they come.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::{Future, pending};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::{RepairView, RunningView};
use quorate_model::Moment;
use quorate_model::seaweedfs::{Step, Topology, VolumeId};
use quorate_seaweedfs::{Client, Ended, Error, Plan, Progress};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Due;
use super::survey::Seen;

/// Between the results of a long round: each is an event, and only fifty are kept.
const TOLD_EVERY: Duration = Duration::from_secs(5);
/// After so long nothing is begun for a while. Unless a copy is long the round ends then, and somebody else can take the lock.
const BUSY_S: u64 = 60;
const DRAINING_S: u64 = 5;
/// Steps of a round that its event names.
const STEPS_TOLD: usize = 20;

/// What became of some steps.
#[derive(Debug, Default)]
pub(super) struct Done {
    /// Those that were carried out, each with what was known when it began.
    pub(super) steps: Vec<(Step, Arc<Topology>)>,
    /// Those that failed, and why.
    pub(super) failed: Vec<(Step, String)>,
    /// Why the lock could not be had, or kept.
    pub(super) unlocked: Option<String>,
    /// What was mended, and what failed; nothing if there was nothing to do.
    pub(super) views: [Option<RepairView>; 2],
    /// The round has ended.
    pub(super) is_last: bool,
}

type Running<'a> = Pin<Box<dyn Future<Output = Result<(), Error>> + Send + 'a>>;

/// What a round has reported; one step for each volume at most.
#[derive(Debug, Default)]
struct Reported {
    running: BTreeMap<VolumeId, (Step, u64, Moment)>,
    /// These are not told yet.
    ended: Vec<Ended>,
}

impl Reported {
    fn note(&mut self, progress: Progress) {
        match progress {
            Progress::Begun(step, rate) => drop(self.running.insert(step.volume(), (step, rate, Clock.now()))),
            Progress::Ended(ended) => {
                self.running.remove(&ended.step.volume());
                self.ended.push(ended);
            }
        }
    }
}

/// One round.
pub(super) struct Round<'a> {
    cluster: &'a str,
    running: Running<'a>,
    begun: Moment,
    plans: watch::Sender<Plan>,
    reported: Arc<Mutex<Reported>>,
    /// How many steps were told, and when last.
    told: usize,
    told_at: Moment,
    /// What each step was planned for.
    problems: BTreeMap<Key, (&'static str, Arc<str>)>,
}

impl<'a> Round<'a> {
    /// It begins when it is first waited for, and needs a [plan](Self::plan) by then.
    pub(super) fn new(cluster: &'a str, client: &'a Client) -> Self {
        let (plans, planned) = watch::channel(Plan::default());
        let reported = Arc::new(Mutex::new(Reported::default()));
        let results = reported.clone();
        let running = async move {
            let mut lock = client.lock("quorate").await?;
            let tell = |progress| results.lock().unwrap_or_else(PoisonError::into_inner).note(progress);
            let outcome = client.carry_out_plans(planned, &mut lock, tell).await;
            lock.release().await;
            outcome
        };
        Self {
            cluster,
            running: Box::pin(running),
            begun: Clock.now(),
            plans,
            reported,
            told: 0,
            told_at: Clock.now(),
            problems: BTreeMap::new(),
        }
    }

    /// Replaces the steps that have not begun.
    pub(super) fn plan(&mut self, mut steps: Vec<Due>, seen: Seen) {
        if Clock.now().since(self.begun).as_secs() % (BUSY_S + DRAINING_S) >= BUSY_S {
            steps.clear();
        }
        for trouble in &seen.found.troubles {
            let problem: Arc<str> = trouble.problem.as_str().into();
            self.problems.extend(
                trouble
                    .steps
                    .iter()
                    .map(|step| (key(step), (trouble.code, problem.clone()))),
            );
        }
        self.plans.send_replace(Plan {
            steps,
            seen: Arc::new(seen.living),
            ended_before: self.told,
        });
    }

    /// The steps that have begun and not ended, by their volumes.
    pub(super) fn running(&self) -> BTreeMap<VolumeId, RunningView> {
        let reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let view = |(step, rate, begun): &(Step, u64, Moment)| RunningView {
            what: step.to_string(),
            running_ms: u64::try_from(Clock.now().since(*begun).as_millis()).unwrap_or(u64::MAX),
            expected_ms: step
                .bytes()
                .saturating_mul(1000)
                .checked_div(*rate)
                .filter(|ms| *ms > 0),
        };
        reported.running.iter().map(|(id, step)| (*id, view(step))).collect()
    }

    /// Goes on for as long as it is polled. Its end is kept for [`Self::go_on`]: what was seen meanwhile is older than its last step.
    pub(super) async fn run(&mut self) -> Infallible {
        let outcome = (&mut self.running).await;
        self.running = Box::pin(async { outcome });
        pending().await
    }

    /// Goes on for so long at most. Returns the results that are to be told now.
    pub(super) async fn go_on(&mut self, limit: Duration) -> Option<Done> {
        let outcome = tokio::select! {
            outcome = &mut self.running => Some(outcome),
            () = sleep(limit) => None,
        };
        let ended = &mut self.reported.lock().unwrap_or_else(PoisonError::into_inner).ended;
        if outcome.is_none() && (ended.is_empty() || Clock.now().since(self.told_at) < TOLD_EVERY) {
            return None;
        }
        (self.told, self.told_at) = (self.told + ended.len(), Clock.now());
        let is_last = outcome.is_some();
        let done = self.sum_up(std::mem::take(ended), outcome.and_then(Result::err));
        Some(Done { is_last, ..done })
    }

    fn sum_up(&self, ended: Vec<Ended>, unlocked: Option<Error>) -> Done {
        let (cluster, mut done, mut changed) = (self.cluster, Done::default(), Vec::new());
        for Ended { step, result, seen } in ended {
            match result {
                Ok(false) => done.steps.push((step, seen)),
                Ok(true) => {
                    info!(cluster, %step, "repaired SeaweedFS");
                    changed.push(step.clone());
                    done.steps.push((step, seen));
                }
                Err(error) => done.failed.push((step, chain(&error))),
            }
        }
        done.unlocked = unlocked.map(|error| chain(&error));
        let failure = done
            .unlocked
            .iter()
            .chain(done.failed.iter().map(|(_, why)| why))
            .next();
        if let Some(why) = failure {
            warn!(cluster, why, "a repair of SeaweedFS failed");
        }
        let mended = (!changed.is_empty()).then(|| RepairView {
            steps: first(&changed, STEPS_TOLD),
            ..self.view(&changed.iter().collect::<Vec<_>>())
        });
        let failure = failure.map(|why| RepairView {
            failed: Some(why.clone()),
            ..self.view(&done.failed.iter().map(|(step, _)| step).collect::<Vec<_>>())
        });
        done.views = [mended, failure];
        done
    }

    /// Which problems steps were for that have just ended.
    fn view(&self, tried: &[&Step]) -> RepairView {
        let (mut codes, mut problems) = (BTreeSet::new(), Vec::new());
        for step in tried {
            let found = match step {
                Step::Reconcile { .. } => {
                    Some(("", "copies differed: a server was away, or they had moved a moment ago"))
                }
                _ => self
                    .problems
                    .get(&key(step))
                    .map(|(code, problem)| (*code, problem.as_ref())),
            };
            // Later looks say the same with lower numbers.
            problems.extend(
                found
                    .filter(|(code, _)| codes.insert(*code))
                    .map(|(_, problem)| problem),
            );
        }
        if problems.is_empty() {
            problems.push("repairs need SeaweedFS's lock");
        }
        RepairView {
            at_unix_ms: Clock.unix().0,
            problem: problems.join("; "),
            steps: Vec::new(),
            failed: None,
        }
    }
}

/// The first steps in words, and how many follow.
pub(super) fn first(steps: &[impl ToString], most: usize) -> Vec<String> {
    let mut lines: Vec<String> = steps.iter().take(most).map(ToString::to_string).collect();
    if let Some(more @ 1..) = steps.len().checked_sub(most) {
        lines.push(format!("and {more} more such steps"));
    }
    lines
}

/// A volume whose copies cannot be compared or restored may still get further ones. With a further copy it is worth a new try.
pub(super) type Key = (VolumeId, bool, usize);

pub(super) fn key(step: &Step) -> Key {
    (
        step.volume(),
        matches!(step, Step::Reconcile { .. } | Step::Restore { .. }),
        step.servers().len(),
    )
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    /// A look at a server that hangs takes seconds, and the round may end meanwhile.
    #[tokio::test]
    async fn an_end_during_a_look_is_told_afterwards() {
        let client = Client::new(Vec::new(), None);
        let mut round = Round::new("store", &client);
        round.running = Box::pin(async { Ok(()) });
        assert!(round.run().now_or_never().is_none() && round.run().now_or_never().is_none());
        assert!(round.go_on(Duration::from_secs(30)).await.unwrap().is_last);
    }
}
