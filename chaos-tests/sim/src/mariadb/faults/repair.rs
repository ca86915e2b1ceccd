//! Resumes frozen processes, and ends all faults at the end of a run.

use quorate_agent::machine::Event;

use crate::mariadb::event::SimEvent;
use crate::mariadb::world::{VOTERS, World};

impl World {
    /// Resumes a frozen process, as SIGCONT does. Queued events are delivered in order; timers that were due may fire
    /// first.
    pub(crate) fn unpause(&mut self, host: usize, nonce: u64) {
        if !self.paused[host] || self.pauses[host] != nonce {
            return;
        }
        self.paused[host] = false;
        self.trace.log(self.now, || format!("host {host} resumes"));
        let backlog = std::mem::take(&mut self.backlog[host]);
        if host < self.nodes.len() && self.rng.chance(500) {
            self.deliver_stream_status(host);
        }
        for queued in backlog {
            self.at(self.now, queued);
        }
        if host < self.nodes.len() {
            let generation = self.nodes[host].agent.generation;
            let event = Box::new(Event::Tick);
            self.after(
                1,
                SimEvent::Agent {
                    node: host,
                    generation,
                    event,
                },
            );
        }
    }

    pub(crate) fn thaw_server(&mut self, node: usize, nonce: u64) {
        if self.nodes[node].freezes != nonce || !self.nodes[node].frozen {
            return;
        }
        self.nodes[node].frozen = false;
        for queued in std::mem::take(&mut self.nodes[node].server_backlog) {
            self.at(self.now, queued);
        }
    }

    /// Ends all faults and restarts stopped processes. The cluster must then recover without an operator.
    pub(crate) fn heal(&mut self) {
        self.trace.log(self.now, || "HEAL".to_owned());
        self.healed = Some(self.now);
        self.network.heal();
        for host in 0..self.paused.len() {
            let nonce = self.pauses[host];
            self.unpause(host, nonce);
        }
        for node in 0..self.nodes.len() {
            let nonce = self.nodes[node].freezes;
            self.thaw_server(node, nonce);
            self.nodes[node].stalled_until = self.nodes[node].stalled_until.min(self.now);
            self.nodes[node].apply_time = self.nodes[node].apply_time.min(2_000);
            self.after(500_000, SimEvent::AgentStart { node });
        }
        for supervisor in 0..VOTERS {
            self.after(500_000, SimEvent::SupervisorStart { supervisor });
        }
        for router in 0..self.routers.len() {
            self.after(500_000, SimEvent::RouterStart { router });
        }
        self.reset_progress();
    }
}
