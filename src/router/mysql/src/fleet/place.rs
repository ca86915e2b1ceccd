//! The guards that a [`Shelf`] hands out: a permit for one connection, and a permit to dial. Dropping a guard returns
//! it to the pool, however the session ends. The two modules therefore refer to each other.

use std::sync::Arc;

use quorate_model::Moment;

use super::credits::End;
use super::pooled::{Key, Pooled};
use super::shelf::Shelf;

/// A permit for one connection to a server, released when dropped.
#[derive(Debug)]
pub(crate) struct Place<K: Key, B: Pooled> {
    /// `None` once the permit has been returned with its connection.
    shelf: Option<Arc<Shelf<K, B>>>,
}

/// The pool's response to a request for a connection.
#[derive(Debug)]
pub(crate) enum Grant<K: Key, B: Pooled> {
    /// A matching idle connection.
    Idle(Place<K, B>, B),
    /// A permit to open a new connection.
    Dial(Dial<K, B>),
}

/// A permit to open a connection now. Dropping it releases the permit and leaves the dial window unchanged.
#[derive(Debug)]
pub(crate) struct Dial<K: Key, B: Pooled> {
    /// `None` once the dial's outcome has been reported.
    shelf: Option<Arc<Shelf<K, B>>>,
    waits: bool,
}

impl<K: Key, B: Pooled> Place<K, B> {
    pub(super) const fn on(shelf: Arc<Shelf<K, B>>) -> Self {
        Self { shelf: Some(shelf) }
    }

    /// Whether another session is waiting for a connection to this server. If so, release this one after the statement.
    pub(crate) fn is_wanted(&self) -> bool {
        self.shelf.as_ref().is_some_and(|shelf| shelf.waiting() > 0)
    }

    pub(super) fn put(mut self, key: K, connection: B, now: Moment) {
        if let Some(shelf) = self.shelf.take() {
            shelf.put(key, connection, now);
        }
    }
}

impl<K: Key, B: Pooled> Dial<K, B> {
    pub(super) const fn on(shelf: Arc<Shelf<K, B>>) -> Self {
        Self {
            shelf: Some(shelf),
            waits: false,
        }
    }

    /// Reports that the handshake is done and only the proxy's admission is pending, so that another handshake may
    /// start.
    pub(crate) fn waits(&mut self) {
        if let Some(shelf) = self.shelf.as_ref().filter(|_| !self.waits) {
            self.waits = true;
            shelf.dial_waits();
        }
    }

    /// Reports success, and returns the permit for the new connection.
    pub(crate) fn succeeded(mut self) -> Place<K, B> {
        let shelf = self.shelf.take();
        if let Some(shelf) = &shelf {
            shelf.dialled(End::Succeeded, self.waits, false);
        }
        Place { shelf }
    }

    /// Reports a failure that more concurrent dials could worsen.
    pub(crate) fn failed(mut self) {
        if let Some(shelf) = self.shelf.take() {
            shelf.dialled(End::Failed, self.waits, false);
        }
    }

    /// Reports that the server has too many connections, perhaps from other routers. The pool is capped at its current
    /// size until the next sweep.
    pub(crate) fn crowded(mut self) {
        if let Some(shelf) = self.shelf.take() {
            shelf.dialled(End::Failed, self.waits, true);
        }
    }
}

impl<K: Key, B: Pooled> Drop for Dial<K, B> {
    fn drop(&mut self) {
        if let Some(shelf) = self.shelf.take() {
            shelf.dialled(End::Abandoned, self.waits, false);
        }
    }
}

impl<K: Key, B: Pooled> Drop for Place<K, B> {
    fn drop(&mut self) {
        if let Some(shelf) = self.shelf.take() {
            shelf.free();
        }
    }
}
