//! One client connection.
//!
//! ```text
//!   client ──► input ─► reader ─► route ─► pool ═══ shared connections ═══► masters
//!          ◄── out ◄──────────── replies (in order) ◄─────┘
//!                        slow path: requests that block or need a dedicated connection
//! ```
//!
//! Nearly all work happens in [`Session::poll_fast_path`], which never waits: it writes ready replies, reads input and
//! forwards requests. Other requests run in [`run_slow_path`], once all earlier ones are answered.

mod acl;
mod backlog;
mod cork;
mod deadlines;
mod dedicated_connection;
mod eviction;
mod feed;
mod in_flight;
mod keyless;
mod local;
mod replica_reads;
mod replicated;
mod route;
mod slow_path;
mod subscribe;
mod transaction;
mod wait;

use std::future::poll_fn;
use std::io::ErrorKind;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use quorate_router_core::config::{Durability, ReplicaReads};
use tokio_util::sync::CancellationToken;

use super::budget::MemoryCharge;
use super::connection_pool::ConnectionPool;
use super::dial::Login;
use super::map::SlotMap;
use super::pools::PoolRegistry;
use super::recipient::Recipient;
use super::replies::{READY_MAX, ReplyQueue, RequestWindow};
use super::ticket::{Retry, RoutedRequest};
use super::wire::compose::{Protocol, error};
use super::wire::outgoing::OutputBuffer;
use super::wire::request::{Reader, Request};
use super::wire::socket::Socket;
use backlog::ReadAheadBuffer;
use cork::ReplyBatcher;
use deadlines::Deadlines;
use in_flight::InFlight;
use replica_reads::PendingReplicaReads;
use subscribe::Subscriptions;
use transaction::Transaction;

/// How a listener behaves when a master is unavailable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerMode {
    /// The main listener. Commands wait up to `wait` for a master.
    Store { wait: Duration },
    /// The `redis.cache` listener. A command that is not answered within `wait` gets a fallback reply. Created keys
    /// expire after `default_ttl`.
    Cache {
        wait: Duration,
        default_ttl: Option<Duration>,
    },
}

/// The state of one client connection.
pub(crate) struct Session {
    stream: Socket,
    input: BytesMut,
    read_ahead_buffer: ReadAheadBuffer,
    in_flight: InFlight,
    /// Counts the session's own buffers towards the client's memory limit.
    charge: MemoryCharge,
    reader: Reader,
    out: OutputBuffer,
    reply_batcher: ReplyBatcher,
    replies: Arc<ReplyQueue>,
    pools: Arc<PoolRegistry>,
    pool: Arc<ConnectionPool>,
    mode: ListenerMode,
    durability: Durability,
    id: u64,
    name: Bytes,
    /// A request that waits until all earlier ones are answered.
    next: Option<Request>,
    /// The map by which its unanswered requests were sent. By a newer one, later requests would overtake them.
    map: Option<Arc<SlotMap>>,
    /// Requests use the separate connections for large values, so that other clients' small ones do not queue behind
    /// them.
    has_large_values: bool,
    /// Whether the client last sent `READONLY` (true) or `READWRITE`.
    read_only: Option<bool>,
    replica_reads: ReplicaReads,
    pending_replica_reads: PendingReplicaReads,
    keys: Vec<usize>,
    transaction: Transaction,
    subscriptions: Option<Subscriptions>,
    deadlines: Option<Deadlines>,
    /// The last `SELECT` was refused, so the client may believe that it uses another database.
    wrong_database: bool,
    /// Close the connection once the outstanding replies are written.
    is_closing: bool,
}

/// Why the fast path returned.
pub(crate) enum FastPathExit {
    Closed,
    /// This request needs the slow path.
    SlowPath(Request),
}

/// The result of dispatching a request.
enum Dispatch {
    Done(Request),
    /// It must wait until all earlier requests are answered.
    Later(Request),
    /// It blocks or needs a dedicated connection, so it runs in code that may wait.
    SlowPath(Request),
}

impl Session {
    pub(crate) fn new(stream: Socket, pools: Arc<PoolRegistry>, mode: ListenerMode, id: u64) -> Self {
        let pool = pools.of(&Login::default());
        let account = pool.budget.open_memory_account();
        Self {
            stream,
            read_ahead_buffer: ReadAheadBuffer::default(),
            in_flight: InFlight::default(),
            charge: account.charge(0),
            input: BytesMut::new(),
            reader: Reader::default(),
            out: OutputBuffer::default(),
            reply_batcher: ReplyBatcher::default(),
            replies: ReplyQueue::new(&account),
            pools,
            pool,
            mode,
            durability: Durability::default(),
            id,
            name: Bytes::new(),
            next: None,
            map: None,
            has_large_values: false,
            read_only: None,
            replica_reads: ReplicaReads::default(),
            pending_replica_reads: PendingReplicaReads::default(),
            keys: Vec::new(),
            transaction: Transaction::default(),
            subscriptions: None,
            deadlines: match mode {
                ListenerMode::Store { .. } => None,
                ListenerMode::Cache { wait, .. } => Some(Deadlines::new(wait)),
            },
            wrong_database: false,
            is_closing: false,
        }
    }

    /// Serves until the client leaves, or until `stopping` once it has no request under way.
    pub(crate) async fn run(mut self, stopping: CancellationToken, stopped: CancellationToken) {
        let account = self.charge.account().clone();
        // The task's waker is registered once, so that the fast path only has to read a flag.
        let _ = poll_fn(|cx| Poll::Ready(account.poll_eviction(cx.waker()))).await;
        let serving = async {
            loop {
                let exit = tokio::select! {
                    biased;
                    exit = poll_fn(|cx| self.poll_fast_path(cx)) => exit,
                    () = stopping.cancelled(), if !self.is_closing => {
                        // A client that reconnects now reaches the router that took over, or waits for the next one.
                        self.is_closing = true;
                        continue;
                    }
                };
                match exit {
                    FastPathExit::Closed => return,
                    FastPathExit::SlowPath(request) => {
                        let done = tokio::select! {
                            done = self.run_slow_path(request) => done,
                            _ = poll_fn(|cx| account.poll_eviction(cx.waker())) => Err(()),
                        };
                        if done.is_err() {
                            // It counts as unanswered.
                            self.replies.reserve();
                            return;
                        }
                    }
                }
            }
        };
        stopped.run_until_cancelled(serving).await;
        if let Some(reason) = account.eviction() {
            stopping
                .run_until_cancelled(Box::pin(eviction::disconnect(self, reason)))
                .await;
        } else {
            self.replies.abandon(&mut self.out);
        }
    }

    fn protocol(&self) -> Protocol {
        self.pool.login.protocol
    }

    /// Applies the current settings.
    fn reload(&mut self) {
        let redis_config = self.pool.cluster.config.load();
        let (client_mib, total_mib) = redis_config.buffer_limits();
        self.pool.budget.set_limits(client_mib, total_mib);
        let (store, cache) = super::listener_modes(&redis_config);
        (self.mode, self.replica_reads) = match &mut self.deadlines {
            None => {
                self.durability = redis_config.durability;
                (store, redis_config.replica_reads)
            }
            Some(deadlines) => {
                deadlines.wait = redis_config.cache_wait();
                // The timeout of conditional writes and invalidations, whose success is never simulated.
                deadlines.strict_wait = redis_config.wait().max(deadlines.wait);
                (cache, redis_config.cache_replica_reads)
            }
        };
    }

    /// Does all work that is possible without waiting.
    fn poll_fast_path(&mut self, cx: &mut Context<'_>) -> Poll<FastPathExit> {
        self.reload();
        loop {
            // In this order, or messages would overtake the confirmation of their subscription.
            let mut window = self.replies.collect(&mut self.out, cx.waker());
            self.poll_messages(cx);
            let Ok(wrote) = self.write(window, cx) else {
                return Poll::Ready(FastPathExit::Closed);
            };
            self.account(&mut window, wrote);
            if self.charge.account().eviction().is_some() {
                return Poll::Ready(FastPathExit::Closed);
            }
            if self.is_closing {
                if (window.idle && self.is_flushed()) || (!wrote && ready!(self.read_ahead(cx)).is_err()) {
                    return Poll::Ready(FastPathExit::Closed);
                }
                continue;
            }
            self.expire_requests(window, cx);
            match self.dispatch_input(window) {
                Ok(None) => {}
                Ok(Some(Dispatch::SlowPath(request))) => return Poll::Ready(FastPathExit::SlowPath(request)),
                Ok(Some(_)) => continue,
                Err(malformed) => {
                    self.replies.push_reply(error(&format!("ERR {malformed}")));
                    self.is_closing = true;
                    continue;
                }
            }
            if self.next.is_some() || window.room == 0 {
                // Reading resumes when the window has room again, which wakes this task.
                if !wrote && ready!(self.read_ahead(cx)).is_err() {
                    return Poll::Ready(FastPathExit::Closed);
                }
                continue;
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
                Err(_) => return Poll::Ready(FastPathExit::Closed),
            }
        }
    }

    /// Counts the session's buffers towards the memory limits, and stops further requests while they are full.
    fn account(&mut self, window: &mut RequestWindow, wrote: bool) {
        if wrote {
            self.read_ahead_buffer.note_progress();
        }
        self.in_flight.release_before(window.next);
        let next = self.next.as_ref().map_or(0, |request| request.bytes.len());
        let unsent = self.read_ahead_buffer.bytes() + self.input.len() + next + self.transaction.size();
        self.charge.set(unsent + self.in_flight.bytes() + self.out.len());
        // A subscriber that lags must still be able to unsubscribe.
        if (self.out.len() >= READY_MAX && !self.is_subscribed()) || self.in_flight.is_full(&self.pool.budget) {
            window.room = 0;
        }
    }

    fn is_flushed(&self) -> bool {
        self.out.is_empty() && self.stream.is_flushed()
    }

    /// Reads requests that cannot be sent yet, if the session waits for the client and not just for a server.
    fn read_ahead(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        if self.is_flushed() || self.reply_batcher.is_delaying() {
            return Poll::Pending;
        }
        self.read_ahead_buffer
            .poll_fill(&mut self.stream, self.charge.account(), cx)
    }

    /// Parses and dispatches buffered requests. `None` if no request is complete, or the next one must wait.
    fn dispatch_input(&mut self, window: RequestWindow) -> Result<Option<Dispatch>, super::wire::Malformed> {
        let (mut idle, mut done) = (window.idle, None);
        // An idle client keeps no old map alive.
        self.map.take_if(|_| idle);
        if self.input.is_empty() && self.next.is_none() {
            return Ok(None);
        }
        self.pending_replica_reads.forget_before(window.next);
        let now = self.pool.clock.now();
        let is_outdated = self
            .map
            .as_ref()
            .is_some_and(|map| !Arc::ptr_eq(map, &self.pool.cluster.map()));
        for _ in 0..window.room {
            let request = match self.next.take() {
                Some(request) => request,
                None => match self.reader.next(&mut self.input)? {
                    Ok(request) => request,
                    Err(missing) => {
                        if self.charge.account().enforce_limit(self.input.len() + missing) {
                            self.input.reserve(missing);
                        }
                        break;
                    }
                },
            };
            let has_large_values = window.has_large_values || super::replies::is_large(request.bytes.len());
            if has_large_values != self.has_large_values || is_outdated {
                // Order is not preserved across two connections, so wait for the outstanding replies.
                if !idle {
                    self.next = Some(request);
                    break;
                }
                // A cache write that timed out is still queued, and holds a reference. A `DEL` must not overtake it.
                if self.deadlines.is_none() || Arc::strong_count(&self.replies) == 1 {
                    self.has_large_values = has_large_values;
                }
            }
            match self.dispatch(request, idle, now) {
                Dispatch::Done(request) => {
                    self.reader.reuse(request);
                    done = Some(Dispatch::Done(Request::default()));
                }
                Dispatch::Later(request) => {
                    self.next = Some(request);
                    break;
                }
                slow @ Dispatch::SlowPath(_) => return Ok(Some(slow)),
            }
            idle = false;
            if self.is_closing {
                break;
            }
        }
        if window.idle && !idle {
            self.reply_batcher.set(self.replies.next_number());
        }
        Ok(done)
    }

    fn send(&mut self, routed: RoutedRequest) {
        self.in_flight.add(routed.request.len(), || self.replies.next_number());
        let map = self.map.get_or_insert_with(|| Arc::clone(&self.pool.cluster.map()));
        if let Some(default_ttl) = &routed.default_ttl {
            for (request, probe) in default_ttl.probes() {
                let to = Recipient::TtlProbe(probe);
                let mut probe = RoutedRequest::new(
                    request,
                    routed.destination.clone(),
                    Retry::ReadOnly,
                    routed.deadline,
                    to,
                );
                (probe.has_large_values, probe.fallback) = (routed.has_large_values, routed.fallback);
                self.pool.send(map, probe);
            }
        }
        self.pool.send(map, routed);
    }

    /// The deadline of a request that starts at `now`.
    fn deadline(&self, now: Moment) -> Moment {
        match self.mode {
            ListenerMode::Store { wait } | ListenerMode::Cache { wait, .. } => now.after(wait),
        }
    }

    fn write(&mut self, window: RequestWindow, cx: &mut Context<'_>) -> std::io::Result<bool> {
        Ok(!self.reply_batcher.should_delay(window.next, self.out.len(), cx)
            && self.stream.send(&mut self.out, cx)? > 0)
    }

    /// Returns whether any bytes were read. After a short read the socket is known to be empty, which saves a system
    /// call.
    fn read(&mut self, cx: &mut Context<'_>) -> std::io::Result<bool> {
        if self.read_ahead_buffer.pop_into(&mut self.input) {
            return Ok(true);
        }
        match self.stream.receive(&mut self.input, cx) {
            Poll::Pending => Ok(false),
            Poll::Ready(Ok(0)) => Err(ErrorKind::UnexpectedEof.into()),
            Poll::Ready(Ok(_)) => Ok(true),
            Poll::Ready(Err(error)) => Err(error),
        }
    }
}

#[cfg(test)]
#[path = "outage_test.rs"]
mod outage_tests;
