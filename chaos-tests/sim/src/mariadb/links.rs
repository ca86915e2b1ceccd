//! Connections of agents and routers to the supervisors, with their lives.

use std::collections::VecDeque;

use super::event::{Downward, Upward};
use crate::kernel::clock::Micros;

/// Who dials supervisors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialler {
    Agent(usize),
    Router(usize),
}

/// One direction of a connection: first in, first out.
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

/// A connection of an agent or a router to a supervisor, with its lives.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) dialler: Dialler,
    pub(crate) supervisor: usize,
    /// Which connection, if one stands.
    pub(crate) life: Option<u64>,
    pub(crate) lives: u64,
    pub(crate) up: Lane<Upward>,
    pub(crate) down: Lane<Downward>,
    /// Since when a direction has been cut.
    pub(crate) stalled: Option<Micros>,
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
