//! Route tables on their way from the deciding thread to the routers' links.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use quorate_model::ClusterId;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

/// Repeats each cluster's newest value on the thread of its subscribers.
///
/// The sender of a `watch` channel wakes every receiver itself, with a system call for each on another thread. Through this it wakes one.
#[derive(Debug)]
pub(crate) struct Fanout<T> {
    clusters: Mutex<BTreeMap<ClusterId, watch::Receiver<T>>>,
    tasks: TaskTracker,
}

impl<T: Clone + Send + Sync + 'static> Fanout<T> {
    pub(crate) fn new(tasks: TaskTracker) -> Self {
        Self {
            clusters: Mutex::default(),
            tasks,
        }
    }

    /// A receiver of what `source` gets, beginning with the present value. It is closed when `source` is.
    pub(super) fn subscribe(&self, cluster: &ClusterId, source: &watch::Receiver<T>) -> watch::Receiver<T> {
        let mut clusters = self.clusters.lock().unwrap_or_else(PoisonError::into_inner);
        let repeated = clusters.entry(cluster.clone()).or_insert_with(|| {
            let mut source = source.clone();
            let (sender, repeated) = watch::channel(source.borrow_and_update().clone());
            self.tasks.spawn(async move {
                while source.changed().await.is_ok() {
                    let newest = source.borrow_and_update().clone();
                    sender.send_replace(newest);
                }
            });
            repeated
        });
        let mut subscription = repeated.clone();
        subscription.mark_changed();
        subscription
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn any_number_of_subscribers_are_one_receiver_of_the_source() {
        let (sender, source) = watch::channel(1);
        let fanout = Fanout::new(TaskTracker::new());
        let mut all: Vec<_> = (0..100).map(|_| fanout.subscribe(&"main".into(), &source)).collect();
        drop(source);
        assert_eq!(sender.receiver_count(), 1);
        for expected in [1, 2] {
            for subscriber in &mut all {
                subscriber.changed().await.unwrap();
                assert_eq!(*subscriber.borrow(), expected);
            }
            if expected == 1 {
                sender.send_replace(2);
            }
        }
        drop(sender);
        assert!(all[0].changed().await.is_err(), "links end with their cluster");
    }
}
