//! The guards that a [`ServerPool`] hands out: a permit for one connection, and a permit to dial. Dropping a guard returns
//! it to the pool, however the session ends. The two modules therefore refer to each other.

use std::sync::Arc;

use quorate_model::Moment;

use super::pooled::{Key, Pooled};
use super::server_pool::ServerPool;
use super::slow_start::DialOutcome;

/// A permit for one connection to a server, released when dropped.
#[derive(Debug)]
pub(crate) struct Permit<K: Key, B: Pooled> {
    /// `None` once the permit has been returned with its connection.
    server_pool: Option<Arc<ServerPool<K, B>>>,
}

/// The pool's response to a request for a connection.
#[derive(Debug)]
pub(crate) enum PoolGrant<K: Key, B: Pooled> {
    /// A matching idle connection.
    Idle(Permit<K, B>, B),
    /// A permit to open a new connection.
    Dial(Dial<K, B>),
}

/// A permit to open a connection now. Dropping it releases the permit and leaves the limit on concurrent dials
/// unchanged.
#[derive(Debug)]
pub(crate) struct Dial<K: Key, B: Pooled> {
    /// `None` once the dial's outcome has been reported.
    server_pool: Option<Arc<ServerPool<K, B>>>,
    awaiting_proxy: bool,
}

impl<K: Key, B: Pooled> Permit<K, B> {
    pub(super) const fn new(server_pool: Arc<ServerPool<K, B>>) -> Self {
        Self {
            server_pool: Some(server_pool),
        }
    }

    /// Whether another session is waiting for a connection to this server. If so, release this one after the statement.
    pub(crate) fn has_waiters(&self) -> bool {
        self.server_pool
            .as_ref()
            .is_some_and(|server_pool| server_pool.waiting() > 0)
    }

    pub(super) fn put(mut self, key: K, connection: B, now: Moment) {
        if let Some(server_pool) = self.server_pool.take() {
            server_pool.put(key, connection, now);
        }
    }
}

impl<K: Key, B: Pooled> Dial<K, B> {
    pub(super) const fn new(server_pool: Arc<ServerPool<K, B>>) -> Self {
        Self {
            server_pool: Some(server_pool),
            awaiting_proxy: false,
        }
    }

    /// Reports that the handshake is done and only the reply of the agent's proxy is pending, so that another handshake
    /// may start.
    pub(crate) fn awaiting_proxy(&mut self) {
        if let Some(server_pool) = self.server_pool.as_ref().filter(|_| !self.awaiting_proxy) {
            self.awaiting_proxy = true;
            server_pool.dial_awaits_proxy();
        }
    }

    /// Reports success, and returns the permit for the new connection.
    pub(crate) fn succeeded(mut self) -> Permit<K, B> {
        let server_pool = self.server_pool.take();
        if let Some(server_pool) = &server_pool {
            server_pool.dial_ended(DialOutcome::Succeeded, self.awaiting_proxy, false);
        }
        Permit { server_pool }
    }

    /// Reports a failure that more concurrent dials could worsen.
    pub(crate) fn failed(mut self) {
        if let Some(server_pool) = self.server_pool.take() {
            server_pool.dial_ended(DialOutcome::Failed, self.awaiting_proxy, false);
        }
    }

    /// Reports that the server has too many connections, perhaps from other routers. The pool is capped at its current
    /// size until its next periodic cleanup.
    pub(crate) fn server_full(mut self) {
        if let Some(server_pool) = self.server_pool.take() {
            server_pool.dial_ended(DialOutcome::Failed, self.awaiting_proxy, true);
        }
    }
}

impl<K: Key, B: Pooled> Drop for Dial<K, B> {
    fn drop(&mut self) {
        if let Some(server_pool) = self.server_pool.take() {
            server_pool.dial_ended(DialOutcome::Abandoned, self.awaiting_proxy, false);
        }
    }
}

impl<K: Key, B: Pooled> Drop for Permit<K, B> {
    fn drop(&mut self) {
        if let Some(server_pool) = self.server_pool.take() {
            server_pool.free();
        }
    }
}
