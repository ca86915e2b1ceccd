//! Repairs: those that wait, the round that is under way, and those that are done.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::rest::{RepairView, RunningView};
use quorate_model::Moment;
use quorate_model::seaweedfs::{Step, VolumeId};
use quorate_planner::seaweedfs::{Grace, Limits};
use quorate_seaweedfs::Client;
use tokio::time::sleep;

use super::Due;
use super::round::{Done, Key, Round, key};
use super::survey::Seen;
use super::wishes::Keeping;

/// After a repair that failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// Longest rest of a volume whose repair fails again and again: each try reads the indexes of all copies.
const RETRY_MAX: Duration = Duration::from_mins(10);
/// Repairs that are remembered.
pub(super) const REPAIRS_MAX: usize = 50;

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
    under_way: Option<Round<'a>>,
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
    /// Whether no round is under way, and one could begin.
    pub(super) fn are_idle(&self, now: Moment) -> bool {
        self.under_way.is_none() && now >= self.not_before
    }

    pub(super) const fn are_under_way(&self) -> bool {
        self.under_way.is_some()
    }

    /// The steps that have begun and not ended, by their volumes.
    pub(super) fn running(&self) -> BTreeMap<VolumeId, RunningView> {
        self.under_way.as_ref().map(Round::running).unwrap_or_default()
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

    /// Gives these steps to the round that is under way, or to a new one.
    pub(super) fn plan(&mut self, (cluster, client): (&'a str, &'a Client), due: Vec<Due>, seen: Seen) {
        let round = self.under_way.get_or_insert_with(|| Round::new(cluster, client));
        round.plan(due, seen);
    }

    /// Goes on until `other` is done. A round that stood still meanwhile would run into its time-outs, and lose its lock.
    pub(super) async fn beside<T>(&mut self, other: impl Future<Output = T>) -> T {
        let Some(round) = &mut self.under_way else {
            return other.await;
        };
        tokio::select! {
            output = other => output,
            never = round.run() => match never {},
        }
    }

    /// Goes on for so long at most. What became of the steps that have ended.
    pub(super) async fn go_on(&mut self, limit: Duration) -> Option<Done> {
        let Some(round) = &mut self.under_way else {
            sleep(limit).await;
            return None;
        };
        let mut done = round.go_on(limit).await?;
        self.under_way.take_if(|_| done.is_last);
        let now = Clock.now();
        for (step, _) in &done.steps {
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
