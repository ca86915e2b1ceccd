//! Repairs: those that wait, the round that is under way, and those that are done.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::future::{Future, pending};
use std::pin::Pin;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::rest::RepairView;
use quorate_model::Moment;
use quorate_model::seaweedfs::{Step, Topology, Trouble, VolumeId};
use quorate_planner::seaweedfs::{Grace, Limits};
use quorate_seaweedfs::{Client, Round};
use tokio::time::sleep;
use tracing::{info, warn};

use super::Due;
use super::survey::Seen;
use super::wishes::Keeping;

/// After a repair that failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Longest rest of a volume whose repair fails again and again: each try reads the indexes of all copies.
const RETRY_MAX: Duration = Duration::from_mins(10);
/// Repairs that are remembered.
const REPAIRS_MAX: usize = 50;
/// Steps of a round that its event names.
const STEPS_TOLD: usize = 20;

/// What became of a round.
#[derive(Debug)]
pub(super) struct Done {
    /// What was known when it began.
    pub(super) topology: Topology,
    /// Those that were carried out.
    pub(super) steps: Vec<Step>,
    /// Those that failed, and why.
    pub(super) failed: Vec<(Step, String)>,
    /// Why the lock could not be had, or kept.
    unlocked: Option<String>,
    /// What was mended, and what failed; nothing if there was nothing to do.
    views: [Option<RepairView>; 2],
}

/// Why a step is not begun.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wait {
    /// Its server may only be restarting.
    Grace,
    /// Servers have come or gone a moment ago.
    Calm,
    /// Its last try failed.
    Failed { why: String, is_repeated: bool },
}

/// A step that waits, and for how long at most.
pub(super) type Waiting = (Step, Wait, Option<Duration>);

type Mending<'a> = Pin<Box<dyn Future<Output = Done> + Send + 'a>>;

/// Of a volume whose last repair failed.
#[derive(Debug, Clone)]
struct Rest {
    until: Moment,
    length: Duration,
    why: String,
}

/// One round at a time.
#[derive(Default)]
pub(super) struct Repairs<'a> {
    under_way: Option<Mending<'a>>,
    /// Newest last.
    pub(super) done: VecDeque<RepairView>,
    /// Why the last round had no lock.
    pub(super) unlocked: Option<String>,
    not_before: Moment,
    /// The same for single volumes: the others need not wait for them.
    resting: BTreeMap<Key, Rest>,
    grace: Grace,
}

impl<'a> Repairs<'a> {
    pub(super) fn are_possible(&self, now: Moment) -> bool {
        self.under_way.is_none() && now >= self.not_before
    }

    /// The steps that can be begun now, and the others.
    pub(super) fn sort(
        &mut self,
        usual: Limits,
        seen: &Seen,
        keeping: &Keeping,
        now: Moment,
    ) -> (Vec<Due>, Vec<Waiting>) {
        self.grace.note(&seen.found, &seen.living, now);
        self.resting.retain(|_, rest| now < rest.until.after(RETRY_MAX));
        let (mut due, mut waiting) = (Vec::new(), Vec::new());
        for step in seen.steps().cloned() {
            let limits = usual.of(&step, &seen.living, keeping.policies());
            let grace = self.grace.left(&step, limits.grace, now);
            if let Some(rest) = self.resting.get(&key(&step)).filter(|rest| now < rest.until) {
                let (why, is_repeated) = (rest.why.clone(), rest.length > RETRY_AFTER);
                waiting.push((step, Wait::Failed { why, is_repeated }, Some(now.until(rest.until))));
            } else if !grace.is_zero() {
                waiting.push((step, Wait::Grace, Some(grace)));
            } else if matches!(step, Step::Raise { .. }) && !keeping.settled(now) {
                waiting.push((step, Wait::Calm, None));
            } else {
                due.push((step, limits.bytes_per_second));
            }
        }
        if due.is_empty() {
            self.unlocked = None;
        }
        (due, waiting)
    }

    pub(super) fn begin(&mut self, mending: Mending<'a>) {
        self.under_way = Some(mending);
    }

    /// Goes on until `other` is done. A round that stood still meanwhile would run into its time-outs, and lose its lock.
    pub(super) async fn beside<T>(&mut self, other: impl Future<Output = T>) -> T {
        let round = async {
            if let Some(mending) = &mut self.under_way {
                let done = mending.await;
                // It counts as under way until `go_on` has told of it: what was seen beside it is older than its last step.
                self.under_way = Some(Box::pin(async { done }));
            }
            pending::<Infallible>().await
        };
        tokio::select! {
            output = other => output,
            never = round => match never {},
        }
    }

    /// Goes on for so long at most. What became of it, if it ended.
    pub(super) async fn go_on(&mut self, limit: Duration) -> Option<Done> {
        let Some(mending) = &mut self.under_way else {
            sleep(limit).await;
            return None;
        };
        let mut done = tokio::select! {
            done = mending => done,
            () = sleep(limit) => return None,
        };
        self.under_way = None;
        let now = Clock.now();
        for step in &done.steps {
            self.resting.remove(&key(step));
        }
        for (step, why) in &done.failed {
            let last = self.resting.get(&key(step));
            let length = last.map_or(RETRY_AFTER, |last| (last.length * 2).min(RETRY_MAX));
            self.resting.insert(
                key(step),
                Rest {
                    until: now.after(length),
                    length,
                    why: why.clone(),
                },
            );
        }
        self.unlocked = done.unlocked.take();
        if self.unlocked.is_some() {
            self.not_before = now.after(RETRY_AFTER);
        }
        for view in &mut done.views {
            self.note(view.take());
        }
        Some(done)
    }

    /// The same failure again takes the place of the one before, so that it pushes nothing else out.
    pub(super) fn note(&mut self, repair: Option<RepairView>) {
        let Some(repair) = repair else { return };
        self.done.pop_back_if(|last| {
            last.failed.is_some() && (&last.failed, &last.steps) == (&repair.failed, &repair.steps)
        });
        self.done.push_back(repair);
        if self.done.len() > REPAIRS_MAX {
            self.done.pop_front();
        }
    }
}

/// A volume whose copies cannot be compared or restored may still get further ones. With a further copy it is worth a new try.
type Key = (VolumeId, bool, usize);

fn key(step: &Step) -> Key {
    (
        step.volume(),
        matches!(step, Step::Reconcile { .. } | Step::Restore { .. }),
        step.servers().len(),
    )
}

/// One round.
pub(super) async fn mend(cluster: &str, client: &Client, due: Vec<Due>, Seen { living, found, .. }: Seen) -> Done {
    let round = match client.lock("quorate").await {
        Ok(mut lock) => {
            let round = client.carry_out_all(due, &living, &mut lock).await;
            lock.release().await;
            round
        }
        Err(error) => Round {
            ended: Vec::new(),
            broken: Some(error),
        },
    };
    let (mut steps, mut changed, mut failed) = (Vec::new(), Vec::new(), Vec::new());
    for (step, result) in round.ended {
        match result {
            Ok(false) => steps.push(step),
            Ok(true) => {
                info!(cluster, %step, "repaired SeaweedFS");
                changed.push(step.clone());
                steps.push(step);
            }
            Err(error) => failed.push((step, chain(&error))),
        }
    }
    let unlocked = round.broken.map(|error| chain(&error));
    let failure = unlocked.as_ref().or_else(|| failed.first().map(|(_, why)| why));
    if let Some(why) = failure {
        warn!(cluster, why, "a repair of SeaweedFS failed");
    }
    let mended = (!changed.is_empty()).then(|| RepairView {
        steps: super::view::first(&changed, STEPS_TOLD),
        ..view(&found.troubles, &changed.iter().collect::<Vec<_>>())
    });
    let failure = failure.map(|why| RepairView {
        failed: Some(why.clone()),
        ..view(
            &found.troubles,
            &failed.iter().map(|(step, _)| step).collect::<Vec<_>>(),
        )
    });
    Done {
        topology: living,
        steps,
        failed,
        unlocked,
        views: [mended, failure],
    }
}

/// Which problems steps were for that have just ended.
fn view(troubles: &[Trouble], tried: &[&Step]) -> RepairView {
    let is_tried = |step: &Step| tried.iter().any(|it| key(it) == key(step));
    let mended = troubles.iter().filter(|trouble| trouble.steps.iter().any(is_tried));
    let mut problems: Vec<&str> = mended.map(|trouble| trouble.problem.as_str()).collect();
    if tried.iter().any(|step| matches!(step, Step::Reconcile { .. })) {
        problems.push("copies differed: a server was away, or they had moved a moment ago");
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

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;

    /// A look at a server that hangs takes seconds, and nothing was copied meanwhile.
    #[tokio::test]
    async fn a_round_goes_on_during_a_look_and_is_told_afterwards() {
        let (mut repairs, (ended, has_ended)) = (Repairs::default(), oneshot::channel());
        repairs.begin(Box::pin(async {
            ended.send(()).unwrap();
            Done {
                topology: Topology::default(),
                steps: Vec::new(),
                failed: Vec::new(),
                unlocked: None,
                views: [None, None],
            }
        }));
        let limit = Duration::from_secs(30);
        repairs.beside(timeout(limit, has_ended)).await.unwrap().unwrap();
        assert!(!repairs.are_possible(Clock.now()));
        assert!(repairs.go_on(limit).await.is_some());
        assert!(repairs.are_possible(Clock.now()));
    }
}
