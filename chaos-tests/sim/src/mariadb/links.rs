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
pub(crate) struct Lane<T> {
    pub(crate) queue: VecDeque<(Micros, T)>,
    pub(crate) scheduled: bool,
}

impl<T> Default for Lane<T> {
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
    pub(crate) life: Option<u64>,
    /// The number of connections so far.
    pub(crate) lives: u64,
    pub(crate) up: Lane<Upward>,
    pub(crate) down: Lane<Downward>,
    /// Since when either direction has been blocked.
    pub(crate) stalled: Option<Micros>,
    /// The current reconnection backoff.
    pub(crate) pause: Micros,
}

impl Link {
    pub(crate) fn new(dialler: Dialler, supervisor: usize) -> Self {
        Self {
            dialler,
            supervisor,
            life: None,
            lives: 0,
            up: Lane::default(),
            down: Lane::default(),
            stalled: None,
            pause: 50_000,
        }
    }
}
