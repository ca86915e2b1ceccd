//! The plan builder to which all planner modules write.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_model::mariadb::{self as model, GtidSet, HeldBack, Order, State, Task};
use quorate_model::{Change, Epoch, Moment, NodeId};

use super::explain::{Action, Reason, Wait};

/// A plan under construction.
#[derive(Debug)]
pub(crate) struct Draft {
    epoch: Epoch,
    index: u64,
    unprotected: bool,
    pub(crate) changes: Vec<Change>,
    pub(crate) orders: BTreeMap<NodeId, Order>,
    pub(crate) reasons: Vec<model::Reason>,
    pub(crate) held_back: Vec<HeldBack>,
}

impl Draft {
    pub(crate) const fn new(state: &State) -> Self {
        Self {
            epoch: state.epoch,
            index: state.index,
            unprotected: state.unprotected,
            changes: Vec::new(),
            orders: BTreeMap::new(),
            reasons: Vec::new(),
            held_back: Vec::new(),
        }
    }

    /// Records the reason for an action.
    pub(crate) fn because(&mut self, about: impl Display, because: Reason<'_>) {
        self.reasons.push(model::Reason {
            about: about.to_string(),
            because: because.into(),
        });
    }

    /// Records a deferred action with its condition and deadline.
    pub(crate) fn wait_for(&mut self, what: Action<'_>, waiting_for: Wait<'_>, until: Option<Moment>) {
        self.held_back.push(HeldBack {
            what: what.into(),
            waiting_for: waiting_for.into(),
            until,
        });
    }

    /// Sets a node's order and records the reason.
    pub(crate) fn order(&mut self, node: &NodeId, task: Task, because: Reason<'_>) {
        self.because(node, because);
        let order = Order {
            epoch: self.epoch,
            index: self.index,
            unprotected: self.unprotected,
            keep_binlog_until: None,
            task,
        };
        self.orders.insert(node.clone(), order);
    }

    /// Adds the binlog position that a crashed server keeps to the order that restarts it.
    pub(crate) fn keep_binlog(&mut self, node: &NodeId, end: GtidSet) {
        self.because(node, Reason::KeepsBinlog(&end));
        if let Some(order) = self.orders.get_mut(node) {
            order.keep_binlog_until = Some(end);
        }
    }

    /// Adds a change to commit.
    pub(crate) fn change(&mut self, change: Change) {
        self.changes.push(change);
    }
}
