//! A pipelined connection to one node, shared by the clients of one pool. Replies arrive in request order.
//!
//! A master that was frozen and replaced can resume and acknowledge writes that its successor does not have. To detect
//! this, an idle connection sends `PING` on a 100 ms heartbeat, and replies that follow a long silence are withheld
//! until other nodes confirm the master.
//!
//! The pool creates the connections, and each returns its unanswered requests to the pool when it ends, so the two
//! modules depend on each other.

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

/// The purpose of a connection. A pool has one connection for each node and purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lane {
    /// It carries large values, so that small ones do not queue behind them.
    pub(crate) large: bool,
    pub(crate) role: Role,
}

/// The role that a node must keep for its replies to be accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// An owner of slots.
    Master,
    /// A new master that is getting its first slots.
    Importer,
    /// A replica that answers reads.
    Replica,
    /// Any role, for a command that is addressed to one specific node.
    Any,
}

/// The handle through which sessions queue requests.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) node: Arc<Node>,
    pub(crate) lane: Lane,
    flow: Mutex<Flow>,
    /// When bytes were last sent or received, in microseconds.
    moved: AtomicU64,
    heard: AtomicU64,
    /// A reply is overdue.
    silent: AtomicBool,
}

#[derive(Debug)]
struct Flow {
    out: Outgoing,
    tickets: VecDeque<Asked>,
    waker: Option<Waker>,
    open: bool,
    /// Send `RESET` before the next request.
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

    /// Queues a request, or returns it if the connection is closed.
    pub(crate) fn send(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, None)
    }

    /// Queues a request after `ASKING`, for a node that is importing its slot.
    pub(crate) fn send_asking(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, Some(&ASKING))
    }

    /// Gives the connection the rights of a new one, from the next request on. A server keeps existing connections
    /// authenticated when `requirepass` is set.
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
        // The request is queued, so its client's later requests can no longer overtake it.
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

    /// When bytes were last sent or received.
    pub(crate) fn moved(&self) -> Moment {
        Moment::from_micros(self.moved.load(Ordering::Relaxed))
    }

    /// When bytes were last received.
    pub(crate) fn heard(&self) -> Moment {
        Moment::from_micros(self.heard.load(Ordering::Relaxed))
    }

    /// Whether a reply from the node is overdue.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, Flow> {
        self.flow.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
