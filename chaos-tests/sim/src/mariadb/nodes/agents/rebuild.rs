//! Simulated rebuilds, which replace a node's data directory with a copy from another node.

use quorate_agent::machine::{Event, Identity, RebuildJob};

use crate::mariadb::event::SimEvent;
use crate::mariadb::world::World;

/// Added to a node's server ID at each rebuild, so that no ID is reused.
const SERVER_ID_STEP: u32 = 100;

impl World {
    /// Starts a rebuild, or cancels the current one if `job` is `None`.
    pub(super) fn rebuild(&mut self, at: usize, job: Option<RebuildJob>) {
        self.trace.log(self.now, || format!("m{}: rebuild {job:?}", at + 1));
        let generation = self.nodes[at].agent.generation;
        self.nodes[at].agent.rebuild.clone_from(&job);
        let wait = self.rng.range(1_000, 3_000_000);
        if let Some(job) = job {
            self.after(
                wait,
                SimEvent::Rebuilt {
                    node: at,
                    generation,
                    job,
                },
            );
        } else {
            let event = Box::new(Event::RebuildEnded { installed: None });
            self.after(
                wait / 1_000,
                SimEvent::Agent {
                    node: at,
                    generation,
                    event,
                },
            );
        }
    }

    /// Replaces the data directory with the copy. Retries later if the source is unavailable.
    pub(crate) fn rebuilt(&mut self, at: usize, generation: u32, job: RebuildJob) {
        if self.nodes[at].agent.generation != generation || self.nodes[at].agent.rebuild.as_ref() != Some(&job) {
            return;
        }
        let source = self.node_of(&job.source).filter(|source| {
            let server = self.nodes[*source].server.as_ref();
            server.is_some_and(|server| server.answering)
                && !self.nodes[*source].frozen
                && self.agent_is_running(*source)
                && self.network.connected(at, *source)
        });
        let Some(source) = source else {
            self.after(
                500_000,
                SimEvent::Rebuilt {
                    node: at,
                    generation,
                    job,
                },
            );
            return;
        };
        if self.nodes[at].server.is_some() {
            self.breach(
                "shell",
                format!("the data directory of m{} is replaced under its server", at + 1),
            );
            return;
        }
        self.check_replaced_directory(at);
        let disk = self.nodes[source].disk.copy();
        let node = &mut self.nodes[at];
        node.agent.rebuild = None;
        node.disk = disk;
        node.server_id += SERVER_ID_STEP;
        node.incarnation = job.incarnation(&node.id);
        let installed = Some(Identity {
            node: node.id.clone(),
            incarnation: node.incarnation.clone(),
            server_id: node.server_id,
        });
        self.deliver_to_agent_if_current(at, generation, Event::RebuildEnded { installed });
    }

    /// I12: a data directory that is replaced does not have the only copy of an acknowledged write.
    fn check_replaced_directory(&mut self, at: usize) {
        let held = |node: usize, seq, uid| self.nodes[node].disk.find(seq).is_some_and(|txn| txn.uid == uid);
        let only = self.oracle.acknowledged.iter().find(|acked| {
            let elsewhere = (0..self.nodes.len()).any(|other| other != at && held(other, acked.seq, acked.uid));
            held(at, acked.seq, acked.uid) && !elsewhere
        });
        if let Some(seq) = only.map(|acked| acked.seq) {
            let what = format!(
                "m{} replaces its directory, which has the only copy of the acknowledged write {seq}",
                at + 1
            );
            self.breach("I12", what);
        }
    }
}
