//! The traits that the pool requires of connections and their keys, and its error type.

use std::time::Duration;

use quorate_model::{Epoch, NodeId};
use thiserror::Error;

/// Decides which sessions may use a connection.
pub(crate) trait Key: Eq + Clone + Send + Sync + 'static {
    /// The node that the connection leads to.
    fn node(&self) -> &NodeId;
    /// The epoch in which it was opened.
    fn epoch(&self) -> Epoch;
    /// Whether a connection with this key can serve a request for `wanted`.
    fn fits(&self, wanted: &Self) -> bool {
        self == wanted
    }
}

/// A connection that can be pooled.
pub(crate) trait Pooled: Send + 'static {
    /// Whether the server has sent nothing since its last reply. Any further input is an EOF or an error.
    fn has_no_pending_input(&self) -> bool;
}

/// Why the pool could not provide a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum AcquireError {
    /// The queue has `waiters_max` sessions already.
    #[error("{0} sessions wait for a connection already (`pool.waiters_max`)")]
    QueueFull(usize),
    /// The wait exceeded `wait_ms`.
    #[error("no connection became free or was accepted within {} ms (`pool.wait_ms`)", .0.as_millis())]
    TimedOut(Duration),
    /// The epoch ended in the meantime.
    #[error("epoch {0} has ended")]
    EpochEnded(Epoch),
}
