//! Accepts orders and persists the promise.
//!
//! Rule: an order is refused if its epoch is below the highest known one, or its log index is below that of the last
//! order in the same epoch. A change of task cancels the running step where that is safe. Invariants: the promise never
//! decreases (I2 in docs/protocol.md), and stale or repeated orders change nothing (I16).

use quorate_model::Epoch;
use quorate_model::mariadb::{Order, Task};

use super::{DurableState, Effect, Machine, Step};

impl Machine {
    /// The highest epoch promised or about to be.
    pub(super) fn highest_epoch(&self) -> Epoch {
        let ordered = self.order.as_ref().map_or(Epoch::ZERO, |order| order.epoch);
        self.latest_durable().promised.max(ordered)
    }

    /// Accepts an order unless it is stale: of a lower epoch, or derived from an older state of the same epoch.
    pub(super) fn on_order(&mut self, order: Order) {
        self.reports.send_now();
        if order.epoch < self.highest_epoch() {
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
        let task_changed = !self
            .order
            .as_ref()
            .is_some_and(|last| same_epoch_and_task_kind(last, &order));
        if task_changed {
            self.order_at = self.now;
            self.observation_count = 0;
            self.stuck_reason = None;
            self.retry_at = self.now;
            self.cancel_step();
        }
        if let Task::Promote { ack_set, .. } | Task::Serve { ack_set, .. } = &order.task
            && let Some(primary) = self.primary_mut()
            && primary.epoch == order.epoch
        {
            primary.ack_set.clone_from(ack_set);
            self.failsafe_requester.drop_unless_granted_by(ack_set);
        }
        self.order = Some(order);
    }

    /// Cancels the previous order's step, if it is of a kind that can be abandoned without side effects.
    fn cancel_step(&mut self) {
        if let Some(pending) = &mut self.step
            && !pending.cancelled
            && matches!(
                pending.step,
                // `Attach` starts replication from the primary.
                Step::DrainRelayLog { .. } | Step::Attach { .. } | Step::Freeze { .. }
            )
        {
            pending.cancelled = true;
            self.effects.push(Effect::CancelStep { id: pending.id });
        }
    }

    /// The state that will be on disk once the pending write completes.
    pub(super) fn latest_durable(&self) -> DurableState {
        self.pending_durable.unwrap_or(self.durable)
    }

    pub(super) fn persist(&mut self, change: impl FnOnce(&mut DurableState)) {
        let latest_durable = self.latest_durable();
        let mut wanted = latest_durable;
        change(&mut wanted);
        if wanted == latest_durable {
            return;
        }
        if self.failsafe_grantor.expired(self.now) {
            wanted.failsafe = None;
        }
        self.pending_durable = Some(wanted);
        self.effects.push(Effect::Persist(wanted));
    }

    pub(super) fn on_persisted(&mut self, durable: DurableState) {
        self.durable = durable;
        if self.pending_durable == Some(durable) {
            self.pending_durable = None;
        }
    }
}

/// Whether two orders have the same epoch and kind of task, so that a running step serves both.
fn same_epoch_and_task_kind(a: &Order, b: &Order) -> bool {
    a.epoch == b.epoch && std::mem::discriminant(&a.task) == std::mem::discriminant(&b.task)
}
