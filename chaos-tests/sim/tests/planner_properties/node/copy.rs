//! The rebuild of an abstract node from another node's data.

use quorate_model::mariadb::Task;
use quorate_model::{Incarnation, NodeId, OperationId};

use super::{Node, Server, Txn};

/// The number of parts in which a copy is transferred.
pub(super) const COPY_PARTS: u8 = 4;

impl Node {
    /// The rebuild that its order requests, and the source node.
    pub(crate) fn rebuild(&self) -> Option<(OperationId, NodeId)> {
        match self.order.as_ref().map(|order| &order.task) {
            Some(Task::Rebuild { operation, source, .. }) if self.is_running() => {
                Some((operation.clone(), source.clone()))
            }
            _ => None,
        }
    }

    /// The data that a copy of it would have: everything that InnoDB has committed.
    pub(crate) fn committed(&self) -> Option<&[Txn]> {
        match &self.server {
            _ if !self.is_running() => None,
            Server::Down | Server::Broken => None,
            Server::Quiet | Server::Replica { .. } => Some(&self.binlog),
            Server::Primary(primary) => self.binlog.get(..primary.acked),
        }
    }

    /// Receives one part of the copy. The last part replaces the data directory, under a new `server_id`.
    pub(crate) fn copy(&mut self, operation: OperationId, source: &NodeId, data: &[Txn]) {
        let done = match &self.copy {
            Some((of, from, parts)) if *of == operation && from == source => parts + 1,
            _ => 0,
        };
        if done < COPY_PARTS {
            self.copy = Some((operation, source.clone(), done));
            return;
        }
        self.boot += 1;
        self.server_id += 10;
        self.incarnation = Incarnation::new(format!("{}-{}", self.server_id, self.boot));
        self.binlog = data.to_vec();
        self.relay.clear();
        (self.truncate_to, self.damaged, self.copy) = (None, false, None);
        self.final_binlog = None;
        self.server = Server::Down;
    }
}
