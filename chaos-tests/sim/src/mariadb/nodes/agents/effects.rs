//! Executes the effects of an agent's state machine.

use quorate_agent::machine::{Effect, Event, ProxyPolicy};
use quorate_model::Epoch;
use quorate_model::mariadb::{AgentReport, ProxyState, ServerState};

use crate::mariadb::event::{SimEvent, Upward};
use crate::mariadb::links::Dialler;
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

impl World {
    pub(super) fn execute_agent_effect(&mut self, at: usize, effect: Effect) {
        let generation = self.nodes[at].agent.generation;
        match effect {
            Effect::Persist(durable) => {
                self.nodes[at].agent.writing.push(durable);
                let wait = self.rng.range(300, 6_000);
                self.after(
                    wait,
                    SimEvent::AgentPersisted {
                        node: at,
                        generation,
                        durable,
                    },
                );
            }
            Effect::Start { boot, binlog } => self.start_server(at, boot, binlog),
            Effect::Kill { boot, .. } => self.kill_server(at, boot),
            Effect::Step { id, step } => {
                self.check_step(at, &step);
                self.trace.log(self.now, || format!("m{}: step {id} {step:?}", at + 1));
                let boot = self.nodes[at].server.as_ref().map_or(0, |server| server.boot);
                let wait = self.rng.range(200, 3_000);
                self.after(
                    wait,
                    SimEvent::Step {
                        node: at,
                        generation,
                        boot,
                        id,
                        step,
                    },
                );
            }
            Effect::CancelStep { id } => {
                self.nodes[at].agent.cancelled.insert(id);
            }
            Effect::ProxyPolicy(proxy) => self.set_proxy(at, proxy),
            Effect::Relay(target) => self.set_relay(at, target),
            Effect::Report(mut report) => {
                report.links = self.link_probes(at);
                self.send_report(at, &report);
            }
            Effect::RequestFailsafe { epoch, seq, release } => self.request_failsafe(at, epoch, seq, release),
            Effect::ReplyFailsafe { to, epoch, seq, ttl } => {
                if let Some(to) = self.node_of(&to) {
                    let by = self.nodes[at].id.clone();
                    let event = Box::new(Event::FailsafeGranted { by, epoch, seq, ttl });
                    self.send_failsafe(at, to, event);
                }
            }
            Effect::Rebuild(job) => self.rebuild(at, job),
            Effect::Probe(probe) => {
                let wait = self.rng.range(200, 2_000);
                self.after(
                    wait,
                    SimEvent::Probe {
                        node: at,
                        generation,
                        probe,
                    },
                );
            }
            Effect::Exit => {
                self.crash_agent(at, false);
                self.after(1_000_000, SimEvent::AgentStart { node: at });
            }
        }
    }

    fn send_report(&mut self, at: usize, report: &AgentReport) {
        self.trace.log(self.now, || {
            format!(
                "m{}: report {} promised {} proxy {:?} {:?} {:?} vouch {} ackable {:?} io {:?}",
                at + 1,
                report.seq,
                report.promised,
                report.proxy_state,
                report.progress,
                describe_server(report),
                report.vouch,
                report.accepts_acks_from,
                report.source_silence,
            )
        });
        self.nodes[at].agent.last_report = Some(Box::new(report.clone()));
        for link in 0..self.links.len() {
            if self.links[link].dialler == Dialler::Agent(at) {
                self.send_up(link, Upward::Report(Box::new(report.clone())));
            }
        }
    }

    fn set_proxy(&mut self, at: usize, proxy: ProxyPolicy) {
        self.trace.log(self.now, || {
            format!("m{}: proxy {:?} acks {:?}", at + 1, proxy.state, proxy.ack_set)
        });
        let before = std::mem::replace(&mut self.nodes[at].agent.proxy, proxy);
        if self.sabotage == Some(Sabotage::ProxyIgnoresLease)
            && let ProxyState::Open { epoch } = before.state
            && self.nodes[at].agent.proxy.state == (ProxyState::Replicas { epoch })
        {
            self.nodes[at].agent.proxy.state = before.state;
        }
        self.check_proxy(at);
        self.check_instant();
        let epoch = self.nodes[at].proxy_epoch();
        let cut: Vec<usize> = self.nodes[at]
            .tunnels
            .keys()
            .copied()
            .filter(|replica| self.nodes[*replica].stream.epoch != epoch)
            .collect();
        for replica in cut {
            self.cut_tunnel(at, replica);
        }
        self.recheck_clients_at(at);
    }

    /// Sends a failsafe lease request to every connected replica that may acknowledge, or a release to every connected
    /// replica.
    fn request_failsafe(&mut self, at: usize, epoch: Epoch, seq: u64, release: bool) {
        let from = self.nodes[at].id.clone();
        let tunnels: Vec<usize> = self.nodes[at].tunnels.keys().copied().collect();
        for to in tunnels {
            if !release && !self.nodes[at].agent.proxy.ack_set.contains(&self.nodes[to].id) {
                continue;
            }
            let event = Box::new(Event::FailsafeRequested {
                from: from.clone(),
                epoch,
                seq,
                release,
            });
            self.send_failsafe(at, to, event);
        }
    }

    /// Sends a failsafe request or reply over the network.
    fn send_failsafe(&mut self, from: usize, to: usize, event: Box<Event>) {
        let wait = self.network.delay(&mut self.rng);
        self.after(
            wait,
            SimEvent::Failsafe {
                from,
                to,
                tries: 0,
                event,
            },
        );
    }

    pub(crate) fn failsafe(&mut self, from: usize, to: usize, tries: u8, event: Event) {
        if self.network.open(from, to) {
            self.deliver_to_agent(to, event);
        } else if tries < 40 {
            self.after(
                40_000,
                SimEvent::Failsafe {
                    from,
                    to,
                    tries: tries + 1,
                    event: Box::new(event),
                },
            );
        }
    }
}

fn describe_server(report: &AgentReport) -> String {
    match &report.server {
        ServerState::Running { facts, .. } => format!(
            "up(bin {} recv {} ro {} armed {} io {:?} waiting {})",
            facts.binlog_pos,
            facts.received,
            facts.read_only,
            facts.semi_sync_primary_on,
            facts.io_thread,
            facts.waiting_commits
        ),
        other => format!("{other:?}"),
    }
}
