//! One client.
//!
//! ```text
//!   client ──► input ─► reader ─► ask: route ─► hub ═══ shared lines ═══► masters
//!          ◄── out ◄──────────── replies (in order) ◄─────┘
//!                        aside: what needs a connection of its own, or time
//! ```
//!
//! Nearly everything is done in [`Session::turn`], which never waits: it writes what is ready, reads what is there and sends requests on. Whatever
//! cannot be done so is done [`aside`], once all earlier requests are answered.

mod alone;
mod aside;
mod cork;
mod feed;
mod local;
mod near;
mod patience;
mod route;
mod subscribe;
mod transaction;
mod wait;

use std::io::ErrorKind;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use tokio_util::sync::CancellationToken;

use super::dial::Login;
use super::hub::Hub;
use super::hubs::Hubs;
use super::map::Map;
use super::replies::{Replies, Standing};
use super::ticket::{Again, Recipient, Ticket};
use super::wire::compose::{Protocol, error};
use super::wire::outgoing::Outgoing;
use super::wire::request::{Reader, Request};
use super::wire::socket::Socket;
use crate::config::ReplicaReads;
use cork::Cork;
use near::NearReads;
use patience::Patience;
use subscribe::Subscriptions;
use transaction::Transaction;

/// What a listener promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Manner {
    /// Commands wait for a master, for so long.
    Store { wait: Duration },
    /// Whoever does not answer within `wait` has nothing. What is stored ends after `keep`.
    Cache { wait: Duration, keep: Option<Duration> },
}

/// One client's side.
pub(crate) struct Session {
    stream: Socket,
    input: BytesMut,
    reader: Reader,
    out: Outgoing,
    cork: Cork,
    replies: Arc<Replies>,
    hubs: Arc<Hubs>,
    hub: Arc<Hub>,
    manner: Manner,
    id: u64,
    name: Bytes,
    /// A request that waits until all earlier ones are answered.
    next: Option<Request>,
    /// The map by which its unanswered requests were sent. By a newer one, later requests would overtake them.
    map: Option<Arc<Map>>,
    /// Its requests go over the lines for large values.
    large: bool,
    /// Which of `READONLY` (true) and `READWRITE` it said last.
    read_only: Option<bool>,
    replica_reads: ReplicaReads,
    near_reads: NearReads,
    keys: Vec<usize>,
    transaction: Transaction,
    subscriptions: Option<Subscriptions>,
    patience: Option<Patience>,
    /// The last `SELECT` was refused, so the client may believe that it uses another database.
    wrong_database: bool,
    /// The last reply is on its way.
    ending: bool,
}

/// Why the turns pause.
pub(crate) enum Pause {
    Over,
    /// This needs time.
    Aside(Request),
}

/// What became of a request.
enum Asked {
    Done(Request),
    /// Not before all earlier ones are answered.
    Later(Request),
    Aside(Request),
}

impl Session {
    pub(crate) fn new(stream: Socket, hubs: Arc<Hubs>, manner: Manner, id: u64) -> Self {
        let hub = hubs.of(&Login::default());
        Self {
            stream,
            input: BytesMut::new(),
            reader: Reader::default(),
            out: Outgoing::default(),
            cork: Cork::default(),
            replies: Replies::new(),
            hubs,
            hub,
            manner,
            id,
            name: Bytes::new(),
            next: None,
            map: None,
            large: false,
            read_only: None,
            replica_reads: ReplicaReads::default(),
            near_reads: NearReads::default(),
            keys: Vec::new(),
            transaction: Transaction::default(),
            subscriptions: None,
            patience: match manner {
                Manner::Store { .. } => None,
                Manner::Cache { wait, .. } => Some(Patience::new(wait)),
            },
            wrong_database: false,
            ending: false,
        }
    }

    /// Serves until the client leaves, or until `stopping` once it has no request under way.
    pub(crate) async fn run(mut self, stopping: CancellationToken, stopped: CancellationToken) {
        let serving = async {
            loop {
                let pause = tokio::select! {
                    biased;
                    pause = std::future::poll_fn(|cx| self.turn(cx)) => pause,
                    () = stopping.cancelled(), if !self.ending => {
                        // Whoever reconnects now finds the router that took over, or waits for the next one.
                        self.ending = true;
                        continue;
                    }
                };
                match pause {
                    Pause::Over => return,
                    Pause::Aside(request) => {
                        if self.aside(request).await.is_err() {
                            return;
                        }
                    }
                }
            }
        };
        stopped.run_until_cancelled(serving).await;
    }

    fn protocol(&self) -> Protocol {
        self.hub.login.protocol
    }

    /// Takes up changed settings.
    fn reload(&mut self) {
        let config = self.hub.cluster.config.load();
        let Some(side) = &config.redis else { return };
        let (store, cache) = super::manners(side);
        (self.manner, self.replica_reads) = match &mut self.patience {
            None => (store, side.replica_reads),
            Some(patience) => {
                patience.wait = side.cache_wait();
                patience.strict_wait = side.wait().max(patience.wait);
                (cache, side.cache_replica_reads)
            }
        };
    }

    /// Everything that can be done without waiting.
    fn turn(&mut self, cx: &mut Context<'_>) -> Poll<Pause> {
        self.reload();
        loop {
            // In this order, or messages would overtake the confirmation of their subscription.
            let standing = self.replies.collect(&mut self.out, cx.waker());
            self.hear(cx);
            let Ok(wrote) = self.write(standing, cx) else {
                return Poll::Ready(Pause::Over);
            };
            if self.ending {
                if standing.idle && self.out.is_empty() {
                    return Poll::Ready(Pause::Over);
                }
                if wrote {
                    continue;
                }
                return Poll::Pending;
            }
            self.lose_patience(standing, cx);
            match self.ask(standing) {
                Ok(None) => {}
                Ok(Some(Asked::Aside(request))) => return Poll::Ready(Pause::Aside(request)),
                Ok(Some(_)) => continue,
                Err(said) => {
                    self.replies.say(error(&format!("ERR {said}")));
                    self.ending = true;
                    continue;
                }
            }
            if self.next.is_some() || standing.room == 0 {
                // More is read when there is room again; whoever makes it wakes this.
                if wrote {
                    continue;
                }
                return Poll::Pending;
            }
            match self.read(cx) {
                Ok(true) => {}
                Ok(false) => {
                    if self.input.is_empty() {
                        // An idle client needs no memory.
                        self.input = BytesMut::new();
                    }
                    return Poll::Pending;
                }
                Err(_) => return Poll::Ready(Pause::Over),
            }
        }
    }

    /// Sends on what was read. None: nothing whole is there, or it must wait.
    fn ask(&mut self, standing: Standing) -> Result<Option<Asked>, super::wire::Malformed> {
        let (mut idle, mut done) = (standing.idle, None);
        // An idle client keeps no old map alive.
        self.map.take_if(|_| idle);
        if self.input.is_empty() && self.next.is_none() {
            return Ok(None);
        }
        self.near_reads.forget_before(standing.next);
        let now = self.hub.clock.now();
        let is_outdated = self
            .map
            .as_ref()
            .is_some_and(|map| !Arc::ptr_eq(map, &self.hub.cluster.map()));
        for _ in 0..standing.room {
            let request = match self.next.take() {
                Some(request) => request,
                None => match self.reader.next(&mut self.input)? {
                    Ok(request) => request,
                    Err(missing) => {
                        self.input.reserve(missing);
                        break;
                    }
                },
            };
            let large = standing.large || super::replies::is_large(request.bytes.len());
            if large != self.large || is_outdated {
                // Two lines do not keep one order.
                if !idle {
                    self.next = Some(request);
                    break;
                }
                // A cache write that timed out is still queued, and holds a reference. A `DEL` must not overtake it.
                if self.patience.is_none() || Arc::strong_count(&self.replies) == 1 {
                    self.large = large;
                }
            }
            match self.dispatch(request, idle, now) {
                Asked::Done(request) => {
                    self.reader.reuse(request);
                    done = Some(Asked::Done(Request::default()));
                }
                Asked::Later(request) => {
                    self.next = Some(request);
                    break;
                }
                aside @ Asked::Aside(_) => return Ok(Some(aside)),
            }
            idle = false;
            if self.ending {
                break;
            }
        }
        if standing.idle && !idle {
            self.cork.set(self.replies.end());
        }
        Ok(done)
    }

    fn send(&mut self, ticket: Ticket) {
        let map = self.map.get_or_insert_with(|| Arc::clone(&self.hub.cluster.map()));
        if let Some(expiry) = &ticket.expiry {
            for (request, probe) in expiry.probes() {
                let to = Recipient::Probe(probe);
                let mut probe = Ticket::new(request, ticket.place.clone(), Again::Harmless, ticket.until, to);
                (probe.large, probe.miss) = (ticket.large, ticket.miss);
                self.hub.send(map, probe);
            }
        }
        self.hub.send(map, ticket);
    }

    /// How long a request may wait.
    fn until(&self, now: Moment) -> Moment {
        match self.manner {
            Manner::Store { wait } | Manner::Cache { wait, .. } => now.after(wait),
        }
    }

    fn write(&mut self, standing: Standing, cx: &mut Context<'_>) -> std::io::Result<bool> {
        Ok(!self.cork.holds(standing.next, self.out.len(), cx) && self.stream.send(&mut self.out, cx)? > 0)
    }

    /// Whether something was read. After a short read the socket is known to be empty, and is not asked again.
    fn read(&mut self, cx: &mut Context<'_>) -> std::io::Result<bool> {
        match self.stream.receive(&mut self.input, cx) {
            Poll::Pending => Ok(false),
            Poll::Ready(Ok(0)) => Err(ErrorKind::UnexpectedEof.into()),
            Poll::Ready(Ok(_)) => Ok(true),
            Poll::Ready(Err(error)) => Err(error),
        }
    }
}
