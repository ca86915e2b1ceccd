//! What the pool asks of connections and their keys, and what it says when it has none.

use std::time::Duration;

use quorate_model::{Epoch, NodeId};
use thiserror::Error;

/// What decides whether a connection fits a session.
pub(crate) trait Key: Eq + Clone + Send + Sync + 'static {
    /// Whose connection.
    fn node(&self) -> &NodeId;
    /// Under which epoch.
    fn epoch(&self) -> Epoch;
    /// Whether a connection of this key may go to who wants `wanted`.
    fn fits(&self, wanted: &Self) -> bool {
        self == wanted
    }
}

/// A connection that can lie idle.
pub(crate) trait Pooled: Send + 'static {
    /// Whether nothing was heard from the server since the last answer. Whatever is heard is an end or an error.
    fn is_quiet(&self) -> bool;
}

/// Why there is no connection to be had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum NoPlace {
    /// `waiters_max`.
    #[error("{0} sessions wait for a connection already (`pool.waiters_max`)")]
    Full(usize),
    /// `wait_ms`.
    #[error("no connection became free or was accepted within {} ms (`pool.wait_ms`)", .0.as_millis())]
    TooLong(Duration),
    /// The epoch ended in the meantime.
    #[error("epoch {0} has ended")]
    Ended(Epoch),
}
