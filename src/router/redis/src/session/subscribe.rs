//! Pub/Sub. A subscriber receives every message that reaches its server, or is disconnected.
//!
//! Messages on plain channels reach every node, so one connection (a feed) to any node is enough. Messages on sharded
//! channels come only from the owner of the channel's slot, so each slot has its own connection.

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::Session;
use super::feed::{Kind, PubSubConnection, PubSubMessage, SubscribedNames, SubscriptionChange, is_confirmation};
use super::local::arity_error;
use crate::connection_pool::ConnectionPool;
use crate::ticket::Destination;
use crate::wire::compose::{Protocol, error, integer, list, value};
use crate::wire::frame::is_error;
use crate::wire::request::Request;
use crate::wire::slot;

/// Capacity of the channel to the session. Messages for a slow client wait in its output buffer.
const MESSAGES_MAX: usize = 64;
/// Maximum number of Pub/Sub connections for one client.
const SHARDS_MAX: usize = 64;

/// A client's subscriptions.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    names: SubscribedNames,
    /// Connections by slot; the key is `None` for plain channels.
    connections: BTreeMap<Option<u16>, mpsc::Sender<SubscriptionChange>>,
    messages: mpsc::Receiver<PubSubMessage>,
    inbox: mpsc::Sender<PubSubMessage>,
    /// One slot of each master, set at the first subscription to keyspace notifications.
    masters: Vec<u16>,
}

impl Subscriptions {
    fn new() -> Self {
        let (inbox, messages) = mpsc::channel(MESSAGES_MAX);
        Self {
            names: SubscribedNames::new(),
            connections: BTreeMap::new(),
            messages,
            inbox,
            masters: Vec::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.values().all(BTreeSet::is_empty)
    }

    /// The subscription count for a confirmation. As on a server, sharded channels are counted separately.
    fn count(&self, kind: Kind) -> usize {
        let is_same_kind = |other: Kind| (other == Kind::Sharded) == (kind == Kind::Sharded);
        let same_kind = self.names.iter().filter(|(other, _)| is_same_kind(**other));
        same_kind.map(|(_, names)| names.len()).sum()
    }

    /// Groups `names` by connection. The flag marks groups whose confirmations another connection provides.
    fn changes(
        &mut self,
        kind: Kind,
        names: Vec<Bytes>,
        pool: &ConnectionPool,
    ) -> BTreeMap<(bool, Option<u16>), Vec<Bytes>> {
        let mut changes: BTreeMap<(bool, Option<u16>), Vec<Bytes>> = BTreeMap::new();
        for name in names {
            if kind == Kind::Sharded {
                changes.entry((false, Some(slot(&name)))).or_default().push(name);
            } else if name.starts_with(b"__key") {
                // Each master sends keyspace notifications for its own keys only.
                if self.masters.is_empty() {
                    self.masters = pool.cluster.map().one_slot_per_master();
                }
                for (nth, slot) in self.masters.iter().enumerate() {
                    let change = changes.entry((nth > 0, Some(*slot))).or_default();
                    change.push(name.clone());
                }
            } else {
                changes.entry((false, None)).or_default().push(name);
            }
        }
        changes
    }
}

impl Session {
    /// Moves all messages to the output buffer. Only polling an empty channel registers the waker for the next one.
    pub(super) fn poll_messages(&mut self, cx: &mut Context<'_>) {
        let Some(subscriptions) = &mut self.subscriptions else {
            return;
        };
        while !self.is_closing
            && let Poll::Ready(Some(received)) = subscriptions.messages.poll_recv(cx)
        {
            self.is_closing = received.is_err();
            self.out
                .push(received.map_or_else(|refusal| refusal, |(message, _)| message));
        }
    }

    pub(super) fn is_subscribed(&self) -> bool {
        self.subscriptions.as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Handles `[P|S][UN]SUBSCRIBE` and forwards the server's confirmations. A client whose request is not confirmed
    /// `within` that time is disconnected, as after missed messages: many libraries do not wait for confirmations.
    pub(super) async fn subscribe(&mut self, request: &Request, within: Duration) {
        let listen = !request
            .name()
            .to_ascii_lowercase()
            .windows(3)
            .any(|part| part == b"uns");
        if listen && request.len() < 2 {
            return self.replies.push_reply(arity_error(request));
        }
        let kind = Kind::of(request);
        let pool = self.pool.clone();
        let subscriptions = self.subscriptions.get_or_insert_with(Subscriptions::new);
        let mut names: Vec<Bytes> = request.from(1).map(Bytes::copy_from_slice).collect();
        let known = subscriptions.names.entry(kind).or_default();
        if names.is_empty() {
            names.extend(known.iter().cloned());
        }
        if names.is_empty() {
            let left = subscriptions.count(kind);
            return self
                .replies
                .push_reply(empty_unsubscribe_reply(request, left, self.protocol()));
        }
        for ((quiet, feed), names) in subscriptions.changes(kind, names, &pool) {
            let change = SubscriptionChange {
                kind,
                listen,
                names,
                quiet,
            };
            match timeout(within, self.change(feed, change)).await {
                Ok(Ok(())) => {}
                Ok(Err(refusal)) => return self.replies.push_reply(refusal),
                Err(_) => {
                    self.pool.metrics.subscriptions_lost.increment(1);
                    self.is_closing = true;
                    return;
                }
            }
        }
    }

    /// Sends a change to one connection and forwards its confirmations before any later reply. An error is an encoded
    /// reply.
    async fn change(&mut self, slot: Option<u16>, change: SubscriptionChange) -> Result<(), Bytes> {
        let destination = slot.map_or_else(|| self.any_master(), Destination::Slot);
        let subscriptions = self.subscriptions.get_or_insert_with(Subscriptions::new);
        if subscriptions.connections.len() >= SHARDS_MAX && !subscriptions.connections.contains_key(&slot) {
            return Err(error("ERR sharded channels of too many slots for one client"));
        }
        let connection = subscriptions.connections.entry(slot);
        let connection = connection.or_insert_with(|| {
            PubSubConnection::start(
                &self.pool,
                self.charge.account(),
                destination,
                subscriptions.inbox.clone(),
            )
        });
        let _ = connection.send(change.clone()).await;
        let mut unconfirmed = change.names.iter().peekable();
        while let Some(name) = unconfirmed.peek()
            && let Some(received) = subscriptions.messages.recv().await
        {
            self.is_closing |= received.is_err();
            let (message, _) = received?;
            // A server refuses all names of a command, or none.
            if is_error(&message) {
                return Err(message);
            }
            if !message.is_empty() && !is_confirmation(&message) {
                self.replies.push_message(message);
                continue;
            }
            change.apply_to(name, &mut subscriptions.names);
            unconfirmed.next();
            self.replies
                .push_message(with_count(message, subscriptions.count(change.kind)));
        }
        Ok(())
    }
}

/// Replaces the count in a confirmation, which covers one connection, with the client's total. A client that saw zero
/// would stop listening.
fn with_count(confirmation: Bytes, count: usize) -> Bytes {
    let Some(number) = confirmation.iter().rposition(|byte| *byte == b':') else {
        return confirmation;
    };
    let mut out = BytesMut::from(&confirmation[..number]);
    integer(&mut out, i64::try_from(count).unwrap_or_default());
    out.freeze()
}

/// The reply to an unsubscribe without names when the client has no such subscriptions.
fn empty_unsubscribe_reply(request: &Request, left: usize, protocol: Protocol) -> Bytes {
    let mut out = BytesMut::new();
    match protocol {
        Protocol::Resp2 => list(&mut out, 3),
        Protocol::Resp3 => out.extend_from_slice(b">3\r\n"),
    }
    value(&mut out, &request.name().to_ascii_lowercase());
    out.extend_from_slice(&crate::wire::compose::nil(protocol));
    integer(&mut out, i64::try_from(left).unwrap_or_default());
    out.freeze()
}
