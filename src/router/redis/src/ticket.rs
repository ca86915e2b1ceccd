//! A request on its way to a server, and who is told the answer.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_model::Moment;

use super::durability::{Barrier, Guard};
use super::expiry::{Expiry, Probe};
use super::gather::Gather;
use super::map::Node;
use super::miss::Miss;
use super::replies::{Replies, Reply};
use super::scan;
use super::scripts::is_own_error;
use super::wire::compose::error;
use super::wire::frame::is_elsewhere;
use super::wire::request::Request;

/// Masters that one request may outlive.
const RENEWALS: u8 = 3;
/// For the next master, once one was lost.
const LOST_MAX: Duration = Duration::from_secs(3);

/// A request on its way.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) request: Bytes,
    pub(crate) place: Place,
    pub(crate) again: Again,
    /// How long it may wait for a master.
    pub(crate) until: Moment,
    /// How often it may begin to wait anew, since the master that it had was lost.
    renewals: u8,
    pub(crate) to: Recipient,
    /// How many replies come before the one that counts: a transaction is sent as a whole.
    pub(crate) before: u32,
    /// It has large values, or its reply may: those have a connection of their own.
    pub(crate) large: bool,
    /// Said at once when nobody can answer; none waits.
    pub(crate) miss: Option<Miss>,
    /// Keys that get a TTL once it has been executed.
    pub(crate) expiry: Option<Box<Expiry>>,
    /// It waits for a master, and its client with it.
    held: bool,
    /// Why it was parked last.
    pub(crate) cause: Cause,
    pub(crate) guard: Guard,
    /// What admitted a replicated write when it was last sent, and must confirm it.
    pub(crate) barrier: Option<Arc<Barrier>>,
    /// An earlier attempt of this replicated write may have been executed.
    pub(crate) in_doubt: bool,
}

/// Why a request is parked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// No master serves it.
    NoMaster,
    /// The master refuses writes until it has a replica.
    NoReplica,
    /// It was redirected to a node whose address the cluster has lost.
    AddressLost,
    /// Its slot is moving, and not all of its keys are at one master.
    HalfMoved,
}

/// Who can answer a request.
#[derive(Debug, Clone)]
pub(crate) enum Place {
    /// The owner of a slot.
    Slot(u16),
    /// A replica of that owner, or the owner itself.
    Near(u16),
    /// Any master; for one number always the same, as long as they are the same.
    Anybody(usize),
    /// This node, and only it.
    Node(Arc<Node>),
}

/// Whether a request may be sent once more when its answer was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Again {
    /// It changes nothing.
    Harmless,
    /// It changes the same once more.
    Same,
    /// It might count twice.
    Never,
}

/// Who is told the answer.
#[derive(Debug)]
pub(crate) enum Recipient {
    /// A client.
    Client { replies: Arc<Replies>, number: u64 },
    /// A reply that is made of several.
    Part { gather: Arc<Gather>, part: usize },
    /// A client that walks over all keys: the position is told in the terms of all masters.
    Scan {
        replies: Arc<Replies>,
        number: u64,
        shard: scan::Shard,
    },
    /// The router, which checks the TTL of a key before a write.
    Probe(Arc<Probe>),
    /// Nobody: it was the router's own question.
    Nobody,
}

impl Recipient {
    pub(crate) fn give(&self, reply: Reply<'_>) {
        match self {
            Self::Client { replies, number } => replies.give(*number, reply),
            Self::Part { gather, part } => gather.give(*part, reply),
            Self::Scan { replies, number, shard } => {
                let translated = shard.translate(reply.bytes());
                replies.give(*number, translated.map_or(reply, Reply::Large));
            }
            Self::Probe(probe) => probe.record(reply.bytes()),
            Self::Nobody => {}
        }
    }

    pub(crate) fn replies(&self) -> Option<&Arc<Replies>> {
        match self {
            Self::Client { replies, .. } | Self::Scan { replies, .. } => Some(replies),
            Self::Part { gather, .. } => Some(gather.replies()),
            Self::Probe(_) | Self::Nobody => None,
        }
    }
}

impl Ticket {
    /// For a request that may wait until `until`.
    pub(crate) const fn new(request: Bytes, place: Place, again: Again, until: Moment, to: Recipient) -> Self {
        Self {
            request,
            place,
            again,
            until,
            renewals: RENEWALS,
            to,
            before: 0,
            large: false,
            miss: None,
            expiry: None,
            held: false,
            cause: Cause::NoMaster,
            guard: Guard::Off,
            barrier: None,
            in_doubt: false,
        }
    }

    /// Whether it may change a key: `WAIT` asks who did it.
    pub(crate) const fn writes(&self) -> bool {
        matches!((&self.place, self.again), (Place::Slot(_), Again::Same | Again::Never))
    }

    /// Whether it only sends a message, which a replica does as well as a master.
    pub(crate) fn publishes(&self) -> bool {
        Request::read(&self.request).is_some_and(|request| request.says(0, "publish") || request.says(0, "spublish"))
    }

    /// The slot of its keys.
    pub(crate) const fn slot(&self) -> Option<u16> {
        match self.place {
            Place::Slot(slot) | Place::Near(slot) => Some(slot),
            Place::Anybody(_) | Place::Node(_) => None,
        }
    }

    /// Whether a reply says that it was not carried out, and that another node or another time would be right.
    pub(crate) fn is_redirected(&self, reply: &[u8]) -> bool {
        is_elsewhere(reply) && !is_own_error(&self.request, reply)
    }

    /// The same, and it has to wait for that. Only `ASK` is followed at once.
    pub(crate) fn is_turned_away(&self, reply: &[u8]) -> bool {
        self.is_redirected(reply) && !reply.starts_with(b"-ASK")
    }

    /// The answer is there.
    pub(crate) fn answer(mut self, reply: Reply<'_>) {
        self.release();
        self.to.give(reply);
    }

    /// There is none.
    pub(crate) fn refuse(self, why: &str) {
        let is_part = self.guard == Guard::Write && matches!(self.to, Recipient::Part { .. });
        let reply = if (self.in_doubt || is_part) && !why.starts_with("UNCERTAIN ") {
            error(&format!(
                "UNCERTAIN the command may have been executed, in whole or in part: {why}"
            ))
        } else {
            error(why)
        };
        self.answer(Reply::Small(&reply));
    }

    /// It has waited for as long as it may.
    pub(crate) fn expire(self) {
        let missing = match (&self.place, self.cause) {
            (Place::Slot(slot), Cause::AddressLost) => {
                format!("slot {slot} is redirected to a node without an address (noaddr)")
            }
            (Place::Slot(slot), Cause::HalfMoved) => {
                format!("slot {slot} is partially migrated, and no master has all these keys")
            }
            (Place::Slot(slot) | Place::Near(slot), _) => format!("no master serves slot {slot}"),
            (Place::Anybody(_) | Place::Node(_), _) => "no master answers".to_owned(),
        };
        self.refuse(&format!("CLUSTERDOWN {missing}; `quorate status` says why"));
    }

    /// The master that it was sent to is lost: it may wait for the next one as long as for the first.
    pub(crate) fn renew(&mut self, now: Moment) {
        if let Some(left) = self.renewals.checked_sub(1) {
            (self.renewals, self.until) = (left, self.until.max(now.after(LOST_MAX)));
        }
    }

    /// It begins to wait for a master: its client's next requests wait behind it.
    pub(crate) fn hold(&mut self) {
        if !self.held {
            self.held = true;
            if let Some(replies) = self.to.replies() {
                replies.hold(true);
            }
        }
    }

    /// It goes on.
    pub(crate) fn release(&mut self) {
        if self.held {
            self.held = false;
            if let Some(replies) = self.to.replies() {
                replies.hold(false);
            }
        }
    }
}
