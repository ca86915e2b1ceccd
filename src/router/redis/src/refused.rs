//! Buffers requests that a node rejected (`MOVED`, `TRYAGAIN`, `NOREPLICAS`, …). They were not executed, so they can be
//! retried.
//!
//! They stay here until the node has answered everything that their client had sent. An earlier retry would reorder the
//! client's requests.
//!
//! A master that returns `NOREPLICAS` or `MISCONF` still answers reads, and may accept the very next write:
//!
//! | after a rejected write | action |
//! |---|---|
//! | a read | its reply is dropped, and it is retried after the write |
//! | another rejected write | it is retried in order |
//! | an accepted write | earlier requests are not retried: the client gets the master's replies, its refusals included |

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::connection_pool::ConnectionPool;
use super::connection_task::PendingRequest;
use super::node::Node;
use super::replies::Reply;
use super::ticket::{ParkReason, Retry, RoutedRequest};
use super::wire::server_error::is_write_refused;

/// Refused requests of one connection and the requests behind them, with their replies, by client.
#[derive(Debug, Default)]
pub(super) struct RejectedRequests(BTreeMap<usize, Vec<(RoutedRequest, Bytes)>>);

impl RejectedRequests {
    /// As [`ConnectionPool::handle_reply`], unless the request was refused or comes behind one that was.
    /// `replaced` means that the slot map no longer lists `responder` as a master.
    pub(super) fn handle_reply(
        &mut self,
        pool: &Arc<ConnectionPool>,
        mut routed: RoutedRequest,
        reply: Reply<'_>,
        responder: &Arc<Node>,
        replaced: bool,
    ) {
        let refused = is_write_refused(reply.bytes());
        // `awaits_importer`: an `ASK` names a master whose replication barrier is not available yet.
        let must_wait = routed.must_wait(reply.bytes()) || pool.awaits_importer(&routed, reply.bytes());
        if !refused && !must_wait && self.0.is_empty() {
            return pool.handle_reply(routed, reply, responder, replaced);
        }
        // Requests on the `redis.cache` listener have a `fallback` reply, such as a miss, and are never buffered.
        let Some(client) = client(&routed).filter(|_| routed.fallback.is_none()) else {
            return pool.handle_reply(routed, reply, responder, replaced);
        };
        let should_buffer = if refused {
            pool.clock.now() < routed.deadline && pool.scripts.had_no_effect(&routed.request, reply.bytes())
        } else {
            let mut earlier = self.0.get(&client).into_iter().flatten();
            let had_no_effect = routed.retry == Retry::ReadOnly || routed.is_redirected(reply.bytes());
            must_wait
                || (had_no_effect
                    && earlier.any(|(it, earlier_reply)| is_write_refused(earlier_reply) || it.slot() == routed.slot()))
        };
        if should_buffer {
            routed.mark_parked();
            self.0.entry(client).or_default().push((routed, reply.into_owned()));
            return;
        }
        if let Some(earlier) = self.0.get_mut(&client).filter(|_| routed.writes()) {
            // If retried, these earlier requests would be executed after this write.
            let of_any_slot = any_write_refused(earlier);
            let overtaken = earlier.extract_if(.., |(it, earlier_reply)| {
                !it.is_redirected(earlier_reply) && (of_any_slot || it.slot() == routed.slot())
            });
            for (earlier, reply) in overtaken {
                pool.handle_reply(earlier, Reply::Large(reply), responder, replaced);
            }
        }
        pool.handle_reply(routed, reply, responder, replaced);
    }

    /// Parks the requests of all clients that have none among `unanswered`.
    pub(super) fn park(&mut self, pool: &ConnectionPool, unanswered: &VecDeque<(u64, PendingRequest)>) {
        if self.0.is_empty() {
            return;
        }
        let busy: BTreeSet<usize> = unanswered
            .iter()
            .filter_map(|(_, pending)| client(&pending.routed))
            .collect();
        for (_, requests) in self.0.extract_if(.., |client, _| !busy.contains(client)) {
            let has_refused_write = any_write_refused(&requests);
            for (ticket, reply) in requests {
                if has_refused_write {
                    pool.park_for(ticket, ParkReason::NoReplica);
                } else {
                    pool.retry(ticket, &reply);
                }
            }
        }
    }
}

fn any_write_refused(requests: &[(RoutedRequest, Bytes)]) -> bool {
    requests.iter().any(|(_, reply)| is_write_refused(reply))
}

/// Identifies the request's client by the address of its reply queue, which the request keeps alive.
fn client(routed: &RoutedRequest) -> Option<usize> {
    routed.recipient.replies().map(|replies| Arc::as_ptr(replies).addr())
}
