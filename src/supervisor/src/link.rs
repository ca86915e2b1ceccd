//! Links: the control connections from agents, routers and other supervisors, and those to the other supervisors.
//!
//! ```text
//!   accept ─► TLS ─► greet (version, cluster, name) ─► session ── frames ──► main event loop
//!                                                        ▲ orders, leases, routes: newest wins
//! ```
//!
//! Each peer has one live connection. A new one replaces the old one, because the peer knows best which of them works.
//! Outgoing messages wait in `watch` channels, so a slow peer costs no memory and receives only the newest order.

mod context;
mod dial;
mod fanout;
mod frame_writer;
mod greet;
mod listen;
mod session;
mod thread;

pub(crate) use context::LinkContext;
pub(crate) use dial::{Dialler, dial};
pub(crate) use fanout::Fanout;
pub(crate) use greet::AdmissionRules;
pub(crate) use listen::listen;

use quorate_api::tls::PeerName;
use quorate_model::ClusterId;
use quorate_model::mariadb::{LeaseGrant, Order};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A peer's live connection, as the main event loop (`Core`) holds it. Dropping it ends the connection.
#[derive(Debug)]
pub(crate) struct LiveLink {
    /// The connection ID.
    pub(crate) id: u64,
    /// The channels to an agent; routers and supervisors have none.
    pub(crate) outbox: Option<Outbox>,
    /// Whether the peer's certificate was due for renewal.
    renewal_due: bool,
    /// Identifies the peer's process. Earlier releases send none.
    nonce: Option<u64>,
    _stop: DropGuard,
}

impl LiveLink {
    /// Whether the process that opened `old` has reconnected. Without a nonce, that is known only if it presents a renewed
    /// certificate.
    pub(crate) fn is_same_process(&self, old: &Self) -> bool {
        match (self.nonce, old.nonce) {
            (None, None) => old.renewal_due && !self.renewal_due,
            (new, old) => new == old,
        }
    }

    fn new(id: u64, stop: CancellationToken, outbox: Option<Outbox>, renewal_due: bool, nonce: Option<u64>) -> Self {
        Self {
            id,
            outbox,
            renewal_due,
            nonce,
            _stop: stop.drop_guard(),
        }
    }
}

/// The next messages for an agent.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The newest order.
    pub(crate) orders: watch::Sender<Option<Order>>,
    /// The newest lease.
    pub(crate) leases: watch::Sender<Option<LeaseGrant>>,
}

/// An event from a link to the main event loop.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A connection was established. It replaces the peer's previous one.
    Up {
        /// The peer's cluster; meaningless for another supervisor's link.
        cluster: ClusterId,
        /// The peer.
        peer: PeerName,
        /// The connection.
        live: LiveLink,
    },
    /// A connection ended.
    Down {
        /// The peer's cluster.
        cluster: ClusterId,
        /// The peer.
        peer: PeerName,
        /// The connection ID.
        id: u64,
        /// It ended with a reset or an end of file, rather than a timeout.
        reset: bool,
    },
    /// A frame was received. Its sender was verified to be the peer that it names.
    Frame {
        /// The peer's cluster.
        cluster: ClusterId,
        /// The message.
        frame: quorate_api::link::ToSupervisor,
    },
}
