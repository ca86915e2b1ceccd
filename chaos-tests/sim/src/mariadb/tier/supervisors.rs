//! The supervisor's simulated I/O: delivers events to the real state machine and executes its effects.

use std::time::Duration;

use quorate_model::UnixMillis;
use quorate_model::mariadb::VoterView;
use quorate_supervisor::mariadb::machine::{Effect, Event, Machine, OperatorRequest, Request, Settings};

use crate::kernel::clock::Micros;
use crate::mariadb::event::{Downward, SimEvent};
use crate::mariadb::links::Dialler;
use crate::mariadb::world::{VOTERS, World};

const TICK: Micros = 40_000;

impl World {
    pub(crate) fn start_supervisor(&mut self, at: usize) {
        if self.supervisors[at].machine.is_some() {
            return;
        }
        let nonce = self.unique();
        let spec = self.spec.clone();
        let host = &mut self.supervisors[at];
        host.generation += 1;
        host.leads = None;
        host.unresolved_proposals.clear();
        host.ticking = false;
        let settings = Settings {
            me: host.id.clone(),
            spec,
            spec_digest: Some(String::new()),
            supervisors: 1,
            nonce,
            authority: Duration::from_millis(1500),
        };
        host.machine = Some(Machine::new(settings, host.clock.local(self.now)));
        let (generation, applied) = (host.generation, host.applied);
        self.trace.log(self.now, || format!("s{}: starts", at + 1));
        if applied > 0 {
            let state = self.raft.states[applied].clone();
            self.deliver_to_supervisor(at, Event::Applied(state));
        }
        for link in 0..self.links.len() {
            if self.links[link].supervisor == at {
                let wait = self.rng.below(100_000);
                self.after(wait, SimEvent::Dial { link });
            }
        }
        self.after(
            TICK,
            SimEvent::SupervisorTick {
                supervisor: at,
                generation,
            },
        );
    }

    pub(crate) fn crash_supervisor(&mut self, at: usize) {
        if self.supervisors[at].machine.take().is_none() {
            return;
        }
        self.trace.log(self.now, || format!("s{}: dies", at + 1));
        let host = self.supervisor_host(at);
        let supervisor = &mut self.supervisors[at];
        supervisor.generation += 1;
        supervisor.leads = None;
        if self.raft.leader == Some(at) {
            self.raft.leader = None;
        }
        let supervisor = &mut self.supervisors[at];
        // The last applied entries may have to be applied again.
        supervisor.applied = supervisor
            .applied
            .saturating_sub(usize::try_from(self.rng.below(3)).unwrap_or(0));
        self.backlog[host].clear();
        self.paused[host] = false;
        for link in 0..self.links.len() {
            if self.links[link].supervisor == at {
                self.break_link(link, true);
            }
        }
    }

    pub(crate) fn deliver_to_supervisor_if_current(&mut self, at: usize, generation: u32, event: Event) {
        if self.supervisors[at].generation == generation {
            self.deliver_to_supervisor(at, event);
        }
    }

    pub(crate) fn deliver_to_supervisor(&mut self, at: usize, event: Event) {
        let host = self.supervisor_host(at);
        let generation = self.supervisors[at].generation;
        if self.paused[host] {
            self.backlog[host].push(SimEvent::Supervisor {
                supervisor: at,
                generation,
                event: Box::new(event),
            });
            return;
        }
        let local = self.supervisors[at].clock.local(self.now);
        let Some(machine) = self.supervisors[at].machine.as_mut() else {
            return;
        };
        let effects = machine.handle(local, event);
        for effect in effects {
            self.execute_supervisor_effect(at, effect);
        }
    }

    pub(crate) fn tick_supervisor(&mut self, at: usize, generation: u32) {
        if self.supervisors[at].generation != generation {
            return;
        }
        let host = self.supervisor_host(at);
        if self.paused[host] {
            // A frozen process queues one tick, not one for each interval.
            if !std::mem::replace(&mut self.supervisors[at].ticking, true) {
                self.backlog[host].push(SimEvent::SupervisorTick {
                    supervisor: at,
                    generation,
                });
            }
            return;
        }
        self.supervisors[at].ticking = false;
        self.after(
            TICK,
            SimEvent::SupervisorTick {
                supervisor: at,
                generation,
            },
        );
        self.deliver_to_supervisor(
            at,
            Event::Tick {
                unix: UnixMillis(self.now / 1000),
            },
        );
    }

    fn execute_supervisor_effect(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Propose(command) => {
                self.trace
                    .log(self.now, || format!("s{}: proposes {:?}", at + 1, command.change));
                self.record_plan(at);
                self.propose(at, command);
            }
            Effect::Send { node, order } => {
                self.trace.log(self.now, || format!("s{}: to {node} {order:?}", at + 1));
                if let Some(link) = self.link_to(at, self.node_of(&node)) {
                    self.send_down(link, Downward::Order(order));
                }
            }
            Effect::Grant { node, grant } => {
                if let Some(link) = self.link_to(at, self.node_of(&node)) {
                    self.send_down(link, Downward::Lease(grant));
                }
            }
            Effect::Routes(table) => {
                self.trace.log(self.now, || {
                    format!("s{}: routes epoch {} {:?}", at + 1, table.epoch, table.writable)
                });
                for link in 0..self.links.len() {
                    if self.links[link].supervisor == at && matches!(self.links[link].dialler, Dialler::Router(_)) {
                        self.send_down(link, Downward::Routes(table.clone()));
                    }
                }
            }
            Effect::View(view) => {
                for to in (0..VOTERS).filter(|to| *to != at) {
                    let wait = self.network.delay(&mut self.rng);
                    self.after(
                        wait,
                        SimEvent::View {
                            from: at,
                            to,
                            view: Box::new(view.clone()),
                        },
                    );
                }
            }
            Effect::Answer { request, answer } => {
                self.trace
                    .log(self.now, || format!("s{}: answers {request}: {answer:?}", at + 1));
            }
            Effect::Alarm(violations) => {
                if let Some(first) = violations.first() {
                    self.breach("audit", format!("s{} stopped a plan: {first:?}", at + 1));
                }
            }
        }
    }

    fn link_to(&self, supervisor: usize, node: Option<usize>) -> Option<usize> {
        let node = node?;
        let wanted = Dialler::Agent(node);
        self.links
            .iter()
            .position(|link| link.supervisor == supervisor && link.dialler == wanted)
    }

    pub(crate) fn deliver_view(&mut self, from: usize, to: usize, view: VoterView) {
        if self.network.open(self.supervisor_host(from), self.supervisor_host(to)) {
            self.deliver_to_supervisor(to, Event::VoterView(view));
        }
    }

    /// Sends an operator's request to every supervisor; the leader executes it.
    pub(crate) fn submit_request(&mut self, request: &Request) {
        for at in 0..VOTERS {
            let id = self.unique();
            let submitted = OperatorRequest {
                id,
                by: "operator".to_owned(),
                request: request.clone(),
            };
            self.deliver_to_supervisor(at, Event::Request(submitted));
        }
    }
}
