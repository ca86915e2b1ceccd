//! Connects, carries and breaks the links from agents and routers to the supervisors.

use quorate_agent::machine as agent;
use quorate_router::machine as router;
use quorate_supervisor::mariadb::machine as supervisor;

use crate::kernel::clock::Micros;
use crate::mariadb::event::{Downward, SimEvent, Upward};
use crate::mariadb::links::{Dialler, MessageQueue};
use crate::mariadb::world::World;

/// The retransmission interval of a message whose path is blocked, as in TCP.
const RETRANSMIT: Micros = 40_000;

impl World {
    pub(crate) fn dialler_host(&self, dialler: Dialler) -> usize {
        match dialler {
            Dialler::Agent(node) => node,
            Dialler::Router(router) => self.router_host(router),
        }
    }

    fn dialler_runs(&self, dialler: Dialler) -> bool {
        match dialler {
            Dialler::Agent(node) => self.nodes[node].agent.machine.is_some(),
            Dialler::Router(router) => self.routers[router].machine.is_some(),
        }
    }

    /// Makes one connection attempt, and retries with exponential backoff if it fails.
    pub(crate) fn dial(&mut self, at: usize) {
        let (dialler, supervisor) = (self.links[at].dialler, self.links[at].supervisor);
        if self.links[at].generation.is_some() || !self.dialler_runs(dialler) {
            return;
        }
        let (here, there) = (self.dialler_host(dialler), self.supervisor_host(supervisor));
        let answers = self.supervisors[supervisor].machine.is_some() && !self.paused[there] && !self.paused[here];
        if !answers || !self.network.connected(here, there) {
            let backoff = self.links[at].backoff;
            self.links[at].backoff = (backoff * 2).min(1_000_000);
            let wait = backoff / 2 + self.rng.below(backoff / 2 + 1);
            self.after(wait, SimEvent::Dial { link: at });
            return;
        }
        let link = &mut self.links[at];
        link.connections += 1;
        link.generation = Some(link.connections);
        link.up = MessageQueue::default();
        link.down = MessageQueue::default();
        link.stalled = None;
        link.backoff = 50_000;
        match dialler {
            Dialler::Agent(node) => {
                let node = self.nodes[node].id.clone();
                self.deliver_to_supervisor(supervisor, supervisor::Event::AgentConnected { node });
                self.send_latest_report(dialler, at);
            }
            Dialler::Router(_) => {
                let table = self.supervisors[supervisor]
                    .machine
                    .as_ref()
                    .and_then(|m| m.routes().cloned());
                if let Some(table) = table {
                    self.send_down(at, Downward::Routes(table));
                }
                self.send_latest_report(dialler, at);
            }
        }
    }

    /// Sends the latest report of an agent or router over its new connection.
    fn send_latest_report(&mut self, dialler: Dialler, at: usize) {
        let last = match dialler {
            Dialler::Agent(node) => self.nodes[node].agent.last_report.clone().map(Upward::Report),
            Dialler::Router(router) => self.routers[router].last_report.clone().map(Upward::Router),
        };
        if let Some(message) = last {
            self.send_up(at, message);
        }
    }

    pub(crate) fn send_up(&mut self, at: usize, message: Upward) {
        let Some(generation) = self.links[at].generation else {
            return;
        };
        let ready = self.now + self.network.delay(&mut self.rng);
        let direction = &mut self.links[at].up;
        direction.queue.push_back((ready, message));
        if !direction.scheduled {
            direction.scheduled = true;
            self.at(
                ready,
                SimEvent::DeliverMessages {
                    link: at,
                    generation,
                    up: true,
                },
            );
        }
    }

    pub(crate) fn send_down(&mut self, at: usize, message: Downward) {
        let Some(generation) = self.links[at].generation else {
            return;
        };
        let ready = self.now + self.network.delay(&mut self.rng);
        let direction = &mut self.links[at].down;
        direction.queue.push_back((ready, message));
        if !direction.scheduled {
            direction.scheduled = true;
            self.at(
                ready,
                SimEvent::DeliverMessages {
                    link: at,
                    generation,
                    up: false,
                },
            );
        }
    }

    /// Delivers the messages that are due in one direction. Breaks a link that has been partitioned for too long.
    pub(crate) fn deliver_messages(&mut self, at: usize, generation: u64, up: bool) {
        if self.links[at].generation != Some(generation) {
            return;
        }
        let (dialler, supervisor) = (self.links[at].dialler, self.links[at].supervisor);
        let (here, there) = (self.dialler_host(dialler), self.supervisor_host(supervisor));
        if self.network.connected(here, there) {
            self.links[at].stalled = None;
        } else {
            let since = *self.links[at].stalled.get_or_insert(self.now);
            if self.now - since > self.config.link_timeout {
                self.break_link(at, false);
                return;
            }
        }
        let open = if up {
            self.network.open(here, there)
        } else {
            self.network.open(there, here)
        };
        if !open {
            self.after(
                RETRANSMIT,
                SimEvent::DeliverMessages {
                    link: at,
                    generation,
                    up,
                },
            );
            return;
        }
        while self.links[at].generation == Some(generation) {
            let now = self.now;
            if up {
                let Some(message) = ready(&mut self.links[at].up, now) else {
                    break;
                };
                self.deliver_up(supervisor, message);
            } else {
                let Some(message) = ready(&mut self.links[at].down, now) else {
                    break;
                };
                self.deliver_down(dialler, message);
            }
        }
        if self.links[at].generation != Some(generation) {
            return;
        }
        let link = &mut self.links[at];
        let next = if up {
            link.up.queue.front().map(|m| m.0)
        } else {
            link.down.queue.front().map(|m| m.0)
        };
        match next {
            Some(next) => self.at(
                next,
                SimEvent::DeliverMessages {
                    link: at,
                    generation,
                    up,
                },
            ),
            None if up => link.up.scheduled = false,
            None => link.down.scheduled = false,
        }
    }

    fn deliver_up(&mut self, supervisor: usize, message: Upward) {
        let event = match message {
            Upward::Report(report) => supervisor::Event::Report(report),
            Upward::Router(report) => supervisor::Event::RouterReport(report),
        };
        self.deliver_to_supervisor(supervisor, event);
    }

    fn deliver_down(&mut self, dialler: Dialler, message: Downward) {
        match (dialler, message) {
            (Dialler::Agent(node), Downward::Order(order)) => {
                // An order is sometimes duplicated, but never delivered after a later order of the same supervisor.
                if self.rng.chance(self.config.duplicate_permille) {
                    self.deliver_to_agent(node, agent::Event::Order(order.clone()));
                }
                self.deliver_to_agent(node, agent::Event::Order(order));
            }
            (Dialler::Agent(node), Downward::Lease(grant)) => {
                self.maybe_duplicate_later(node, &agent::Event::Lease(grant.clone()));
                self.deliver_to_agent(node, agent::Event::Lease(grant));
            }
            (Dialler::Router(router), Downward::Routes(table)) => {
                if self.rng.chance(self.config.duplicate_permille) {
                    let late = self.rng.below(3_000_000);
                    let generation = self.routers[router].generation;
                    let event = Box::new(router::Event::Table(table.clone()));
                    self.after(
                        late,
                        SimEvent::Router {
                            router,
                            generation,
                            event,
                        },
                    );
                }
                self.deliver_to_router(router, router::Event::Table(table));
            }
            _ => {}
        }
    }

    /// Sometimes delivers a duplicate much later and out of order, as an old connection could.
    fn maybe_duplicate_later(&mut self, node: usize, event: &agent::Event) {
        if self.rng.chance(self.config.duplicate_permille) {
            let late = self.rng.below(4_000_000);
            let generation = self.nodes[node].agent.generation;
            let event = Box::new(event.clone());
            self.after(
                late,
                SimEvent::Agent {
                    node,
                    generation,
                    event,
                },
            );
        }
    }

    /// Closes a link, either by a TCP reset, which the supervisor can distinguish, or by a timeout.
    pub(crate) fn break_link(&mut self, at: usize, reset: bool) {
        if self.links[at].generation.take().is_none() {
            return;
        }
        let (dialler, supervisor) = (self.links[at].dialler, self.links[at].supervisor);
        let (here, there) = (self.dialler_host(dialler), self.supervisor_host(supervisor));
        let reset = reset && self.network.open(here, there);
        if let Dialler::Agent(node) = dialler {
            let node = self.nodes[node].id.clone();
            let wait = if reset { self.network.delay(&mut self.rng) } else { 0 };
            let generation = self.supervisors[supervisor].generation;
            let event = Box::new(supervisor::Event::AgentDisconnected { node, reset });
            self.after(
                wait,
                SimEvent::Supervisor {
                    supervisor,
                    generation,
                    event,
                },
            );
        }
        let wait = 50_000 + self.rng.below(50_000);
        self.after(wait, SimEvent::Dial { link: at });
    }

    /// Closes every link of an agent or router. `reset` is set if its host is still up to send TCP resets.
    pub(crate) fn break_links_of(&mut self, dialler: Dialler, reset: bool) {
        for at in 0..self.links.len() {
            if self.links[at].dialler == dialler {
                self.break_link(at, reset);
            }
        }
    }
}

fn ready<T>(direction: &mut MessageQueue<T>, now: Micros) -> Option<T> {
    if direction.queue.front()?.0 > now {
        return None;
    }
    direction.queue.pop_front().map(|(_, message)| message)
}
