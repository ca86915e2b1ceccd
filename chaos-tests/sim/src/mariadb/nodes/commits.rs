//! The simulated commit path (binlog, semi-sync wait, InnoDB commit), commit freezes, and the replica's applier.

use quorate_agent::machine::{Event, StepResult};
use quorate_model::Epoch;

use crate::kernel::clock::Micros;
use crate::mariadb::event::{ClientReply, SimEvent};
use crate::mariadb::nodes::database::{Freeze, Txn, Waiter};
use crate::mariadb::world::World;

impl World {
    /// Writes a transaction to the binlog, and then waits for an acknowledgement if semi-sync is enabled
    /// (`AFTER_SYNC`).
    pub(crate) fn commit_on(&mut self, at: usize, waiter: Waiter) {
        let Some(server) = self.nodes[at].server.as_mut() else {
            return;
        };
        if server.freeze != Freeze::No {
            server.queued.push_back(waiter);
            return;
        }
        let first = match waiter {
            Waiter::Epoch { epoch, .. } => Epoch(epoch).first_seq(),
            Waiter::Client { .. } | Waiter::Probe { .. } => 0,
        };
        let uid = self.unique();
        let node = &mut self.nodes[at];
        let txn = Txn {
            server: node.server_id,
            seq: (node.disk.end() + 1).max(first),
            uid,
        };
        node.disk.prepare(txn);
        let Some(server) = node.server.as_mut() else { return };
        server.waiting.push_back((txn.seq, waiter));
        if server.armed {
            self.wake_streams(at);
        } else {
            server.unprotected += 1;
            self.wake_streams(at);
            self.acknowledged(at, txn.seq);
        }
    }

    /// Commits all transactions up to `seq` in InnoDB, and replies to their waiters.
    pub(crate) fn acknowledged(&mut self, at: usize, seq: u64) {
        let node = &mut self.nodes[at];
        let reached = node.disk.binlog.partition_point(|txn| txn.seq <= seq);
        if reached > node.disk.committed {
            node.disk.flushed = node.disk.flushed.max(node.disk.committed.saturating_sub(1));
            node.disk.committed = reached;
        }
        loop {
            let Some(server) = self.nodes[at].server.as_mut() else {
                return;
            };
            let Some((seq, waiter)) = server.waiting.front().copied().filter(|(waiting, _)| *waiting <= seq) else {
                break;
            };
            server.waiting.pop_front();
            self.reply_to_waiter(at, seq, waiter);
        }
        self.try_freeze(at);
    }

    fn reply_to_waiter(&mut self, at: usize, seq: u64, waiter: Waiter) {
        let Some(txn) = self.nodes[at].disk.find(seq) else {
            return;
        };
        match waiter {
            Waiter::Client { client, session, write } => {
                let answer = ClientReply::Ok { seq, uid: txn.uid };
                self.reply_to_client(at, client, session, Some(write), answer);
            }
            Waiter::Probe { generation, probe } => {
                let event = Box::new(Event::ProbeDone { probe, ok: true });
                self.after(
                    200,
                    SimEvent::Agent {
                        node: at,
                        generation,
                        event,
                    },
                );
            }
            Waiter::Epoch { generation, step, .. } => {
                self.edit(at, |server| {
                    server.epoch_row_waits = false;
                    server.epoch_row = seq;
                });
                if self.nodes[at].agent.generation == generation {
                    self.step_result(at, step, StepResult::Written(txn.gtid()));
                }
            }
        }
    }

    /// Completes a requested freeze once no commit waits for an acknowledgement.
    pub(crate) fn try_freeze(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(server) = node.server.as_mut() else { return };
        let Freeze::Requested { generation, step, .. } = server.freeze else {
            return;
        };
        if !server.waiting.is_empty() {
            return;
        }
        server.freeze = Freeze::Active;
        let position = node.disk.position(node.disk.end());
        self.trace
            .log(self.now, || format!("m{}: commits frozen at {position}", at + 1));
        if self.nodes[at].agent.generation == generation {
            self.step_result(at, step, StepResult::Frozen(position));
        }
    }

    pub(crate) fn freeze_ends(&mut self, at: usize, boot: u64, step: u64) {
        let Some(server) = self.nodes[at].server.as_ref().filter(|server| server.boot == boot) else {
            return;
        };
        if matches!(server.freeze, Freeze::Requested { step: requested, .. } if requested == step) {
            self.thaw_commits(at);
            self.step_done(at, step, Err("commits could not be frozen in time".to_owned()));
        }
    }

    pub(crate) fn thaw_commits(&mut self, at: usize) {
        let Some(server) = self.nodes[at].server.as_mut() else {
            return;
        };
        server.freeze = Freeze::No;
        let queued = std::mem::take(&mut server.queued);
        for waiter in queued {
            self.commit_on(at, waiter);
        }
    }

    /// Applies the next transaction of the relay log.
    pub(crate) fn apply(&mut self, at: usize, boot: u64) {
        let node = &self.nodes[at];
        let Some(server) = node
            .server
            .as_ref()
            .filter(|server| server.boot == boot && server.applier)
        else {
            return;
        };
        // With primary-side semi-sync enabled, a replica's applier blocks waiting for an acknowledgement (M10).
        if server.armed {
            return;
        }
        if node.frozen {
            self.nodes[at].server_backlog.push(SimEvent::Apply { node: at, boot });
            return;
        }
        if node.stalled_until > self.now {
            let until = node.stalled_until;
            self.at(until + 100, SimEvent::Apply { node: at, boot });
            return;
        }
        let Some(txn) = node.disk.next_to_apply() else { return };
        self.nodes[at].disk.apply(txn);
        if self.nodes[at].disk.next_to_apply().is_some() {
            let wait: Micros = self.nodes[at].apply_time;
            self.after(wait, SimEvent::Apply { node: at, boot });
        }
    }
}
