//! Writes that a master refused with `NOREPLICAS`. They were not executed, so they wait and are sent again.
//!
//! A master that refuses writes still answers reads, and may accept the very next write. So a client's order is not kept by itself, as it
//! is when a whole slot has moved. Refused writes stay here until the master has answered everything that their client had sent:
//!
//! | behind a refused write | what happens |
//! |---|---|
//! | a read | its reply is dropped; it is sent again after the write |
//! | another refused write | it is sent again, in its order |
//! | an accepted write | nothing may be sent again after it: the client gets the master's replies, `NOREPLICAS` included |

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::carrier::Asked;
use super::hub::Hub;
use super::map::Node;
use super::replies::Reply;
use super::ticket::{Again, Cause, Ticket};
use super::wire::frame::{is_elsewhere, lacks_replicas};

/// Refused writes of one connection and the requests behind them, with their replies, by client.
#[derive(Debug, Default)]
pub(super) struct Refused(BTreeMap<usize, Vec<(Ticket, Bytes)>>);

impl Refused {
    /// As [`Hub::judge`], unless the request is a refused write or comes behind one.
    pub(super) fn judge(
        &mut self,
        hub: &Arc<Hub>,
        mut ticket: Ticket,
        reply: Reply<'_>,
        by: &Arc<Node>,
        replaced: bool,
    ) {
        let refused = lacks_replicas(reply.bytes());
        if !refused && self.0.is_empty() {
            return hub.judge(ticket, reply, by, replaced);
        }
        // A cache does not wait.
        let Some(client) = client(&ticket).filter(|_| ticket.miss.is_none()) else {
            return hub.judge(ticket, reply, by, replaced);
        };
        let waits = if refused {
            hub.clock.now() < ticket.until && hub.scripts.had_no_effect(&ticket.request, reply.bytes())
        } else {
            self.0.contains_key(&client) && (ticket.again == Again::Harmless || is_elsewhere(reply.bytes()))
        };
        if waits {
            ticket.hold();
            self.0.entry(client).or_default().push((ticket, reply.keep()));
            return;
        }
        if ticket.writes() {
            for (earlier, reply) in self.0.remove(&client).unwrap_or_default() {
                hub.judge(earlier, Reply::Large(reply), by, replaced);
            }
        }
        hub.judge(ticket, reply, by, replaced);
    }

    /// Parks the requests of all clients that have none among `unanswered`.
    pub(super) fn park(&mut self, hub: &Hub, unanswered: &VecDeque<(u64, Asked)>) {
        if self.0.is_empty() {
            return;
        }
        let busy: BTreeSet<usize> = unanswered
            .iter()
            .filter_map(|(_, asked)| client(&asked.ticket))
            .collect();
        for (_, requests) in self.0.extract_if(.., |client, _| !busy.contains(client)) {
            for (ticket, _) in requests {
                hub.park_for(ticket, Cause::NoReplica);
            }
        }
    }
}

/// Tells clients apart for as long as the request exists.
fn client(ticket: &Ticket) -> Option<usize> {
    ticket.to.replies().map(|replies| Arc::as_ptr(replies).addr())
}
