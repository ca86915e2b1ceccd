//! Runs the [`EpochMachine`]: feeds it events and executes its effects. No other task makes routing decisions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::mariadb::{RouteTable, RouterReport};
use quorate_model::{Epoch, NodeId};
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::connections::Connections;
use crate::fleet_metrics::gauge_value;
use crate::hold::HoldQueue;
use crate::machine::{Effect, EpochMachine, Event, Load, TICK_EVERY};
use crate::metrics::Metrics;
use crate::route::RoutePublisher;
use crate::state_file::StateFile;

/// Pause after a failure to write the state file.
const DISK_PAUSE: Duration = Duration::from_secs(1);
/// How often the disk is probed by writing a temporary file. Tables are rare, and a full disk must be noticed before a
/// failover needs it.
const PROBE_EVERY: Duration = Duration::from_secs(5);

/// The machine and everything that its effects act on.
#[derive(Debug)]
pub struct Driver {
    /// Makes the decisions.
    pub machine: EpochMachine,
    /// The time of each event.
    pub clock: Clock,
    /// The open connections, by epoch.
    pub connections: Arc<Connections>,
    /// The clients that wait for a primary.
    pub hold: Arc<HoldQueue>,
    /// Publishes the current route.
    pub routes: RoutePublisher,
    /// The router's metrics.
    pub metrics: Arc<Metrics>,
    /// Passes reports to the supervisor links.
    pub reports: watch::Sender<Option<RouterReport>>,
    /// Passes tables to the state file's writer.
    pub to_disk: watch::Sender<Option<RouteTable>>,
    /// The writer's latest failure.
    pub disk_fault: watch::Receiver<Option<String>>,
    /// Why the servers' accounts cannot be read.
    pub login_fault: watch::Receiver<Option<String>>,
    /// The other nodes that this router can reach while the primary is unreachable.
    pub reachable_alternatives: watch::Receiver<BTreeSet<NodeId>>,
}

/// The driver's event sources.
#[derive(Debug)]
pub struct Inputs {
    /// The incoming route tables.
    pub tables: mpsc::Receiver<RouteTable>,
    /// Reports when the connections of earlier epochs have closed.
    pub drained: watch::Receiver<Epoch>,
    /// The epoch of the stored table.
    pub on_disk: watch::Receiver<Epoch>,
}

impl Driver {
    /// Restores the table of an earlier run. Call it before accepting clients.
    pub fn restore(&mut self, table: RouteTable) {
        self.handle(Event::Restored(table));
    }

    /// Applies a table that did not come from a supervisor link.
    pub fn follow(&mut self, table: RouteTable) {
        self.handle(Event::Table(table));
    }

    /// Runs until `stop`.
    pub async fn run(mut self, mut inputs: Inputs, stop: CancellationToken) {
        let mut tick = tokio::time::interval(TICK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        inputs.drained.mark_changed();
        loop {
            let event = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(table) = inputs.tables.recv() => Event::Table(table),
                Ok(()) = inputs.drained.changed() => {
                    Event::Drained { below: *inputs.drained.borrow_and_update() }
                }
                Ok(()) = inputs.on_disk.changed() => {
                    Event::Persisted { epoch: *inputs.on_disk.borrow_and_update() }
                }
                _ = tick.tick() => Event::Tick(self.load()),
            };
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        for effect in self.machine.handle(self.clock.now(), event) {
            match effect {
                Effect::Cut { below } => {
                    let closed = self.connections.close_below(below);
                    self.metrics.closed_by_epoch_change.increment(closed);
                    tracing::info!(epoch = %below, connections = closed, "new epoch; closing older connections");
                }
                Effect::Use(table) => {
                    if let Some(primary) = &table.writable {
                        tracing::debug!(epoch = %table.epoch, primary = %primary.node, "primary is open");
                    }
                    let nodes = table.writable.iter().chain(&table.readable).chain(&table.standby);
                    quorate_dns::prefetch(nodes.map(|node| &node.door));
                    self.metrics.epoch.set(gauge_value(table.epoch.0));
                    self.routes.replace(table, self.clock.now());
                }
                Effect::Persist(table) => {
                    self.to_disk.send_replace(Some(table));
                }
                Effect::Report(report) => {
                    self.metrics.confirmed.set(gauge_value(report.confirmed.0));
                    self.reports.send_replace(Some(RouterReport {
                        disk_fault: self.disk_fault.borrow().clone(),
                        login_fault: self.login_fault.borrow().clone(),
                        reachable_alternatives: Some(self.reachable_alternatives.borrow().clone()),
                        ..report
                    }));
                }
            }
        }
    }

    fn load(&self) -> Load {
        let load = Load {
            connections: self.connections.count(),
            held_connections: self.hold.held_count(),
        };
        self.metrics.connections.set(gauge_value(load.connections));
        self.metrics.held_connections.set(gauge_value(load.held_connections));
        self.metrics.upkeep();
        load
    }
}

/// Writes route tables to the state file.
#[derive(Debug)]
pub struct Writer {
    /// Where the table is stored.
    pub file: StateFile,
    /// The incoming route tables.
    pub tables: watch::Receiver<Option<RouteTable>>,
    /// The epoch that is on disk.
    pub on_disk: watch::Sender<Epoch>,
    /// Why the last write or probe failed.
    pub fault: watch::Sender<Option<String>>,
    /// The router's metrics.
    pub metrics: Arc<Metrics>,
}

impl Writer {
    /// Writes the latest table, retrying until it is on disk, and probes the disk between tables.
    pub async fn run(mut self, stop: CancellationToken) {
        loop {
            let table = tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(PROBE_EVERY) => None,
                changed = self.tables.changed() => match changed {
                    Ok(()) => self.tables.borrow_and_update().clone(),
                    Err(_) => return,
                },
            };
            let epoch = table.as_ref().map(|table| table.epoch);
            match (self.write(table).await, epoch) {
                (true, Some(epoch)) => {
                    self.on_disk.send_replace(epoch);
                }
                (false, Some(_)) => {
                    self.tables.mark_changed();
                    stop.run_until_cancelled(tokio::time::sleep(DISK_PAUSE)).await;
                }
                (_, None) => {}
            }
        }
    }

    /// Writes the table, or probes the disk if there is none. Returns whether it succeeded.
    async fn write(&self, table: Option<RouteTable>) -> bool {
        let file = self.file.clone();
        let write = move || table.map_or_else(|| file.probe(), |table| file.replace(&table));
        let fault = match tokio::task::spawn_blocking(write).await {
            Ok(written) => written.err().map(|error| error.to_string()),
            Err(_) => Some("the writer was aborted".to_owned()),
        };
        let before = self.fault.send_replace(fault.clone());
        let Some(why) = fault else {
            return true;
        };
        self.metrics.disk_failures.increment(1);
        if before.as_ref() != Some(&why) {
            tracing::error!(
                why,
                "cannot persist the route table; still serving, but epochs are not confirmed"
            );
        }
        false
    }
}
