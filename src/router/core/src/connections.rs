//! Tracks server connections by epoch, and closes those of ended epochs.
//!
//! Inputs: registrations, and the start of each new epoch. Rule: a new epoch raises the floor (the lowest valid epoch),
//! cancels every connection below it and refuses new ones below it. Invariant: `drained` reaches an epoch only when no
//! connection of a lower epoch is left. The router relies on this when it confirms the epoch to the supervisors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_model::{Epoch, NodeId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// All connections to agents' proxies, by epoch. A connection is registered *before* it is dialled, so that a
/// concurrent `close_below` cannot miss it.
#[derive(Debug)]
pub struct Connections {
    inner: Mutex<Inner>,
    drained: watch::Sender<Epoch>,
    epoch_floor: watch::Sender<Epoch>,
}

#[derive(Debug, Default)]
struct Inner {
    epoch_floor: Epoch,
    epochs: BTreeMap<Epoch, EpochConnections>,
}

#[derive(Debug, Default)]
struct EpochConnections {
    registered: u64,
    end: CancellationToken,
    /// Child tokens of `end`, each shared with the guards of the connections to that node.
    nodes: BTreeMap<NodeId, Arc<CancellationToken>>,
}

/// Registers a connection under its epoch until it is dropped.
#[derive(Debug)]
pub struct EpochGuard {
    connections: Arc<Connections>,
    epoch: Epoch,
    end: Arc<CancellationToken>,
}

impl Connections {
    /// An empty set.
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            inner: Mutex::default(),
            drained: watch::Sender::new(Epoch::ZERO),
            epoch_floor: watch::Sender::new(Epoch::ZERO),
        })
    }

    /// Registers a connection. Returns `None` if the epoch has ended.
    pub fn enter(self: &Arc<Self>, epoch: Epoch) -> Option<EpochGuard> {
        self.register(epoch, |epoch_connections| Arc::new(epoch_connections.end.clone()))
    }

    /// As [`Connections::enter`], for a client's connection, which [`Connections::close_clients_on`] ends too.
    pub fn enter_for_node(self: &Arc<Self>, epoch: Epoch, node: &NodeId) -> Option<EpochGuard> {
        self.register(epoch, |epoch_connections| {
            epoch_connections
                .nodes
                .entry(node.clone())
                .or_insert_with(|| Arc::new(epoch_connections.end.child_token()))
                .clone()
        })
    }

    /// Whether clients have connections to a node.
    pub fn has_clients_on(&self, epoch: Epoch, node: &NodeId) -> bool {
        let inner = self.lock();
        let end = inner
            .epochs
            .get(&epoch)
            .and_then(|epoch_connections| epoch_connections.nodes.get(node));
        end.is_some_and(|end| Arc::strong_count(end) > 1)
    }

    /// Closes the current client connections to a node.
    pub fn close_clients_on(&self, epoch: Epoch, node: &NodeId) {
        if let Some(end) = self
            .lock()
            .epochs
            .get_mut(&epoch)
            .and_then(|epoch_connections| epoch_connections.nodes.remove(node))
        {
            end.cancel();
        }
    }

    fn register(
        self: &Arc<Self>,
        epoch: Epoch,
        end: impl FnOnce(&mut EpochConnections) -> Arc<CancellationToken>,
    ) -> Option<EpochGuard> {
        let mut inner = self.lock();
        if epoch < inner.epoch_floor {
            return None;
        }
        let epoch_connections = inner.epochs.entry(epoch).or_default();
        epoch_connections.registered = epoch_connections.registered.saturating_add(1);
        Some(EpochGuard {
            connections: self.clone(),
            epoch,
            end: end(epoch_connections),
        })
    }

    /// Permanently ends every epoch below `below`. Returns the number of connections that this closes.
    pub fn close_below(&self, below: Epoch) -> u64 {
        let mut inner = self.lock();
        inner.epoch_floor = inner.epoch_floor.max(below);
        let epoch_floor = inner.epoch_floor;
        self.epoch_floor.send_replace(epoch_floor);
        let mut registered = 0_u64;
        for epoch_connections in inner
            .epochs
            .range(..epoch_floor)
            .map(|(_, epoch_connections)| epoch_connections)
        {
            registered = registered.saturating_add(epoch_connections.registered);
            epoch_connections.end.cancel();
        }
        self.publish_drained(&inner);
        registered
    }

    /// The highest epoch below which no connection is left.
    pub fn drained(&self) -> watch::Receiver<Epoch> {
        self.drained.subscribe()
    }

    /// The lowest epoch that has not ended. It rises before the connections of the ended epochs are gone.
    pub fn epoch_floor(&self) -> watch::Receiver<Epoch> {
        self.epoch_floor.subscribe()
    }

    /// The number of registered connections.
    pub fn count(&self) -> u64 {
        self.lock()
            .epochs
            .values()
            .map(|epoch_connections| epoch_connections.registered)
            .sum()
    }

    fn leave(&self, epoch: Epoch) {
        let mut inner = self.lock();
        if let Some(epoch_connections) = inner.epochs.get_mut(&epoch) {
            epoch_connections.registered = epoch_connections.registered.saturating_sub(1);
            if epoch_connections.registered == 0 {
                inner.epochs.remove(&epoch);
            }
        }
        self.publish_drained(&inner);
    }

    fn publish_drained(&self, inner: &Inner) {
        if inner.epochs.range(..inner.epoch_floor).next().is_none() {
            self.drained.send_if_modified(|drained| {
                let risen = *drained < inner.epoch_floor;
                *drained = (*drained).max(inner.epoch_floor);
                risen
            });
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl EpochGuard {
    /// Resolves when the epoch has ended. The caller must then drop everything opened under it, and this guard last.
    pub async fn ended(&self) {
        self.end.cancelled().await;
    }

    /// Cancelled when the epoch has ended.
    pub fn epoch_end(&self) -> CancellationToken {
        CancellationToken::clone(&self.end)
    }
}

impl Drop for EpochGuard {
    fn drop(&mut self) {
        self.connections.leave(self.epoch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_epoch_is_drained_when_its_last_connection_is_released() {
        let connections = Connections::new();
        let drained = connections.drained();
        let old = connections.enter(Epoch(1)).unwrap();
        let older = connections.enter(Epoch(0)).unwrap();
        let new = connections.enter(Epoch(2)).unwrap();
        assert_eq!(connections.close_below(Epoch(2)), 2);
        old.ended().await;
        older.ended().await;
        assert!(!new.end.is_cancelled());
        assert!(connections.enter(Epoch(1)).is_none());
        drop(old);
        assert_eq!(*drained.borrow(), Epoch::ZERO);
        drop(older);
        assert_eq!(*drained.borrow(), Epoch(2));
        assert_eq!(connections.count(), 1);
    }

    #[tokio::test]
    async fn closing_a_nodes_connections_spares_new_ones_and_other_nodes() {
        let (connections, [m1, m2]) = (Connections::new(), ["m1", "m2"].map(NodeId::new));
        let [old, elsewhere] = [&m1, &m2].map(|node| connections.enter_for_node(Epoch(1), node).unwrap());
        connections.close_clients_on(Epoch(1), &m1);
        old.ended().await;
        let new = connections.enter_for_node(Epoch(1), &m1).unwrap();
        assert!(!new.epoch_end().is_cancelled() && !elsewhere.epoch_end().is_cancelled());
    }

    #[test]
    fn nothing_to_cut_is_drained_at_once() {
        let connections = Connections::new();
        connections.close_below(Epoch(5));
        assert_eq!(*connections.drained().borrow(), Epoch(5));
        connections.close_below(Epoch(3));
        assert_eq!(*connections.drained().borrow(), Epoch(5));
        assert!(connections.enter(Epoch(5)).is_some());
    }
}
