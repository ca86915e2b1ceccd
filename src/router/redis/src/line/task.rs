//! The task of a [`Line`]: writes requests, delivers replies and detects a frozen or replaced master.
//!
//! Inputs: the socket, a heartbeat and the slot map. Rule: after connecting, and when replies follow more than
//! `DOUBTED` of silence, all IO pauses until a corroborated poll completes. Invariant: such late replies are evaluated
//! only against a map that was polled after they arrived.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::{Line, READONLY, Role};
use crate::carrier::Carrier;
use crate::dial::{Alone, Lost, SILENCE_MAX};
use crate::hub::Hub;
use crate::replies::{Reply, is_large};
use crate::ticket::{Again, Place, Recipient, Ticket};
use crate::wire::frame::is_error;

/// The heartbeat interval. An idle connection sends `PING`.
const BEAT: Duration = Duration::from_millis(100);
/// Replies after this much silence need a confirmation of the master. No supervisor replaces a master that was silent
/// for less.
const DOUBTED: Duration = Duration::from_millis(250);
/// How long a replaced master is given to reject its pending requests, which makes them safe to retry.
const LAST_WORDS: Duration = Duration::from_millis(250);
/// A replica that is silent for this long is abandoned, and its master serves the reads.
const REPLICA_SILENCE: Duration = Duration::from_millis(200);
/// A line that no client has used for so long is closed.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// After this many bytes of replies the task yields, so that sessions can send them before they reach a buffer limit.
const BURST_MAX: usize = 1024 * 1024;

static PING: Bytes = Bytes::from_static(b"*1\r\n$4\r\nPING\r\n");

/// Why the IO loop was interrupted.
enum Pause {
    /// The node's role must be confirmed: the connection is new, or replies followed a long silence.
    Doubt,
    Ended(Lost),
}

impl Line {
    /// Drives the connection until it ends, then returns its unanswered requests to the pool.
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
        // The node may have been frozen and replaced since the last poll.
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

    /// Reads and writes until the socket would block.
    fn pump(&self, carrier: &mut Carrier, hub: &Arc<Hub>, cx: &mut Context<'_>) -> Poll<Pause> {
        let mut delivered = 0;
        loop {
            self.fetch(carrier, cx.waker());
            // Deliver the replies that were withheld until the master was confirmed.
            if std::mem::take(&mut carrier.doubted)
                && let Err(why) = self.deliver(carrier, hub)
            {
                return Poll::Ready(Pause::Ended(why));
            }
            // Read before writing, to notice a closed connection. A request that was never sent is always safe to
            // retry.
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
                // Extend the deadlines: a request that is rejected now has had no time to wait for another master.
                carrier.asked.iter_mut().for_each(|(_, asked)| asked.ticket.renew(now));
                return Poll::Ready(Pause::Doubt);
            }
            let received = carrier.alone.input.len();
            if let Err(why) = self.deliver(carrier, hub) {
                return Poll::Ready(Pause::Ended(why));
            }
            delivered += received.saturating_sub(carrier.alone.input.len());
            if delivered >= BURST_MAX {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
    }

    /// Takes the requests that sessions have queued.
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

    /// Processes all complete replies in the input buffer.
    fn deliver(&self, carrier: &mut Carrier, hub: &Arc<Hub>) -> Result<(), Lost> {
        if self.lane.role == Role::Master {
            carrier.look_at_map(&self.node, &hub.cluster.map(), hub.clock.now());
        }
        let limit = hub.budget.client_limit();
        loop {
            let Some(length) = carrier.next_reply(limit)? else {
                carrier.refused.park(hub, &carrier.asked);
                return Ok(());
            };
            // A RESP3 push, which belongs to no request.
            if carrier.alone.input.first() == Some(&b'>') {
                carrier.alone.input.advance(length);
                continue;
            }
            let Some((_, asked)) = carrier.asked.front_mut() else {
                return Err(Lost::Gone("it sent an unsolicited reply".to_owned()));
            };
            if asked.before > 0 {
                asked.before -= 1;
                let reply = carrier.alone.input.get(..length).unwrap_or_default();
                // Ignore errors of the router's own prefix commands. If the user may not run `ASKING`, the request is
                // redirected again and waits until the slot has moved.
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
                // Use the error that aborted the transaction, which may be a redirection.
                Some(trouble) if is_error(reply) => Reply::Large(trouble),
                _ => Reply::Small(reply),
            };
            carrier.refused.judge(hub, asked.ticket, reply, &self.node, replaced);
            carrier.alone.input.advance(length);
        }
    }

    /// Runs on each heartbeat: tracks silence and sends `PING` when idle. Returns the reason if the connection must
    /// end.
    fn beat(&self, carrier: &mut Carrier, hub: &Arc<Hub>) -> Option<Lost> {
        let now = hub.clock.now();
        if self.lane.role == Role::Master {
            carrier.look_at_map(&self.node, &hub.cluster.map(), hub.clock.now());
        }
        if self.is_silent() {
            hub.cluster.wait_for(&self.node);
        }
        if let Some(since) = carrier.replaced
            && let ago = now.since(since)
            && (carrier.asked.is_empty() || (ago > LAST_WORDS && !hub.cluster.may_yet_refuse(&self.node, ago)))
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
            // Cannot fail: only this task closes the connection.
            let _ = self.send(ping);
        } else if let Some(since) = carrier.silent {
            self.silent.store(now.since(since) > DOUBTED, Ordering::Relaxed);
            if self.lane.role == Role::Replica && now.since(since) > REPLICA_SILENCE {
                return Some(Lost::Gone("the replica does not respond".to_owned()));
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
}
