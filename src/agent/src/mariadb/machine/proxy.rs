//! Derives the proxy's admission policy and the relay's target from the server's role, the order and the leases.
//!
//! Rule: an armed primary of the highest known epoch admits replicas, and admits clients only while it serves under a
//! valid lease. An attached replica of that epoch admits readers. The relay has a target only for a `Follow` order
//! whose epoch is promised on disk. Invariants: only the ordered ack set can acknowledge (I3 in docs/protocol.md), and
//! clients write only after the epoch row was acknowledged (I15).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Admission, LeaseKind, ProxyState, Task};
use quorate_model::{Moment, NodeId};

use super::server::Role;
use super::{Effect, Machine, ProxyPolicy, SourceEndpoint};

/// A revoked replica serves reads again after this long. An ordinary failover is over sooner.
const FAILOVER_BLOCKED_AFTER: Duration = Duration::from_secs(1);

impl Machine {
    /// Emits an effect if the proxy's policy or the relay's target has changed.
    pub(super) fn sync_proxy_and_relay(&mut self) {
        self.last_replica_epoch = match self.role() {
            Some(Role::Replica {
                epoch,
                attached: Some(_),
                ..
            }) => Some(*epoch),
            Some(Role::Detached | Role::Replica { .. }) => self.last_replica_epoch,
            Some(Role::AtBootGate | Role::Primary(_)) | None => None,
        };
        let proxy = self.wanted_proxy();
        if proxy != self.proxy {
            self.record_ack_set_removals(&proxy);
            self.proxy = proxy.clone();
            self.effects.push(Effect::ProxyPolicy(proxy));
        }
        let relay = self.wanted_relay();
        if relay != self.relay {
            self.relay.clone_from(&relay);
            self.effects.push(Effect::Relay(relay));
        }
    }

    /// Keeps reporting a node as able to acknowledge until the server has been observed after the node was cut off. A
    /// report without the node then has a binlog position that bounds everything it acknowledged. This takes two
    /// observations, because the first may have started before the cut.
    fn record_ack_set_removals(&mut self, next: &ProxyPolicy) {
        let is_primary = matches!(next.state, ProxyState::Replicas { .. } | ProxyState::Open { .. });
        let removed: BTreeSet<_> = self.proxy.ack_set.difference(&next.ack_set).cloned().collect();
        if !is_primary {
            self.recent_ack_set_removals = None;
        } else if !removed.is_empty() {
            let earlier = self
                .recent_ack_set_removals
                .take()
                .map(|(nodes, _)| nodes)
                .unwrap_or_default();
            self.recent_ack_set_removals = Some((&removed | &earlier, 2));
        }
    }

    pub(super) fn count_observation(&mut self) {
        self.observation_count = self.observation_count.saturating_add(1);
        self.recent_ack_set_removals = match self.recent_ack_set_removals.take() {
            Some((nodes, left)) if left > 1 => Some((nodes, left.saturating_sub(1))),
            Some(_) | None => None,
        };
    }

    /// The nodes that can acknowledge, including those cut off too recently for the last observation to reflect it.
    pub(super) fn reported_ack_set(&self) -> BTreeSet<NodeId> {
        match &self.recent_ack_set_removals {
            Some((nodes, _)) => &self.proxy.ack_set | nodes,
            None => self.proxy.ack_set.clone(),
        }
    }

    /// Until when a primary may serve clients. The proxy checks this before it forwards any data, so an agent that was
    /// frozen cannot serve clients before the state machine notices the expiry.
    #[must_use]
    pub fn lease_deadline(&self) -> Moment {
        match self.proxy.state {
            ProxyState::Open { epoch } => {
                let lease = self.lease.until().filter(|_| self.lease.is_valid(epoch, self.now));
                lease.max(self.failsafe_requester.until()).unwrap_or(Moment::ZERO)
            }
            ProxyState::Closed | ProxyState::Replicas { .. } | ProxyState::ReadOnly { .. } => Moment::ZERO,
        }
    }

    pub(super) const fn proxy(&self) -> &ProxyPolicy {
        &self.proxy
    }

    fn wanted_proxy(&self) -> ProxyPolicy {
        let highest_epoch = self.highest_epoch();
        match self.role() {
            Some(Role::Primary(primary)) if primary.semi_sync_armed => {
                let epoch = primary.epoch;
                let task = self.order.as_ref().map(|order| &order.task);
                // During a freeze the replicas still have to receive what was committed under the ending epoch.
                let freezing = matches!(task, Some(Task::Freeze { .. }));
                if epoch != highest_epoch && !freezing {
                    return ProxyPolicy::closed();
                }
                let serving = self.serving_epoch() == Some(epoch) && epoch == highest_epoch;
                let leased = self.current_lease_kind(epoch) != LeaseKind::None;
                let state = if serving && leased {
                    ProxyState::Open { epoch }
                } else {
                    ProxyState::Replicas { epoch }
                };
                let admitted = match task {
                    Some(Task::Serve { routers, .. }) if serving => routers.clone(),
                    Some(_) | None => Admission::default(),
                };
                ProxyPolicy {
                    state,
                    ack_set: primary.ack_set.clone(),
                    admitted,
                    routers_only: false,
                }
            }
            Some(Role::Replica {
                epoch,
                attached: Some(_),
                ..
            }) if *epoch == highest_epoch => ProxyPolicy {
                state: ProxyState::ReadOnly { epoch: *epoch },
                ..ProxyPolicy::closed()
            },
            Some(Role::Detached) if self.waits_for_election() => ProxyPolicy {
                state: ProxyState::ReadOnly { epoch: highest_epoch },
                routers_only: true,
                ..ProxyPolicy::closed()
            },
            Some(Role::AtBootGate | Role::Detached | Role::Replica { .. } | Role::Primary(_)) | None => {
                ProxyPolicy::closed()
            }
        }
    }

    /// Whether a former replica has been revoked for a while and has nothing left to apply, so that readers block no applier.
    fn waits_for_election(&self) -> bool {
        let highest_epoch = self.highest_epoch();
        self.order
            .as_ref()
            .is_some_and(|order| matches!(order.task, Task::Revoke))
            && self.durable.promised >= highest_epoch
            && self.last_replica_epoch.is_some_and(|epoch| epoch < highest_epoch)
            && self.now >= self.order_at.after(FAILOVER_BLOCKED_AFTER)
            && self
                .up()
                .is_some_and(|up| up.observation.applied.covers(&up.observation.received))
    }

    /// The relay's target: set only while a `Follow` order matches the server's role and its epoch is promised on disk.
    fn wanted_relay(&self) -> Option<SourceEndpoint> {
        let order = self.order.as_ref()?;
        let Task::Follow {
            source: wanted,
            source_door,
            ..
        } = &order.task
        else {
            return None;
        };
        match self.role()? {
            Role::Replica { epoch, source, .. }
                if *epoch == order.epoch && source == wanted && self.durable.promised >= *epoch =>
            {
                Some(SourceEndpoint {
                    epoch: *epoch,
                    node: source.clone(),
                    address: source_door.clone(),
                })
            }
            Role::AtBootGate | Role::Detached | Role::Replica { .. } | Role::Primary(_) => None,
        }
    }
}
