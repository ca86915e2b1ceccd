//! Links: agents, routers and other supervisors dial in, and this supervisor dials the others.
//!
//! ```text
//!   accept ─► TLS ─► greet (version, cluster, name) ─► session ── frames ──► core
//!                                                        ▲ orders, leases, routes: newest wins
//! ```
//!
//! There is one live connection per peer: a new one replaces the old one, since the peer knows best which of them works. What is to be sent
//! lies in `watch` channels, so a slow peer costs no memory and gets the newest order first.

mod dial;
mod fanout;
mod gate;
mod greet;
mod listen;
mod outlet;
mod session;
mod thread;

pub(crate) use dial::{Dialler, dial};
pub(crate) use fanout::Fanout;
pub(crate) use gate::Gate;
pub(crate) use greet::Rules;
pub(crate) use listen::listen;

use quorate_api::tls::PeerName;
use quorate_model::ClusterId;
use quorate_model::mariadb::{LeaseGrant, Order};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A peer's live connection, as the core holds it. Dropping it ends the connection.
#[derive(Debug)]
pub(crate) struct Live {
    /// Which connection.
    pub(crate) id: u64,
    /// Where to put what an agent shall get; routers and supervisors have none.
    pub(crate) outbox: Option<Outbox>,
    /// Whether the peer's certificate was due for renewal.
    due: bool,
    _stop: DropGuard,
}

impl Live {
    /// Whether the peer has dialled anew to show its renewed certificate.
    pub(crate) const fn renews(&self, old: &Self) -> bool {
        old.due && !self.due
    }

    fn new(id: u64, stop: CancellationToken, outbox: Option<Outbox>, due: bool) -> Self {
        Self {
            id,
            outbox,
            due,
            _stop: stop.drop_guard(),
        }
    }
}

/// What an agent shall get next.
#[derive(Debug)]
pub(crate) struct Outbox {
    /// The newest order.
    pub(crate) orders: watch::Sender<Option<Order>>,
    /// The newest lease.
    pub(crate) leases: watch::Sender<Option<LeaseGrant>>,
}

/// What links tell the core.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// A connection stands; it replaces the peer's old one.
    Up {
        /// The cluster that it comes for; of another supervisor's link it says nothing.
        cluster: ClusterId,
        /// Whose.
        peer: PeerName,
        /// The connection.
        live: Live,
    },
    /// A connection ended.
    Down {
        /// The cluster that it came for.
        cluster: ClusterId,
        /// Whose.
        peer: PeerName,
        /// Which connection.
        id: u64,
        /// By a reset or an end of file, rather than by silence.
        reset: bool,
    },
    /// A frame came, from the peer that it names.
    Frame {
        /// The cluster that the peer came for.
        cluster: ClusterId,
        /// What it says.
        frame: quorate_api::link::ToSupervisor,
    },
}
