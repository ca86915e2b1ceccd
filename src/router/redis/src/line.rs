//! A connection to one master that all clients of a thread share.
//!
//! Requests are written one after the other and answered in that order. The line also sees to it that nobody is told a lie: a master that
//! was frozen, and replaced meanwhile, wakes up and confirms writes that nobody will ever see. So a line that is silent is asked something
//! harmless every tenth of a second, and what comes after a long silence is held back until the other nodes have confirmed the master.
//!
//! The hub makes the lines, and each asks it when its master is replaced or gone: that is why the two files know each other.

#![expect(
    clippy::result_large_err,
    reason = "a ticket is handed back; a box would cost an allocation"
)]

mod task;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use bytes::Bytes;
use quorate_model::Moment;

use super::carrier::Asked;
use super::map::Node;
use super::replies::is_large;
use super::ticket::Ticket;
use super::wire::outgoing::Outgoing;

static READONLY: Bytes = Bytes::from_static(b"*1\r\n$8\r\nREADONLY\r\n");
static RESET: Bytes = Bytes::from_static(b"*1\r\n$5\r\nRESET\r\n");
static ASKING: Bytes = Bytes::from_static(b"*1\r\n$6\r\nASKING\r\n");

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lane {
    /// Large values, which small ones do not wait for.
    pub(crate) large: bool,
    pub(crate) role: Role,
}

/// What a node must be for its replies to count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// An owner of slots.
    Master,
    /// A new master that is getting its first slots.
    Importer,
    /// A replica that answers reads.
    Replica,
    /// Whatever it is: it is only told something.
    Any,
}

/// The side of those who ask.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) node: Arc<Node>,
    pub(crate) lane: Lane,
    flow: Mutex<Flow>,
    /// When bytes last went either way, in microseconds.
    moved: AtomicU64,
    heard: AtomicU64,
    /// It owes an answer.
    silent: AtomicBool,
}

#[derive(Debug)]
struct Flow {
    out: Outgoing,
    tickets: VecDeque<Asked>,
    waker: Option<Waker>,
    open: bool,
    /// The next request comes after a `RESET`.
    resets: bool,
}

impl Line {
    pub(crate) fn new(node: Arc<Node>, lane: Lane) -> Arc<Self> {
        Arc::new(Self {
            node,
            lane,
            flow: Mutex::new(Flow {
                out: Outgoing::shared(),
                tickets: VecDeque::new(),
                waker: None,
                open: true,
                resets: false,
            }),
            moved: AtomicU64::new(0),
            heard: AtomicU64::new(0),
            silent: AtomicBool::new(false),
        })
    }

    /// Sends a request; gives it back if the line is closed.
    pub(crate) fn send(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, None)
    }

    /// Sends a request to a node that is about to own its slot.
    pub(crate) fn send_asking(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, Some(&ASKING))
    }

    /// From the next request on it has the rights of a new connection. A server lets those that it has go on after `requirepass` is set.
    pub(crate) fn reset(&self) {
        self.lock().resets = true;
    }

    fn push(&self, mut ticket: Ticket, first: Option<&Bytes>) -> Result<(), Ticket> {
        let mut flow = self.lock();
        if !flow.open {
            return Err(ticket);
        }
        let reset = std::mem::take(&mut flow.resets).then_some(&RESET);
        let readonly = (reset.is_some() && self.lane.role == Role::Replica).then_some(&READONLY);
        let (mut bytes, mut before) = (ticket.request.len(), ticket.before);
        for command in [reset, readonly, first].into_iter().flatten() {
            flow.out.copy(command);
            bytes += command.len();
            before += 1;
        }
        if is_large(ticket.request.len()) {
            flow.out.push(ticket.request.clone());
        } else {
            flow.out.copy(&ticket.request);
        }
        // Whatever its client asks next comes behind it from here on.
        ticket.release();
        flow.tickets.push_back(Asked {
            bytes,
            before,
            trouble: None,
            ticket,
        });
        let waker = flow.waker.take();
        drop(flow);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// When bytes last went either way.
    pub(crate) fn moved(&self) -> Moment {
        Moment::from_micros(self.moved.load(Ordering::Relaxed))
    }

    /// When bytes last came.
    pub(crate) fn heard(&self) -> Moment {
        Moment::from_micros(self.heard.load(Ordering::Relaxed))
    }

    /// Whether its master owes an answer for a while already.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, Flow> {
        self.flow.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
