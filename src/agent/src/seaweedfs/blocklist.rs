//! Peers whose process is unresponsive while their kernel still answers. No TCP timeout closes a connection to them, so
//! the agent does.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use tokio::sync::watch;

/// The addresses of all such peers.
pub(super) type Blocklist = watch::Receiver<BTreeSet<SocketAddr>>;

/// The entries of a [`Blocklist`] that one monitor, a task that polls peers, owns.
#[derive(Debug)]
pub(super) struct Blocker {
    list: watch::Sender<BTreeSet<SocketAddr>>,
    own: BTreeSet<SocketAddr>,
}

impl Blocker {
    pub(super) fn new(list: &watch::Sender<BTreeSet<SocketAddr>>) -> Self {
        Self {
            list: list.clone(),
            own: BTreeSet::new(),
        }
    }

    /// Replaces this monitor's entries.
    pub(super) fn set(&mut self, peers: BTreeSet<SocketAddr>) {
        if peers != self.own {
            self.list.send_modify(|list| *list = &(&*list - &self.own) | &peers);
            self.own = peers;
        }
    }
}
