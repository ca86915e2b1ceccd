//! Schedules the checks for torn and corrupt copies. Only the leader runs them, because they load the servers' disks.
//!
//! A tail check compares the ends of a copy's data and index files, and an object check reads every object. A search
//! finds broken objects, those with missing chunks.
//!
//! An object check is urgent if another copy of its volume, possibly the only intact one, was quarantined.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::seaweedfs::{Damage, VolumeId};
use quorate_model::{Moment, UnixMillis};
use quorate_planner::seaweedfs::{Check, CheckDepth, ScrubState, VolumeInventory};

use super::effects::{Effects, Purpose};
use super::members::age;
use super::survey::ClusterView;
use super::{Action, Context};

/// Tail checks per action. Most take a millisecond.
const TAILS_PER_ACTION: usize = 64;
/// Checks of each depth between two surveys.
const QUEUE_MAX: usize = 1024;
/// The interval between searches for objects with missing chunks.
const SEARCH_EVERY: Duration = Duration::from_hours(7 * 24);
/// A search waits this long after a change of leader or a failed search.
const SEARCH_DELAY: Duration = Duration::from_hours(1);
/// After an unclean start it waits only for the other servers to return.
const RESTART_DELAY: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Scrubber {
    pub(super) scrub: ScrubState,
    /// Volumes in which an earlier leader found a corrupt copy.
    pub(super) unverified: BTreeSet<VolumeId>,
    tail_checks: Vec<Check>,
    object_checks: Vec<Check>,
    search_not_before: Option<Moment>,
    /// The latest unclean start of a volume server that has brought the search forward.
    unclean_start: Option<UnixMillis>,
}

fn rate(cx: &Context<'_>) -> u64 {
    u64::from(cx.record.spec.scrub_mib) << 20
}

impl Scrubber {
    pub(super) fn corrupt(&self) -> BTreeSet<VolumeId> {
        &self.scrub.corrupt() | &self.unverified
    }

    /// Whether a check that may lead to a repair is outstanding, as of the last [plan](Self::plan).
    pub(super) fn has_backlog(&self) -> bool {
        !self.tail_checks.is_empty() || self.object_checks.iter().any(|check| check.is_urgent)
    }

    /// Whether a long check that repairs wait for is running.
    pub(super) fn is_verifying(&self, effects: &Effects) -> bool {
        let is_urgent = self.has_backlog() && effects.is_running(Purpose::CheckObjects);
        is_urgent
            || self.tail_checks.len() == QUEUE_MAX
            || self
                .unverified
                .iter()
                .any(|id| effects.is_running(Purpose::Verify(*id)))
    }

    pub(super) fn plan(
        &mut self,
        cx: &Context<'_>,
        view: &ClusterView,
        inventory: &VolumeInventory,
        effects: &mut Effects,
    ) {
        let due = |depth| {
            let mut due = self.scrub.due(&view.listed, depth, cx.now);
            due.retain(|check| {
                view.usable.servers.contains_key(&check.at) && !view.restrictions.maintenance.contains(&check.at)
            });
            if due.iter().any(|check| check.is_urgent) {
                due.retain(|check| check.is_urgent);
            }
            // Progress is lost when the leader changes. If every leader began with the same copy, the last ones would
            // never be read.
            let start = usize::try_from(cx.unix.0).unwrap_or_default() % due.len().max(1);
            due.rotate_left(start);
            due.truncate(QUEUE_MAX);
            due
        };
        let is_paused = cx.record.paused.is_some();
        self.tail_checks = due(CheckDepth::Tail);
        self.object_checks = if rate(cx) == 0 || is_paused {
            Vec::new()
        } else {
            due(CheckDepth::Objects)
        };
        self.plan_search(cx, view, effects);
        self.unverified.retain(|id| inventory.volumes().contains_key(id));
        if is_paused {
            effects.cancel(Purpose::CheckObjects);
        } else if let Some(id) = self
            .unverified
            .iter()
            .find(|id| !view.is_partial && view.usable.volume(**id).is_some())
        {
            effects.execute(
                Purpose::Verify(*id),
                Action::Check(
                    self.scrub.verification(&view.usable, *id),
                    rate(cx),
                    view.listed.clone(),
                ),
            );
        }
    }

    fn plan_search(&mut self, cx: &Context<'_>, view: &ClusterView, effects: &mut Effects) {
        let later = cx.now.after(SEARCH_DELAY);
        let not_before = self.search_not_before.get_or_insert(later);
        let unclean_start = cx.agents.values().filter_map(|agent| agent.report.unclean_start).max();
        let is_unchecked = unclean_start > cx.record.state.broken_checked_at;
        if is_unchecked && unclean_start > self.unclean_start {
            (self.unclean_start, *not_before) = (unclean_start, cx.now.after(RESTART_DELAY));
        }
        let is_due = is_unchecked
            || cx
                .record
                .state
                .broken_checked_at
                .is_none_or(|at| age(at, cx.unix) >= SEARCH_EVERY);
        if cx.record.paused.is_some() || rate(cx) == 0 {
            effects.cancel(Purpose::FindBroken);
        } else if effects.is_running(Purpose::FindBroken) {
            *not_before = later;
        } else if is_due && cx.now >= *not_before && !view.is_partial {
            *not_before = later;
            effects.execute(Purpose::FindBroken, Action::FindBroken(rate(cx), view.usable.clone()));
        }
    }

    /// Starts the queued checks. Reading all objects of a copy can take an hour, so tail checks run in parallel with
    /// that.
    pub(super) fn act(&mut self, cx: &Context<'_>, view: &ClusterView, effects: &mut Effects) {
        for (purpose, queue, count) in [
            (Purpose::CheckTails, &mut self.tail_checks, TAILS_PER_ACTION),
            (Purpose::CheckObjects, &mut self.object_checks, 1),
        ] {
            if !queue.is_empty() && !effects.is_running(purpose) {
                let checks = queue.split_off(queue.len().saturating_sub(count));
                effects.execute(purpose, Action::Check(checks, rate(cx), view.listed.clone()));
            }
        }
    }

    pub(super) fn finish(
        &mut self,
        purpose: Purpose,
        results: Vec<(Check, Result<Option<Damage>, String>)>,
        now: Moment,
    ) {
        if let Purpose::Verify(id) = purpose
            && results.iter().all(|(_, result)| result.is_ok())
        {
            self.unverified.remove(&id);
        }
        for (check, result) in results {
            let queue = if check.depth == CheckDepth::Tail {
                &mut self.tail_checks
            } else {
                &mut self.object_checks
            };
            queue.retain(|queued| queued.at != check.at || result.is_ok() && queued.volume != check.volume);
            match result {
                Ok(damage) => self.scrub.record(check, damage, now),
                Err(_) => self.scrub.postpone(check, now),
            }
        }
    }
}
