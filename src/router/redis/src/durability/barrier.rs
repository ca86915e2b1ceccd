//! Replies that wait for replication, from all clients of one master.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_model::Moment;
use tokio::sync::{Notify, oneshot};

use crate::budget::MemoryCharge;
use crate::lock::locked;
use crate::metrics::RedisMetrics;
use crate::recipient::Recipient;
use crate::replies::{Reply, is_large};
use crate::wire::compose::error;

const REPLACED: &str = "it was lost or replaced before a replica confirmed it";

/// The barriers of the masters that accept writes whose replies wait for replication, by address.
pub(crate) type ReplicationBarriers = BTreeMap<String, Arc<ReplicationBarrier>>;

/// The withheld replies of one master under one replication ID. Each client's limit on unanswered requests and
/// `wait_ms` bound their number.
#[derive(Debug)]
pub(crate) struct ReplicationBarrier {
    pub(super) address: String,
    /// Wakes the task that polls the replication offsets.
    pub(super) wake: Notify,
    queue: Mutex<Queue>,
    metrics: Arc<RedisMetrics>,
}

/// The receiver of a withheld reply.
#[derive(Debug)]
pub(crate) enum Waiter {
    /// The sender of a request on a shared connection.
    Shared(Recipient),
    /// A session with a dedicated connection.
    Dedicated(oneshot::Sender<Bytes>),
}

#[derive(Debug, Default)]
struct Queue {
    /// The sequence number of the first reply.
    first: u64,
    replies: VecDeque<Withheld>,
    is_closed: bool,
}

#[derive(Debug)]
struct Withheld {
    waiter: Waiter,
    reply: Bytes,
    since: Moment,
    charge: Option<MemoryCharge>,
}

impl ReplicationBarrier {
    pub(super) fn new(address: String, metrics: Arc<RedisMetrics>) -> Self {
        Self {
            address,
            wake: Notify::new(),
            queue: Mutex::default(),
            metrics,
        }
    }

    /// Withholds the reply to a write that was sent while this barrier was in the slot map. The waiter gets either that
    /// reply or the error `UNCERTAIN`.
    pub(crate) fn withhold(&self, waiter: Waiter, reply: Bytes, since: Moment) {
        let charge = match &waiter {
            Waiter::Shared(to) if is_large(reply.len()) => to
                .replies()
                .map(|it| it.new_memory_charge().account().charge(reply.len())),
            Waiter::Shared(_) | Waiter::Dedicated(_) => None,
        };
        let mut queue = locked(&self.queue);
        queue.replies.push_back(Withheld {
            waiter,
            reply,
            since,
            charge,
        });
        let (is_closed, is_first) = (queue.is_closed, queue.replies.len() == 1);
        drop(queue);
        if is_closed {
            self.fail_all();
        } else if is_first {
            self.wake.notify_one();
        }
    }

    /// The sequence numbers of the withheld replies.
    pub(super) fn pending(&self) -> std::ops::Range<u64> {
        let queue = locked(&self.queue);
        queue.first..queue.first + queue.replies.len() as u64
    }

    /// Passes on the replies before the sequence number `end`.
    pub(super) fn confirm(&self, end: u64) {
        self.take(|number, _| number < end)
            .into_iter()
            .for_each(Withheld::release);
    }

    /// How long the first withheld reply has waited.
    pub(super) fn longest_wait(&self, now: Moment) -> Option<Duration> {
        locked(&self.queue).replies.front().map(|it| now.since(it.since))
    }

    /// Fails the replies that have waited for `wait`. Returns the time until the next one has.
    pub(super) fn expire(&self, now: Moment, wait: Duration) -> Duration {
        let late = self.take(|_, it| now.since(it.since) >= wait);
        if !late.is_empty() {
            let ms = wait.as_millis();
            self.fail(
                late,
                &format!("its replicas did not confirm it within {ms} ms (`redis.wait_ms`)"),
            );
        }
        let queue = locked(&self.queue);
        queue
            .replies
            .front()
            .map_or(wait, |it| wait.saturating_sub(now.since(it.since)))
    }

    /// Fails all replies, future ones too.
    pub(super) fn close(&self) {
        locked(&self.queue).is_closed = true;
        self.fail_all();
    }

    fn fail_all(&self) {
        self.fail(self.take(|_, _| true), REPLACED);
    }

    fn fail(&self, replies: Vec<Withheld>, why: &str) {
        self.metrics.uncertain.increment(replies.len() as u64);
        let uncertain = error(&format!(
            "UNCERTAIN master {} executed the command, but {why}. It may or may not persist; see `quorate status`",
            self.address
        ));
        for mut withheld in replies {
            withheld.reply = uncertain.clone();
            withheld.release();
        }
    }

    /// Removes the first replies for as long as they are `due`.
    fn take(&self, due: impl Fn(u64, &Withheld) -> bool) -> Vec<Withheld> {
        let mut queue = locked(&self.queue);
        let numbered = (queue.first..).zip(&queue.replies);
        let count = numbered.take_while(|(number, it)| due(*number, it)).count();
        queue.first += count as u64;
        queue.replies.drain(..count).collect()
    }
}

impl Withheld {
    fn release(self) {
        // The client's reply queue charges it from here on.
        drop(self.charge);
        match self.waiter {
            Waiter::Shared(to) => to.deliver(Reply::Large(self.reply)),
            Waiter::Dedicated(session) => drop(session.send(self.reply)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::compose::OK;

    #[test]
    fn a_reply_is_released_only_by_a_poll_that_began_after_it() {
        let barrier = ReplicationBarrier::new("a:1".to_owned(), Arc::new(RedisMetrics::register()));
        let write = |at| {
            let (sender, receiver) = oneshot::channel();
            barrier.withhold(Waiter::Dedicated(sender), OK, Moment::from_micros(at));
            receiver
        };
        let (expired, mut confirmed) = (write(0), write(5));
        let batch = barrier.pending().end;
        let mut later = write(6);
        let next = barrier.expire(Moment::from_micros(11), Duration::from_micros(10));
        assert_eq!(next, Duration::from_micros(4));
        barrier.confirm(batch);
        assert_eq!(confirmed.try_recv(), Ok(OK));
        assert!(later.try_recv().is_err());
        barrier.close();
        for mut failed in [expired, later, write(12)] {
            assert!(failed.try_recv().unwrap().starts_with(b"-UNCERTAIN "));
        }
    }
}
