//! Accessors for the parts of a plan that the tests check.

use quorate_model::mariadb::{Plan, Task};
use quorate_model::{Cause, Change, NodeId};

use super::node;

/// Extracts single changes, orders and deferred actions from a plan.
pub(crate) trait PlanQueries {
    fn begins(&self) -> Option<&Cause>;
    fn elects(&self) -> Option<&NodeId>;
    fn opens(&self) -> bool;
    fn ack_set(&self) -> Option<Vec<&str>>;
    fn task(&self, name: &str) -> Option<&Task>;
    fn rebuilds(&self) -> Option<&str>;
    fn copies(&self, name: &str) -> Option<&str>;
    fn waits_for(&self, phrase: &str) -> bool;
}

impl PlanQueries for Plan {
    fn begins(&self) -> Option<&Cause> {
        self.changes.iter().find_map(|change| match change {
            Change::Begin { cause, .. } => Some(cause),
            _ => None,
        })
    }

    fn elects(&self) -> Option<&NodeId> {
        self.changes.iter().find_map(|change| match change {
            Change::Elect { candidate, .. } => Some(candidate),
            _ => None,
        })
    }

    fn opens(&self) -> bool {
        self.changes.iter().any(|change| matches!(change, Change::Open { .. }))
    }

    fn ack_set(&self) -> Option<Vec<&str>> {
        self.changes.iter().find_map(|change| match change {
            Change::AckSetChanged { ack_set, .. } | Change::Elect { ack_set, .. } => {
                Some(ack_set.keys().map(NodeId::as_str).collect())
            }
            _ => None,
        })
    }

    fn task(&self, name: &str) -> Option<&Task> {
        self.orders.get(&node(name)).map(|order| &order.task)
    }

    fn rebuilds(&self) -> Option<&str> {
        self.changes.iter().find_map(|change| match change {
            Change::RebuildBegan { node, .. } => Some(node.as_str()),
            _ => None,
        })
    }

    /// The source in a node's rebuild order.
    fn copies(&self, name: &str) -> Option<&str> {
        match self.task(name) {
            Some(Task::Rebuild { source, .. }) => Some(source.as_str()),
            _ => None,
        }
    }

    fn waits_for(&self, phrase: &str) -> bool {
        self.held_back.iter().any(|held| held.waiting_for.contains(phrase))
    }
}
