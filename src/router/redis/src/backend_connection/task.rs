//! The task of a [`BackendConnection`]: writes requests, delivers replies and detects a hung or replaced master.
//!
//! Inputs: the socket, a heartbeat and the slot map. Rule: after connecting, and when replies follow more than
//! `CONFIRM_AFTER` of silence, all IO pauses until a topology poll is corroborated by a second node, if one can be
//! expected to answer. Invariant: such late replies are evaluated only against a map that was polled after they
//! arrived.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use quorate_model::Moment;
use quorate_router_core::outcomes::{DELAY_MIN, LONG_WAIT};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};

use super::{BackendConnection, READONLY, Role};
use crate::connection_pool::ConnectionPool;
use crate::connection_task::ConnectionTask;
use crate::dial::{ConnectionLoss, MASTER_SILENCE_MAX, NodeConnection};
use crate::recipient::Recipient;
use crate::replies::{Reply, is_large};
use crate::scripts::is_script_call;
use crate::ticket::{Destination, Retry, RoutedRequest};
use crate::wire::frame::is_error;

/// The heartbeat interval. An idle connection sends `PING`.
const HEARTBEAT: Duration = Duration::from_millis(100);
/// Replies after this much silence need a confirmation of the master. No supervisor replaces a master that was silent
/// for less.
const CONFIRM_AFTER: Duration = Duration::from_millis(250);
/// How long a replaced master is given to reject its pending requests, which makes them safe to retry.
const REPLACED_GRACE: Duration = Duration::from_millis(250);
/// A replica that is silent for this long is abandoned, and its master serves the reads.
const REPLICA_SILENCE: Duration = Duration::from_millis(200);
/// A connection that no client has used for this long is closed.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// After this many bytes of replies the task yields, so that sessions can send them before they reach a buffer limit.
const BURST_MAX: usize = 1024 * 1024;

static PING: Bytes = Bytes::from_static(b"*1\r\n$4\r\nPING\r\n");

/// Why the IO loop was interrupted.
enum Interruption {
    /// The node's role must be confirmed: the connection is new, or replies followed a long silence.
    ConfirmRole,
    Ended(ConnectionLoss),
}

impl BackendConnection {
    /// Drives the connection until it ends, then returns its unanswered requests to the pool.
    pub(crate) async fn run(self: Arc<Self>, pool: Arc<ConnectionPool>) {
        let opened = tokio::select! {
            opened = self.open(&pool) => opened,
            never = self.report_slow_login(&pool) => never,
            () = pool.cluster.until_replaced(&self.node), if self.purpose.role == Role::Master => Err(ConnectionLoss::Replaced),
        };
        let (why, task) = match opened {
            Ok(connection) => {
                let mut task = ConnectionTask::new(connection, pool.clock.now());
                let stop = pool.stop.clone();
                let why = tokio::select! {
                    why = self.drive(&mut task, &pool) => why,
                    () = stop.cancelled() => ConnectionLoss::Idle,
                };
                (why, Some(task))
            }
            Err(why) => {
                pool.avoid(&self.node);
                (why, None)
            }
        };
        if self.purpose.role == Role::Replica {
            pool.replicas.avoid(&self.node);
        }
        let waiting = {
            let mut queue = self.lock();
            queue.open = false;
            std::mem::take(&mut queue.requests)
        };
        pool.forget(&self);
        if let Some(mut task) = task {
            task.rejected_requests.park(&pool, &VecDeque::new());
            for (start, pending) in task.pending {
                pool.handle_lost(pending.routed, start < task.written, &why);
            }
        }
        for pending in waiting {
            pool.handle_lost(pending.routed, false, &why);
        }
        if !matches!(why, ConnectionLoss::Idle) {
            tracing::debug!(node = %self.node.id, address = self.node.address, %why, "a connection to a Redis master ended");
            pool.cluster.request_poll();
        }
    }

    /// Reports the wait of the requests for which the connection is being opened.
    async fn report_slow_login(&self, pool: &ConnectionPool) -> ! {
        sleep(LONG_WAIT).await;
        loop {
            let address = Some(self.node.address.as_str());
            pool.cluster.outcomes.waiting(address, pool.clock.now());
            sleep(HEARTBEAT).await;
        }
    }

    /// Reports that clients wait for a silent node, unless it is running the script of one of them.
    fn report_silence(&self, task: &ConnectionTask, pool: &ConnectionPool, silence: Range<Moment>) {
        let mut requests = task.pending.iter().map(|(_, pending)| &pending.routed);
        let oldest = requests.find(|routed| routed.recipient.replies().is_some());
        if oldest.is_none_or(|routed| is_script_call(&routed.request)) {
            return;
        }
        let outcomes = &pool.cluster.outcomes;
        outcomes.delayed(silence.start, silence.end);
        if silence.end.since(silence.start) >= LONG_WAIT {
            outcomes.waiting(Some(&self.node.address), silence.end);
        }
    }

    async fn open(&self, pool: &ConnectionPool) -> Result<NodeConnection, ConnectionLoss> {
        let login_timeout = if self.purpose.role == Role::Replica {
            REPLICA_SILENCE
        } else {
            MASTER_SILENCE_MAX
        };
        let mut connection =
            NodeConnection::open(pool.cluster.tls().as_ref(), &self.node, &pool.login, login_timeout).await?;
        if self.purpose.role == Role::Replica {
            let allowed = timeout(login_timeout, connection.round_trip(&READONLY)).await;
            allowed.unwrap_or(Err(ConnectionLoss::Silent))?;
        }
        Ok(connection)
    }

    async fn drive(&self, task: &mut ConnectionTask, pool: &Arc<ConnectionPool>) -> ConnectionLoss {
        // The node may have hung and been replaced since the last poll.
        let mut pause = Interruption::ConfirmRole;
        let mut heartbeat = interval(HEARTBEAT);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            match pause {
                Interruption::Ended(why) => return why,
                // An importer is a new master that is getting its first slots.
                Interruption::ConfirmRole if self.purpose.role == Role::Importer => {
                    if !pool.cluster.may_import(&self.node).await {
                        return ConnectionLoss::Replaced;
                    }
                }
                Interruption::ConfirmRole => {
                    if let Err(why) = pool.cluster.await_corroborated_poll().await {
                        return why;
                    }
                }
            }
            pause = loop {
                let paused = tokio::select! {
                    biased;
                    paused = std::future::poll_fn(|cx| self.poll_io(task, pool, cx)) => Some(paused),
                    _ = heartbeat.tick() => self.heartbeat(task, pool).map(Interruption::Ended),
                };
                if let Some(paused) = paused {
                    break paused;
                }
            };
        }
    }

    /// Reads and writes until the socket would block.
    fn poll_io(
        &self,
        task: &mut ConnectionTask,
        pool: &Arc<ConnectionPool>,
        cx: &mut Context<'_>,
    ) -> Poll<Interruption> {
        let mut delivered = 0;
        loop {
            self.take_queued(task, cx.waker());
            // Deliver the replies that were withheld until the master was confirmed.
            if std::mem::take(&mut task.has_withheld_replies)
                && let Err(why) = self.deliver(task, pool)
            {
                return Poll::Ready(Interruption::Ended(why));
            }
            // Read before writing, to notice a closed connection. A request that was never sent is always safe to
            // retry.
            match task.read(cx) {
                Ok(true) => {}
                Ok(false) => match task.write(cx) {
                    Ok(true) => {
                        self.last_activity
                            .store(pool.clock.now().as_micros(), Ordering::Relaxed);
                        continue;
                    }
                    Ok(false) => return Poll::Pending,
                    Err(why) => return Poll::Ready(Interruption::Ended(why)),
                },
                Err(why) => return Poll::Ready(Interruption::Ended(why)),
            }
            task.has_received = true;
            self.silent.store(false, Ordering::Relaxed);
            let now = pool.clock.now();
            self.last_activity.store(now.as_micros(), Ordering::Relaxed);
            self.last_received.store(now.as_micros(), Ordering::Relaxed);
            if let Some(since) = task.silent_since.take()
                && now.since(since) > CONFIRM_AFTER
            {
                task.has_withheld_replies = true;
                // Extend the deadlines: a request that is rejected now has had no time to wait for another master.
                task.pending
                    .iter_mut()
                    .for_each(|(_, pending)| pending.routed.extend_deadline(now));
                return Poll::Ready(Interruption::ConfirmRole);
            }
            let received = task.connection.input.len();
            if let Err(why) = self.deliver(task, pool) {
                return Poll::Ready(Interruption::Ended(why));
            }
            delivered += received.saturating_sub(task.connection.input.len());
            if delivered >= BURST_MAX {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
    }

    /// Takes the requests that sessions have queued.
    fn take_queued(&self, task: &mut ConnectionTask, waker: &Waker) {
        let mut queue = self.lock();
        for pending in queue.requests.drain(..) {
            let start = task.queued_bytes;
            task.queued_bytes += pending.bytes as u64;
            task.pending.push_back((start, pending));
        }
        task.out.take(&mut queue.out);
        if queue.waker.as_ref().is_none_or(|known| !known.will_wake(waker)) {
            queue.waker = Some(waker.clone());
        }
    }

    /// Processes all complete replies in the input buffer.
    fn deliver(&self, task: &mut ConnectionTask, pool: &Arc<ConnectionPool>) -> Result<(), ConnectionLoss> {
        if self.purpose.role == Role::Master {
            task.check_still_master(&self.node, &pool.cluster.map(), pool.clock.now());
        }
        let limit = pool.budget.client_limit();
        loop {
            let Some(length) = task.next_reply(limit)? else {
                task.rejected_requests.park(pool, &task.pending);
                return Ok(());
            };
            // A RESP3 push, which belongs to no request.
            if task.connection.input.first() == Some(&b'>') {
                task.connection.input.advance(length);
                continue;
            }
            let Some((_, pending)) = task.pending.front_mut() else {
                return Err(ConnectionLoss::Gone("it sent an unsolicited reply".to_owned()));
            };
            if pending.replies_to_skip > 0 {
                pending.replies_to_skip -= 1;
                let reply = task.connection.input.get(..length).unwrap_or_default();
                // Ignore errors of the router's own prefix commands. If the user may not run `ASKING`, the request is
                // redirected again and waits until the slot has moved.
                let is_client_command = pending.replies_to_skip < pending.routed.replies_to_skip;
                if is_client_command && is_error(reply) && pending.first_error.is_none() {
                    pending.first_error = Some(Bytes::copy_from_slice(reply));
                }
                task.connection.input.advance(length);
                continue;
            }
            let Some((_, pending)) = task.pending.pop_front() else {
                return Ok(());
            };
            let replaced = task.replaced_at.is_some();
            if is_large(length) {
                let reply = task.connection.input.split_to(length).freeze();
                task.rejected_requests
                    .handle_reply(pool, pending.routed, Reply::Large(reply), &self.node, replaced);
                continue;
            }
            let reply = task.connection.input.get(..length).unwrap_or_default();
            let reply = match pending.first_error {
                // Use the error that aborted the transaction, which may be a redirection.
                Some(first_error) if is_error(reply) => Reply::Large(first_error),
                _ => Reply::Small(reply),
            };
            task.rejected_requests
                .handle_reply(pool, pending.routed, reply, &self.node, replaced);
            task.connection.input.advance(length);
        }
    }

    /// Runs on each heartbeat: tracks silence and sends `PING` when idle. Returns the reason if the connection must
    /// end.
    fn heartbeat(&self, task: &mut ConnectionTask, pool: &Arc<ConnectionPool>) -> Option<ConnectionLoss> {
        let now = pool.clock.now();
        if self.purpose.role == Role::Master {
            task.check_still_master(&self.node, &pool.cluster.map(), pool.clock.now());
        }
        if self.is_silent() {
            pool.cluster.include_in_next_poll(&self.node);
        }
        if let Some(since) = task.replaced_at
            && let ago = now.since(since)
            && (task.pending.is_empty() || (ago > REPLACED_GRACE && !pool.cluster.may_still_reject(&self.node, ago)))
        {
            return Some(ConnectionLoss::Replaced);
        }
        if task
            .pending
            .iter()
            .any(|(_, pending)| !matches!(pending.routed.recipient, Recipient::Discard))
        {
            task.last_used = now;
        }
        if now.since(task.last_used) > IDLE_MAX {
            return Some(ConnectionLoss::Idle);
        }
        if std::mem::take(&mut task.has_received) {
            return None;
        }
        if task.pending.is_empty() {
            let destination = Destination::Node(self.node.clone());
            let ping = RoutedRequest::new(PING.clone(), destination, Retry::ReadOnly, now, Recipient::Discard);
            // Cannot fail: only this task closes the connection.
            let _ = self.send(ping);
        } else if let Some(since) = task.silent_since {
            self.silent.store(now.since(since) > CONFIRM_AFTER, Ordering::Relaxed);
            if self.purpose.role == Role::Replica && now.since(since) > REPLICA_SILENCE {
                return Some(ConnectionLoss::Gone("the replica does not respond".to_owned()));
            }
            if now.since(since) >= DELAY_MIN {
                self.report_silence(task, pool, since..now);
            }
            if now.since(since) > MASTER_SILENCE_MAX {
                return Some(ConnectionLoss::Silent);
            }
            pool.cluster.request_poll();
        } else {
            task.silent_since = Some(now.before(HEARTBEAT));
        }
        None
    }
}
