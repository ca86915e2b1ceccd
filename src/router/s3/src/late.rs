//! Tracks conditional uploads that are in flight, or were abandoned and may still be executed.
//!
//! Each carries the condition that its object has not changed since the second in which it was sent, so it cannot
//! overwrite a write from a later second. The next write of the same object therefore waits until the upload has ended
//! or that second has passed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::{Mutex as Queue, OwnedMutexGuard};

/// The number of tracked uploads at which expired ones are purged.
const MAX: usize = 100_000;
/// The age in seconds at which a condition's second has passed on every gateway's clock.
const EXPIRY_SECONDS: u64 = 10;

/// One router's conditional uploads: the second in which each was sent, by object path and upload number.
#[derive(Debug, Default)]
pub(super) struct ConditionalUploads(Mutex<Uploads>);

#[derive(Debug, Default)]
struct Uploads {
    all: BTreeMap<(String, u64), u64>,
    next: u64,
    /// The current second, and the objects whose upload began in it.
    recent: (u64, BTreeSet<String>),
    /// Writes that wait, by object.
    queues: BTreeMap<String, Weak<Queue<()>>>,
}

/// The `If-Unmodified-Since` of one attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Condition {
    /// The second in which it was sent, by the fastest gateway's clock; `backdated` if the clocks are far apart.
    pub(super) sent: u64,
    /// An earlier second that the header names instead. It has passed at every gateway, so any later write makes the
    /// attempt fail.
    pub(super) backdated: Option<u64>,
}

impl Condition {
    /// The second that the header names.
    pub(super) fn second(self) -> u64 {
        self.backdated.unwrap_or(self.sent)
    }
}

/// The attempts of one request that are not known to have ended. Those that are left when this is dropped stay tracked.
#[derive(Debug)]
pub(super) struct OpenAttempts<'a> {
    tracked: &'a ConditionalUploads,
    path: &'a str,
    /// By attempt: the upload's number and its condition.
    attempts: BTreeMap<usize, Option<(u64, Condition)>>,
}

impl ConditionalUploads {
    fn uploads(&self) -> MutexGuard<'_, Uploads> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The second that must pass before this object is written; `None` if no upload of it is tracked.
    pub(super) fn latest_sent_second(&self, path: &str) -> Option<u64> {
        let uploads = self.uploads();
        let own = uploads.all.range((path.to_owned(), 0)..=(path.to_owned(), u64::MAX));
        own.map(|(_, second)| *second).max()
    }

    /// Queues behind earlier waiting writes of this object. Returns `None` if there is nothing to wait for.
    pub(super) async fn queue_up(&self, path: &str) -> Option<OwnedMutexGuard<()>> {
        let is_in_flight = self.latest_sent_second(path).is_some();
        let queue = {
            let queues = &mut self.uploads().queues;
            let known = queues.get(path).and_then(Weak::upgrade);
            known.or_else(|| {
                let new = is_in_flight.then(Arc::default)?;
                queues.retain(|_, queue| queue.strong_count() > 0);
                queues.insert(path.to_owned(), Arc::downgrade(&new));
                Some(new)
            })?
        };
        Some(queue.lock_owned().await)
    }

    /// Records an upload, and returns whether it is the first of its object in this second.
    pub(super) fn record_first_in_second(&self, path: &str, second: u64) -> bool {
        let (current_second, paths) = &mut self.uploads().recent;
        if std::mem::replace(current_second, second) != second {
            paths.clear();
        }
        paths.len() < MAX && paths.insert(path.to_owned())
    }

    /// Forgets the uploads sent before `second`. Their seconds must have passed at every gateway.
    pub(super) fn forget_before(&self, second: u64) {
        self.uploads().all.retain(|_, tracked| *tracked >= second);
    }

    fn add(&self, path: &str, second: u64) -> u64 {
        let mut uploads = self.uploads();
        if uploads.all.len() >= MAX {
            uploads.all.retain(|_, tracked| *tracked + EXPIRY_SECONDS > second);
        }
        uploads.next += 1;
        let number = uploads.next;
        uploads.all.insert((path.to_owned(), number), second);
        number
    }

    fn remove(&self, path: &str, number: u64) {
        self.uploads().all.remove(&(path.to_owned(), number));
    }
}

impl<'a> OpenAttempts<'a> {
    pub(super) const fn new(tracked: &'a ConditionalUploads, path: &'a str) -> Self {
        Self {
            tracked,
            path,
            attempts: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, attempt: usize, condition: Option<Condition>) {
        let upload = condition.map(|condition| (self.tracked.add(self.path, condition.sent), condition));
        self.attempts.insert(attempt, upload);
    }

    /// The attempt has ended. Returns its condition.
    pub(super) fn end(&mut self, attempt: usize) -> Option<Condition> {
        let (number, condition) = self.attempts.remove(&attempt).flatten()?;
        self.tracked.remove(self.path, number);
        Some(condition)
    }

    /// Whether every open attempt has a condition, so that none can overwrite a later write.
    pub(super) fn all_have_conditions(&self) -> bool {
        self.attempts.values().all(Option::is_some)
    }

    /// The latest second in a condition.
    pub(super) fn latest(&self) -> Option<u64> {
        self.attempts.values().flatten().map(|(_, it)| it.second()).max()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    const fn sent(sent: u64) -> Condition {
        Condition { sent, backdated: None }
    }

    /// Otherwise the client that was just answered is first again, and starves the others.
    #[tokio::test]
    async fn a_write_does_not_overtake_one_that_waits() {
        let tracked = ConditionalUploads::default();
        let mut open = OpenAttempts::new(&tracked, "/b/k");
        assert!(tracked.queue_up("/b/k").await.is_none());
        open.add(0, Some(sent(5)));
        let waiting = tracked.queue_up("/b/k").await;
        open.end(0);
        assert!(tracked.queue_up("/b/k").now_or_never().is_none());
        drop(waiting);
        assert!(tracked.queue_up("/b/k").await.is_none());
    }

    #[test]
    fn an_object_is_recent_until_the_next_second() {
        let tracked = ConditionalUploads::default();
        let firsts = [("/b/k", 5), ("/b/l", 5), ("/b/k", 5), ("/b/k", 6)]
            .map(|(path, at)| tracked.record_first_in_second(path, at));
        assert_eq!(firsts, [true, true, false, true]);
    }

    #[test]
    fn only_unfinished_requests_are_remembered() {
        let tracked = ConditionalUploads::default();
        let mut open = OpenAttempts::new(&tracked, "/b/k");
        open.add(0, Some(sent(5)));
        open.add(1, Some(sent(7)));
        assert_eq!(
            (
                tracked.latest_sent_second("/b/k"),
                tracked.latest_sent_second("/b/kk"),
                tracked.latest_sent_second("/b")
            ),
            (Some(7), None, None)
        );
        assert_eq!(open.end(1), Some(sent(7)));
        assert_eq!(open.latest(), Some(5));
        drop(open);
        assert_eq!(tracked.latest_sent_second("/b/k"), Some(5));
        let mut answered = OpenAttempts::new(&tracked, "/b/other");
        answered.add(0, Some(sent(9)));
        answered.add(1, None);
        assert!(!answered.all_have_conditions());
        assert_eq!((answered.end(0), answered.end(1)), (Some(sent(9)), None));
        assert_eq!(tracked.latest_sent_second("/b/other"), None);
        tracked.forget_before(6);
        assert_eq!(tracked.latest_sent_second("/b/k"), None);
    }
}
