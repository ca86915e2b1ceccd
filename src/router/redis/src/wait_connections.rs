//! Idle connections for `WAIT`. A new one each time would cost the master a TLS handshake for each write.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::FutureExt as _;

use super::dial::NodeConnection;
use super::node::Node;

/// Idle connections kept for one thread and login. The oldest is closed first.
const IDLE_MAX: usize = 64;
/// Maximum outstanding replies on a reused connection. They arrive at one per millisecond, and a client may send `WAIT`
/// more often.
const OWED_MAX: u32 = 64;

/// Connections with one login. Each may still owe replies that are to be skipped.
#[derive(Debug, Default)]
pub(crate) struct WaitConnections(Mutex<VecDeque<NodeConnection>>);

impl WaitConnections {
    /// Takes a connection to `node` that is still open and has received no error.
    pub(crate) fn take(&self, node: &Node) -> Option<NodeConnection> {
        let mut idle = self.idle();
        loop {
            let nth = idle
                .iter()
                .position(|connection| connection.node.address == node.address)?;
            let mut connection = idle.remove(nth)?;
            if connection.reply().now_or_never().is_none()
                && connection.first_error.is_none()
                && connection.skip < OWED_MAX
            {
                return Some(connection);
            }
        }
    }

    pub(crate) fn give_back(&self, connection: NodeConnection) {
        let mut idle = self.idle();
        if idle.len() == IDLE_MAX {
            idle.pop_front();
        }
        idle.push_back(connection);
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<NodeConnection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
