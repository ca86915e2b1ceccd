//! The event queue. Events are ordered by time, and ties by insertion order, which keeps runs deterministic.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::clock::Micros;

#[derive(Debug)]
struct Scheduled<E> {
    at: Micros,
    order: u64,
    event: E,
}

impl<E> PartialEq for Scheduled<E> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.order) == (other.at, other.order)
    }
}
impl<E> Eq for Scheduled<E> {}
impl<E> PartialOrd for Scheduled<E> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl<E> Ord for Scheduled<E> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.order).cmp(&(other.at, other.order))
    }
}

/// The pending events.
#[derive(Debug)]
pub(crate) struct Queue<E> {
    events: BinaryHeap<Reverse<Scheduled<E>>>,
    order: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self {
            events: BinaryHeap::new(),
            order: 0,
        }
    }
}

impl<E> Queue<E> {
    pub(crate) fn push(&mut self, at: Micros, event: E) {
        self.order += 1;
        self.events.push(Reverse(Scheduled {
            at,
            order: self.order,
            event,
        }));
    }

    /// The next event, unless it happens after `until`.
    pub(crate) fn pop_until(&mut self, until: Micros) -> Option<(Micros, E)> {
        self.events.peek().filter(|Reverse(next)| next.at <= until)?;
        self.pop()
    }

    /// The next event, and when it happens.
    pub(crate) fn pop(&mut self) -> Option<(Micros, E)> {
        self.events.pop().map(|Reverse(next)| (next.at, next.event))
    }
}
