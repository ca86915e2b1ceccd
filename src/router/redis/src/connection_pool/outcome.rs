//! Decides whether a request is answered, retried or reported as uncertain.
//!
//! Inputs: its reply or the reason its connection ended, whether it was sent, whether it is idempotent, and whether the
//! master was replaced. Rule: a request that was redirected or never sent is retried. One with an unknown outcome is
//! retried only if it is idempotent, and otherwise fails with `UNCERTAIN`. Invariants: a non-idempotent command is
//! never executed twice, and no success is forwarded from a master that is known to be replaced, except for a publish.

use std::sync::Arc;

use quorate_model::redis::NodeId;

use super::ConnectionPool;
use crate::backend_connection::Role;
use crate::dial::{ConnectionLoss, MASTER_SILENCE_MAX};
use crate::durability::DurabilityRule;
use crate::expiry::DefaultTtl;
use crate::node::Node;
use crate::recipient::Recipient;
use crate::replies::Reply;
use crate::ticket::{Destination, ParkReason, Retry, RoutedRequest};
use crate::wire::frame::may_mean_absent;
use crate::wire::server_error::{Denied, ServerError};

impl ConnectionPool {
    /// Forwards a reply, or retries the request if the reply redirects it. A `replaced` master is trusted only when it
    /// reports that it did *not* execute the request.
    pub(crate) fn handle_reply(
        self: &Arc<Self>,
        mut routed: RoutedRequest,
        reply: Reply<'_>,
        responder: &Arc<Node>,
        replaced: bool,
    ) {
        // A replica does not know about slot migrations and reports migrated keys as missing, so the master must
        // confirm. A request on the `redis.cache` listener has a `fallback` reply, and for it this is an ordinary miss.
        if let (Destination::ReplicaOf(slot), None) = (&routed.destination, routed.fallback)
            && may_mean_absent(reply.bytes())
        {
            routed.destination = Destination::Slot(*slot);
            return self.send(&self.cluster.map(), routed);
        }
        let Some(error) = ServerError::of(reply.bytes()) else {
            if replaced && !routed.publishes() {
                return self.handle_lost(routed, true, &ConnectionLoss::Replaced);
            }
            self.note_writer(&routed, responder);
            self.set_ttls(&routed);
            return self.finish(routed, reply);
        };
        match error {
            _ if routed.must_wait(reply.bytes()) => self.retry(routed, reply.bytes()),
            ServerError::Ask(address) if routed.is_redirected(reply.bytes()) => {
                self.metrics.redirected.increment(1);
                self.follow_ask(routed, address);
            }
            // Other clients' writes are buffered for a retry in `refused.rs` instead.
            ServerError::WriteRefused { .. } if routed.fallback.is_some() || routed.recipient.replies().is_none() => {
                self.park(routed);
            }
            ServerError::NoScript => match self.scripts.as_eval(&routed.request) {
                Some(request) => {
                    routed.request = request;
                    self.send(&self.cluster.map(), routed);
                }
                None => routed.answer(reply),
            },
            _ if replaced => self.handle_lost(routed, true, &ConnectionLoss::Replaced),
            ServerError::NoPerm(Denied::Multi) if routed.replies_to_skip > 0 => {
                self.note_writer(&routed, responder);
                self.set_ttls(&routed);
                routed.fail_uncertain(
                    "this user may not run MULTI, so the commands ran one by one; allow it +@transaction",
                );
            }
            _ => {
                // A script may have written before it failed.
                self.note_writer(&routed, responder);
                self.set_ttls(&routed);
                self.finish(routed, reply);
            }
        }
    }

    /// Discards a reply and parks its request. The address in a `MOVED` is never followed; the next poll determines the
    /// slot's owner.
    pub(crate) fn retry(&self, routed: RoutedRequest, reply: &[u8]) {
        let (is_redirected, cause) = match ServerError::of(reply) {
            Some(ServerError::Moved | ServerError::ReadOnly) => (true, ParkReason::NoMaster),
            Some(ServerError::MovedWithoutAddress) => (true, ParkReason::AddressLost),
            Some(ServerError::TryAgain) => (false, ParkReason::PartiallyMigrated),
            Some(ServerError::Ask(_)) if routed.durability != DurabilityRule::Off => (false, ParkReason::NoReplica),
            _ => (false, ParkReason::NoMaster),
        };
        self.metrics.redirected.increment(is_redirected.into());
        self.park_for(routed, cause);
    }

    /// Sets the default TTL (`redis.cache_keep_s`) after a request that may have been executed.
    fn set_ttls(self: &Arc<Self>, routed: &RoutedRequest) {
        if let Some(expiry) = &routed.default_ttl {
            self.apply_default_ttl(expiry, routed.has_large_values);
        }
    }

    /// Sets the TTLs of the keys that a write may have created. Unlike other cache requests, these wait for a failover.
    pub(crate) fn apply_default_ttl(self: &Arc<Self>, default_ttl: &DefaultTtl, has_large_values: bool) {
        let (map, until) = (self.cluster.map(), self.clock.now().after(MASTER_SILENCE_MAX));
        for (slot, request) in default_ttl.commands() {
            let mut routed = RoutedRequest::new(
                request,
                Destination::Slot(slot),
                Retry::Idempotent,
                until,
                Recipient::Discard,
            );
            routed.has_large_values = has_large_values;
            self.send(&map, routed);
        }
    }

    /// Records for `WAIT` which master executed a write, with its current config epoch.
    fn note_writer(&self, routed: &RoutedRequest, responder: &Arc<Node>) {
        if !routed.writes() {
            return;
        }
        let Some(replies) = routed
            .recipient
            .replies()
            .filter(|replies| !replies.has_unconfirmed_writes(responder))
        else {
            return;
        };
        let map = self.cluster.map();
        let master = match routed.destination {
            // Not always the slot's owner: the key may have been migrated already.
            Destination::Slot(_) => map.masters().iter().find(|master| master.id == responder.id),
            _ => None,
        };
        replies.record_write(master.unwrap_or(responder));
    }

    /// Follows an `ASK` redirection to the node that is importing the slot.
    fn follow_ask(self: &Arc<Self>, routed: RoutedRequest, address: &str) {
        let known = self
            .cluster
            .map()
            .all_nodes()
            .find(|node| node.address == address)
            .cloned();
        let node = known.or_else(|| {
            // The node or its address is not in the map yet.
            let (host, port) = address.rsplit_once(':')?;
            let known = !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0);
            known.then(|| {
                Arc::new(Node {
                    id: NodeId::new(""),
                    address: address.to_owned(),
                    epoch: 0,
                    run_id: String::new(),
                })
            })
        });
        let sent = match node {
            Some(node) => {
                let is_master = self.cluster.map().has_master(&node);
                let role = if is_master { Role::Master } else { Role::Importer };
                let connection = self.connection(&node, role, routed.has_large_values);
                let sendable = match routed.durability {
                    DurabilityRule::Off => Some(routed),
                    DurabilityRule::Read | DurabilityRule::Write => {
                        self.require_eligible_replica(&self.cluster.map(), address, routed)
                    }
                };
                sendable.map_or(Ok(()), |routed| connection.send_asking(routed))
            }
            None => Err(routed),
        };
        if let Err(routed) = sent {
            self.park(routed);
        }
    }

    /// Handles a request whose connection ended without a usable reply. If it was `sent`, its outcome is unknown.
    pub(crate) fn handle_lost(self: &Arc<Self>, mut routed: RoutedRequest, sent: bool, why: &ConnectionLoss) {
        if let ConnectionLoss::Refused(message) = why {
            return routed.refuse(message);
        }
        if sent {
            routed.in_doubt = routed.durability == DurabilityRule::Write;
            self.set_ttls(&routed);
        }
        if matches!(why, ConnectionLoss::Silent) && routed.retry != Retry::Never {
            self.report_failure(&routed);
            return routed.refuse(&format!("CLUSTERDOWN {why}; see `quorate status`"));
        }
        if sent && routed.retry == Retry::Never {
            self.metrics.uncertain.increment(1);
            self.report_failure(&routed);
            return routed.fail_uncertain(format_args!(
                "{why} before it answered; the command may or may not have been carried out"
            ));
        }
        // A cache request is not retried, but gets a miss.
        if routed.fallback.is_some() && matches!(why, ConnectionLoss::Gone(_)) {
            self.report_failure(&routed);
        }
        routed.extend_deadline(self.clock.now());
        self.park(routed);
    }
}
