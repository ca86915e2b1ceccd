//! The pool's state for one server: permits, idle connections, dials and waiters.
//!
//! Invariant after each change, with the lock held: if a session waits, then all permits are taken or the limit on
//! concurrent dials is reached, and no idle connection matches one of the first [`WAITERS_SCANNED`] waiters.
//!
//! Connections are dropped and waiters notified after the lock is released, because both can re-enter this module.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_model::{Epoch, Moment};
use quorate_router_core::config::LiveConfig;
use tokio::sync::{oneshot, watch};

use super::permit::{Dial, Permit, PoolGrant};
use super::pooled::{AcquireError, Key, Pooled};
use super::slow_start::{DialOutcome, Dials};

/// Waiters compared with the idle connections while no dial may start. This bounds the cost of a release when thousands
/// are queued.
const WAITERS_SCANNED: usize = 64;

/// Totals over all servers.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) idle: AtomicUsize,
    pub(crate) open: AtomicUsize,
    pub(crate) waiting: AtomicUsize,
}

/// Pooled connections to one server.
#[derive(Debug)]
pub(crate) struct ServerPool<K: Key, B: Pooled> {
    config: LiveConfig,
    min_epoch: watch::Receiver<Epoch>,
    state: Mutex<State<K, B>>,
    /// The queue's length, readable without the lock.
    waiting: AtomicUsize,
    counts: Arc<Counts>,
}

#[derive(Debug)]
struct State<K: Key, B: Pooled> {
    /// Permits in use, by sessions and by idle connections.
    open: usize,
    /// The most recently released connection is last.
    idle: Vec<Idle<K, B>>,
    queue: VecDeque<Waiter<K, B>>,
    dials: Dials,
    /// A lower limit on `open`, set when the server reports too many connections and cleared by the next sweep.
    reduced_limit: Option<usize>,
}

#[derive(Debug)]
struct Idle<K, B> {
    key: K,
    connection: B,
    since: Moment,
}

#[derive(Debug)]
struct Waiter<K: Key, B: Pooled> {
    key: K,
    sender: oneshot::Sender<PoolGrant<K, B>>,
}

/// An immediate or a pending grant.
#[derive(Debug)]
pub(super) enum Acquisition<K: Key, B: Pooled> {
    Granted(PoolGrant<K, B>),
    Queued(oneshot::Receiver<PoolGrant<K, B>>),
}

/// The pool's counters, for tests.
#[cfg(test)]
#[derive(Debug)]
pub(super) struct Stats {
    pub(super) open: usize,
    pub(super) idle: usize,
    pub(super) queued: usize,
    /// Waiters that match an idle connection.
    pub(super) fitting: usize,
    pub(super) may_dial: bool,
    pub(super) dialling: usize,
}

/// Work deferred until the lock is released.
struct Deferred<K: Key, B: Pooled> {
    served: Vec<Served<K, B>>,
    dropped: Vec<Idle<K, B>>,
}

/// A waiter and its grant.
struct Served<K: Key, B: Pooled> {
    sender: oneshot::Sender<PoolGrant<K, B>>,
    grant: PoolGrant<K, B>,
}

impl Counts {
    /// `(idle, open, waiting)`.
    pub(crate) fn read(&self) -> (usize, usize, usize) {
        (
            self.idle.load(Ordering::Relaxed),
            self.open.load(Ordering::Relaxed),
            self.waiting.load(Ordering::Relaxed),
        )
    }
}

impl<K: Key, B: Pooled> ServerPool<K, B> {
    pub(super) fn new(config: LiveConfig, min_epoch: watch::Receiver<Epoch>, counts: Arc<Counts>) -> Self {
        Self {
            config,
            min_epoch,
            state: Mutex::new(State {
                open: 0,
                idle: Vec::new(),
                queue: VecDeque::new(),
                dials: Dials::new(),
                reduced_limit: None,
            }),
            waiting: AtomicUsize::new(0),
            counts,
        }
    }

    /// Grants a connection or a dial, or queues the request.
    pub(super) fn take(self: &Arc<Self>, key: &K) -> Result<Acquisition<K, B>, AcquireError> {
        let config = self.config.load();
        let settings = &config.pool;
        let (sender, mut receiver) = oneshot::channel();
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            state.queue.retain(|waiter| !waiter.sender.is_closed());
            if key.epoch() < *self.min_epoch.borrow() {
                return Err(AcquireError::EpochEnded(key.epoch()));
            }
            if state.queue.len() >= settings.waiters_max {
                return Err(AcquireError::QueueFull(state.queue.len()));
            }
            state.queue.push_back(Waiter {
                key: key.clone(),
                sender,
            });
            self.serve_waiters(&mut state, &mut deferred);
        }
        deferred.finish();
        Ok(match receiver.try_recv() {
            Ok(grant) => Acquisition::Granted(grant),
            Err(_) => Acquisition::Queued(receiver),
        })
    }

    /// The number of waiting sessions.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Whether there are no open connections, dials or waiters.
    pub(super) fn is_empty(&self) -> bool {
        let state = self.lock();
        state.open == 0 && state.queue.is_empty()
    }

    /// The number of concurrent dials allowed.
    pub(super) fn dials(&self) -> u32 {
        self.lock().dials.window_size()
    }

    /// The current counters.
    #[cfg(test)]
    pub(super) fn stats(&self) -> Stats {
        let state = self.lock();
        Stats {
            open: state.open,
            idle: state.idle.len(),
            queued: state.queue.len(),
            fitting: state
                .queue
                .iter()
                .take(WAITERS_SCANNED)
                .filter(|waiter| state.idle.iter().any(|idle| idle.key.fits(&waiter.key)))
                .count(),
            may_dial: state.dials.has_room(),
            dialling: state.dials.count() as usize,
        }
    }

    /// Drops the idle connections that fail `keep`, and applies changed settings.
    pub(super) fn sweep(self: &Arc<Self>, keep: impl Fn(&K, &B, Moment) -> bool) {
        let idle_max = self.config.load().pool.idle_max;
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            state.queue.retain(|waiter| !waiter.sender.is_closed());
            let (mut kept, dropped): (Vec<_>, Vec<_>) = std::mem::take(&mut state.idle)
                .into_iter()
                .partition(|idle| keep(&idle.key, &idle.connection, idle.since));
            deferred.dropped.extend(dropped);
            let surplus = kept.len().saturating_sub(idle_max);
            deferred.dropped.extend(kept.drain(..surplus));
            state.idle = kept;
            state.reduced_limit = None;
            self.release_permits(&mut state, deferred.dropped.len());
            self.counts.idle.fetch_sub(deferred.dropped.len(), Ordering::Relaxed);
            self.serve_waiters(&mut state, &mut deferred);
        }
        deferred.finish();
    }

    pub(super) fn put(self: &Arc<Self>, key: K, connection: B, now: Moment) {
        let config = self.config.load();
        let settings = &config.pool;
        let idle = Idle {
            key,
            connection,
            since: now,
        };
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            let usable = idle.key.epoch() >= *self.min_epoch.borrow() && idle.connection.has_no_pending_input();
            state.idle.push(idle);
            self.counts.idle.fetch_add(1, Ordering::Relaxed);
            if !usable {
                self.close_idle(&mut state, &mut deferred, |idle| idle.len().checked_sub(1));
            }
            self.serve_waiters(&mut state, &mut deferred);
            while state.idle.len() > settings.idle_max
                || (self.counts.idle.load(Ordering::Relaxed) > settings.idle_total && !state.idle.is_empty())
            {
                self.close_idle(&mut state, &mut deferred, |_| Some(0));
            }
        }
        deferred.finish();
    }

    /// Records that a dial is waiting for the agent's proxy to open.
    pub(super) fn dial_awaits_proxy(self: &Arc<Self>) {
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            state.dials.wait();
            self.serve_waiters(&mut state, &mut deferred);
        }
        deferred.finish();
    }

    /// Records the end of a dial, and releases its permit unless it succeeded.
    pub(super) fn dial_ended(self: &Arc<Self>, how: DialOutcome, waited: bool, server_full: bool) {
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            state.dials.end(how, waited);
            if how != DialOutcome::Succeeded {
                self.release_permits(&mut state, 1);
            }
            if server_full {
                // Allow at least one, or no session would try again.
                state.reduced_limit = Some(state.open.max(1));
            }
            self.serve_waiters(&mut state, &mut deferred);
        }
        deferred.finish();
    }

    pub(super) fn free(self: &Arc<Self>) {
        let mut deferred = Deferred::new();
        {
            let mut state = self.lock();
            self.release_permits(&mut state, 1);
            self.serve_waiters(&mut state, &mut deferred);
        }
        deferred.finish();
    }

    /// Serves waiters in order while connections or permits are available.
    fn serve_waiters(self: &Arc<Self>, state: &mut State<K, B>, deferred: &mut Deferred<K, B>) {
        let max = self.config.load().pool.max_backends;
        let max = state.reduced_limit.map_or(max, |reduced_limit| reduced_limit.min(max));
        let oldest = |idle: &[Idle<K, B>]| (!idle.is_empty()).then_some(0);
        // The setting may have been lowered.
        while state.open > max && self.close_idle(state, deferred, oldest) {}
        let mut at = 0;
        while let Some(waiter) = state.queue.get(at) {
            if waiter.sender.is_closed() {
                state.queue.remove(at);
            } else if let Some(grant) = self.grant(state, &waiter.key.clone(), max, deferred) {
                if let Some(waiter) = state.queue.remove(at) {
                    deferred.served.push(Served {
                        sender: waiter.sender,
                        grant,
                    });
                }
            } else if state.idle.is_empty() || at >= WAITERS_SCANNED {
                break;
            } else {
                // No dial may start, but an idle connection may match a later waiter.
                at += 1;
            }
        }
        let waiting = state.queue.len();
        let before = self.waiting.swap(waiting, Ordering::Relaxed);
        self.counts.waiting.fetch_add(waiting, Ordering::Relaxed);
        self.counts.waiting.fetch_sub(before, Ordering::Relaxed);
    }

    fn grant(
        self: &Arc<Self>,
        state: &mut State<K, B>,
        key: &K,
        max: usize,
        deferred: &mut Deferred<K, B>,
    ) -> Option<PoolGrant<K, B>> {
        while let Some(at) = state.idle.iter().rposition(|idle| idle.key.fits(key)) {
            let idle = state.idle.remove(at);
            self.counts.idle.fetch_sub(1, Ordering::Relaxed);
            if idle.connection.has_no_pending_input() {
                return Some(PoolGrant::Idle(Permit::new(self.clone()), idle.connection));
            }
            self.release_permits(state, 1);
            deferred.dropped.push(idle);
        }
        if state.open >= max && state.idle.is_empty() || !state.dials.begin(key.epoch()) {
            return None;
        }
        if state.open >= max {
            self.close_idle(state, deferred, |_| Some(0));
        }
        state.open += 1;
        self.counts.open.fetch_add(1, Ordering::Relaxed);
        Some(PoolGrant::Dial(Dial::new(self.clone())))
    }

    /// Closes an idle connection.
    fn close_idle(
        &self,
        state: &mut State<K, B>,
        deferred: &mut Deferred<K, B>,
        which: impl FnOnce(&[Idle<K, B>]) -> Option<usize>,
    ) -> bool {
        let Some(at) = which(&state.idle) else {
            return false;
        };
        deferred.dropped.push(state.idle.remove(at));
        self.counts.idle.fetch_sub(1, Ordering::Relaxed);
        self.release_permits(state, 1);
        true
    }

    fn release_permits(&self, state: &mut State<K, B>, permits: usize) {
        state.open = state.open.saturating_sub(permits);
        self.counts.open.fetch_sub(permits, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, State<K, B>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Key, B: Pooled> Deferred<K, B> {
    const fn new() -> Self {
        Self {
            served: Vec::new(),
            dropped: Vec::new(),
        }
    }

    /// Notifies the waiters and drops the closed connections. If a waiter has just left, dropping its grant passes the
    /// permit to the next.
    fn finish(self) {
        for Served { sender, grant } in self.served {
            drop(sender.send(grant));
        }
        drop(self.dropped);
    }
}
