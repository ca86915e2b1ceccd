//! The snapshot of the route table that connections read to choose an endpoint.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_model::mariadb::{Endpoint, RouteTable};
use quorate_model::{Epoch, Moment, NodeId};
use tokio::sync::watch;

/// The kind of server that a connection needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// The primary only.
    Write,
    /// A replica, or the primary.
    Read,
}

/// An immutable snapshot; replaced as a whole.
#[derive(Debug, Clone, Default)]
pub struct Route {
    table: Option<Arc<RouteTable>>,
    /// When the epoch last changed, or its primary last opened or closed.
    since: Moment,
}

/// Publishes route snapshots.
#[derive(Debug)]
pub struct RoutePublisher(watch::Sender<Route>);

impl RoutePublisher {
    /// Starts without a table.
    pub fn new(now: Moment) -> Self {
        Self(watch::Sender::new(Route {
            table: None,
            since: now,
        }))
    }

    /// Replaces the snapshot and wakes its subscribers.
    pub fn replace(&self, table: RouteTable, now: Moment) {
        self.0.send_modify(|route| {
            let same = route.epoch() == table.epoch && route.is_open() == table.writable.is_some();
            if !same || route.table.is_none() {
                route.since = now;
            }
            route.table = Some(Arc::new(table));
        });
    }

    /// Subscribes to the snapshots.
    pub fn subscribe(&self) -> watch::Receiver<Route> {
        self.0.subscribe()
    }
}

impl Route {
    /// The table's epoch.
    pub fn epoch(&self) -> Epoch {
        self.table.as_ref().map_or(Epoch::ZERO, |table| table.epoch)
    }

    /// The table, if one was ever received.
    pub const fn table(&self) -> Option<&Arc<RouteTable>> {
        self.table.as_ref()
    }

    /// Whether a table was ever received.
    pub const fn is_known(&self) -> bool {
        self.table.is_some()
    }

    /// Whether a primary is open, that is, accepts writes.
    pub fn is_open(&self) -> bool {
        self.writable().is_some()
    }

    /// The primary, if its epoch is open.
    pub fn writable(&self) -> Option<&Endpoint> {
        self.table.as_ref().and_then(|table| table.writable.as_ref())
    }

    /// The endpoint for writers: the primary, or else the elected node, whose proxy holds them until the epoch is open.
    pub fn primary_or_elected(&self) -> Option<&Endpoint> {
        let elected = || self.table.as_ref().and_then(|table| table.elected.as_ref());
        self.writable().or_else(elected)
    }

    /// Replicas that may be read.
    pub fn readable(&self) -> &[Endpoint] {
        self.table.as_ref().map_or(&[], |table| &table.readable)
    }

    /// Explains, for error messages, why no client can be served at `now`.
    pub fn why_closed(&self, now: Moment) -> String {
        let since = seconds(now.since(self.since));
        match &self.table {
            None => format!("no supervisor has sent a route table yet ({since} since start)"),
            Some(table) => format!("no primary is open (epoch {} since {since})", table.epoch),
        }
    }
}

/// Formats a duration in seconds with one decimal.
pub fn seconds(span: Duration) -> String {
    format!("{:.1} s", span.as_secs_f64())
}

/// Explains why connections to a node's proxy keep failing, using the first record that lists the node.
pub fn why_unreachable(records: [&DialFailures; 2], node: &NodeId) -> Option<String> {
    records
        .into_iter()
        .find_map(|dials| dials.unreachable(Clock.now()).remove(node))
}

/// Explains a refusal by a proxy that has newer state than this router's route table, if there is one.
pub fn why_refused(refusals: &DialFailures) -> Option<String> {
    let (node, why) = refusals.unreachable(Clock.now()).pop_first()?;
    Some(format!(
        "{node} refuses this router ({why}); does it reach the supervisors?"
    ))
}
