//! A node that is made anew from another one's data.

use quorate_model::mariadb::Task;
use quorate_model::{Incarnation, NodeId, OperationId};

use super::{Node, Server, Txn};

/// In how many parts a copy comes.
pub(super) const COPY_PARTS: u8 = 4;

impl Node {
    /// The rebuild that it is told to do, and from whom.
    pub(crate) fn rebuild(&self) -> Option<(OperationId, NodeId)> {
        match self.order.as_ref().map(|order| &order.task) {
            Some(Task::Rebuild { operation, source, .. }) if self.works() => Some((operation.clone(), source.clone())),
            _ => None,
        }
    }

    /// What a copy of it would hold: everything that its engine has committed.
    pub(crate) fn committed(&self) -> Option<&[Txn]> {
        match &self.server {
            _ if !self.works() => None,
            Server::Down | Server::Broken => None,
            Server::Quiet | Server::Replica { .. } => Some(&self.binlog),
            Server::Primary(primary) => self.binlog.get(..primary.acked),
        }
    }

    /// A part of the copy arrives; the last one takes the place of the directory, under another `server_id`.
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
