//! Sends orders when they change, and resends them with backoff until a report shows them executed.
//!
//! Rule: an order's ack set excludes members that a proposal in flight removes, and never grows within one log index.
//! Invariant: no delayed order can readmit a replica after its removal is committed (I3 in docs/protocol.md).

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Order, Progress, ServerState, Task};
use quorate_model::{Change, Incarnation, Moment, NodeId};

use super::{Effect, Machine};

/// The initial delay before an unexecuted order is resent.
const RESEND_MIN: Duration = Duration::from_millis(100);
/// The maximum delay.
const RESEND_MAX: Duration = Duration::from_secs(1);

/// The last order to one agent.
#[derive(Debug)]
pub(super) struct SentOrder {
    order: Order,
    at: Moment,
    backoff: Duration,
    /// The agent has reconnected, so the order may have been lost.
    must_resend: bool,
}

impl Machine {
    pub(super) fn send_orders(&mut self, now: Moment, orders: &BTreeMap<NodeId, Order>, effects: &mut Vec<Effect>) {
        for (node, order) in orders {
            if !self.observed.links.get(node).is_some_and(|link| link.connected) {
                continue;
            }
            let order = self.without_readmission(node, self.restrict_to_proposal(order));
            let backoff = match self.sent_orders.get(node) {
                Some(sent) if !sent.must_resend && is_same_order(&sent.order, &order) => {
                    let done = self.observed.report(node).is_some_and(|report| is_done(&order, report));
                    if done || now.since(sent.at) < sent.backoff {
                        continue;
                    }
                    sent.backoff.saturating_mul(2).min(RESEND_MAX)
                }
                _ => RESEND_MIN,
            };
            self.sent_orders.insert(
                node.clone(),
                SentOrder {
                    order: order.clone(),
                    at: now,
                    backoff,
                    must_resend: false,
                },
            );
            effects.push(Effect::Send {
                node: node.clone(),
                order,
            });
        }
        self.sent_orders.retain(|node, _| orders.contains_key(node));
    }

    /// Marks the last order for resending after a reconnect.
    pub(super) fn send_again(&mut self, node: &NodeId) {
        if let Some(sent) = self.sent_orders.get_mut(node) {
            sent.must_resend = true;
        }
    }

    /// Keeps the ack set from growing between two orders with the same index, which an agent cannot put in sequence.
    /// Once the agent has accepted an order that excludes a member, no order in flight can readmit it (I3).
    fn without_readmission(&self, node: &NodeId, mut order: Order) -> Order {
        if let Some(SentOrder { order: last, .. }) = self.sent_orders.get(node)
            && (last.epoch, last.index) == (order.epoch, order.index)
            && let Task::Serve { ack_set: before, .. } | Task::Promote { ack_set: before, .. } = &last.task
            && let Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. } = &mut order.task
        {
            ack_set.retain(|member| before.contains(member));
        }
        order
    }

    /// A member that was excluded, and recovered before its removal was committed, can be readmitted only under a new
    /// log index. An idle log may have none for months, so this returns an entry to commit.
    pub(super) fn readmission(&self, orders: &BTreeMap<NodeId, Order>) -> Option<Change> {
        let primary = self.state.primary.as_ref()?;
        let planned = orders.get(primary)?;
        let (
            Task::Serve { ack_set: wanted, .. } | Task::Promote { ack_set: wanted, .. },
            Task::Serve { ack_set: allowed, .. } | Task::Promote { ack_set: allowed, .. },
        ) = (&planned.task, self.without_readmission(primary, planned.clone()).task)
        else {
            return None;
        };
        let node = wanted.difference(&allowed).next()?;
        Some(Change::Noted {
            what: format!("{node} may acknowledge again"),
            why: "its removal from the ack set was cancelled".to_owned(),
        })
    }

    /// Whether the primary has accepted its last order, and that order excludes every member that `proposed` removes.
    pub(super) fn is_exclusion_accepted(&self, proposed: &BTreeMap<NodeId, Incarnation>) -> bool {
        let primary = self.state.primary.as_ref();
        let sent = primary.and_then(|primary| self.sent_orders.get(primary));
        let report = primary.and_then(|primary| self.observed.report(primary));
        let (Some(SentOrder { order, .. }), Some(report)) = (sent, report) else {
            return false;
        };
        let (Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. }) = &order.task else {
            return false;
        };
        let mut leaving = self.state.ack_set.keys().filter(|node| !proposed.contains_key(*node));
        order.epoch == self.state.epoch
            && report.promised == order.epoch
            && report.order_index == order.index
            && leaving.all(|node| !ack_set.contains(node))
    }

    /// Restricts an order so that it is valid both before and after the proposal in flight: it admits no replica or
    /// router that the proposal removes (I3).
    fn restrict_to_proposal(&self, order: &Order) -> Order {
        let mut order = order.clone();
        match (&mut order.task, self.proposing()) {
            (
                Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. },
                Some(Change::AckSetChanged { ack_set: proposed, .. }),
            ) => ack_set.retain(|node| proposed.contains_key(node)),
            (Task::Serve { routers, .. }, Some(Change::RoutersAdmitted { routers: proposed })) => {
                *routers = routers.intersection(proposed);
            }
            _ => {}
        }
        order
    }
}

/// Whether two orders are equal, apart from their index.
fn is_same_order(one: &Order, other: &Order) -> bool {
    (one.epoch, one.unprotected, &one.keep_binlog_until, &one.task)
        == (other.epoch, other.unprotected, &other.keep_binlog_until, &other.task)
}

/// Whether a report shows that an order was executed.
fn is_done(order: &Order, report: &AgentReport) -> bool {
    let epoch = &order.epoch;
    match (&order.task, &report.progress) {
        (Task::Revoke, Progress::Revoked { epoch: at })
        | (Task::Freeze { .. }, Progress::Frozen { epoch: at, .. })
        | (Task::Promote { .. }, Progress::Ready { epoch: at, .. }) => at == epoch,
        (
            Task::Follow { source, .. },
            Progress::Following {
                epoch: at,
                source: from,
            },
        ) => at == epoch && from == source,
        (Task::Rebuild { operation, source, .. }, _) => report
            .rebuild
            .as_ref()
            .is_some_and(|rebuild| rebuild.operation == *operation && rebuild.source == *source),
        (Task::Serve { ack_set, routers }, Progress::Serving { epoch: at }) => {
            let semi_sync_on =
                matches!(&report.server, ServerState::Running { facts, .. } if facts.semi_sync_primary_on);
            at == epoch
                && report.accepts_acks_from == *ack_set
                && report.admitted == *routers
                && semi_sync_on != order.unprotected
        }
        _ => false,
    }
}
