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
use crate::dial::{Lost, SILENCE_MAX};
use crate::durability::Guard;
use crate::expiry::Expiry;
use crate::node::Node;
use crate::recipient::Recipient;
use crate::replies::Reply;
use crate::ticket::{Cause, Destination, Retry, Ticket};
use crate::wire::frame::may_mean_absent;
use crate::wire::server_error::{Denied, ServerError};

impl ConnectionPool {
    /// Forwards a reply, or retries the request if the reply redirects it. A `replaced` master is trusted only when it
    /// reports that it did *not* execute the request.
    pub(crate) fn handle_reply(self: &Arc<Self>, mut ticket: Ticket, reply: Reply<'_>, by: &Arc<Node>, replaced: bool) {
        // A replica does not know about slot migrations and reports migrated keys as missing, so the master must
        // confirm. For the cache port that is an ordinary miss.
        if let (Destination::ReplicaOf(slot), None) = (&ticket.place, ticket.miss)
            && may_mean_absent(reply.bytes())
        {
            ticket.place = Destination::Slot(*slot);
            return self.send(&self.cluster.map(), ticket);
        }
        let Some(error) = ServerError::of(reply.bytes()) else {
            if replaced && !ticket.publishes() {
                return self.handle_lost(ticket, true, &Lost::Replaced);
            }
            self.note_writer(&ticket, by);
            self.set_ttls(&ticket);
            return self.finish(ticket, reply);
        };
        match error {
            _ if ticket.must_wait(reply.bytes()) => self.retry(ticket, reply.bytes()),
            ServerError::Ask(address) if ticket.is_redirected(reply.bytes()) => {
                self.metrics.redirected.increment(1);
                self.follow_ask(ticket, address);
            }
            // Writes on the store port are held in `refused.rs` instead.
            ServerError::NoReplicas { .. } if ticket.miss.is_some() || ticket.to.replies().is_none() => {
                self.park(ticket);
            }
            ServerError::NoScript => match self.scripts.as_eval(&ticket.request) {
                Some(request) => {
                    ticket.request = request;
                    self.send(&self.cluster.map(), ticket);
                }
                None => ticket.answer(reply),
            },
            _ if replaced => self.handle_lost(ticket, true, &Lost::Replaced),
            ServerError::NoPerm(Denied::Multi) if ticket.replies_to_skip > 0 => {
                self.note_writer(&ticket, by);
                self.set_ttls(&ticket);
                ticket.fail_uncertain(
                    "this user may not run MULTI, so the commands ran one by one; allow it +@transaction",
                );
            }
            _ => {
                // A script may have written before it failed.
                self.note_writer(&ticket, by);
                self.set_ttls(&ticket);
                self.finish(ticket, reply);
            }
        }
    }

    /// Discards a reply and parks its request. The address in a `MOVED` is never followed; the next poll determines the
    /// slot's owner.
    pub(crate) fn retry(&self, ticket: Ticket, reply: &[u8]) {
        let (is_redirected, cause) = match ServerError::of(reply) {
            Some(ServerError::Moved | ServerError::ReadOnly) => (true, Cause::NoMaster),
            Some(ServerError::MovedWithoutAddress) => (true, Cause::AddressLost),
            Some(ServerError::TryAgain) => (false, Cause::PartiallyMigrated),
            Some(ServerError::Ask(_)) if ticket.guard != Guard::Off => (false, Cause::NoReplica),
            _ => (false, Cause::NoMaster),
        };
        self.metrics.redirected.increment(is_redirected.into());
        self.park_for(ticket, cause);
    }

    /// Applies `cache_keep_s` after a request that may have been executed.
    fn set_ttls(self: &Arc<Self>, ticket: &Ticket) {
        if let Some(expiry) = &ticket.expiry {
            self.apply_expiry(expiry, ticket.large);
        }
    }

    /// Sets the TTLs of the keys that a write may have created. Unlike other cache requests, these wait for a failover.
    pub(crate) fn apply_expiry(self: &Arc<Self>, expiry: &Expiry, large: bool) {
        let (map, until) = (self.cluster.map(), self.clock.now().after(SILENCE_MAX));
        for (slot, request) in expiry.commands() {
            let mut ticket = Ticket::new(
                request,
                Destination::Slot(slot),
                Retry::Idempotent,
                until,
                Recipient::Discard,
            );
            ticket.large = large;
            self.send(&map, ticket);
        }
    }

    /// Records for `WAIT` which master executed a write, with its current config epoch.
    fn note_writer(&self, ticket: &Ticket, by: &Arc<Node>) {
        if !ticket.writes() {
            return;
        }
        let Some(replies) = ticket.to.replies().filter(|replies| !replies.has_open_writes(by)) else {
            return;
        };
        let map = self.cluster.map();
        let master = match ticket.place {
            // Not always the slot's owner: the key may have been migrated already.
            Destination::Slot(_) => map.masters().iter().find(|master| master.id == by.id),
            _ => None,
        };
        replies.wrote(master.unwrap_or(by));
    }

    /// Follows an `ASK` redirection to the node that is importing the slot.
    fn follow_ask(self: &Arc<Self>, ticket: Ticket, address: &str) {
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
                    run: String::new(),
                })
            })
        });
        let sent = match node {
            Some(node) => {
                let leads = self.cluster.map().has_master(&node);
                let role = if leads { Role::Master } else { Role::Importer };
                let line = self.connection(&node, role, ticket.large);
                let admitted = match ticket.guard {
                    Guard::Off => Some(ticket),
                    Guard::Read | Guard::Write => self.admit(&self.cluster.map(), address, ticket),
                };
                admitted.map_or(Ok(()), |ticket| line.send_asking(ticket))
            }
            None => Err(ticket),
        };
        if let Err(ticket) = sent {
            self.park(ticket);
        }
    }

    /// Handles a request whose connection ended without a usable reply. If it was `sent`, its outcome is unknown.
    pub(crate) fn handle_lost(self: &Arc<Self>, mut ticket: Ticket, sent: bool, why: &Lost) {
        if let Lost::Refused(message) = why {
            return ticket.refuse(message);
        }
        if sent {
            ticket.in_doubt = ticket.guard == Guard::Write;
            self.set_ttls(&ticket);
        }
        if matches!(why, Lost::Silent) && ticket.retry != Retry::Never {
            return ticket.refuse(&format!("CLUSTERDOWN {why}; see `quorate status`"));
        }
        if sent && ticket.retry == Retry::Never {
            self.metrics.uncertain.increment(1);
            return ticket.fail_uncertain(format_args!(
                "{why} before it answered; the command may or may not have been carried out"
            ));
        }
        ticket.renew(self.clock.now());
        self.park(ticket);
    }
}
