//! `MULTI`, `WATCH` and `EXEC`.
//!
//! Commands are buffered until `EXEC` and then sent together. So a transaction needs no dedicated connection, and is
//! unaffected by a failover before `EXEC`. `WATCH` does need one. If that connection is lost, the keys count as
//! changed, and the client retries as it would after any conflict.

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use tokio::time::sleep;

use super::Session;
use super::dedicated_connection::RETRY;
use super::keyless::Guarded;
use super::local::{ONE_DATABASE, arity_error, is_broadcast};
use super::route::retry_class;
use crate::commands::{CommandEntry, LocalCommand};
use crate::dial::{ConnectionLoss, MASTER_SILENCE_MAX, NodeConnection};
use crate::durability::may_write;
use crate::expiry::DefaultTtl;
use crate::recipient::Recipient;
use crate::ticket::{Destination, Retry, RoutedRequest};
use crate::wire::compose::{OK, error, null_array};
use crate::wire::frame::is_error;
use crate::wire::request::Request;
use crate::wire::server_error::{is_retryable_rejection, is_write_refused};
use crate::wire::slot;

/// Most bytes that a transaction may have before `EXEC`.
const BYTES_MAX: usize = 64 * 1024 * 1024;

static QUEUED: Bytes = Bytes::from_static(b"+QUEUED\r\n");
static MULTI: &[u8] = b"*1\r\n$5\r\nMULTI\r\n";
static EXEC: &[u8] = b"*1\r\n$4\r\nEXEC\r\n";
static DISCARD: &[u8] = b"*1\r\n$7\r\nDISCARD\r\n";

/// A client's transaction state.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    open: Option<Queue>,
    /// The slot of its keys; `None` until a command has a key.
    slot: Option<u16>,
    watching: Option<Watching>,
}

#[derive(Debug, Default)]
struct Queue {
    bytes: BytesMut,
    commands: u32,
    /// A command was rejected, so `EXEC` will fail.
    aborted: bool,
    /// The whole transaction may be retried.
    idempotent: bool,
    /// A queued command reads. On a retry it would see the writes that follow it.
    reads: bool,
    /// A queued command may change data.
    writes: bool,
    /// The keys that get a default TTL after `EXEC` (`redis.cache_keep_s`).
    default_ttl: Option<Box<DefaultTtl>>,
}

#[derive(Debug)]
enum Watching {
    On(Box<NodeConnection>),
    /// The connection was lost, and with it the server's watch on the keys.
    Broken,
}

impl Queue {
    const fn note(&mut self, retry: Retry) {
        match retry {
            Retry::ReadOnly => self.reads = true,
            Retry::Idempotent => self.idempotent &= !self.reads,
            Retry::Never => self.idempotent = false,
        }
    }
}

impl Transaction {
    pub(super) const fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) const fn is_watching(&self) -> bool {
        self.watching.is_some()
    }

    /// Bytes of queued commands.
    pub(super) fn size(&self) -> usize {
        self.open.as_ref().map_or(0, |queue| queue.bytes.len())
    }

    pub(super) fn abort(&mut self) {
        if let Some(queue) = &mut self.open {
            queue.aborted = true;
        }
    }
}

impl Session {
    /// `MULTI`, `DISCARD` and `UNWATCH`.
    pub(super) fn change_transaction(&mut self, local_command: LocalCommand) -> Bytes {
        match (local_command, self.transaction.is_open()) {
            (LocalCommand::Multi, false) => {
                self.transaction.open = Some(Queue {
                    idempotent: true,
                    ..Queue::default()
                });
                if !self.transaction.is_watching() {
                    self.transaction.slot = None;
                }
                OK
            }
            (LocalCommand::Multi, true) => error("ERR MULTI calls can not be nested"),
            (LocalCommand::Discard, false) => error("ERR DISCARD without MULTI"),
            _ => {
                self.transaction = Transaction::default();
                OK
            }
        }
    }

    /// A command between `MULTI` and `EXEC`.
    pub(super) fn queue(&mut self, known: &CommandEntry, request: &Request) {
        let guarded = self.guard(request).map(Guarded::without_lookup).transpose();
        let request = guarded.as_ref().ok().and_then(Option::as_ref).unwrap_or(request);
        let reply = guarded.as_ref().err().cloned();
        let reply = reply.or_else(|| self.refused_in_transaction(known, request));
        let default_ttl = self.default_ttl(request);
        let Some(queue) = &mut self.transaction.open else {
            return;
        };
        if let Some(reply) = reply {
            queue.aborted = true;
            return self.replies.push_reply(reply);
        }
        queue.bytes.extend_from_slice(&request.bytes);
        queue.commands += 1;
        queue.writes |= may_write(known.command(request), request);
        match (&mut queue.default_ttl, default_ttl) {
            (Some(all), Some(more)) => all.merge(*more),
            (None, first) => queue.default_ttl = first,
            (Some(_), None) => {}
        }
        queue.note(retry_class(known.command(request), request));
        self.replies.push_reply(QUEUED.clone());
    }

    fn refused_in_transaction(&mut self, known: &CommandEntry, request: &Request) -> Option<Bytes> {
        let command = known.command(request);
        if !command.accepts_arity(request.len()) {
            return Some(arity_error(request));
        }
        // A Valkey may have further databases, and the connection is shared.
        if known.local_command == Some(LocalCommand::Select) && !request.arg_is(1, "0") {
            self.wrong_database = true;
            return Some(error(ONE_DATABASE));
        }
        let is_allowed = matches!(
            known.local_command,
            None | Some(LocalCommand::Ping | LocalCommand::Echo | LocalCommand::Select | LocalCommand::Script)
        );
        let mut keys = std::mem::take(&mut self.keys);
        command.keys_of(request, &mut keys);
        let mut slots = keys.iter().filter_map(|at| request.get(*at)).map(slot);
        let transaction = &mut self.transaction;
        let is_single_slot = slots.all(|slot| *transaction.slot.get_or_insert(slot) == slot);
        self.keys = keys;
        let size = self.transaction.size();
        // Commands such as `FUNCTION LOAD` must reach every master.
        let is_plain = known.local_command.is_none() || request.arg_is(0, "function");
        if !is_allowed || (is_plain && self.keys.is_empty() && is_broadcast(command.request_policy)) {
            let name = String::from_utf8_lossy(request.name()).to_uppercase();
            return Some(error(&format!(
                "ERR {name} concerns several servers; it cannot be part of a transaction"
            )));
        }
        if !is_single_slot {
            return Some(error("CROSSSLOT Keys in request don't hash to the same slot"));
        }
        (size + request.bytes.len() > BYTES_MAX).then(|| error("ERR the transaction is too large"))
    }

    /// `EXEC` without watched keys. The transaction is one request on a shared connection, so no other client's
    /// commands interleave.
    pub(super) fn exec(&mut self, now: Moment) {
        let transaction = std::mem::take(&mut self.transaction);
        let Some(queue) = transaction.open else {
            return self.replies.push_reply(error("ERR EXEC without MULTI"));
        };
        if queue.aborted {
            return self
                .replies
                .push_reply(error("EXECABORT Transaction discarded because of previous errors."));
        }
        if queue.commands == 0 {
            return self.replies.push_reply(Bytes::from_static(b"*0\r\n"));
        }
        let destination = transaction.slot.map_or_else(|| self.any_master(), Destination::Slot);
        let retry = if queue.idempotent {
            Retry::Idempotent
        } else {
            Retry::Never
        };
        let to = Recipient::Client {
            replies: self.replies.clone(),
            number: self.replies.reserve(),
        };
        let before = queue.commands + 1;
        let mut routed = RoutedRequest::new(wrap_in_multi(&queue.bytes), destination, retry, self.deadline(now), to);
        (routed.replies_to_skip, routed.has_large_values) = (before, self.has_large_values);
        routed.durability = self.durability_rule(queue.writes);
        routed.default_ttl = queue.default_ttl;
        self.send(routed);
    }

    /// `WATCH`, on a dedicated connection.
    pub(super) async fn watch(&mut self, request: &Request) -> Bytes {
        if self.transaction.is_open() {
            return error("ERR WATCH inside MULTI is not allowed");
        }
        if request.len() < 2 {
            return arity_error(request);
        }
        let mut slots = request.from(1).map(slot);
        let transaction = &mut self.transaction;
        if !transaction.is_watching() {
            transaction.slot = None;
        }
        if !slots.all(|slot| *transaction.slot.get_or_insert(slot) == slot) {
            return error("CROSSSLOT Keys in request don't hash to the same slot");
        }
        if let Some(before) = self.transaction.watching.take() {
            // A lost watch stays lost: a new connection would miss the changes made meanwhile.
            let (watching, reply) = match before {
                Watching::Broken => (Watching::Broken, OK),
                Watching::On(mut connection) => {
                    match self
                        .request_master(&mut connection, &request.bytes, MASTER_SILENCE_MAX)
                        .await
                    {
                        Ok(reply) if !is_retryable_rejection(&reply) => (Watching::On(connection), reply),
                        Ok(_) | Err(_) => (Watching::Broken, OK),
                    }
                }
            };
            self.transaction.watching = Some(watching);
            return reply;
        }
        let destination = self
            .transaction
            .slot
            .map_or_else(|| self.any_master(), Destination::Slot);
        match self.request_dedicated(&destination, &request.bytes).await {
            Ok((connection, reply)) => {
                if !is_error(&reply) {
                    self.transaction.watching = Some(Watching::On(Box::new(connection)));
                }
                reply
            }
            Err(refusal) => {
                // A transaction that is pipelined behind it must not run unguarded.
                (self.transaction.watching, self.transaction.slot) = (Some(Watching::Broken), None);
                refusal
            }
        }
    }

    /// `EXEC` with watched keys.
    pub(super) async fn exec_watched(&mut self) -> Bytes {
        let transaction = std::mem::take(&mut self.transaction);
        let Some(queue) = transaction.open else {
            return error("ERR EXEC without MULTI");
        };
        if queue.aborted {
            return error("EXECABORT Transaction discarded because of previous errors.");
        }
        let conflict_reply = null_array(self.protocol());
        let Some(Watching::On(mut connection)) = transaction.watching else {
            return conflict_reply;
        };
        // With `durability: replicated`, a write needs a replica that is in sync and eligible for promotion.
        let replica_check = self.await_eligible_replica(&connection.node, queue.writes).await;
        // Only the server that holds the watch can detect a change, and only while it is still the master.
        self.pool.cluster.await_poll().await;
        if connection.has_ended() || !self.pool.cluster.map().has_master(&connection.node) {
            return conflict_reply;
        }
        let replication_barrier = match replica_check {
            Ok(replication_barrier) => replication_barrier,
            Err(refusal) => {
                self.pool.metrics.unreplicated.increment(1);
                return refusal;
            }
        };
        if self
            .probe_ttls(&mut connection, queue.default_ttl.as_deref())
            .await
            .is_err()
        {
            return conflict_reply;
        }
        let executed = self.execute(&mut connection, &queue).await;
        self.set_ttls(queue.default_ttl.as_deref(), executed.as_ref().ok());
        match executed {
            Ok(reply) if is_write_refused(&reply) => self
                .wait_for_writes(&mut connection, &queue)
                .await
                .unwrap_or(conflict_reply),
            Ok(reply) if is_retryable_rejection(&reply) => conflict_reply,
            Ok(reply) if is_error(&reply) => reply,
            Ok(reply) => {
                self.replies.record_write(&connection.node);
                self.await_replication(replication_barrier, reply).await
            }
            Err(why) => {
                self.pool.metrics.uncertain.increment(1);
                error(&format!(
                    "UNCERTAIN {why} before it answered; the transaction may or may not have been carried out"
                ))
            }
        }
    }

    /// Sends the whole transaction. Returns the reply to `EXEC`, or the error that aborted the transaction.
    async fn execute(&self, connection: &mut NodeConnection, queue: &Queue) -> Result<Bytes, ConnectionLoss> {
        connection.skip = queue.commands + 1;
        let reply = self
            .request_master(connection, &wrap_in_multi(&queue.bytes), MASTER_SILENCE_MAX)
            .await?;
        Ok(connection
            .first_error
            .take()
            .filter(|_| is_error(&reply))
            .unwrap_or(reply))
    }

    /// Waits until the master accepts writes again, by queuing and discarding the commands. Returns its
    /// refusal at the deadline. The rejected `EXEC` has cleared the watch, so the client must retry, and an earlier retry
    /// would fail too.
    async fn wait_for_writes(&self, connection: &mut NodeConnection, queue: &Queue) -> Option<Bytes> {
        let until = self.deadline(self.pool.clock.now());
        let probe = [MULTI, &queue.bytes, DISCARD].concat();
        loop {
            self.pool.cluster.await_poll().await;
            connection.skip = queue.commands + 1;
            self.request_master(connection, &probe, MASTER_SILENCE_MAX).await.ok()?;
            let refusal = connection
                .first_error
                .take()
                .filter(|first_error| is_write_refused(first_error))?;
            if self.pool.clock.now() >= until {
                return Some(refusal);
            }
            sleep(RETRY).await;
        }
    }

    pub(super) fn forget_transaction(&mut self) {
        self.transaction = Transaction::default();
    }
}

fn wrap_in_multi(commands: &[u8]) -> Bytes {
    Bytes::from([MULTI, commands, EXEC].concat())
}
