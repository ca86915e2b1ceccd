//! The state of the links from agents and routers to the supervisors.

use std::collections::VecDeque;

use super::event::{Downward, Upward};
use crate::kernel::clock::Micros;

/// The agent or router that opens a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialler {
    Agent(usize),
    Router(usize),
}

/// One direction of a connection: a FIFO queue of messages with their arrival times.
#[derive(Debug)]
pub(crate) struct MessageQueue<T> {
    pub(crate) queue: VecDeque<(Micros, T)>,
    pub(crate) scheduled: bool,
}

impl<T> Default for MessageQueue<T> {
    fn default() -> Self {
        Self {
            queue: VecDeque::new(),
            scheduled: false,
        }
    }
}

/// A link from an agent or router to a supervisor, across reconnections.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) dialler: Dialler,
    pub(crate) supervisor: usize,
    /// The number of the current connection, if connected.
    pub(crate) generation: Option<u64>,
    /// The number of connections so far.
    pub(crate) connections: u64,
    pub(crate) up: MessageQueue<Upward>,
    pub(crate) down: MessageQueue<Downward>,
    /// Since when either direction has been blocked.
    pub(crate) stalled: Option<Micros>,
    /// The current reconnection backoff.
    pub(crate) backoff: Micros,
}

impl Link {
    pub(crate) fn new(dialler: Dialler, supervisor: usize) -> Self {
        Self {
            dialler,
            supervisor,
            generation: None,
            connections: 0,
            up: MessageQueue::default(),
            down: MessageQueue::default(),
            stalled: None,
            backoff: 50_000,
        }
    }
}
