//! What the watchers of Redis and SeaweedFS, the links to the other supervisors and the API tell each other.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::rest::TroubleView;
use quorate_model::{Moment, Opinion, SupervisorId};
use tokio::sync::{Notify, watch};

/// An opinion that was heard longer ago is none. Whoever has one repeats it at each look.
const OPINION_MAX: Duration = Duration::from_secs(3);

/// What this supervisor would do, cluster by cluster. The number tells a new opinion from one that was sent already.
pub(crate) type Opinions<S> = BTreeMap<String, (u64, Opinion<S>)>;

type Heard<S> = BTreeMap<(String, SupervisorId), (Moment, Opinion<S>)>;

/// Shared by everything that is about one engine, with its steps `S` and the status `T` of a cluster.
#[derive(Debug)]
pub(crate) struct Board<S, T> {
    opinions: watch::Sender<Opinions<S>>,
    heard: Mutex<Heard<S>>,
    news: Notify,
    shown: Mutex<BTreeMap<String, T>>,
    advisories: Mutex<BTreeMap<String, Option<TroubleView>>>,
}

impl<S, T> Default for Board<S, T> {
    fn default() -> Self {
        Self {
            opinions: watch::Sender::default(),
            heard: Mutex::default(),
            news: Notify::new(),
            shown: Mutex::default(),
            advisories: Mutex::default(),
        }
    }
}

impl<S: Clone, T: Clone> Board<S, T> {
    /// What the other supervisors are to be told.
    pub(crate) fn opinions(&self) -> watch::Receiver<Opinions<S>> {
        self.opinions.subscribe()
    }

    /// Tells the other supervisors. Nothing to do is said once.
    pub(crate) fn say(&self, opinion: Opinion<S>) {
        self.opinions.send_if_modified(|all| {
            let before = all.get(&opinion.cluster);
            if opinion.steps.is_empty() && before.is_none_or(|(_, before)| before.steps.is_empty()) {
                return false;
            }
            let number = before.map_or(0, |(number, _)| number + 1);
            all.insert(opinion.cluster.clone(), (number, opinion));
            true
        });
    }

    /// Another supervisor has said what it would do.
    pub(crate) fn hear(&self, opinion: Opinion<S>, now: Moment) {
        let key = (opinion.cluster.clone(), opinion.voter.clone());
        locked(&self.heard).insert(key, (now, opinion));
        self.news.notify_waiters();
    }

    /// What the others would do now.
    pub(crate) fn others(&self, cluster: &str, now: Moment) -> Vec<Opinion<S>> {
        let heard = locked(&self.heard);
        let fresh = heard
            .values()
            .filter(|(at, opinion)| opinion.cluster == cluster && now.since(*at) <= OPINION_MAX);
        fresh.map(|(_, opinion)| opinion.clone()).collect()
    }

    /// Returns once another supervisor has said something.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    /// What was found last.
    pub(crate) fn show(&self, cluster: &str, status: T) {
        locked(&self.shown).insert(cluster.to_owned(), status);
    }

    /// Sets a finding that only `doctor` reports, because it does not concern the cluster's health.
    pub(crate) fn advise(&self, cluster: &str, advisory: Option<TroubleView>) {
        locked(&self.advisories).insert(cluster.to_owned(), advisory);
    }

    pub(crate) fn advisory(&self, cluster: &str) -> Option<TroubleView> {
        locked(&self.advisories).get(cluster).cloned().flatten()
    }

    /// The clusters that a caller may see.
    pub(crate) fn status(&self, visible: impl Fn(&str) -> bool) -> Vec<T> {
        let shown = locked(&self.shown);
        let seen = shown.iter().filter(|(cluster, _)| visible(cluster));
        seen.map(|(_, status)| status.clone()).collect()
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use quorate_model::redis::{NodeId, Step};

    use super::*;

    fn opinion(voter: &str, steps: Vec<Step>) -> Opinion<Step> {
        Opinion {
            voter: voter.into(),
            cluster: "cache".to_owned(),
            steps,
        }
    }

    #[test]
    fn an_opinion_that_is_not_repeated_counts_for_a_moment_only() {
        let board = Board::<Step, ()>::default();
        let begin = Moment::from_micros(1_000_000);
        board.hear(opinion("s2", Vec::new()), begin);
        let at = |ms| begin.after(Duration::from_millis(ms));
        assert_eq!(board.others("cache", at(2_000)).len(), 1);
        assert_eq!(board.others("other", at(2_000)).len(), 0);
        assert_eq!(board.others("cache", at(4_000)).len(), 0);
    }

    #[test]
    fn a_repair_is_repeated_and_its_end_said_once() {
        let board = Board::<Step, ()>::default();
        let mut told = board.opinions();
        let mut says = |steps| {
            board.say(opinion("s1", steps));
            let news = told.has_changed().unwrap();
            told.mark_unchanged();
            news
        };
        let steps = vec![Step::Settle {
            node: NodeId::new("a"),
            slot: 1,
        }];
        assert!(!says(Vec::new()));
        assert!(says(steps.clone()));
        assert!(says(steps));
        assert!(says(Vec::new()));
        assert!(!says(Vec::new()));
    }
}
