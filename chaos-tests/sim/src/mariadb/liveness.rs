//! Checks that the cluster recovers after the last fault.
//!
//! Inputs: the committed state, the nodes' actual data, and the clients' progress. Rule: the run ends once an epoch is
//! open, every replica replicates and is in the ack set, and every client gets replies. Invariant: this happens within
//! `RECOVERY_MAX` (I18 in docs/protocol.md), with every acknowledged write on the primary (I5).

use quorate_model::Epoch;
use quorate_model::mariadb::{IoThread, Phase};
use quorate_supervisor::mariadb::machine::Request;

use super::event::SimEvent;
use super::faults::maintenance;
use super::world::World;
use crate::kernel::clock::Micros;

const CHECK_INTERVAL: Micros = 250_000;
/// The maximum recovery time (I18).
const RECOVERY_MAX: Micros = 40_000_000;

impl World {
    /// Resets the clients' reply counts, so that only replies after the last fault count as progress.
    pub(crate) fn reset_progress(&mut self) {
        for client in &mut self.clients {
            client.replies = 0;
        }
    }

    /// Once the faults are over, ends any pause or maintenance, and ends the run if the cluster has recovered.
    pub(crate) fn check(&mut self) {
        self.after(CHECK_INTERVAL, SimEvent::Check);
        let Some(healed) = self.healed else { return };
        if self.raft.committed_state().paused.is_some() {
            self.submit_request(&Request::Resume {
                why: "the storm is over".to_owned(),
            });
            return;
        }
        let in_maintenance = self.raft.committed_state().maintenance.keys().next().cloned();
        if let Some(node) = &in_maintenance {
            self.submit_request(&maintenance(node, false));
        }
        match self
            .unfinished()
            .or_else(|| in_maintenance.map(|node| format!("{node} is still in maintenance")))
        {
            None => {
                self.done = true;
                self.check_history();
            }
            Some(why) if self.now - healed > RECOVERY_MAX => {
                self.breach(
                    "I18",
                    format!("{} s after the last fault: {why}", RECOVERY_MAX / 1_000_000),
                );
            }
            Some(_) => {}
        }
    }

    /// Whether this node needs a rebuild.
    fn diverged(&self, at: usize, primary: usize) -> bool {
        self.errant_epochs(at, primary).next().is_some()
    }

    /// The epoch of each transaction up to the primary's position that the primary does not have.
    fn errant_epochs(&self, at: usize, primary: usize) -> impl Iterator<Item = Epoch> {
        let ours = &self.nodes[at].disk;
        let theirs = &self.nodes[primary].disk;
        ours.transactions()
            .take_while(|txn| txn.seq <= theirs.end())
            .filter(|txn| theirs.find(txn.seq).map(|other| other.uid) != Some(txn.uid))
            .map(|txn| Epoch::of_seq(txn.seq))
    }

    /// The reason why the cluster has not recovered yet, if any. Also checks for unexplained divergence and lost
    /// writes.
    fn unfinished(&mut self) -> Option<String> {
        let state = self.raft.committed_state().clone();
        let Some(primary) = state.primary.as_ref().and_then(|id| self.node_of(id)) else {
            return Some(self.with_wait_reasons("no primary"));
        };
        if state.phase != Phase::Open {
            return Some(self.with_wait_reasons(&format!("epoch {} is {:?}", state.epoch, state.phase)));
        }
        for at in (0..self.nodes.len()).filter(|at| *at != primary) {
            if self.diverged(at, primary) {
                // An old primary that is not restarted yet still has its unacknowledged tail.
                let gated = self.nodes[at]
                    .server
                    .as_ref()
                    .is_some_and(|server| server.answering && !server.armed);
                if !gated {
                    return Some(self.with_wait_reasons(&format!("m{} is not restarted yet", at + 1)));
                }
                // An epoch that never opened has only its epoch row, so the next election need not wait for its ack set.
                let has_opened = |epoch| self.truth.openings.iter().any(|opening| opening.epoch == epoch);
                if !self.nodes[at].disk.received_outside_ack_set && self.errant_epochs(at, primary).any(has_opened) {
                    self.breach(
                        "rejoin",
                        format!("m{} diverged, although it received nothing outside the ack set", at + 1),
                    );
                }
                return Some(self.with_wait_reasons(&format!("m{} has diverged and is not rebuilt yet", at + 1)));
            }
            let is_replicating = self.nodes[at].stream.source == Some(primary)
                && self.nodes[at]
                    .server
                    .as_ref()
                    .is_some_and(|server| server.io == IoThread::Yes);
            if !is_replicating {
                return Some(self.with_wait_reasons(&format!("m{} does not replicate from m{}", at + 1, primary + 1)));
            }
            if !state.ack_set.contains_key(&self.nodes[at].id) {
                return Some(self.with_wait_reasons(&format!("m{} is not in the ack set", at + 1)));
            }
            if !self.nodes[primary].agent.proxy.ack_set.contains(&self.nodes[at].id) {
                return Some(self.with_wait_reasons(&format!("the acknowledgements of m{} do not pass", at + 1)));
            }
            let old = self.now.saturating_sub(1_000_000);
            let acked_writes = self.oracle.acknowledged.iter().filter(|acked| acked.at < old);
            let missing = acked_writes.rev().take(200).find(|acked| {
                self.nodes[at]
                    .disk
                    .find(acked.seq)
                    .is_none_or(|txn| txn.uid != acked.uid)
            });
            if let Some(missing) = missing {
                return Some(self.with_wait_reasons(&format!(
                    "m{} lacks the acknowledged write {}",
                    at + 1,
                    missing.seq
                )));
            }
        }
        let idle = self.clients.iter().position(|client| client.replies < 2);
        if let Some(idle) = idle {
            return Some(self.with_wait_reasons(&format!("client {idle} gets no answers")));
        }
        let lost = self.oracle.acknowledged.iter().find(|acked| {
            self.nodes[primary]
                .disk
                .find(acked.seq)
                .is_none_or(|txn| txn.uid != acked.uid)
        });
        if let Some(lost) = lost.copied() {
            self.breach("I5", format!("the acknowledged write {} is gone", lost.seq));
        }
        None
    }

    /// Appends the reasons for which the supervisors' plans wait to `what`.
    fn with_wait_reasons(&self, what: &str) -> String {
        let held = self
            .supervisors
            .iter()
            .filter_map(|host| host.machine.as_ref()?.plan())
            .flat_map(|plan| {
                plan.held_back
                    .iter()
                    .map(|held| format!("{} waits for {}", held.what, held.waiting_for))
            });
        let held: Vec<String> = held.collect();
        format!("{what} [{}]", held.join("; "))
    }
}
