//! Routes each request, and classifies whether it may be retried.
//!
//! Inputs: the command table, the request's keys and the session state. Rule: keys of one slot go to that slot's owner
//! or replica. Keys of several slots are split if the command allows it, and otherwise fail with `CROSSSLOT`. A command
//! without keys goes to one master or to all. Invariant: a command is retried after a lost reply only if it is a
//! read or is listed in `retry_class`.

use std::collections::HashMap;

use quorate_model::Moment;
use quorate_model::redis::{Command, RequestPolicy, ResponsePolicy};

use super::acl::changes_users;
use super::keyless::Guarded;
use super::local::arity_error;
use super::{Dispatch, ListenerMode, Session};
use crate::commands::{CommandEntry, LocalCommand, with_lowercase};
use crate::durability::may_write;
use crate::expiry::DefaultTtl;
use crate::gather::ReplyMerger;
use crate::miss::{Fallback, is_ttl_option};
use crate::recipient::Recipient;
use crate::replies::Reply;
use crate::scan;
use crate::ticket::{Destination, Retry, RoutedRequest};
use crate::wire::compose::{Protocol, command, error};
use crate::wire::request::Request;
use crate::wire::slot;

const CROSSSLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
const WRONG_DATABASE: &str = "ERR the last SELECT on this connection was refused: a cluster has database 0 only. \
    Send SELECT 0, or use database 0 in the client's URL";

/// A request's destination and retry class.
struct Route {
    destination: Destination,
    retry: Retry,
    writes: bool,
}

impl Route {
    const fn new(destination: Destination, retry: Retry, writes: bool) -> Self {
        Self {
            destination,
            retry,
            writes,
        }
    }
}

impl Session {
    /// Forwards one request, answers it locally, or defers it.
    pub(super) fn dispatch(&mut self, request: Request, idle: bool, now: Moment) -> Dispatch {
        if request.arg_is(0, "post") || request.arg_is(0, "host:") {
            // A cross-protocol request from a browser. A server would close the connection, which other clients share.
            self.is_closing = true;
            return Dispatch::Done(request);
        }
        let commands = self.pool.cluster.commands();
        let Some(commands) = commands.as_ref() else {
            let local_command = with_lowercase(request.name(), LocalCommand::of);
            return match local_command.filter(|local_command| local_command.is_local()) {
                Some(local_command) => self.local_command(local_command, None, request, idle, now),
                None if idle => Dispatch::SlowPath(request),
                None => Dispatch::Later(request),
            };
        };
        let known = commands.find(request.name());
        if self.wrong_database && known.is_none_or(|known| uses_database(known.command(&request))) {
            self.transaction.abort();
            self.replies.push_reply(error(WRONG_DATABASE));
            return Dispatch::Done(request);
        }
        let Some(known) = known else {
            // Forward an unknown command, so that the server returns its own error.
            if self.transaction.is_open() {
                self.transaction.abort();
            }
            // It may be a write of a module that has just been loaded.
            let route = Route::new(self.any_master(), Retry::Never, true);
            self.send_one(&request, &route, now);
            return Dispatch::Done(request);
        };
        if let Some(refusal) = self.refused_while_subscribed(&request, known.local_command) {
            self.replies.push_reply(refusal);
            return Dispatch::Done(request);
        }
        if self.transaction.is_open()
            && !matches!(
                known.local_command,
                Some(
                    LocalCommand::Exec
                        | LocalCommand::Discard
                        | LocalCommand::Reset
                        | LocalCommand::Quit
                        | LocalCommand::Multi
                        | LocalCommand::Watch
                )
            )
        {
            self.queue(known, &request);
            return Dispatch::Done(request);
        }
        let command = known.command(&request);
        if self.overtakes_read(command, &request) {
            return Dispatch::Later(request);
        }
        if let Some(local_command) = known.local_command {
            return self.local_command(local_command, Some(known), request, idle, now);
        }
        let guarded = self.guard(&request);
        if (command.blocks && may_block(&request))
            || matches!(guarded, Some(Guarded::Function))
            || (command.request_policy == RequestPolicy::Nodes && changes_users(&request))
        {
            // The session writes nothing while the command blocks, so flush earlier replies first.
            return if idle && self.is_flushed() {
                Dispatch::SlowPath(request)
            } else {
                Dispatch::Later(request)
            };
        }
        self.route_guarded(command, &request, guarded, now);
        Dispatch::Done(request)
    }

    fn route_guarded(&mut self, command: &Command, request: &Request, guarded: Option<Guarded>, now: Moment) {
        match guarded.map(Guarded::without_lookup) {
            None => {
                self.pool.scripts.note_call(request);
                self.route(command, request, now);
            }
            Some(Ok(wrapped)) => self.route(command, &wrapped, now),
            Some(Err(refusal)) => self.replies.push_reply(refusal),
        }
    }

    /// Sends a request to the servers that its keys and metadata select.
    pub(super) fn route(&mut self, command: &Command, request: &Request, now: Moment) {
        let mut keys = std::mem::take(&mut self.keys);
        command.keys_of(request, &mut keys);
        let mut slots = keys.iter().filter_map(|at| request.get(*at)).map(slot);
        let first = slots.next();
        let is_single_slot = first.is_none_or(|first| slots.all(|slot| slot == first));
        let (retry, writes) = (retry_class(command, request), may_write(command, request));
        match (first, command.request_policy) {
            (None, RequestPolicy::Shards | RequestPolicy::Nodes)
                if command.accepts_arity(request.len()) && command.response_policy != ResponsePolicy::Special =>
            {
                self.broadcast(command, request, now);
            }
            (None, _) => self.send_one(request, &Route::new(self.any_master(), retry, writes), now),
            (Some(slot), _) if is_single_slot => {
                let route = Route::new(self.choose_destination(command, slot, keys.len()), retry, writes);
                self.send_one(request, &route, now);
            }
            (Some(_), RequestPolicy::MultiShard) => self.split_by_slot(command, request, &keys, retry, now),
            (Some(_), _) => self.replies.push_reply(error(CROSSSLOT)),
        }
        self.keys = keys;
    }

    /// The destination of commands that any master can serve. It is stable for each client, so that its published
    /// messages keep their order.
    pub(super) fn any_master(&self) -> Destination {
        Destination::AnyMaster(usize::try_from(self.id).unwrap_or_default())
    }

    fn routed(&self, bytes: bytes::Bytes, route: &Route, now: Moment, to: Recipient) -> RoutedRequest {
        let mut routed = RoutedRequest::new(bytes, route.destination.clone(), route.retry, self.deadline(now), to);
        routed.has_large_values = self.has_large_values;
        if routed.recipient.replies().is_some() {
            routed.durability = self.durability_rule(route.writes);
        }
        routed
    }

    fn send_one(&mut self, request: &Request, route: &Route, now: Moment) {
        let number = self.replies.reserve();
        let to = Recipient::Client {
            replies: self.replies.clone(),
            number,
        };
        let mut routed = self.routed(request.bytes.clone(), route, now, to);
        let slot = routed.slot();
        if self.deadlines.is_some()
            && slot.is_some_and(|slot| self.pool.is_breaker_open(slot, now))
            && Fallback::of(request) != Fallback::Strict
        {
            return self
                .pool
                .reply_with_fallback(&self.replies, number, Fallback::of(request));
        }
        routed.fallback = self.track_deadline(number, request, slot.and(Some(&route.destination)), now);
        routed.default_ttl = self.default_ttl(request);
        self.send(routed);
    }

    /// On the `redis.cache` listener, starts the request's deadline and returns its fallback reply, such as a miss.
    /// `Fallback::Strict` marks a conditional write or an invalidation, whose success is never simulated.
    fn track_deadline(
        &mut self,
        number: u64,
        request: &Request,
        destination: Option<&Destination>,
        now: Moment,
    ) -> Option<Fallback> {
        let deadlines = self.deadlines.as_mut()?;
        let fallback = Fallback::of(request);
        deadlines.tracked(number, now, fallback, destination.cloned(), request.bytes.len());
        Some(fallback)
    }

    /// Splits a multi-key command into one request for each slot.
    fn split_by_slot(&mut self, metadata: &Command, request: &Request, keys: &[usize], retry: Retry, now: Moment) {
        let step = match keys {
            [first, second, ..] => second - first,
            _ => 1,
        };
        // Arguments before or after the keys would belong to no part. A key without its value would fail alone, after
        // the others are set.
        if keys.first() != Some(&1) || 1 + keys.len() * step < request.len() {
            return self.replies.push_reply(error(CROSSSLOT));
        }
        if 1 + keys.len() * step > request.len() {
            return self.replies.push_reply(arity_error(request));
        }
        let mut parts: Vec<(u16, Vec<&[u8]>)> = Vec::new();
        let (mut part_by_slot, mut order) = (HashMap::new(), Vec::with_capacity(keys.len()));
        for at in keys {
            let Some(key) = request.get(*at) else { continue };
            let slot = slot(key);
            let part = *part_by_slot.entry(slot).or_insert_with(|| {
                parts.push((slot, vec![request.name()]));
                parts.len() - 1
            });
            order.push(part);
            if let Some((_, words)) = parts.get_mut(part) {
                words.extend((*at..at + step).filter_map(|at| request.get(at)));
            }
        }
        let writes = may_write(metadata, request);
        let routes = parts.iter().map(|(slot, words)| {
            Route::new(
                self.choose_destination(metadata, *slot, (words.len() - 1) / step),
                retry,
                writes,
            )
        });
        let routes: Vec<Route> = routes.collect();
        let number = self.replies.reserve();
        // Only lists of values have an order.
        let order = (metadata.response_policy == ResponsePolicy::List).then_some(order);
        let merger = ReplyMerger::new(
            parts.len(),
            metadata.response_policy,
            order,
            self.replies.clone(),
            number,
        );
        let fallback = self.track_deadline(number, request, None, now);
        for (part, ((_, words), route)) in parts.iter().zip(routes).enumerate() {
            let to = Recipient::Part {
                merger: merger.clone(),
                part,
            };
            let mut routed = self.routed(command(words), &route, now, to);
            if let Some(part) = fallback.and_then(|_| Request::read(&routed.request)) {
                let fallback = Fallback::of(&part);
                if fallback != Fallback::Strict
                    && routed.slot().is_some_and(|slot| self.pool.is_breaker_open(slot, now))
                {
                    self.pool.metrics.missed.increment(1);
                    routed.answer(Reply::Large(fallback.reply(self.protocol())));
                    continue;
                }
                (routed.fallback, routed.default_ttl) = (Some(fallback), self.default_ttl(&part));
            }
            self.send(routed);
        }
    }

    /// Sends a command to all masters. One that applies to every node also goes to the replicas, whose replies are
    /// ignored.
    pub(super) fn broadcast(&mut self, command: &Command, request: &Request, now: Moment) {
        let map = self.pool.cluster.map();
        let shards = map.one_slot_per_master();
        let (retry, writes) = (retry_class(command, request), may_write(command, request));
        if shards.is_empty() {
            return self.send_one(request, &Route::new(self.any_master(), retry, writes), now);
        }
        let number = self.replies.reserve();
        let fallback = self.track_deadline(number, request, None, now);
        let merger = ReplyMerger::new(
            shards.len(),
            command.response_policy,
            None,
            self.replies.clone(),
            number,
        );
        let parts = shards.into_iter().enumerate().map(|(part, slot)| {
            let merger = merger.clone();
            (Destination::Slot(slot), Recipient::Part { merger, part })
        });
        let replicas = map
            .replicas()
            .iter()
            .filter(|_| command.request_policy == RequestPolicy::Nodes);
        let replicas = replicas.map(|node| (Destination::Node(node.clone()), Recipient::Discard));
        for (destination, to) in parts.chain(replicas) {
            let mut routed = self.routed(request.bytes.clone(), &Route::new(destination, retry, writes), now, to);
            routed.fallback = fallback;
            self.send(routed);
        }
    }

    /// One step of a `SCAN` over all masters.
    pub(super) fn scan(&mut self, request: &Request, now: Moment) {
        let map = self.pool.cluster.map();
        let found = scan::resume(request.get(1).unwrap_or_default(), map.masters());
        let Some((shard, position)) = found else {
            return self.replies.push_reply(error("ERR invalid cursor"));
        };
        let Some(master) = map.masters().get(shard.nth()).cloned() else {
            return self.replies.push_reply(error("ERR invalid cursor"));
        };
        let position = position.to_string();
        let mut words: Vec<&[u8]> = vec![request.name(), position.as_bytes()];
        words.extend(request.from(2));
        let number = self.replies.reserve();
        let fallback = self.track_deadline(number, request, None, now);
        let to = Recipient::Scan {
            replies: self.replies.clone(),
            number,
            shard,
        };
        let route = Route::new(Destination::Node(master), Retry::ReadOnly, false);
        let mut routed = self.routed(command(&words), &route, now, to);
        routed.fallback = fallback;
        self.send(routed);
    }

    /// `RANDOMKEY`: queries all masters and picks one of the returned keys.
    pub(super) fn random_key(&mut self, known: &CommandEntry, request: &Request, now: Moment) {
        let any = Command {
            request_policy: RequestPolicy::Shards,
            response_policy: ResponsePolicy::One,
            ..known.command.clone()
        };
        self.broadcast(&any, request, now);
    }

    /// The keys of a request that get the default TTL (`redis.cache_keep_s`).
    pub(super) fn default_ttl(&self, request: &Request) -> Option<Box<DefaultTtl>> {
        let ListenerMode::Cache {
            default_ttl: Some(ttl), ..
        } = self.mode
        else {
            return None;
        };
        let commands = self.pool.cluster.commands();
        DefaultTtl::of(commands.as_ref()?.find(request.name())?.command(request), request, ttl)
    }

    /// RESP2 cannot distinguish messages from replies, so a subscriber may send only a few commands, as on a server.
    fn refused_while_subscribed(&self, request: &Request, local_command: Option<LocalCommand>) -> Option<bytes::Bytes> {
        let is_subscriber = self.is_subscribed();
        let allowed = matches!(
            local_command,
            Some(
                LocalCommand::Subscribe
                    | LocalCommand::Unsubscribe
                    | LocalCommand::Ping
                    | LocalCommand::Quit
                    | LocalCommand::Reset
            )
        );
        (is_subscriber && self.protocol() == Protocol::Resp2 && !allowed).then(|| {
            let name = String::from_utf8_lossy(request.name()).to_lowercase();
            error(&format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            ))
        })
    }
}

/// Scripts are flagged neither as reads nor as writes, but they have a key specification.
const fn uses_database(command: &Command) -> bool {
    command.reads || command.writes || !command.keys.is_empty()
}

/// `XREAD` and `XREADGROUP` block only with the `BLOCK` option.
fn may_block(request: &Request) -> bool {
    !(request.arg_is(0, "xread") || request.arg_is(0, "xreadgroup"))
        || request.from(1).any(|word| word.eq_ignore_ascii_case(b"block"))
}

/// An allowlist, because newer servers add conditions, such as `IFEQ`.
fn is_plain_set_option(word: &[u8]) -> bool {
    is_ttl_option(word) || word.eq_ignore_ascii_case(b"XX")
}

/// Classifies whether a command may be retried when its outcome is unknown.
pub(super) fn retry_class(command: &Command, request: &Request) -> Retry {
    if command.reads {
        return Retry::ReadOnly;
    }
    let is_idempotent = with_lowercase(request.name(), |name| {
        Some(match name {
            b"set" => request.from(3).all(is_plain_set_option),
            b"zadd" => !request.from(2).any(|word| word.eq_ignore_ascii_case(b"INCR")),
            b"setex" | b"psetex" | b"mset" | b"hset" | b"hmset" | b"hdel" | b"del" | b"unlink" | b"sadd" | b"srem"
            | b"zrem" | b"expire" | b"pexpire" | b"expireat" | b"pexpireat" | b"persist" | b"pfadd" | b"setbit"
            | b"setrange" | b"lset" | b"config" | b"script" => true,
            _ => false,
        })
    });
    if is_idempotent == Some(true) {
        Retry::Idempotent
    } else {
        Retry::Never
    }
}
