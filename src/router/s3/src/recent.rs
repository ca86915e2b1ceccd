//! Paths for which a lookup at the filers has just given the usual result, so that a burst of uploads needs only one.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_model::Moment;

/// Short, because a client of another router can change the result.
const TTL: Duration = Duration::from_secs(1);
const PATHS_MAX: usize = 256;

/// The paths, each with the time of its lookup.
#[derive(Debug, Default)]
pub(super) struct RecentPaths(Mutex<BTreeMap<String, Moment>>);

impl RecentPaths {
    pub(super) fn contains(&self, path: &str, now: Moment) -> bool {
        self.lock().get(path).is_some_and(|at| now < at.after(TTL))
    }

    pub(super) fn insert(&self, path: &str, now: Moment) {
        let mut paths = self.lock();
        if paths.len() >= PATHS_MAX {
            paths.clear();
        }
        paths.insert(path.to_owned(), now);
    }

    /// Forgets a path and those below it.
    pub(super) fn remove_tree(&self, path: &str) {
        let below = format!("{path}/");
        self.lock()
            .retain(|known, _| known != path && !known.starts_with(&below));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Moment>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
