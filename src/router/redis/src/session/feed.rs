//! A Pub/Sub connection to one node, for one client.
//!
//! If it is lost, messages may be missed. The client is then disconnected, which is the only signal that makes
//! libraries catch up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use crate::budget::{MemoryAccount, MemoryCharge};
use crate::connection_pool::ConnectionPool;
use crate::dial::{ConnectionLoss, NodeConnection};
use crate::ticket::Destination;
use crate::wire::compose::{command, error};
use crate::wire::frame::{elements_of, is_error, text};
use crate::wire::request::Request;
use crate::wire::server_error::{Denied, ServerError, is_retryable_rejection};

/// Timeout for connecting and logging in.
const LOGIN_MAX: Duration = Duration::from_secs(5);
/// The `PING` interval. A server that is silent for more than two intervals is considered lost.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// Interval between attempts to reconnect.
const RETRY: Duration = Duration::from_millis(20);

/// The kind of subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Channel,
    Pattern,
    Sharded,
}

impl Kind {
    const fn subscribe(self) -> &'static [u8] {
        match self {
            Self::Channel => b"SUBSCRIBE",
            Self::Pattern => b"PSUBSCRIBE",
            Self::Sharded => b"SSUBSCRIBE",
        }
    }

    pub(super) fn of(request: &Request) -> Self {
        match request.name().to_ascii_lowercase().as_slice() {
            [b'p', ..] => Self::Pattern,
            b"ssubscribe" | b"sunsubscribe" => Self::Sharded,
            _ => Self::Channel,
        }
    }
}

/// A message, or the last bytes before the client is disconnected: the server's refusal, or nothing if messages may
/// have been missed.
pub(super) type PubSubMessage = Result<(Bytes, MemoryCharge), Bytes>;

pub(super) type SubscribedNames = BTreeMap<Kind, BTreeSet<Bytes>>;

/// A subscribe or unsubscribe request from the session to one of its connections.
#[derive(Debug, Clone)]
pub(super) struct SubscriptionChange {
    pub(super) kind: Kind,
    pub(super) listen: bool,
    pub(super) names: Vec<Bytes>,
    /// Suppress the confirmations, because another connection sends them.
    pub(super) quiet: bool,
}

impl SubscriptionChange {
    /// Adds or removes its names.
    fn apply(&self, names: &mut SubscribedNames) {
        self.names.iter().for_each(|name| self.apply_to(name, names));
    }

    /// Adds or removes one of them.
    pub(super) fn apply_to(&self, name: &Bytes, names: &mut SubscribedNames) {
        let names = names.entry(self.kind).or_default();
        if self.listen {
            names.insert(name.clone());
        } else {
            names.remove(name);
        }
    }

    fn command(&self) -> Bytes {
        let mut words = vec![match (self.listen, self.kind) {
            (true, kind) => kind.subscribe(),
            (false, Kind::Channel) => b"UNSUBSCRIBE",
            (false, Kind::Pattern) => b"PUNSUBSCRIBE",
            (false, Kind::Sharded) => b"SUNSUBSCRIBE",
        }];
        words.extend(self.names.iter().map(AsRef::as_ref));
        command(&words)
    }
}

/// The task of one Pub/Sub connection.
pub(super) struct PubSubConnection {
    pool: Arc<ConnectionPool>,
    account: Arc<MemoryAccount>,
    destination: Destination,
    changes: mpsc::Receiver<SubscriptionChange>,
    messages: mpsc::Sender<PubSubMessage>,
    /// The subscriptions that the server has confirmed.
    names: SubscribedNames,
    /// The unconfirmed request, and the number of missing confirmations.
    pending: Option<(SubscriptionChange, usize)>,
}

/// Why the connection ended.
enum End {
    Disconnected,
    ClientGone,
    /// The user was deleted, or has lost access to its channels.
    Refused(Bytes),
}

impl PubSubConnection {
    /// Spawns the task, which ends when `messages` is closed.
    pub(super) fn start(
        pool: &Arc<ConnectionPool>,
        account: &Arc<MemoryAccount>,
        destination: Destination,
        messages: mpsc::Sender<PubSubMessage>,
    ) -> mpsc::Sender<SubscriptionChange> {
        let (sender, changes) = mpsc::channel(1);
        let task = Self {
            pool: pool.clone(),
            account: account.clone(),
            destination,
            changes,
            messages,
            names: SubscribedNames::new(),
            pending: None,
        };
        let stop = pool.stop.clone();
        pool.tasks
            .spawn(async move { stop.run_until_cancelled(task.run()).await });
        sender
    }

    async fn run(mut self) {
        let messages = self.messages.clone();
        loop {
            let Err(end) = tokio::select! {
                end = self.listen() => end,
                () = messages.closed() => return,
            };
            match end {
                End::Disconnected if self.has_subscribed() => {
                    self.pool.cluster.request_poll();
                    self.pool.metrics.subscriptions_lost.increment(1);
                    // Send no error of the router's own: Celery reconnects after a closed connection, but raises on an
                    // error reply.
                    let refusal = timeout(HEARTBEAT, self.refusal()).await.ok().flatten();
                    return drop(messages.send(Err(refusal.unwrap_or_default())).await);
                }
                End::Disconnected => self.pool.cluster.await_poll().await,
                End::ClientGone => return,
                End::Refused(reply) => return drop(messages.send(Err(reply)).await),
            }
            sleep(RETRY).await;
        }
    }

    /// Whether the client relies on this connection for any channel.
    fn has_subscribed(&self) -> bool {
        let is_partly_confirmed = |(change, missing): &(SubscriptionChange, usize)| *missing < change.names.len();
        self.names.values().any(|names| !names.is_empty()) || self.pending.as_ref().is_some_and(is_partly_confirmed)
    }

    /// The server's error, if it closed the connection because the user was deleted or lost a channel.
    async fn refusal(&self) -> Option<Bytes> {
        for (kind, names) in self.names.iter().filter(|(_, names)| !names.is_empty()) {
            let mut words = vec![kind.subscribe()];
            words.extend(names.iter().map(AsRef::as_ref));
            let reply = match self.connect().await {
                Ok(mut connection) => connection.round_trip(&command(&words)).await.ok()?,
                Err(End::Refused(reply)) => return Some(reply),
                Err(End::Disconnected | End::ClientGone) => return None,
            };
            if matches!(
                ServerError::of(&reply),
                Some(ServerError::NoPerm(_) | ServerError::NoAuth)
            ) {
                return Some(reply);
            }
        }
        None
    }

    async fn connect(&self) -> Result<NodeConnection, End> {
        let node = self.pool.node(&self.destination).ok_or(End::Disconnected)?;
        let opened = NodeConnection::open(self.pool.cluster.tls().as_ref(), &node, &self.pool.login, LOGIN_MAX).await;
        opened.map_err(|why| {
            if let ConnectionLoss::Refused(text) = why
                && let reply = error(&text)
                && ServerError::of(&reply) == Some(ServerError::WrongPass)
            {
                return End::Refused(reply);
            }
            self.pool.avoid(&node);
            End::Disconnected
        })
    }

    async fn listen(&mut self) -> Result<!, End> {
        let mut connection = self.connect().await?;
        if let Some((change, _)) = &self.pending {
            connection
                .send(&change.command())
                .await
                .map_err(|_| End::Disconnected)?;
        }
        let mut heartbeat = interval_at(Instant::now() + HEARTBEAT, HEARTBEAT);
        // Time spent waiting for the session is not the server's silence.
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut missed_heartbeats = 0_u8;
        loop {
            tokio::select! {
                change = self.changes.recv(), if self.pending.is_none() => {
                    let change = change.ok_or(End::ClientGone)?;
                    let (request, missing) = (change.command(), change.names.len());
                    self.pending = Some((change, missing));
                    connection.send(&request).await.map_err(|_| End::Disconnected)?;
                }
                message = connection.reply() => {
                    missed_heartbeats = 0;
                    if let Some(message) = self.process_message(message.map_err(|_| End::Disconnected)?)? {
                        let charge = self.account.charge(message.len());
                        if self.account.eviction().is_some() {
                            return Err(End::ClientGone);
                        }
                        self.messages.send(Ok((message, charge))).await.map_err(|_| End::ClientGone)?;
                    }
                }
                _ = heartbeat.tick() => {
                    missed_heartbeats += 1;
                    let is_valid_target = match &self.destination {
                        Destination::Slot(_) | Destination::ReplicaOf(_) => self.pool.cluster.map().has_master(&connection.node),
                        Destination::AnyMaster(_) | Destination::Node(_) => true,
                    };
                    if missed_heartbeats > 2 || !is_valid_target || connection.send(&command(&[b"PING"])).await.is_err() {
                        self.pool.avoid(&connection.node);
                        return Err(End::Disconnected);
                    }
                }
            }
        }
    }

    /// Processes a message from the server and returns what to forward to the session. An empty message confirms a
    /// quiet request.
    fn process_message(&mut self, message: Bytes) -> Result<Option<Bytes>, End> {
        if is_pong(&message) {
            return Ok(None);
        }
        if is_retryable_rejection(&message) {
            return Err(End::Disconnected);
        }
        if is_error(&message) {
            return Ok(self.pending.take().map(|_| message));
        }
        if !is_confirmation(&message) {
            return Ok(Some(message));
        }
        let is_expected = |(change, _): &&mut (SubscriptionChange, usize)| change.listen != is_unsubscribe(&message);
        // An unexpected confirmation means that the slot has moved away.
        let (change, missing) = self.pending.as_mut().filter(is_expected).ok_or(End::Disconnected)?;
        let forwarded = if change.quiet { Bytes::new() } else { message };
        *missing -= 1;
        if *missing == 0 {
            change.apply(&mut self.names);
            self.pending = None;
        }
        Ok(Some(forwarded))
    }
}

/// Whether a message is a `[p|s][un]subscribe` confirmation.
pub(super) fn is_confirmation(message: &[u8]) -> bool {
    first_word(message).is_some_and(|word| word.ends_with(b"subscribe"))
}

fn is_unsubscribe(message: &[u8]) -> bool {
    first_word(message).is_some_and(|word| word.ends_with(b"unsubscribe"))
}

fn is_pong(message: &[u8]) -> bool {
    // A user may lack the right to `PING`.
    let is_refused = ServerError::of(message) == Some(ServerError::NoPerm(Denied::Ping));
    is_refused || message == b"+PONG\r\n" || first_word(message).is_some_and(|word| word == b"pong")
}

fn first_word(message: &[u8]) -> Option<&[u8]> {
    text(elements_of(message)?.first()?)
}
