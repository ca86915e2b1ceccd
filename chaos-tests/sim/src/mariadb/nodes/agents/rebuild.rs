//! Simulated rebuilds, which replace a node's data directory with a copy from another node.

use quorate_agent::machine::{Event, Identity, RebuildJob};

use crate::mariadb::event::What;
use crate::mariadb::world::World;

/// Added to a node's server ID at each rebuild, so that no ID is reused.
const NEXT_SERVER: u32 = 100;

impl World {
    /// Starts a rebuild, or cancels the current one if `job` is `None`.
    pub(super) fn rebuild(&mut self, at: usize, job: Option<RebuildJob>) {
        self.trace.say(self.now, || format!("m{}: rebuild {job:?}", at + 1));
        let life = self.nodes[at].agent.life;
        self.nodes[at].agent.rebuild.clone_from(&job);
        let wait = self.rng.range(1_000, 3_000_000);
        if let Some(job) = job {
            self.after(wait, What::Rebuilt { node: at, life, job });
        } else {
            let event = Box::new(Event::RebuildEnded { placed: None });
            self.after(wait / 1_000, What::Agent { node: at, life, event });
        }
    }

    /// Replaces the data directory with the copy. Retries later if the source is unavailable.
    pub(crate) fn rebuilt(&mut self, at: usize, life: u32, job: RebuildJob) {
        if self.nodes[at].agent.life != life || self.nodes[at].agent.rebuild.as_ref() != Some(&job) {
            return;
        }
        let source = self.node_of(&job.source).filter(|source| {
            let server = self.nodes[*source].server.as_ref();
            server.is_some_and(|server| server.answering)
                && !self.nodes[*source].frozen
                && self.agent_works(*source)
                && self.network.both(at, *source)
        });
        let Some(source) = source else {
            self.after(500_000, What::Rebuilt { node: at, life, job });
            return;
        };
        if self.nodes[at].server.is_some() {
            self.breach(
                "shell",
                format!("the data directory of m{} is replaced under its server", at + 1),
            );
            return;
        }
        self.judge_giving_up(at);
        let disk = self.nodes[source].disk.copy();
        let node = &mut self.nodes[at];
        node.agent.rebuild = None;
        node.disk = disk;
        node.server_id += NEXT_SERVER;
        node.incarnation = job.incarnation(&node.id);
        let placed = Some(Identity {
            node: node.id.clone(),
            incarnation: node.incarnation.clone(),
            server_id: node.server_id,
        });
        self.agent_hears(at, life, Event::RebuildEnded { placed });
    }

    /// I12: a data directory that is replaced does not have the only copy of an acknowledged write.
    fn judge_giving_up(&mut self, at: usize) {
        let held = |node: usize, seq, uid| self.nodes[node].disk.find(seq).is_some_and(|txn| txn.uid == uid);
        let only = self.oracle.promised.iter().find(|promise| {
            let elsewhere = (0..self.nodes.len()).any(|other| other != at && held(other, promise.seq, promise.uid));
            held(at, promise.seq, promise.uid) && !elsewhere
        });
        if let Some(seq) = only.map(|promise| promise.seq) {
            let what = format!(
                "m{} gives up its directory with the only copy of the acknowledged write {seq}",
                at + 1
            );
            self.breach("I12", what);
        }
    }
}
