//! The router's simulated I/O: delivers events to the real state machine and executes its effects.

use quorate_model::mariadb::RouteTable;
use quorate_model::{ClusterId, Epoch};
use quorate_router::machine::{Effect, EpochMachine, Event, Load};

use crate::kernel::clock::Micros;
use crate::mariadb::event::{SimEvent, Upward};
use crate::mariadb::links::Dialler;
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

const TICK: Micros = 250_000;

impl World {
    pub(crate) fn start_router(&mut self, at: usize) {
        if self.routers[at].machine.is_some() {
            return;
        }
        self.break_links_of(Dialler::Router(at), true);
        let host = &mut self.routers[at];
        host.generation += 1;
        host.table = None;
        host.min_epoch = 0;
        host.last_report = None;
        host.ticking = false;
        host.machine = Some(EpochMachine::new(host.id.clone(), ClusterId::new("sim")));
        let (generation, restored) = (host.generation, host.disk.clone());
        self.trace.log(self.now, || format!("r{}: starts", at + 1));
        if let Some(table) = restored {
            self.deliver_to_router(at, Event::Restored(table));
        }
        for link in 0..self.links.len() {
            if self.links[link].dialler == Dialler::Router(at) {
                let wait = self.rng.below(50_000);
                self.after(wait, SimEvent::Dial { link });
            }
        }
        self.after(1_000, SimEvent::RouterTick { router: at, generation });
    }

    pub(crate) fn crash_router(&mut self, at: usize) {
        if self.routers[at].machine.take().is_none() {
            return;
        }
        self.trace.log(self.now, || format!("r{}: dies", at + 1));
        self.routers[at].generation += 1;
        let host = self.router_host(at);
        self.backlog[host].clear();
        self.paused[host] = false;
        self.break_links_of(Dialler::Router(at), true);
        self.cut_clients_of(at, u64::MAX);
    }

    pub(crate) fn deliver_to_router_if_current(&mut self, at: usize, generation: u32, event: Event) {
        if self.routers[at].generation == generation {
            self.deliver_to_router(at, event);
        }
    }

    pub(crate) fn deliver_to_router(&mut self, at: usize, event: Event) {
        let host = self.router_host(at);
        let generation = self.routers[at].generation;
        if self.paused[host] {
            self.backlog[host].push(SimEvent::Router {
                router: at,
                generation,
                event: Box::new(event),
            });
            return;
        }
        let local = self.routers[at].clock.local(self.now);
        let Some(machine) = self.routers[at].machine.as_mut() else {
            return;
        };
        let effects = machine.handle(local, event);
        for effect in effects {
            self.execute_router_effect(at, effect);
        }
    }

    pub(crate) fn tick_router(&mut self, at: usize, generation: u32) {
        if self.routers[at].generation != generation {
            return;
        }
        let host = self.router_host(at);
        if self.paused[host] {
            if !std::mem::replace(&mut self.routers[at].ticking, true) {
                self.backlog[host].push(SimEvent::RouterTick { router: at, generation });
            }
            return;
        }
        self.routers[at].ticking = false;
        self.after(TICK, SimEvent::RouterTick { router: at, generation });
        self.deliver_to_router(at, Event::Tick(Load::default()));
    }

    fn execute_router_effect(&mut self, at: usize, effect: Effect) {
        let generation = self.routers[at].generation;
        match effect {
            Effect::Cut { below } => {
                if self.sabotage != Some(Sabotage::RouterKeepsOldConnections) {
                    self.routers[at].min_epoch = self.routers[at].min_epoch.max(below.0);
                    self.cut_clients_of(at, below.0);
                }
                let wait = self.rng.below(self.config.drain);
                let event = Box::new(Event::Drained { below });
                self.after(
                    wait,
                    SimEvent::Router {
                        router: at,
                        generation,
                        event,
                    },
                );
            }
            Effect::Use(table) => {
                self.trace.log(self.now, || {
                    format!("r{}: uses epoch {} {:?}", at + 1, table.epoch, table.writable)
                });
                self.routers[at].table = Some(table);
            }
            Effect::Persist(table) => {
                let wait = self.rng.range(300, 8_000);
                self.after(
                    wait,
                    SimEvent::RouterPersisted {
                        router: at,
                        generation,
                        table: Box::new(table),
                    },
                );
            }
            Effect::Report(report) => {
                self.check_confirmation(at, report.confirmed);
                self.routers[at].last_report = Some(report.clone());
                for link in 0..self.links.len() {
                    if self.links[link].dialler == Dialler::Router(at) {
                        self.send_up(link, Upward::Router(report.clone()));
                    }
                }
            }
        }
    }

    pub(crate) fn router_persisted(&mut self, at: usize, generation: u32, table: RouteTable) {
        if self.routers[at].generation != generation {
            return;
        }
        let epoch: Epoch = table.epoch;
        let newer = self.routers[at]
            .disk
            .as_ref()
            .is_none_or(|old| old.cmp_version(&table).is_lt());
        if newer {
            self.routers[at].disk = Some(table);
        }
        self.deliver_to_router(at, Event::Persisted { epoch });
    }
}
