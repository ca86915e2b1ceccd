//! A client's reply queue. It returns replies in request order, whichever server answers first.
//!
//! It also sizes the client's `RequestWindow`.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;

use super::budget::{MemoryAccount, MemoryCharge};
use super::node::Node;
use super::wire::compose::OK;
use super::wire::outgoing::{OutputBuffer, ZERO_COPY_MIN};

/// Bytes of replies that may wait for a slow client before its further requests are held back.
pub(crate) const READY_MAX: usize = 256 * 1024;
/// Upper bound on the growth of a client's request window.
const WINDOW_GROWTH_MAX: usize = 1024;
/// The initial request window, before the size of the replies is known.
const INITIAL_WINDOW: usize = 32;

/// One client's replies.
#[derive(Debug)]
pub(crate) struct ReplyQueue(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    /// The number of the request whose reply is next.
    next: u64,
    /// One entry for each request from `next` on: a reply that arrived early, or `None`.
    waiting: VecDeque<Option<Bytes>>,
    /// Bytes in `waiting`.
    early_bytes: usize,
    ready: OutputBuffer,
    charge: MemoryCharge,
    /// The number of parked requests. Later requests must not overtake them.
    parked: usize,
    /// A decaying maximum of recent reply sizes, in bytes.
    largest: usize,
    /// The number of replies received, capped at `WINDOW_GROWTH_MAX`.
    answered: usize,
    writers: Vec<Writer>,
    waker: Option<Waker>,
}

impl Inner {
    fn update_charge(&mut self) {
        self.charge.set(self.early_bytes + self.ready.len());
    }
}

/// A master that has executed writes of this client.
#[derive(Debug)]
struct Writer {
    /// The node as it was at the first write. If its config epoch has changed since, it may have been a replica
    /// meanwhile and lost writes.
    node: Arc<Node>,
    wait_status: WaitStatus,
}

/// The result of `WAIT` for a client's writes to one master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WaitStatus {
    /// No `WAIT` has confirmed them yet.
    Unconfirmed,
    /// As many replicas have them as the client requested.
    Confirmed,
    /// The master was replaced, so they can never be confirmed. `WAIT` returns 0 until the client writes again.
    Never,
}

/// A received reply. Small ones are borrowed and copied; large ones are passed on without a copy.
#[derive(Debug)]
pub(crate) enum Reply<'a> {
    Small(&'a [u8]),
    Large(Bytes),
}

impl Reply<'_> {
    /// The encoded reply.
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Small(bytes) => bytes,
            Self::Large(bytes) => bytes,
        }
    }

    /// The encoded reply as an owned buffer.
    pub(crate) fn into_owned(self) -> Bytes {
        match self {
            // Avoids an allocation for the usual reply to a write, which often arrives out of order.
            Self::Small(b"+OK\r\n") => OK,
            Self::Small(bytes) => Bytes::copy_from_slice(bytes),
            Self::Large(bytes) => bytes,
        }
    }
}

impl ReplyQueue {
    pub(crate) fn new(account: &Arc<MemoryAccount>) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Inner {
            next: 0,
            waiting: VecDeque::new(),
            early_bytes: 0,
            ready: OutputBuffer::default(),
            charge: account.charge(0),
            parked: 0,
            largest: 0,
            answered: 0,
            writers: Vec::new(),
            waker: None,
        })))
    }

    #[cfg(test)]
    pub(crate) fn unlimited() -> Arc<Self> {
        Self::new(&super::budget::MemoryBudget::new(metrics::Gauge::noop()).open_memory_account())
    }

    /// An empty charge on the same client's account.
    pub(crate) fn new_memory_charge(&self) -> MemoryCharge {
        self.lock().charge.account().charge(0)
    }

    /// Moves what can be sent to `out` and drops all other replies, future ones too. Returns how many those are.
    pub(crate) fn abandon(&self, out: &mut OutputBuffer) -> usize {
        let mut inner = self.lock();
        out.take(&mut inner.ready);
        inner.early_bytes = 0;
        inner.update_charge();
        std::mem::take(&mut inner.waiting).len()
    }

    /// Reserves a place for the next request's reply and returns its number.
    pub(crate) fn reserve(&self) -> u64 {
        let mut inner = self.lock();
        let number = inner.next + inner.waiting.len() as u64;
        inner.waiting.push_back(None);
        number
    }

    /// The number that the next request will get.
    pub(crate) fn next_number(&self) -> u64 {
        let inner = self.lock();
        inner.next + inner.waiting.len() as u64
    }

    /// Appends the reply to a request that the router answers itself.
    pub(crate) fn push_reply(&self, reply: Bytes) {
        let mut inner = self.lock();
        if inner.waiting.is_empty() {
            inner.next += 1;
            inner.ready.push(reply);
        } else {
            inner.early_bytes += reply.len();
            inner.waiting.push_back(Some(reply));
        }
    }

    /// Appends output that takes no place in the request order, such as a Pub/Sub message.
    pub(crate) fn push_message(&self, message: Bytes) {
        let mut inner = self.lock();
        inner.ready.push(message);
        inner.update_charge();
    }

    /// Delivers the reply to the request `number`. Does nothing if that request is already answered.
    pub(crate) fn deliver(&self, number: u64, reply: Reply<'_>) {
        let mut inner = self.lock();
        // An eviction means that the client must be disconnected for its memory use.
        if inner.charge.account().eviction().is_some() {
            return;
        }
        let size = reply.bytes().len();
        inner.largest = size.max(inner.largest - inner.largest / 8);
        inner.answered = inner.answered.saturating_add(1).min(WINDOW_GROWTH_MAX);
        let Some(ahead) = number.checked_sub(inner.next) else {
            return;
        };
        if ahead > 0 {
            let entry = usize::try_from(ahead).ok().and_then(|at| inner.waiting.get_mut(at));
            if let Some(entry) = entry.filter(|entry| entry.is_none()) {
                *entry = Some(reply.into_owned());
                inner.early_bytes += size;
                inner.update_charge();
            }
            return;
        }
        if inner.waiting.pop_front().is_none() {
            return;
        }
        inner.next += 1;
        match reply {
            Reply::Small(bytes) => inner.ready.copy(bytes),
            Reply::Large(bytes) => inner.ready.push(bytes),
        }
        while let Some(Some(_)) = inner.waiting.front() {
            inner.next += 1;
            if let Some(Some(early_bytes)) = inner.waiting.pop_front() {
                inner.early_bytes -= early_bytes.len();
                inner.ready.push(early_bytes);
            }
        }
        inner.update_charge();
        let waker = inner.waker.take();
        drop(inner);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Whether a master has carried out writes that no `WAIT` has covered.
    pub(crate) fn has_unconfirmed_writes(&self, node: &Node) -> bool {
        let inner = self.lock();
        let open = || {
            inner
                .writers
                .iter()
                .filter(|writer| writer.wait_status == WaitStatus::Unconfirmed)
        };
        // This runs on every write and node IDs are long, so compare pointers first.
        open().any(|writer| std::ptr::eq(&*writer.node, node)) || open().any(|writer| writer.node.id == node.id)
    }

    /// Records that `node` has executed a write.
    pub(crate) fn record_write(&self, node: &Arc<Node>) {
        if !self.has_unconfirmed_writes(node) {
            let mut inner = self.lock();
            // A new write clears the `Never` entries, and replaces this master's confirmed entry.
            let stays = |writer: &Writer| writer.wait_status != WaitStatus::Never && writer.node.id != node.id;
            inner.writers.retain(stays);
            inner.writers.push(Writer {
                node: node.clone(),
                wait_status: WaitStatus::Unconfirmed,
            });
        }
    }

    /// The masters that have executed this client's writes.
    pub(crate) fn writers(&self) -> Vec<(Arc<Node>, WaitStatus)> {
        let inner = self.lock();
        let writers = inner.writers.iter();
        writers
            .map(|writer| (writer.node.clone(), writer.wait_status))
            .collect()
    }

    /// Records the result of `WAIT` for the writes to `node`.
    pub(crate) fn set_wait_status(&self, node: &Node, wait_status: WaitStatus) {
        let mut inner = self.lock();
        let matching = inner.writers.iter_mut().filter(|writer| writer.node.id == node.id);
        matching.for_each(|writer| writer.wait_status = wait_status);
    }

    /// Counts a request as parked (`is_parked`) or as released.
    pub(crate) fn count_parked(&self, is_parked: bool) {
        let mut inner = self.lock();
        inner.parked = if is_parked {
            inner.parked + 1
        } else {
            inner.parked.saturating_sub(1)
        };
        if inner.parked == 0
            && let Some(waker) = inner.waker.take()
        {
            waker.wake();
        }
    }

    /// Moves sendable replies to `out`. `waker` is woken when there are more, or when more requests may be sent.
    pub(crate) fn collect(&self, out: &mut OutputBuffer, waker: &Waker) -> RequestWindow {
        let mut inner = self.lock();
        out.take(&mut inner.ready);
        inner.update_charge();
        if inner.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            inner.waker = Some(waker.clone());
        }
        // Keep the window small when replies are large, because a reply cannot be stopped once it is requested.
        let fit = (READY_MAX / inner.largest.max(1)).clamp(1, INITIAL_WINDOW + inner.answered);
        RequestWindow {
            idle: inner.waiting.is_empty(),
            room: if inner.parked > 0 {
                0
            } else {
                fit.saturating_sub(inner.waiting.len())
            },
            has_large_values: is_large(inner.largest),
            next: inner.next,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state of a client's request window, which limits how many requests may be unanswered at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestWindow {
    /// All requests are answered.
    pub(crate) idle: bool,
    /// How many more requests may be sent.
    pub(crate) room: usize,
    /// Recent replies were large.
    pub(crate) has_large_values: bool,
    /// The number of the first unanswered request.
    pub(crate) next: u64,
}

/// Whether a message of this length should be passed on without a copy.
pub(crate) const fn is_large(length: usize) -> bool {
    length >= ZERO_COPY_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(replies: &ReplyQueue) -> (usize, RequestWindow) {
        let mut out = OutputBuffer::default();
        let standing = replies.collect(&mut out, Waker::noop());
        (out.len(), standing)
    }

    #[test]
    fn replies_keep_the_order_of_the_requests() {
        let replies = ReplyQueue::unlimited();
        let numbers = [replies.reserve(), replies.reserve(), replies.reserve()];
        replies.push_reply(Bytes::from_static(b"+dddd\r\n"));
        replies.deliver(numbers[2], Reply::Small(b"+c\r\n"));
        replies.deliver(numbers[1], Reply::Small(b"+b\r\n"));
        assert_eq!(sent(&replies).0, 0);
        assert_eq!(sent(&replies).1.next, numbers[0]);
        replies.deliver(numbers[0], Reply::Small(b"+a\r\n"));
        let (bytes, standing) = sent(&replies);
        assert_eq!((bytes, standing.idle), (4 * 3 + 7, true));
        replies.deliver(numbers[0], Reply::Small(b"+late\r\n"));
        assert_eq!(sent(&replies).0, 0);
    }

    #[test]
    fn unconfirmed_writes_are_forgotten_with_the_next_write() {
        let replies = ReplyQueue::unlimited();
        let map = super::super::map::example(&["a", "b"]);
        let [first, second] = map.masters() else { panic!() };
        replies.record_write(first);
        replies.record_write(second);
        replies.record_write(first);
        replies.set_wait_status(second, WaitStatus::Confirmed);
        replies.set_wait_status(first, WaitStatus::Never);
        let all = [
            (first.clone(), WaitStatus::Never),
            (second.clone(), WaitStatus::Confirmed),
        ];
        assert_eq!(replies.writers(), all, "reading the statuses does not clear them");
        replies.record_write(second);
        assert_eq!(replies.writers(), [(second.clone(), WaitStatus::Unconfirmed)]);
    }

    #[test]
    fn large_replies_shrink_the_request_window() {
        let replies = ReplyQueue::unlimited();
        let first = replies.reserve();
        assert!(sent(&replies).1.room > 0);
        replies.deliver(first, Reply::Large(Bytes::from(vec![0; READY_MAX])));
        replies.reserve();
        assert!(sent(&replies).1.room == 0);
    }

    #[test]
    fn nothing_overtakes_a_request_that_waits_for_a_master() {
        let replies = ReplyQueue::unlimited();
        replies.reserve();
        replies.count_parked(true);
        assert!(sent(&replies).1.room == 0);
        replies.count_parked(false);
        assert!(sent(&replies).1.room > 0);
    }
}
