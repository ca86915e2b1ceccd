//! Routes each request, and classifies whether it may be retried.
//!
//! Inputs: the command table, the request's keys and the session state. Rule: keys of one slot go to that slot's owner
//! or replica. Keys of several slots are split if the command allows it, and otherwise fail with `CROSSSLOT`. A command
//! without keys goes to one master or to all. Invariant: a known command is retried after a lost reply only if it is a
//! read or is listed in `repeatable`.

use std::collections::HashMap;

use quorate_model::Moment;
use quorate_model::redis::{Asks, Command, Joins};

use super::acl::changes_users;
use super::local::wrong_number;
use super::{Asked, Manner, Session};
use crate::commands::{Known, Special, lowered};
use crate::durability::may_write;
use crate::expiry::Expiry;
use crate::gather::Gather;
use crate::miss::{Miss, is_ttl_option};
use crate::replies::Reply;
use crate::scan;
use crate::ticket::{Again, Place, Recipient, Ticket};
use crate::wire::compose::{Protocol, command, error};
use crate::wire::request::Request;
use crate::wire::slot;

const CROSSSLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";
const WRONG_DATABASE: &str = "ERR the last SELECT on this connection was refused: a cluster has database 0 only. \
    Send SELECT 0, or use database 0 in the client's URL";

/// A request's destination and retry class.
struct Way {
    place: Place,
    again: Again,
    writes: bool,
}

impl Way {
    const fn new(place: Place, again: Again, writes: bool) -> Self {
        Self { place, again, writes }
    }
}

impl Session {
    /// Forwards one request, answers it locally, or defers it.
    pub(super) fn dispatch(&mut self, request: Request, idle: bool, now: Moment) -> Asked {
        if request.says(0, "post") || request.says(0, "host:") {
            // A cross-protocol request from a browser. A server would close the connection, which other clients share.
            self.ending = true;
            return Asked::Done(request);
        }
        let commands = self.hub.cluster.commands();
        let Some(commands) = commands.as_ref() else {
            let special = lowered(request.name(), Special::of);
            return match special.filter(|special| special.is_local()) {
                Some(special) => self.special(special, None, request, idle, now),
                None if idle => Asked::Aside(request),
                None => Asked::Later(request),
            };
        };
        let known = commands.find(request.name());
        if self.wrong_database && known.is_none_or(|known| uses_database(known.command(&request))) {
            self.transaction.spoil();
            self.replies.say(error(WRONG_DATABASE));
            return Asked::Done(request);
        }
        let Some(known) = known else {
            // Forward an unknown command, so that the server returns its own error.
            if self.transaction.is_open() {
                self.transaction.spoil();
            }
            // It may be a write of a module that has just been loaded.
            let way = Way::new(self.anybody(), Again::Harmless, true);
            self.one(&request, &way, now);
            return Asked::Done(request);
        };
        if let Some(refusal) = self.refused_while_subscribed(&request, known.special) {
            self.replies.say(refusal);
            return Asked::Done(request);
        }
        if self.transaction.is_open()
            && !matches!(
                known.special,
                Some(
                    Special::Exec | Special::Discard | Special::Reset | Special::Quit | Special::Multi | Special::Watch
                )
            )
        {
            self.queue(known, &request);
            return Asked::Done(request);
        }
        let command = known.command(&request);
        if self.overtakes_read(command, &request) {
            return Asked::Later(request);
        }
        if let Some(special) = known.special {
            return self.special(special, Some(known), request, idle, now);
        }
        if (command.blocks && may_block(&request)) || (command.asks == Asks::Nodes && changes_users(&request)) {
            // The session writes nothing while the command blocks, so flush earlier replies first.
            return if idle && self.is_flushed() {
                Asked::Aside(request)
            } else {
                Asked::Later(request)
            };
        }
        self.hub.scripts.note_call(&request);
        self.route(command, &request, now);
        Asked::Done(request)
    }

    /// Sends a request to the servers that its keys and metadata select.
    pub(super) fn route(&mut self, command: &Command, request: &Request, now: Moment) {
        let mut keys = std::mem::take(&mut self.keys);
        command.keys_of(request, &mut keys);
        let mut slots = keys.iter().filter_map(|at| request.get(*at)).map(slot);
        let first = slots.next();
        let together = first.is_none_or(|first| slots.all(|slot| slot == first));
        let (again, writes) = (repeatable(command, request), may_write(command, request));
        match (first, command.asks) {
            (None, Asks::Shards | Asks::Nodes) if command.takes(request.len()) && command.joins != Joins::Special => {
                self.everywhere(command, request, now);
            }
            (None, _) => self.one(request, &Way::new(self.anybody(), again, writes), now),
            (Some(slot), _) if together => {
                let way = Way::new(self.place(command, slot, keys.len()), again, writes);
                self.one(request, &way, now);
            }
            (Some(_), Asks::Owners) => self.split(command, request, &keys, again, now),
            (Some(_), _) => self.replies.say(error(CROSSSLOT)),
        }
        self.keys = keys;
    }

    /// The destination of commands that any master can serve. It is stable for each client, so that its published
    /// messages keep their order.
    pub(super) fn anybody(&self) -> Place {
        Place::Anybody(usize::try_from(self.id).unwrap_or_default())
    }

    fn ticket(&self, bytes: bytes::Bytes, way: &Way, now: Moment, to: Recipient) -> Ticket {
        let mut ticket = Ticket::new(bytes, way.place.clone(), way.again, self.until(now), to);
        ticket.large = self.large;
        if ticket.to.replies().is_some() {
            ticket.guard = self.guard(way.writes);
        }
        ticket
    }

    fn one(&mut self, request: &Request, way: &Way, now: Moment) {
        let number = self.replies.ask();
        let to = Recipient::Client {
            replies: self.replies.clone(),
            number,
        };
        let mut ticket = self.ticket(request.bytes.clone(), way, now, to);
        let slot = ticket.slot();
        if self.patience.is_some()
            && slot.is_some_and(|slot| self.hub.is_absent(slot, now))
            && Miss::of(request) != Miss::Strict
        {
            return self.hub.have_nothing(&self.replies, number, Miss::of(request));
        }
        ticket.miss = self.expect(number, request, slot.and(Some(&way.place)), now);
        ticket.expiry = self.expiry(request);
        self.send(ticket);
    }

    /// On the cache port, starts the request's deadline and returns its fallback reply.
    fn expect(&mut self, number: u64, request: &Request, place: Option<&Place>, now: Moment) -> Option<Miss> {
        let patience = self.patience.as_mut()?;
        let miss = Miss::of(request);
        patience.asked(number, now, miss, place.cloned(), request.bytes.len());
        Some(miss)
    }

    /// Splits a multi-key command into one request for each slot.
    fn split(&mut self, rules: &Command, request: &Request, keys: &[usize], again: Again, now: Moment) {
        let step = match keys {
            [first, second, ..] => second - first,
            _ => 1,
        };
        // Arguments before or after the keys would belong to no part. A key without its value would fail alone, after
        // the others are set.
        if keys.first() != Some(&1) || 1 + keys.len() * step < request.len() {
            return self.replies.say(error(CROSSSLOT));
        }
        if 1 + keys.len() * step > request.len() {
            return self.replies.say(wrong_number(request));
        }
        let mut parts: Vec<(u16, Vec<&[u8]>)> = Vec::new();
        let (mut places, mut order) = (HashMap::new(), Vec::with_capacity(keys.len()));
        for at in keys {
            let Some(key) = request.get(*at) else { continue };
            let slot = slot(key);
            let part = *places.entry(slot).or_insert_with(|| {
                parts.push((slot, vec![request.name()]));
                parts.len() - 1
            });
            order.push(part);
            if let Some((_, words)) = parts.get_mut(part) {
                words.extend((*at..at + step).filter_map(|at| request.get(at)));
            }
        }
        let writes = may_write(rules, request);
        let ways = parts
            .iter()
            .map(|(slot, words)| Way::new(self.place(rules, *slot, (words.len() - 1) / step), again, writes));
        let ways: Vec<Way> = ways.collect();
        let number = self.replies.ask();
        // Only lists of values have an order.
        let order = (rules.joins == Joins::List).then_some(order);
        let gather = Gather::new(parts.len(), rules.joins, order, self.replies.clone(), number);
        let miss = self.expect(number, request, None, now);
        for (part, ((_, words), way)) in parts.iter().zip(ways).enumerate() {
            let to = Recipient::Part {
                gather: gather.clone(),
                part,
            };
            let mut ticket = self.ticket(command(words), &way, now, to);
            if let Some(part) = miss.and_then(|_| Request::read(&ticket.request)) {
                let miss = Miss::of(&part);
                if miss != Miss::Strict && ticket.slot().is_some_and(|slot| self.hub.is_absent(slot, now)) {
                    self.hub.metrics.missed.increment(1);
                    ticket.answer(Reply::Large(miss.reply(self.protocol())));
                    continue;
                }
                (ticket.miss, ticket.expiry) = (Some(miss), self.expiry(&part));
            }
            self.send(ticket);
        }
    }

    /// Sends a command to all masters. One that applies to every node also goes to the replicas, whose replies are
    /// ignored.
    pub(super) fn everywhere(&mut self, command: &Command, request: &Request, now: Moment) {
        let map = self.hub.cluster.map();
        let shards = map.one_slot_each();
        let (again, writes) = (repeatable(command, request), may_write(command, request));
        if shards.is_empty() {
            return self.one(request, &Way::new(self.anybody(), again, writes), now);
        }
        let number = self.replies.ask();
        let miss = self.expect(number, request, None, now);
        let gather = Gather::new(shards.len(), command.joins, None, self.replies.clone(), number);
        let parts = shards.into_iter().enumerate().map(|(part, slot)| {
            let gather = gather.clone();
            (Place::Slot(slot), Recipient::Part { gather, part })
        });
        let replicas = map.replicas().iter().filter(|_| command.asks == Asks::Nodes);
        let replicas = replicas.map(|node| (Place::Node(node.clone()), Recipient::Nobody));
        for (place, to) in parts.chain(replicas) {
            let mut ticket = self.ticket(request.bytes.clone(), &Way::new(place, again, writes), now, to);
            ticket.miss = miss;
            self.send(ticket);
        }
    }

    /// One step of a `SCAN` over all masters.
    pub(super) fn scan(&mut self, request: &Request, now: Moment) {
        let map = self.hub.cluster.map();
        let found = scan::resume(request.get(1).unwrap_or_default(), &map);
        let Some((shard, position)) = found else {
            return self.replies.say(error("ERR invalid cursor"));
        };
        let Some(master) = map.masters().get(shard.nth()).cloned() else {
            return self.replies.say(error("ERR invalid cursor"));
        };
        let position = position.to_string();
        let mut words: Vec<&[u8]> = vec![request.name(), position.as_bytes()];
        words.extend(request.from(2));
        let number = self.replies.ask();
        let miss = self.expect(number, request, None, now);
        let to = Recipient::Scan {
            replies: self.replies.clone(),
            number,
            shard,
        };
        let way = Way::new(Place::Node(master), Again::Harmless, false);
        let mut ticket = self.ticket(command(&words), &way, now, to);
        ticket.miss = miss;
        self.send(ticket);
    }

    /// `RANDOMKEY`: queries all masters and picks one of the returned keys.
    pub(super) fn random_key(&mut self, known: &Known, request: &Request, now: Moment) {
        let any = Command {
            asks: Asks::Shards,
            joins: Joins::One,
            ..known.command.clone()
        };
        self.everywhere(&any, request, now);
    }

    /// The keys of a request to which `cache_keep_s` applies.
    pub(super) fn expiry(&self, request: &Request) -> Option<Box<Expiry>> {
        let Manner::Cache { keep: Some(keep), .. } = self.manner else {
            return None;
        };
        let commands = self.hub.cluster.commands();
        Expiry::of(commands.as_ref()?.find(request.name())?.command(request), request, keep)
    }

    /// RESP2 cannot distinguish messages from replies, so a subscriber may send only a few commands, as on a server.
    fn refused_while_subscribed(&self, request: &Request, special: Option<Special>) -> Option<bytes::Bytes> {
        let listens = self.is_subscribed();
        let allowed = matches!(
            special,
            Some(Special::Subscribe | Special::Unsubscribe | Special::Ping | Special::Quit | Special::Reset)
        );
        (listens && self.protocol() == Protocol::Resp2 && !allowed).then(|| {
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
    !(request.says(0, "xread") || request.says(0, "xreadgroup"))
        || request.from(1).any(|word| word.eq_ignore_ascii_case(b"block"))
}

/// An allowlist, because newer servers add conditions, such as `IFEQ`.
fn is_plain_set_option(word: &[u8]) -> bool {
    is_ttl_option(word) || word.eq_ignore_ascii_case(b"XX")
}

/// Classifies whether a command may be retried when its outcome is unknown.
pub(super) fn repeatable(command: &Command, request: &Request) -> Again {
    if command.reads {
        return Again::Harmless;
    }
    let same = lowered(request.name(), |name| {
        Some(match name {
            b"set" => request.from(3).all(is_plain_set_option),
            b"zadd" => !request.from(2).any(|word| word.eq_ignore_ascii_case(b"INCR")),
            b"setex" | b"psetex" | b"mset" | b"hset" | b"hmset" | b"hdel" | b"del" | b"unlink" | b"sadd" | b"srem"
            | b"zrem" | b"expire" | b"pexpire" | b"expireat" | b"pexpireat" | b"persist" | b"pfadd" | b"setbit"
            | b"setrange" | b"lset" | b"config" | b"script" => true,
            _ => false,
        })
    });
    if same == Some(true) { Again::Same } else { Again::Never }
}
