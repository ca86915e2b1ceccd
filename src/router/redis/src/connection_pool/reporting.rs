//! Records failed and long-parked requests for the supervisors. The router's own requests do not count.

use quorate_model::Moment;
use quorate_router_core::outcomes::LONG_WAIT;

use super::ConnectionPool;
use crate::ticket::RoutedRequest;

impl ConnectionPool {
    /// Records a request that fails because of the cluster.
    pub(super) fn report_failure(&self, routed: &RoutedRequest) {
        if routed.recipient.replies().is_some() {
            let node = self.node(&routed.destination);
            let address = node.as_ref().map(|it| it.address.as_str());
            self.cluster.outcomes.failed(address, self.clock.now());
        }
    }

    /// Records a request that is parked once more, if it was first parked long ago.
    pub(super) fn report_wait(&self, routed: &mut RoutedRequest) {
        let now = self.clock.now();
        if routed.first_parked == Moment::ZERO {
            routed.first_parked = now;
        }
        if routed.recipient.replies().is_none() {
            return;
        }
        self.cluster.outcomes.delayed(routed.first_parked, now);
        if now.since(routed.first_parked) >= LONG_WAIT {
            let node = self.node(&routed.destination);
            let address = node.as_ref().map(|it| it.address.as_str());
            self.cluster.outcomes.waiting(address, now);
        }
    }
}
