//! Process crashes and freezes, and operator requests.

use quorate_model::NodeId;
use quorate_supervisor::mariadb::machine::Request;

use crate::kernel::clock::Micros;
use crate::mariadb::event::Fault;
use crate::mariadb::event::SimEvent;
use crate::mariadb::world::{VOTERS, World};

pub(crate) fn maintenance(node: &NodeId, on: bool) -> Request {
    Request::Maintenance {
        node: node.clone(),
        on,
        why: "kernel update".to_owned(),
        dry_run: false,
    }
}

impl World {
    pub(super) fn fault_freeze(&mut self, fault: &Fault) {
        let node = self.victim();
        let span = self.fault_duration();
        if *fault != Fault::FreezeServer {
            self.pause(node, span);
        }
        if *fault != Fault::FreezeAgent && self.nodes[node].server.is_some() {
            self.nodes[node].frozen = true;
            self.nodes[node].freezes += 1;
            let nonce = self.nodes[node].freezes;
            self.after(span, SimEvent::ThawServer { node, nonce });
        }
    }

    pub(super) fn crash_all_supervisors(&mut self) {
        for supervisor in 0..VOTERS {
            self.crash_supervisor(supervisor);
            let wait = self.fault_duration();
            self.after(wait, SimEvent::SupervisorStart { supervisor });
        }
    }

    /// Injects the faults that the parent module does not handle, and passes partitions on.
    pub(super) fn inject_other_fault(&mut self, fault: &Fault) {
        let leader = self.raft.leader;
        let some = self.rng.index(VOTERS);
        match fault {
            Fault::CrashSupervisor | Fault::CrashLeader => {
                let supervisor = leader.filter(|_| *fault == Fault::CrashLeader).unwrap_or(some);
                self.crash_supervisor(supervisor);
                let wait = self.fault_duration();
                self.after(wait, SimEvent::SupervisorStart { supervisor });
            }
            Fault::CrashSupervisors => self.crash_all_supervisors(),
            Fault::FreezeSupervisor | Fault::FreezeLeader => {
                let supervisor = leader.filter(|_| *fault == Fault::FreezeLeader).unwrap_or(some);
                let (host, span) = (self.supervisor_host(supervisor), self.fault_duration());
                self.pause(host, span);
            }
            Fault::Election => {
                if self.supervisors[some].machine.is_some() {
                    self.elect(some);
                }
            }
            Fault::CrashRouter | Fault::FreezeRouter => {
                let router = self.rng.index(self.routers.len());
                let span = self.fault_duration();
                if *fault == Fault::CrashRouter {
                    self.crash_router(router);
                    self.after(span, SimEvent::RouterStart { router });
                } else {
                    let host = self.router_host(router);
                    self.pause(host, span);
                }
            }
            Fault::BreakLinks => {
                for link in 0..self.links.len() {
                    if self.rng.chance(500) {
                        self.break_link(link, true);
                    }
                }
            }
            Fault::BreakStreams => {
                let node = self.victim();
                self.cut_tunnels(node, false);
            }
            Fault::Switchover | Fault::Pause | Fault::Resume | Fault::Maintenance | Fault::EndMaintenance(_) => {
                self.fault_operator(fault);
            }
            Fault::EndPartition(pairs) => {
                for (from, to) in pairs {
                    self.network.unblock(*from, *to);
                }
            }
            Fault::KillServers => {
                for node in 0..self.nodes.len() {
                    if let Some(boot) = self.nodes[node].server.as_ref().map(|server| server.boot) {
                        self.kill_server(node, boot);
                    }
                }
            }
            _ => self.fault_network(fault),
        }
    }

    fn fault_operator(&mut self, fault: &Fault) {
        let why = "an operator plays".to_owned();
        let request = match fault {
            Fault::Switchover => {
                let to = if self.rng.chance(400) {
                    let node = self.rng.index(self.nodes.len());
                    Some(self.nodes[node].id.clone())
                } else {
                    None
                };
                Request::Switchover {
                    to,
                    why,
                    epoch: None,
                    dry_run: false,
                }
            }
            Fault::Pause => {
                let span = self.fault_duration();
                self.after(span, SimEvent::Fault(Fault::Resume));
                let duration = self.rng.chance(500).then(|| std::time::Duration::from_micros(span));
                Request::Pause { why, duration }
            }
            Fault::Maintenance => {
                let (node, span) = (self.victim(), 2 * self.fault_duration());
                self.after(span, SimEvent::Fault(Fault::EndMaintenance(node)));
                maintenance(&self.nodes[node].id, true)
            }
            Fault::EndMaintenance(node) => maintenance(&self.nodes[*node].id, false),
            _ => Request::Resume { why },
        };
        self.submit_request(&request);
    }

    /// Freezes the agent, supervisor or router on `host` for `fault_duration`, as SIGSTOP does.
    pub(crate) fn pause(&mut self, host: usize, span: Micros) {
        self.paused[host] = true;
        self.pauses[host] += 1;
        let nonce = self.pauses[host];
        self.trace
            .log(self.now, || format!("host {host} stands still for {} ms", span / 1000));
        self.after(span, SimEvent::Unpause { host, nonce });
    }
}
