//! What a client is answered, in the order in which it asked, whichever server is first.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;

use super::budget::{Account, Charge};
use super::map::Node;
use super::wire::compose::OK;
use super::wire::outgoing::{LARGE, Outgoing};

/// Replies that may wait for a slow client. Beyond it nothing new is asked for.
pub(crate) const READY_MAX: usize = 256 * 1024;
/// Requests of one client that may be on their way.
const ASKED_MAX: usize = 1024;
/// How many of them may be so before anything is known of their replies' size.
const ASKED_FIRST: usize = 32;

/// One client's replies.
#[derive(Debug)]
pub(crate) struct Replies(Mutex<Inner>);

#[derive(Debug)]
struct Inner {
    /// The number of the request whose reply is next.
    next: u64,
    /// From that one on: replies that came early, and gaps.
    waiting: VecDeque<Option<Bytes>>,
    /// Bytes in `waiting`.
    early: usize,
    ready: Outgoing,
    charge: Charge,
    /// Requests that wait for a master. What comes after them must not overtake them.
    held: usize,
    /// Size of the largest reply of late, in bytes.
    largest: usize,
    /// Replies that came, up to a number that tells nothing more.
    answered: usize,
    writers: Vec<Writer>,
    waker: Option<Waker>,
}

impl Inner {
    fn update_charge(&mut self) {
        self.charge.set(self.early + self.ready.len());
    }
}

/// A master that has carried out writes of a client.
#[derive(Debug)]
struct Writer {
    /// As it was at the first of them: under a later claim it may have been a replica in between, without the last of them.
    node: Arc<Node>,
    vouched: Vouched,
}

/// What the client was told of a master's writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Vouched {
    /// Nothing, or not enough.
    Open,
    /// As many replicas have them as it asked for.
    Yes,
    /// Nobody can vouch for them. So it is told again, until it writes anew.
    Never,
}

/// A reply as it arrives: small ones are copied, large ones are taken as they are.
#[derive(Debug)]
pub(crate) enum Reply<'a> {
    Small(&'a [u8]),
    Large(Bytes),
}

impl Reply<'_> {
    /// Its bytes.
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Small(bytes) => bytes,
            Self::Large(bytes) => bytes,
        }
    }

    /// Its bytes, to be kept.
    pub(crate) fn keep(self) -> Bytes {
        match self {
            // Most replies to writes, and most come before their turn.
            Self::Small(b"+OK\r\n") => OK,
            Self::Small(bytes) => Bytes::copy_from_slice(bytes),
            Self::Large(bytes) => bytes,
        }
    }
}

impl Replies {
    pub(crate) fn new(account: &Arc<Account>) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Inner {
            next: 0,
            waiting: VecDeque::new(),
            early: 0,
            ready: Outgoing::default(),
            charge: account.charge(0),
            held: 0,
            largest: 0,
            answered: 0,
            writers: Vec::new(),
            waker: None,
        })))
    }

    #[cfg(test)]
    pub(crate) fn unlimited() -> Arc<Self> {
        Self::new(&super::budget::Budget::new(metrics::Gauge::noop()).open_account())
    }

    /// An empty charge on the same client's account.
    pub(crate) fn new_charge(&self) -> Charge {
        self.lock().charge.account().charge(0)
    }

    /// Moves what can be sent to `out` and drops all other replies, future ones too. Returns how many those are.
    pub(crate) fn abandon(&self, out: &mut Outgoing) -> usize {
        let mut inner = self.lock();
        out.take(&mut inner.ready);
        inner.early = 0;
        inner.update_charge();
        std::mem::take(&mut inner.waiting).len()
    }

    /// The number under which the next request is answered.
    pub(crate) fn ask(&self) -> u64 {
        let mut inner = self.lock();
        let number = inner.next + inner.waiting.len() as u64;
        inner.waiting.push_back(None);
        number
    }

    /// The number that the next request will get.
    pub(crate) fn end(&self) -> u64 {
        let inner = self.lock();
        inner.next + inner.waiting.len() as u64
    }

    /// Answers the next request at once.
    pub(crate) fn say(&self, reply: Bytes) {
        let mut inner = self.lock();
        if inner.waiting.is_empty() {
            inner.next += 1;
            inner.ready.push(reply);
        } else {
            inner.early += reply.len();
            inner.waiting.push_back(Some(reply));
        }
    }

    /// Tells what belongs to no request: a message on a channel.
    pub(crate) fn tell(&self, message: Bytes) {
        let mut inner = self.lock();
        inner.ready.push(message);
        inner.update_charge();
    }

    /// Answers a request. Who has answered already is not asked again: then it is nothing.
    pub(crate) fn give(&self, number: u64, reply: Reply<'_>) {
        let mut inner = self.lock();
        if inner.charge.account().eviction().is_some() {
            return;
        }
        let size = reply.bytes().len();
        inner.largest = size.max(inner.largest - inner.largest / 8);
        inner.answered = inner.answered.saturating_add(1).min(ASKED_MAX);
        let Some(ahead) = number.checked_sub(inner.next) else {
            return;
        };
        if ahead > 0 {
            let place = usize::try_from(ahead).ok().and_then(|at| inner.waiting.get_mut(at));
            if let Some(place) = place.filter(|place| place.is_none()) {
                *place = Some(reply.keep());
                inner.early += size;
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
            if let Some(Some(early)) = inner.waiting.pop_front() {
                inner.early -= early.len();
                inner.ready.push(early);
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
    pub(crate) fn has_open_writes(&self, node: &Node) -> bool {
        let inner = self.lock();
        let open = || inner.writers.iter().filter(|writer| writer.vouched == Vouched::Open);
        // Asked at each write, and names are long.
        open().any(|writer| std::ptr::eq(&*writer.node, node)) || open().any(|writer| writer.node.id == node.id)
    }

    /// A master has carried out a write.
    pub(crate) fn wrote(&self, node: &Arc<Node>) {
        if !self.has_open_writes(node) {
            let mut inner = self.lock();
            // What is on replicas needs this master no more.
            let stays = |writer: &Writer| writer.vouched != Vouched::Never && writer.node.id != node.id;
            inner.writers.retain(stays);
            inner.writers.push(Writer {
                node: node.clone(),
                vouched: Vouched::Open,
            });
        }
    }

    /// Who has carried out this client's writes.
    pub(crate) fn writers(&self) -> Vec<(Arc<Node>, Vouched)> {
        let inner = self.lock();
        let writers = inner.writers.iter();
        writers.map(|writer| (writer.node.clone(), writer.vouched)).collect()
    }

    /// What the client is told of a master's writes.
    pub(crate) fn vouch(&self, node: &Node, vouched: Vouched) {
        let mut inner = self.lock();
        let of_it = inner.writers.iter_mut().filter(|writer| writer.node.id == node.id);
        of_it.for_each(|writer| writer.vouched = vouched);
    }

    /// A request waits for a master, or goes on.
    pub(crate) fn hold(&self, more: bool) {
        let mut inner = self.lock();
        inner.held = if more {
            inner.held + 1
        } else {
            inner.held.saturating_sub(1)
        };
        if inner.held == 0
            && let Some(waker) = inner.waker.take()
        {
            waker.wake();
        }
    }

    /// Moves what can be sent to `out`. `waker` is called when there is more, or more may be asked.
    pub(crate) fn collect(&self, out: &mut Outgoing, waker: &Waker) -> Standing {
        let mut inner = self.lock();
        out.take(&mut inner.ready);
        inner.update_charge();
        if inner.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            inner.waker = Some(waker.clone());
        }
        // Of large replies only a few are under way: they cannot be stopped any more once they are asked for.
        let fit = (READY_MAX / inner.largest.max(1)).clamp(1, ASKED_FIRST + inner.answered);
        Standing {
            idle: inner.waiting.is_empty(),
            room: if inner.held > 0 {
                0
            } else {
                fit.saturating_sub(inner.waiting.len())
            },
            large: is_large(inner.largest),
            next: inner.next,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How a client's requests stand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Standing {
    /// All are answered.
    pub(crate) idle: bool,
    /// So many more may be sent on.
    pub(crate) room: usize,
    /// Replies were large of late.
    pub(crate) large: bool,
    /// The number of the first that is not answered.
    pub(crate) next: u64,
}

/// Whether a reply of so many bytes is better taken as it is.
pub(crate) const fn is_large(length: usize) -> bool {
    length >= LARGE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(replies: &Replies) -> (usize, Standing) {
        let mut out = Outgoing::default();
        let standing = replies.collect(&mut out, Waker::noop());
        (out.len(), standing)
    }

    #[test]
    fn replies_keep_the_order_of_the_requests() {
        let replies = Replies::unlimited();
        let numbers = [replies.ask(), replies.ask(), replies.ask()];
        replies.say(Bytes::from_static(b"+dddd\r\n"));
        replies.give(numbers[2], Reply::Small(b"+c\r\n"));
        replies.give(numbers[1], Reply::Small(b"+b\r\n"));
        assert_eq!(sent(&replies).0, 0);
        assert_eq!(sent(&replies).1.next, numbers[0]);
        replies.give(numbers[0], Reply::Small(b"+a\r\n"));
        let (bytes, standing) = sent(&replies);
        assert_eq!((bytes, standing.idle), (4 * 3 + 7, true));
        replies.give(numbers[0], Reply::Small(b"+late\r\n"));
        assert_eq!(sent(&replies).0, 0);
    }

    #[test]
    fn what_nobody_vouches_for_is_forgotten_with_the_next_write() {
        let replies = Replies::unlimited();
        let map = super::super::map::example(&["a", "b"]);
        let [first, second] = map.masters() else { panic!() };
        replies.wrote(first);
        replies.wrote(second);
        replies.wrote(first);
        replies.vouch(second, Vouched::Yes);
        replies.vouch(first, Vouched::Never);
        let all = [(first.clone(), Vouched::Never), (second.clone(), Vouched::Yes)];
        assert_eq!(replies.writers(), all, "asked again it says the same");
        replies.wrote(second);
        assert_eq!(replies.writers(), [(second.clone(), Vouched::Open)]);
    }

    #[test]
    fn of_large_replies_few_are_asked_for() {
        let replies = Replies::unlimited();
        let first = replies.ask();
        assert!(sent(&replies).1.room > 0);
        replies.give(first, Reply::Large(Bytes::from(vec![0; READY_MAX])));
        replies.ask();
        assert!(sent(&replies).1.room == 0);
    }

    #[test]
    fn nothing_overtakes_a_request_that_waits_for_a_master() {
        let replies = Replies::unlimited();
        replies.ask();
        replies.hold(true);
        assert!(sent(&replies).1.room == 0);
        replies.hold(false);
        assert!(sent(&replies).1.room > 0);
    }
}
