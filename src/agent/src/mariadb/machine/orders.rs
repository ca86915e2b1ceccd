//! Accepts orders and persists the promise.
//!
//! Rule: an order is refused if its epoch is below the highest known one, or its log index is below that of the last
//! order in the same epoch. A change of task cancels the running step where that is safe. Invariants: the promise never
//! decreases (I2 in docs/protocol.md), and stale or repeated orders change nothing (I16).

use quorate_model::Epoch;
use quorate_model::mariadb::{Order, Task};

use super::{Durable, Effect, Machine, Step};

impl Machine {
    /// The highest epoch promised or about to be.
    pub(super) fn top_epoch(&self) -> Epoch {
        let ordered = self.order.as_ref().map_or(Epoch::ZERO, |order| order.epoch);
        self.latest().promised.max(ordered)
    }

    /// Accepts an order unless it is stale: of a lower epoch, or derived from an older state of the same epoch.
    pub(super) fn on_order(&mut self, order: Order) {
        self.reports.send_now();
        if order.epoch < self.top_epoch() {
            return;
        }
        if let Some(last) = &self.order {
            if order.epoch == last.epoch && order.index < last.index {
                return;
            }
            if order.epoch == last.epoch && order.task == last.task {
                self.order = Some(order);
                return;
            }
        }
        let task_changed = !self.order.as_ref().is_some_and(|last| same_work(last, &order));
        if task_changed {
            self.order_at = self.now;
            self.observed = 0;
            self.stuck_reason = None;
            self.retry_at = self.now;
            self.cancel_step();
        }
        if let Task::Promote { ack_set, .. } | Task::Serve { ack_set, .. } = &order.task
            && let Some(primary) = self.primary_mut()
            && primary.epoch == order.epoch
        {
            primary.ackable.clone_from(ack_set);
            self.requester.keep_only(ack_set);
        }
        self.order = Some(order);
    }

    /// Cancels the previous order's step, if it is of a kind that can be abandoned without side effects.
    fn cancel_step(&mut self) {
        if let Some(pending) = &mut self.step
            && !pending.cancelled
            && matches!(
                pending.step,
                Step::Drain { .. } | Step::Attach { .. } | Step::Freeze { .. }
            )
        {
            pending.cancelled = true;
            self.out.push(Effect::CancelStep { id: pending.id });
        }
    }

    /// The state that will be on disk once the pending write completes.
    pub(super) fn latest(&self) -> Durable {
        self.writing.unwrap_or(self.durable)
    }

    pub(super) fn persist(&mut self, change: impl FnOnce(&mut Durable)) {
        let latest = self.latest();
        let mut wanted = latest;
        change(&mut wanted);
        if wanted == latest {
            return;
        }
        if self.grantor.expired(self.now) {
            wanted.failsafe = None;
        }
        self.writing = Some(wanted);
        self.out.push(Effect::Persist(wanted));
    }

    pub(super) fn on_persisted(&mut self, durable: Durable) {
        self.durable = durable;
        if self.writing == Some(durable) {
            self.writing = None;
        }
    }
}

/// Whether two orders have the same epoch and kind of task, so that a running step serves both.
fn same_work(a: &Order, b: &Order) -> bool {
    a.epoch == b.epoch && std::mem::discriminant(&a.task) == std::mem::discriminant(&b.task)
}
