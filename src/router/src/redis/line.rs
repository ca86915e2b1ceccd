//! A connection to one master that all clients of a thread share.
//!
//! Requests are written one after the other and answered in that order. The line also sees to it that nobody is told a lie: a master that
//! was frozen, and replaced meanwhile, wakes up and confirms writes that nobody will ever see. So a line that is silent is asked something
//! harmless every tenth of a second, and what comes after a long silence is held back until the other nodes have confirmed the master.
//!
//! The hub makes the lines, and each asks it when its master is replaced or gone: that is why the two files know each other.

#![expect(
    clippy::result_large_err,
    reason = "a ticket is handed back; a box would cost an allocation"
)]

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use quorate_model::Moment;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::carrier::{Asked, Carrier};
use super::dial::{Alone, Lost, SILENCE_MAX};
use super::hub::Hub;
use super::map::Node;
use super::replies::{Reply, is_large};
use super::ticket::{Again, Place, Recipient, Ticket};
use super::wire::Extent;
use super::wire::frame::is_error;
use super::wire::outgoing::Outgoing;

/// Between questions on a silent line.
const BEAT: Duration = Duration::from_millis(100);
/// After so much silence a reply is not trusted at once. No supervisor replaces a master that was silent for a shorter time.
const DOUBTED: Duration = Duration::from_millis(250);
/// For what a replaced master may still say: whether it has refused a request.
const LAST_WORDS: Duration = Duration::from_millis(250);
/// A replica that says nothing for so long is left: its master can answer.
const REPLICA_SILENCE: Duration = Duration::from_millis(200);
/// A line that no client has used for so long is closed.
const IDLE_MAX: Duration = Duration::from_secs(30);

static PING: Bytes = Bytes::from_static(b"*1\r\n$4\r\nPING\r\n");
static READONLY: Bytes = Bytes::from_static(b"*1\r\n$8\r\nREADONLY\r\n");
static RESET: Bytes = Bytes::from_static(b"*1\r\n$5\r\nRESET\r\n");
static ASKING: Bytes = Bytes::from_static(b"*1\r\n$6\r\nASKING\r\n");

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Lane {
    /// Large values, which small ones do not wait for.
    pub(crate) large: bool,
    pub(crate) role: Role,
}

/// What a node must be for its replies to count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// An owner of slots.
    Master,
    /// A new master that is getting its first slots.
    Importer,
    /// A replica that answers reads.
    Replica,
    /// Whatever it is: it is only told something.
    Any,
}

/// The side of those who ask.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) node: Arc<Node>,
    pub(crate) lane: Lane,
    flow: Mutex<Flow>,
    /// When bytes last went either way, in microseconds.
    moved: AtomicU64,
    heard: AtomicU64,
    /// It owes an answer.
    silent: AtomicBool,
}

#[derive(Debug)]
struct Flow {
    out: Outgoing,
    tickets: VecDeque<Asked>,
    waker: Option<Waker>,
    open: bool,
    /// The next request comes after a `RESET`.
    resets: bool,
}

/// Why the carrying pauses.
enum Pause {
    /// Something came after a long silence.
    Doubt,
    Ended(Lost),
}

impl Line {
    pub(crate) fn new(node: Arc<Node>, lane: Lane) -> Arc<Self> {
        Arc::new(Self {
            node,
            lane,
            flow: Mutex::new(Flow {
                out: Outgoing::shared(),
                tickets: VecDeque::new(),
                waker: None,
                open: true,
                resets: false,
            }),
            moved: AtomicU64::new(0),
            heard: AtomicU64::new(0),
            silent: AtomicBool::new(false),
        })
    }

    /// Sends a request; gives it back if the line is closed.
    pub(crate) fn send(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, None)
    }

    /// Sends a request to a node that is about to own its slot.
    pub(crate) fn send_asking(&self, ticket: Ticket) -> Result<(), Ticket> {
        self.push(ticket, Some(&ASKING))
    }

    /// From the next request on it has the rights of a new connection. A server lets those that it has go on after `requirepass` is set.
    pub(crate) fn reset(&self) {
        self.lock().resets = true;
    }

    fn push(&self, mut ticket: Ticket, first: Option<&Bytes>) -> Result<(), Ticket> {
        let mut flow = self.lock();
        if !flow.open {
            return Err(ticket);
        }
        let reset = std::mem::take(&mut flow.resets).then_some(&RESET);
        let readonly = (reset.is_some() && self.lane.role == Role::Replica).then_some(&READONLY);
        let (mut bytes, mut before) = (ticket.request.len(), ticket.before);
        for command in [reset, readonly, first].into_iter().flatten() {
            flow.out.copy(command);
            bytes += command.len();
            before += 1;
        }
        flow.out.push(ticket.request.clone());
        // Whatever its client asks next comes behind it from here on.
        ticket.release();
        flow.tickets.push_back(Asked {
            bytes,
            before,
            trouble: None,
            ticket,
        });
        let waker = flow.waker.take();
        drop(flow);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// When bytes last went either way.
    pub(crate) fn moved(&self) -> Moment {
        Moment::from_micros(self.moved.load(Ordering::Relaxed))
    }

    /// When bytes last came.
    pub(crate) fn heard(&self) -> Moment {
        Moment::from_micros(self.heard.load(Ordering::Relaxed))
    }

    /// Whether its master owes an answer for a while already.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent.load(Ordering::Relaxed)
    }

    /// Carries until the connection ends, and sees to those who were not answered.
    pub(crate) async fn run(self: Arc<Self>, hub: Arc<Hub>) {
        let opened = tokio::select! {
            opened = self.open(&hub) => opened,
            () = hub.cluster.until_replaced(&self.node), if self.lane.role == Role::Master => Err(Lost::Replaced),
        };
        let (why, carrier) = match opened {
            Ok(alone) => {
                let mut carrier = Carrier::new(alone, hub.clock.now());
                let stop = hub.stop.clone();
                let why = tokio::select! {
                    why = self.carry(&mut carrier, &hub) => why,
                    () = stop.cancelled() => Lost::Idle,
                };
                (why, Some(carrier))
            }
            Err(why) => {
                hub.avoid(&self.node);
                (why, None)
            }
        };
        if self.lane.role == Role::Replica {
            hub.replicas.avoid(&self.node);
        }
        let waiting = {
            let mut flow = self.lock();
            flow.open = false;
            std::mem::take(&mut flow.tickets)
        };
        hub.forget(&self);
        if let Some(mut carrier) = carrier {
            carrier.refused.park(&hub, &VecDeque::new());
            for (start, asked) in carrier.asked {
                hub.lost(asked.ticket, start < carrier.written, &why);
            }
        }
        for asked in waiting {
            hub.lost(asked.ticket, false, &why);
        }
        if !matches!(why, Lost::Idle) {
            tracing::debug!(node = %self.node.id, address = self.node.address, %why, "a connection to a Redis master ended");
            hub.cluster.hint();
        }
    }

    async fn open(&self, hub: &Hub) -> Result<Alone, Lost> {
        let patience = if self.lane.role == Role::Replica {
            REPLICA_SILENCE
        } else {
            SILENCE_MAX
        };
        let mut alone = Alone::open(hub.cluster.tls().as_ref(), &self.node, &hub.login, patience).await?;
        if self.lane.role == Role::Replica {
            let allowed = timeout(patience, alone.ask(&READONLY)).await;
            allowed.unwrap_or(Err(Lost::Silent))?;
        }
        Ok(alone)
    }

    async fn carry(&self, carrier: &mut Carrier, hub: &Arc<Hub>) -> Lost {
        // It may have slept for as long as nobody has looked.
        let mut pause = Pause::Doubt;
        let mut beat = interval(BEAT);
        beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            match pause {
                Pause::Ended(why) => return why,
                Pause::Doubt if self.lane.role == Role::Importer => {
                    if !hub.cluster.may_import(&self.node).await {
                        return Lost::Replaced;
                    }
                }
                Pause::Doubt => {
                    if let Err(why) = hub.cluster.second_opinion().await {
                        return why;
                    }
                }
            }
            pause = loop {
                let paused = tokio::select! {
                    biased;
                    paused = std::future::poll_fn(|cx| self.pump(carrier, hub, cx)) => Some(paused),
                    _ = beat.tick() => self.beat(carrier, hub).map(Pause::Ended),
                };
                if let Some(paused) = paused {
                    break paused;
                }
            };
        }
    }

    /// Writes and reads as long as there is something.
    fn pump(&self, carrier: &mut Carrier, hub: &Arc<Hub>, cx: &mut Context<'_>) -> Poll<Pause> {
        loop {
            self.fetch(carrier, cx.waker());
            // What was held back while the master was in doubt.
            if std::mem::take(&mut carrier.doubted)
                && let Err(why) = self.deliver(carrier, hub)
            {
                return Poll::Ready(Pause::Ended(why));
            }
            // First reading: what is not sent to a master that has left can go to the next one without a doubt.
            match carrier.read(cx) {
                Ok(true) => {}
                Ok(false) => match carrier.write(cx) {
                    Ok(true) => {
                        self.moved.store(hub.clock.now().as_micros(), Ordering::Relaxed);
                        continue;
                    }
                    Ok(false) => return Poll::Pending,
                    Err(why) => return Poll::Ready(Pause::Ended(why)),
                },
                Err(why) => return Poll::Ready(Pause::Ended(why)),
            }
            carrier.heard = true;
            self.silent.store(false, Ordering::Relaxed);
            let now = hub.clock.now();
            self.moved.store(now.as_micros(), Ordering::Relaxed);
            self.heard.store(now.as_micros(), Ordering::Relaxed);
            if let Some(since) = carrier.silent.take()
                && now.since(since) > DOUBTED
            {
                carrier.doubted = true;
                // Whatever it refuses now has not waited for another master yet.
                carrier.asked.iter_mut().for_each(|(_, asked)| asked.ticket.renew(now));
                return Poll::Ready(Pause::Doubt);
            }
            if let Err(why) = self.deliver(carrier, hub) {
                return Poll::Ready(Pause::Ended(why));
            }
        }
    }

    /// Takes over what clients have sent.
    fn fetch(&self, carrier: &mut Carrier, waker: &Waker) {
        let mut flow = self.lock();
        for asked in flow.tickets.drain(..) {
            let start = carrier.pushed;
            carrier.pushed += asked.bytes as u64;
            carrier.asked.push_back((start, asked));
        }
        carrier.out.take(&mut flow.out);
        if flow.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            flow.waker = Some(waker.clone());
        }
    }

    /// Passes on all replies that are there.
    fn deliver(&self, carrier: &mut Carrier, hub: &Arc<Hub>) -> Result<(), Lost> {
        if self.lane.role == Role::Master {
            carrier.look_at_map(&self.node, &hub.cluster.map(), hub.clock.now());
        }
        loop {
            let length = match carrier.alone.framer.measure(&carrier.alone.input)? {
                Extent::Whole(length) => length,
                Extent::Missing(more) => {
                    carrier.alone.input.reserve(more);
                    carrier.refused.park(hub, &carrier.asked);
                    return Ok(());
                }
            };
            // A push that belongs to no request.
            if carrier.alone.input.first() == Some(&b'>') {
                carrier.alone.input.advance(length);
                continue;
            }
            let Some((_, asked)) = carrier.asked.front_mut() else {
                return Err(Lost::Gone("it answered what nobody had asked".to_owned()));
            };
            if asked.before > 0 {
                asked.before -= 1;
                let reply = carrier.alone.input.get(..length).unwrap_or_default();
                // If a user may not run `ASKING`, its request is redirected, and waits until the slot has moved.
                let is_clients = asked.before < asked.ticket.before;
                if is_clients && is_error(reply) && asked.trouble.is_none() {
                    asked.trouble = Some(Bytes::copy_from_slice(reply));
                }
                carrier.alone.input.advance(length);
                continue;
            }
            let Some((_, asked)) = carrier.asked.pop_front() else {
                return Ok(());
            };
            let replaced = carrier.replaced.is_some();
            if is_large(length) {
                let reply = carrier.alone.input.split_to(length).freeze();
                carrier
                    .refused
                    .judge(hub, asked.ticket, Reply::Large(reply), &self.node, replaced);
                continue;
            }
            let reply = carrier.alone.input.get(..length).unwrap_or_default();
            let reply = match asked.trouble {
                // What a transaction was discarded for: a redirection, perhaps.
                Some(trouble) if is_error(reply) => Reply::Large(trouble),
                _ => Reply::Small(reply),
            };
            carrier.refused.judge(hub, asked.ticket, reply, &self.node, replaced);
            carrier.alone.input.advance(length);
        }
    }

    /// Looks after silence. Says why the line ends, if it does.
    fn beat(&self, carrier: &mut Carrier, hub: &Arc<Hub>) -> Option<Lost> {
        let now = hub.clock.now();
        if self.lane.role == Role::Master {
            carrier.look_at_map(&self.node, &hub.cluster.map(), hub.clock.now());
        }
        if let Some(since) = carrier.replaced
            && (carrier.asked.is_empty() || now.since(since) > LAST_WORDS)
        {
            return Some(Lost::Replaced);
        }
        if carrier
            .asked
            .iter()
            .any(|(_, asked)| !matches!(asked.ticket.to, Recipient::Nobody))
        {
            carrier.used = now;
        }
        if now.since(carrier.used) > IDLE_MAX {
            return Some(Lost::Idle);
        }
        if std::mem::take(&mut carrier.heard) {
            return None;
        }
        if carrier.asked.is_empty() {
            let place = Place::Node(self.node.clone());
            let ping = Ticket::new(PING.clone(), place, Again::Harmless, now, Recipient::Nobody);
            // It is open: this is the one who closes it.
            let _ = self.send(ping);
        } else if let Some(since) = carrier.silent {
            self.silent.store(now.since(since) > DOUBTED, Ordering::Relaxed);
            if self.lane.role == Role::Replica && now.since(since) > REPLICA_SILENCE {
                return Some(Lost::Gone("the replica says nothing".to_owned()));
            }
            if now.since(since) > SILENCE_MAX {
                return Some(Lost::Silent);
            }
            hub.cluster.hint();
        } else {
            carrier.silent = Some(now.before(BEAT));
        }
        None
    }

    fn lock(&self) -> MutexGuard<'_, Flow> {
        self.flow.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
