//! The agent's simulated I/O: starts and stops its process, and delivers events to the real state machine.

mod effects;
mod rebuild;

use quorate_agent::machine::{DurableState, Event, Identity, Machine, ProxyPolicy, Settings};
use quorate_model::mariadb::ProxyState;

use crate::kernel::clock::Micros;
use crate::mariadb::event::SimEvent;
use crate::mariadb::links::Dialler;
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

impl World {
    pub(crate) fn start_agent(&mut self, at: usize) {
        if self.nodes[at].agent.machine.is_some() {
            return;
        }
        self.break_links_of(Dialler::Agent(at), true);
        let node = &mut self.nodes[at];
        let identity = Identity {
            node: node.id.clone(),
            incarnation: node.incarnation.clone(),
            server_id: node.server_id,
        };
        let local = node.clock.local(self.now);
        node.agent.generation += 1;
        node.agent.proxy = ProxyPolicy::closed();
        node.agent.relay = None;
        node.agent.last_report = None;
        node.agent.rebuild = None;
        node.agent.wake_at = Micros::MAX;
        node.agent.comes_back = true;
        node.agent.cancelled.clear();
        node.agent.machine = Some(Machine::new(identity, Settings::default(), node.agent.durable, local));
        let generation = node.agent.generation;
        self.trace.log(self.now, || format!("m{}: agent starts", at + 1));
        for link in 0..self.links.len() {
            if self.links[link].dialler == Dialler::Agent(at) {
                let wait = self.rng.below(20_000);
                self.after(wait, SimEvent::Dial { link });
            }
        }
        self.after(50_000, SimEvent::AgentObserve { node: at, generation });
        self.deliver_to_agent(at, Event::Stream(None));
    }

    /// Kills the agent, and its server with it. If `host` is set, the whole host fails, so no connection is reset.
    pub(crate) fn crash_agent(&mut self, at: usize, host: bool) {
        if self.nodes[at].agent.machine.take().is_none() {
            return;
        }
        self.trace
            .log(self.now, || format!("m{}: agent dies (host gone: {host})", at + 1));
        let agent = &mut self.nodes[at].agent;
        agent.generation += 1;
        // Any prefix of the pending state file writes may have reached the disk.
        for durable in std::mem::take(&mut agent.writing) {
            if self.rng.chance(500) {
                agent.durable = durable;
            } else {
                break;
            }
        }
        self.nodes[at].agent.proxy = ProxyPolicy::closed();
        self.nodes[at].agent.relay = None;
        self.backlog[at].clear();
        self.paused[at] = false;
        if !host {
            self.break_links_of(Dialler::Agent(at), true);
        }
        self.nodes[at].power_cut = host;
        self.remove_server(at, host);
        self.cut_clients_at(at, host);
        self.cut_tunnels(at, host);
    }

    /// Delivers an event, unless it was meant for an earlier process.
    pub(crate) fn deliver_to_agent_if_current(&mut self, at: usize, generation: u32, event: Event) {
        if self.nodes[at].agent.generation == generation {
            self.deliver_to_agent(at, event);
        }
    }

    /// Delivers an event to the agent's state machine, or queues it while the process is frozen.
    pub(crate) fn deliver_to_agent(&mut self, at: usize, event: Event) {
        let generation = self.nodes[at].agent.generation;
        if self.paused[at] {
            self.backlog[at].push(SimEvent::Agent {
                node: at,
                generation,
                event: Box::new(event),
            });
            return;
        }
        let node = &self.nodes[at];
        let local = node.clock.local(self.now);
        // As in production, the stream's status is delivered before every event.
        let status = Event::Stream(node.stream.last_byte.map(|byte| node.clock.local(byte)));
        let event = Some(event).filter(|event| !matches!(event, Event::Stream(_)));
        for event in [Some(status), event].into_iter().flatten() {
            let Some(machine) = self.nodes[at].agent.machine.as_mut() else {
                return;
            };
            for effect in machine.handle(local, event) {
                self.execute_agent_effect(at, effect);
            }
        }
        self.schedule_wake(at);
    }

    fn schedule_wake(&mut self, at: usize) {
        let node = &self.nodes[at];
        let Some(machine) = &node.agent.machine else { return };
        let wake = node.clock.real(machine.next_wake_time()).max(self.now + 1);
        if wake < node.agent.wake_at || node.agent.wake_at <= self.now {
            let generation = node.agent.generation;
            self.nodes[at].agent.wake_at = wake;
            self.at(wake, SimEvent::AgentWake { node: at, generation });
        }
    }

    pub(crate) fn wake_agent(&mut self, at: usize, generation: u32) {
        let agent = &self.nodes[at].agent;
        if agent.generation != generation || agent.wake_at != self.now {
            return;
        }
        if self.paused[at] {
            self.nodes[at].agent.wake_at = Micros::MAX;
            return;
        }
        self.deliver_stream_status(at);
        if self.nodes[at].agent.wake_at <= self.now {
            self.schedule_wake(at);
        }
    }

    /// Delivers the replication stream's status, which also serves as a tick.
    pub(crate) fn deliver_stream_status(&mut self, at: usize) {
        let node = &self.nodes[at];
        let last = node.stream.last_byte.map(|byte| node.clock.local(byte));
        self.deliver_to_agent(at, Event::Stream(last));
    }

    /// Polls the server, and schedules the next poll.
    pub(crate) fn observe(&mut self, at: usize, generation: u32) {
        let node = &self.nodes[at];
        if node.agent.generation != generation {
            return;
        }
        let Some(machine) = &node.agent.machine else { return };
        let every = u64::try_from(machine.observe_every().as_micros()).unwrap_or(100_000);
        self.after(every, SimEvent::AgentObserve { node: at, generation });
        if self.paused[at] {
            return;
        }
        if self.nodes[at].stalled_until <= self.now && self.rng.chance(300) {
            self.nodes[at].disk.flushed = self.nodes[at].disk.committed;
        }
        let node = &self.nodes[at];
        let (frozen, server) = (node.frozen, node.server.as_ref().filter(|server| server.answering));
        if let Some(server) = server
            && !frozen
        {
            let (boot, facts) = (server.boot, server.facts(&node.disk));
            let event = Box::new(Event::Observed {
                boot,
                observation: facts,
            });
            let wait = self.rng.range(300, 6_000);
            self.after(
                wait,
                SimEvent::Agent {
                    node: at,
                    generation,
                    event,
                },
            );
        }
        self.deliver_stream_status(at);
    }

    /// Completes a write of the state file, and checks that the promise does not decrease (I2).
    pub(crate) fn persisted(&mut self, at: usize, generation: u32, durable: DurableState) {
        if self.nodes[at].agent.generation != generation {
            return;
        }
        if self.nodes[at].stalled_until > self.now {
            let until = self.nodes[at].stalled_until;
            self.at(
                until + 500,
                SimEvent::AgentPersisted {
                    node: at,
                    generation,
                    durable,
                },
            );
            return;
        }
        let agent = &mut self.nodes[at].agent;
        // A later write has replaced this one.
        let Some(place) = agent.writing.iter().position(|other| *other == durable) else {
            return;
        };
        agent.writing.drain(..=place);
        let before = agent.durable;
        if durable.promised < before.promised {
            self.breach(
                "I2",
                format!("m{} forgets its promise of epoch {}", at + 1, before.promised),
            );
        }
        if self.sabotage != Some(Sabotage::PromiseNotPersisted) {
            self.nodes[at].agent.durable = durable;
            self.record_promise(at, durable.promised);
        }
        self.deliver_to_agent(at, Event::Persisted(durable));
    }

    /// Whether the agent is running and not frozen. Otherwise it forwards no traffic.
    pub(crate) fn agent_is_running(&self, at: usize) -> bool {
        self.nodes[at].agent.machine.is_some() && !self.paused[at]
    }

    /// Whether this node's proxy is open for `epoch` and has a valid lease.
    pub(crate) fn proxy_serves(&self, at: usize, epoch: u64) -> bool {
        let node = &self.nodes[at];
        let open = matches!(node.agent.proxy.state, ProxyState::Open { epoch: of } if of.0 == epoch);
        let leased = self.sabotage == Some(Sabotage::ProxyIgnoresLease)
            || node
                .agent
                .machine
                .as_ref()
                .is_some_and(|machine| node.clock.local(self.now) < machine.lease_deadline());
        open && leased
    }
}
