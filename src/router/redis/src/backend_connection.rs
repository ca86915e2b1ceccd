//! A pipelined connection to one node, shared by the clients of one connection pool. Replies arrive in request order.
//!
//! A master that hung and was replaced can resume and acknowledge writes that its successor does not have. To detect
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

use super::connection_task::PendingRequest;
use super::node::Node;
use super::replies::is_large;
use super::ticket::RoutedRequest;
use super::wire::outgoing::OutputBuffer;

static READONLY: Bytes = Bytes::from_static(b"*1\r\n$8\r\nREADONLY\r\n");
static RESET: Bytes = Bytes::from_static(b"*1\r\n$5\r\nRESET\r\n");
static ASKING: Bytes = Bytes::from_static(b"*1\r\n$6\r\nASKING\r\n");

/// The purpose of a connection. A pool has one connection for each node and purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Purpose {
    /// It carries large values, so that small ones do not queue behind them.
    pub(crate) has_large_values: bool,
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
pub(crate) struct BackendConnection {
    pub(crate) node: Arc<Node>,
    pub(crate) purpose: Purpose,
    queue: Mutex<SendQueue>,
    /// When bytes were last sent or received, in microseconds.
    last_activity: AtomicU64,
    last_received: AtomicU64,
    /// A reply is overdue.
    silent: AtomicBool,
}

#[derive(Debug)]
struct SendQueue {
    out: OutputBuffer,
    requests: VecDeque<PendingRequest>,
    waker: Option<Waker>,
    open: bool,
    /// Send `RESET` before the next request.
    needs_reset: bool,
}

impl BackendConnection {
    pub(crate) fn new(node: Arc<Node>, purpose: Purpose) -> Arc<Self> {
        Arc::new(Self {
            node,
            purpose,
            queue: Mutex::new(SendQueue {
                out: OutputBuffer::shared(),
                requests: VecDeque::new(),
                waker: None,
                open: true,
                needs_reset: false,
            }),
            last_activity: AtomicU64::new(0),
            last_received: AtomicU64::new(0),
            silent: AtomicBool::new(false),
        })
    }

    /// Queues a request, or returns it if the connection is closed.
    pub(crate) fn send(&self, routed: RoutedRequest) -> Result<(), RoutedRequest> {
        self.push(routed, None)
    }

    /// Queues a request after `ASKING`, for a node that is importing its slot.
    pub(crate) fn send_asking(&self, routed: RoutedRequest) -> Result<(), RoutedRequest> {
        self.push(routed, Some(&ASKING))
    }

    /// Gives the connection the rights of a new one, from the next request on. A server keeps existing connections
    /// authenticated when `requirepass` is set.
    pub(crate) fn reset(&self) {
        self.lock().needs_reset = true;
    }

    fn push(&self, mut routed: RoutedRequest, prefix_command: Option<&Bytes>) -> Result<(), RoutedRequest> {
        let mut queue = self.lock();
        if !queue.open {
            return Err(routed);
        }
        let reset = std::mem::take(&mut queue.needs_reset).then_some(&RESET);
        let readonly = (reset.is_some() && self.purpose.role == Role::Replica).then_some(&READONLY);
        let (mut bytes, mut replies_to_skip) = (routed.request.len(), routed.replies_to_skip);
        for command in [reset, readonly, prefix_command].into_iter().flatten() {
            queue.out.copy(command);
            bytes += command.len();
            replies_to_skip += 1;
        }
        if is_large(routed.request.len()) {
            queue.out.push(routed.request.clone());
        } else {
            queue.out.copy(&routed.request);
        }
        // The request is queued, so its client's later requests can no longer overtake it.
        routed.clear_parked();
        queue.requests.push_back(PendingRequest {
            bytes,
            replies_to_skip,
            first_error: None,
            routed,
        });
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// When bytes were last sent or received.
    pub(crate) fn last_activity(&self) -> Moment {
        Moment::from_micros(self.last_activity.load(Ordering::Relaxed))
    }

    /// When bytes were last received.
    pub(crate) fn last_received(&self) -> Moment {
        Moment::from_micros(self.last_received.load(Ordering::Relaxed))
    }

    /// Whether a reply from the node is overdue.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, SendQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
