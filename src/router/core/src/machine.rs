//! The router's epoch state machine, without I/O: it turns events and the time into effects.
//!
//! ```text
//!   supervisors ── Table ──► ┌─────────┐ ──► Cut{below}   close every connection of a lower epoch
//!   disk ───── Restored ───► │ Machine │ ──► Use(table)   hold or release, balance reads
//!   connections ─ Drained ─► │         │ ──► Persist(table)
//!   disk ───── Persisted ──► └─────────┘ ──► Report       the confirmation, to every supervisor
//! ```
//!
//! Rule: a table is followed only if it belongs to this cluster and was issued after the current one. A higher epoch
//! first cuts the connections of all lower epochs.
//!
//! Invariant: once an epoch is confirmed, no connection of a lower epoch is left, and none will be opened, even after a
//! restart. The confirmation therefore waits until the last old connection has closed and the table is on disk. Serving
//! under the new epoch waits for neither.

use std::time::Duration;

use quorate_model::mariadb::{RouteTable, RouterReport};
use quorate_model::{ClusterId, Epoch, Moment, RouterId};

/// How often the load is sampled.
pub const TICK_EVERY: Duration = Duration::from_millis(250);
/// How often the report is repeated when only the load has changed.
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// The report interval when no failover waits for confirmations (`lazy_confirmation` in the route table). Ten thousand
/// routers may report to one supervisor, and must not load it during a failover.
const UNAWAITED_REPORT_INTERVAL: Duration = Duration::from_secs(3);

/// An input of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The table that an earlier run left on disk. Only as the first event.
    Restored(RouteTable),
    /// A supervisor pushed a table. Any supervisor, in any order, repeated or late.
    Table(RouteTable),
    /// The table with this epoch, or a later one, is on disk and will survive a restart.
    Persisted {
        /// Its epoch.
        epoch: Epoch,
    },
    /// No connection of an epoch below this one is left, and none can be opened.
    Drained {
        /// As in [`Effect::Cut`].
        below: Epoch,
    },
    /// Time passed. Sent at least every [`TICK_EVERY`].
    Tick(Load),
}

/// The router's load. It is reported, but no decision depends on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// Client connections open.
    pub connections: u64,
    /// Client connections waiting for a primary.
    pub held_connections: u64,
}

/// An action for the driver to execute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Close every connection of a lower epoch, refuse new ones, then send [`Event::Drained`].
    Cut {
        /// The lowest epoch that stays valid.
        below: Epoch,
    },
    /// Follow this table from now on: hold new connections if nothing is writable, release them if something is.
    Use(RouteTable),
    /// Write this table to disk, then send [`Event::Persisted`]. A later table replaces one that is not yet written.
    Persist(RouteTable),
    /// Send this report to every supervisor.
    Report(RouterReport),
}

/// The router's epoch state machine.
#[derive(Debug, Clone)]
pub struct EpochMachine {
    router: RouterId,
    cluster: ClusterId,
    table: Option<RouteTable>,
    persisted: Epoch,
    drained: Epoch,
    load: Load,
    reported: Option<(Moment, RouterReport)>,
}

/// How often a router that follows this table repeats its report.
#[must_use]
pub const fn report_every(table: &RouteTable) -> Duration {
    if table.lazy_confirmation {
        UNAWAITED_REPORT_INTERVAL
    } else {
        REPORT_EVERY
    }
}

impl EpochMachine {
    /// A state machine without a route table.
    #[must_use]
    pub const fn new(router: RouterId, cluster: ClusterId) -> Self {
        Self {
            router,
            cluster,
            table: None,
            persisted: Epoch::ZERO,
            drained: Epoch::ZERO,
            load: Load {
                connections: 0,
                held_connections: 0,
            },
            reported: None,
        }
    }

    /// Handles one event. The effects must be executed in order.
    pub fn handle(&mut self, now: Moment, event: Event) -> Vec<Effect> {
        let mut effects = match event {
            Event::Restored(table) => self.restored(table),
            Event::Table(table) => self.follow(table),
            Event::Persisted { epoch } => {
                self.persisted = self.persisted.max(epoch);
                Vec::new()
            }
            Event::Drained { below } => {
                self.drained = self.drained.max(below);
                Vec::new()
            }
            Event::Tick(load) => {
                self.load = load;
                Vec::new()
            }
        };
        effects.extend(self.report(now));
        effects
    }

    /// The table in use.
    #[must_use]
    pub const fn table(&self) -> Option<&RouteTable> {
        self.table.as_ref()
    }

    /// Highest epoch seen; nothing below it is followed again.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.table.as_ref().map_or(Epoch::ZERO, |table| table.epoch)
    }

    /// The epoch that may be confirmed: no connection of a lower epoch exists or will ever be opened.
    #[must_use]
    pub fn confirmed(&self) -> Epoch {
        self.persisted.min(self.drained)
    }

    /// Restores the stored table. The earlier run's connections ended with it, so the cut drains at once and confirms
    /// the epoch.
    fn restored(&mut self, table: RouteTable) -> Vec<Effect> {
        if self.table.is_some() || table.cluster != self.cluster {
            return Vec::new();
        }
        self.persisted = table.epoch;
        let below = table.epoch;
        self.table = Some(table.clone());
        vec![Effect::Cut { below }, Effect::Use(table)]
    }

    fn follow(&mut self, table: RouteTable) -> Vec<Effect> {
        let newer = self
            .table
            .as_ref()
            .is_none_or(|current| table.cmp_version(current).is_gt());
        if !newer || table.cluster != self.cluster {
            return Vec::new();
        }
        let mut effects = Vec::with_capacity(4);
        if self.table.is_none() || table.epoch > self.epoch() {
            effects.push(Effect::Cut { below: table.epoch });
        }
        self.table = Some(table.clone());
        effects.push(Effect::Use(table.clone()));
        effects.push(Effect::Persist(table));
        effects
    }

    fn report(&mut self, now: Moment) -> Option<Effect> {
        let report = RouterReport {
            router: self.router.clone(),
            confirmed: self.confirmed(),
            index: self.table.as_ref().map_or(0, |table| table.index),
            connections: self.load.connections,
            held_connections: self.load.held_connections,
            // Filled in by the links and the driver: no decision here depends on them.
            unreachable: [].into(),
            disk_fault: None,
            login_fault: None,
            reachable_alternatives: None,
        };
        // Confirm at once only if a failover waits for it: ten thousand simultaneous reports would delay the
        // supervisor's next table.
        let awaited = self.table.as_ref().is_none_or(|table| !table.lazy_confirmation);
        let every = self.table.as_ref().map_or(REPORT_EVERY, report_every);
        let due = self.reported.as_ref().is_none_or(|(at, last)| {
            let changed = (last.confirmed, last.index) != (report.confirmed, report.index);
            (changed && awaited) || now.since(*at) >= every
        });
        if !due {
            return None;
        }
        self.reported = Some((now, report.clone()));
        Some(Effect::Report(report))
    }
}

#[cfg(test)]
#[path = "machine_test.rs"]
mod tests;
