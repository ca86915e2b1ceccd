//! Orders: sent when they change, and again while a report shows that they are not carried out.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{AgentReport, Order, Progress, ServerState, Task};
use quorate_model::{Change, Incarnation, Moment, NodeId};

use super::{Effect, Machine};

/// First pause before an order that is not carried out is repeated.
const REPEAT_MIN: Duration = Duration::from_millis(100);
/// Longest such pause.
const REPEAT_MAX: Duration = Duration::from_secs(1);

/// The last order to one agent.
#[derive(Debug)]
pub(super) struct Sent {
    order: Order,
    at: Moment,
    pause: Duration,
    /// The link is new: it may not have arrived.
    again: bool,
}

impl Machine {
    pub(super) fn send_orders(&mut self, now: Moment, orders: &BTreeMap<NodeId, Order>, effects: &mut Vec<Effect>) {
        for (node, order) in orders {
            if !self.seen.links.get(node).is_some_and(|link| link.connected) {
                continue;
            }
            let order = self.never_back(node, self.within_flight(order));
            let pause = match self.sent.get(node) {
                Some(sent) if !sent.again && same(&sent.order, &order) => {
                    let done = self.seen.report(node).is_some_and(|report| is_done(&order, report));
                    if done || now.since(sent.at) < sent.pause {
                        continue;
                    }
                    sent.pause.saturating_mul(2).min(REPEAT_MAX)
                }
                _ => REPEAT_MIN,
            };
            self.sent.insert(
                node.clone(),
                Sent {
                    order: order.clone(),
                    at: now,
                    pause,
                    again: false,
                },
            );
            effects.push(Effect::Send {
                node: node.clone(),
                order,
            });
        }
        self.sent.retain(|node, _| orders.contains_key(node));
    }

    /// A new link: whatever was sent last is sent again.
    pub(super) fn send_again(&mut self, node: &NodeId) {
        if let Some(sent) = self.sent.get_mut(node) {
            sent.again = true;
        }
    }

    /// Of two orders with one index the later one never lets in whom the earlier one shut out: so whoever has taken the later one has
    /// nothing on its way that lets it in (invariant I3).
    fn never_back(&self, node: &NodeId, mut order: Order) -> Order {
        if let Some(Sent { order: last, .. }) = self.sent.get(node)
            && (last.epoch, last.index) == (order.epoch, order.index)
            && let Task::Serve { ack_set: before, .. } | Task::Promote { ack_set: before, .. } = &last.task
            && let Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. } = &mut order.task
        {
            ack_set.retain(|member| before.contains(member));
        }
        order
    }

    /// A member that was shut out, and has recovered before its removal was committed, is let in again only under a new index. A quiet log
    /// has none for months, so this makes one.
    pub(super) fn readmission(&self, orders: &BTreeMap<NodeId, Order>) -> Option<Change> {
        let primary = self.state.primary.as_ref()?;
        let planned = orders.get(primary)?;
        let (
            Task::Serve { ack_set: wanted, .. } | Task::Promote { ack_set: wanted, .. },
            Task::Serve { ack_set: allowed, .. } | Task::Promote { ack_set: allowed, .. },
        ) = (&planned.task, self.never_back(primary, planned.clone()).task)
        else {
            return None;
        };
        let node = wanted.difference(&allowed).next()?;
        Some(Change::Noted {
            what: format!("{node} may acknowledge again"),
            why: "its removal from the ack set was cancelled".to_owned(),
        })
    }

    /// Whether the primary has taken the last order that it was sent, and that order shuts out everyone whom this ack set leaves out.
    pub(super) fn cut_is_taken(&self, coming: &BTreeMap<NodeId, Incarnation>) -> bool {
        let primary = self.state.primary.as_ref();
        let sent = primary.and_then(|primary| self.sent.get(primary));
        let report = primary.and_then(|primary| self.seen.report(primary));
        let (Some(Sent { order, .. }), Some(report)) = (sent, report) else {
            return false;
        };
        let (Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. }) = &order.task else {
            return false;
        };
        let mut leaving = self.state.ack_set.keys().filter(|node| !coming.contains_key(*node));
        order.epoch == self.state.epoch
            && report.promised == order.epoch
            && report.order_index == order.index
            && leaving.all(|node| !ack_set.contains(node))
    }

    /// An order must hold before and after the change that is under way: until it is applied, nobody is let in whom it shuts out
    /// (invariant I3).
    fn within_flight(&self, order: &Order) -> Order {
        let mut order = order.clone();
        match (&mut order.task, self.proposing()) {
            (
                Task::Serve { ack_set, .. } | Task::Promote { ack_set, .. },
                Some(Change::AckSetChanged { ack_set: coming, .. }),
            ) => ack_set.retain(|node| coming.contains_key(node)),
            (Task::Serve { routers, .. }, Some(Change::RoutersAdmitted { routers: coming })) => {
                *routers = routers.and(coming);
            }
            _ => {}
        }
        order
    }
}

/// Whether two orders ask for the same.
fn same(one: &Order, other: &Order) -> bool {
    (one.epoch, one.unprotected, &one.kept, &one.task) == (other.epoch, other.unprotected, &other.kept, &other.task)
}

/// Whether a report says that an order is carried out.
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
            let armed = matches!(&report.server, ServerState::Running { facts, .. } if facts.semi_sync_armed);
            at == epoch && report.ackable == *ack_set && report.admitted == *routers && armed != order.unprotected
        }
        _ => false,
    }
}
