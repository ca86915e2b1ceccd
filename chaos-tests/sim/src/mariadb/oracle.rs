//! Checks the MariaDB invariants at each event that could violate one.
//!
//! Inputs: the nodes' actual data, the committed state, and the writes that were acknowledged to clients; never a
//! component's own view. Rule: the first violation ends the run. Each check names its invariants, which are specified
//! in docs/protocol.md.

use std::collections::BTreeMap;

use quorate_agent::machine::Step;
use quorate_model::mariadb::{Phase, ProxyState, State};
use quorate_model::{Epoch, NodeId};

use super::ledger::AcknowledgedWrite;
use super::nodes::database::Freeze;
use super::nodes::servers::step_epoch;
use super::world::World;
use crate::Breach;
use crate::kernel::clock::Micros;

impl World {
    /// Records a violation. The first one ends the run.
    pub(crate) fn breach(&mut self, invariant: &'static str, what: String) {
        self.trace.log(self.now, || format!("BREACH of {invariant}: {what}"));
        if self.oracle.breach.is_none() {
            let at = self.now;
            self.oracle.breach = Some(Breach { invariant, what, at });
        }
    }

    fn holds(&self, at: usize, seq: u64, uid: u64) -> bool {
        self.nodes[at].disk.find(seq).is_some_and(|txn| txn.uid == uid)
    }

    /// I4, I5: the elected position includes every acknowledged write. Records the history that the epoch starts from.
    pub(crate) fn check_election(&mut self, before: &State, candidate: &NodeId) {
        let required = self.raft.committed_state().required.seq(0).unwrap_or(0);
        let Some(elected) = self.node_of(candidate) else { return };
        // The candidate may have restarted since its report and lost its last transactions. Another node then supplies
        // the history.
        let Some(source) = (0..self.nodes.len())
            .filter(|at| self.nodes[*at].disk.received() >= required)
            .min_by_key(|at| *at != elected)
        else {
            return;
        };
        let held = self.nodes[source]
            .disk
            .transactions()
            .take_while(|txn| txn.seq <= required);
        let history: BTreeMap<u64, u64> = held.map(|txn| (txn.seq, txn.uid)).collect();
        let lost = self
            .oracle
            .acknowledged
            .iter()
            .find(|acked| history.get(&acked.seq) != Some(&acked.uid));
        if let Some(lost) = lost.copied() {
            self.breach(
                "I4",
                format!(
                    "{candidate} is elected at {required} without the acknowledged write {}",
                    lost.seq
                ),
            );
        }
        let epoch = before.epoch.0;
        self.oracle.elected.insert(epoch, history);
    }

    /// I5: the primary has every acknowledged write when its epoch opens.
    pub(crate) fn check_opening(&mut self) {
        let state = self.raft.committed_state().clone();
        let Some(primary) = state.primary.as_ref().and_then(|id| self.node_of(id)) else {
            return;
        };
        let lost = self
            .oracle
            .acknowledged
            .iter()
            .find(|acked| !self.holds(primary, acked.seq, acked.uid));
        if let Some(lost) = lost.copied() {
            self.breach(
                "I5",
                format!(
                    "epoch {} opens on m{} without the acknowledged write {}",
                    state.epoch,
                    primary + 1,
                    lost.seq
                ),
            );
        }
    }

    /// I3, I7, I8: checks a replica's acknowledgement that the primary's proxy forwards.
    pub(crate) fn check_replica_ack(&mut self, primary: usize, replica: usize, seq: u64) {
        let Some(epoch) = self.nodes[primary].proxy_epoch() else {
            return;
        };
        let state = self.raft.committed_state().clone();
        // The committed ack set belongs to this epoch until the next epoch's election.
        let deciding = state.epoch.0 == epoch || (state.epoch.0 == epoch + 1 && state.phase == Phase::Revoking);
        if deciding && !state.ack_set.contains_key(&self.nodes[replica].id) {
            self.breach(
                "I3",
                format!(
                    "m{} acknowledges m{} outside the ack set of epoch {epoch}",
                    replica + 1,
                    primary + 1
                ),
            );
        }
        let disk = &self.nodes[primary].disk;
        let fresh = disk.binlog.iter().skip(disk.committed).take_while(|txn| txn.seq <= seq);
        let later = self.oracle.elected.range(epoch + 1..).next();
        if let Some((next, history)) = later {
            let lost = fresh
                .into_iter()
                .find(|txn| history.get(&txn.seq) != Some(&txn.uid))
                .map(|txn| txn.seq);
            if let Some(lost) = lost {
                let what = format!(
                    "m{} has {lost} acknowledged under epoch {epoch}, which epoch {next} lacks",
                    primary + 1
                );
                self.breach("I7", what);
            }
        }
        self.check_single_writer();
    }

    /// I8: at most one node can acknowledge clients.
    pub(crate) fn check_single_writer(&mut self) {
        let able: Vec<usize> = (0..self.nodes.len()).filter(|at| self.can_acknowledge(*at)).collect();
        if able.len() > 1 {
            self.breach(
                "I8",
                format!("m{} and m{} can both acknowledge writes", able[0] + 1, able[1] + 1),
            );
        }
    }

    fn can_acknowledge(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        let Some(server) = node.server.as_ref().filter(|server| server.answering && !server.killed) else {
            return false;
        };
        let is_streaming = |replica: &usize, stream: &u64| {
            let other = &self.nodes[*replica].stream;
            other.source == Some(at)
                && other.number == *stream
                && node.agent.proxy.ack_set.contains(&self.nodes[*replica].id)
        };
        let acker = node
            .tunnels
            .iter()
            .any(|(replica, stream)| is_streaming(replica, stream));
        // A frozen server commits nothing. The check runs again when it thaws.
        !server.read_only && server.freeze != Freeze::Active && (acker || !server.armed)
    }

    /// I5, I6: records a write that was acknowledged to a client. Another node must have it, and so must every later
    /// elected primary.
    pub(crate) fn check_acknowledged_write(&mut self, node: usize, epoch: u64, seq: u64, uid: u64) {
        let at = self.now;
        let acked = AcknowledgedWrite { at, seq, uid };
        self.oracle.acknowledged.push(acked);
        self.record_write(node, epoch, acked);
        self.oracle.first_write_at.entry(epoch).or_insert(at);
        let copies = (0..self.nodes.len())
            .filter(|other| *other != node && self.holds(*other, seq, uid))
            .count();
        if copies == 0 {
            self.breach(
                "I6",
                format!("m{} confirms write {seq}, which no other node holds", node + 1),
            );
        }
        let missing = self
            .oracle
            .elected
            .range(epoch + 1..)
            .find(|(_, history)| history.get(&seq) != Some(&uid));
        if let Some((next, _)) = missing {
            let what = format!("write {seq} is confirmed under epoch {epoch}, and epoch {next} started without it");
            self.breach("I5", what);
        }
    }

    /// I9: a routed read sees every write that was acknowledged before it began.
    pub(crate) fn check_read(&mut self, node: usize, epoch: u64, began: Micros, seq: u64) {
        let newer = self
            .oracle
            .first_write_at
            .range(epoch + 1..)
            .find(|(_, first)| **first < began)
            .map(|(next, _)| *next);
        if let Some(next) = newer {
            let what = format!(
                "a read on m{} under epoch {epoch} began after a write of epoch {next} was confirmed",
                node + 1
            );
            self.breach("I9", what);
        }
        let before = self.oracle.acknowledged.partition_point(|acked| acked.at < began);
        let known = self.oracle.acknowledged[..before]
            .iter()
            .rev()
            .take(64)
            .map(|acked| acked.seq)
            .max();
        if known.is_some_and(|known| known > seq) {
            self.breach(
                "I9",
                format!("a read on m{} saw {seq} after {known:?} was confirmed", node + 1),
            );
        }
    }

    /// I15: a server serves clients only after an epoch row was acknowledged in its current boot.
    pub(crate) fn check_service(&mut self, at: usize, epoch: u64) {
        if self.nodes[at]
            .server
            .as_ref()
            .is_some_and(|server| server.epoch_row == 0)
        {
            self.breach(
                "I15",
                format!("m{} serves epoch {epoch} without an acknowledged epoch row", at + 1),
            );
        }
    }

    /// I2, I16: a step's epoch equals the promise on disk, so the promise is persisted first and no older step follows
    /// it.
    pub(crate) fn check_step(&mut self, at: usize, step: &Step) {
        let promised = self.nodes[at].agent.durable.promised;
        if let Some(epoch) = step_epoch(step).filter(|epoch| Epoch(*epoch) != promised) {
            let what = format!(
                "m{} works for epoch {epoch} with a promise of epoch {promised} on disk",
                at + 1
            );
            self.breach("I2", what);
        }
    }

    /// I11: the proxy accepts replicas or clients only once the server has semi-sync enabled.
    pub(crate) fn check_proxy(&mut self, at: usize) {
        let node = &self.nodes[at];
        let primary = matches!(
            node.agent.proxy.state,
            ProxyState::Open { .. } | ProxyState::Replicas { .. }
        );
        let unarmed = node
            .server
            .as_ref()
            .is_some_and(|server| !server.armed && !server.killed);
        if primary && unarmed {
            self.breach(
                "I11",
                format!(
                    "the proxy port of m{} opens before its server waits for acknowledgements",
                    at + 1
                ),
            );
        }
    }

    /// I11: a server starts with the proxy port closed.
    pub(crate) fn check_boot(&mut self, at: usize) {
        self.record_boot(at);
        if self.nodes[at].agent.proxy.state != ProxyState::Closed {
            self.breach("I11", format!("m{} starts with an open proxy port", at + 1));
        }
    }

    /// I14: the elected node has the required position when it enables semi-sync as the primary.
    pub(crate) fn check_arming(&mut self, at: usize) {
        let state = self.raft.committed_state().clone();
        let required = state.required.seq(0).unwrap_or(0);
        let end = self.nodes[at].disk.end();
        let elected = state.primary.as_ref() == Some(&self.nodes[at].id);
        if elected && end < required {
            self.breach(
                "I14",
                format!(
                    "m{} becomes primary at {end}, below the required position {required}",
                    at + 1
                ),
            );
        }
    }

    /// I12: unapplied relay log events are discarded only if the primary has them.
    pub(crate) fn check_discard(&mut self, at: usize) {
        let (end, received) = (self.nodes[at].disk.end(), self.nodes[at].disk.received());
        if received == end {
            return;
        }
        self.record_discard(at);
        let state = self.raft.committed_state().clone();
        let primary = state.primary.as_ref().and_then(|id| self.node_of(id));
        let lost = self.nodes[at].disk.unapplied().find(|txn| {
            primary
                .is_none_or(|primary| self.nodes[primary].disk.find(txn.seq).map(|theirs| theirs.uid) != Some(txn.uid))
        });
        let lost = lost.map(|txn| txn.seq);
        if let Some(lost) = lost {
            self.breach(
                "I12",
                format!("m{} throws {lost} away, received and not applied", at + 1),
            );
        }
    }

    /// I9: a router confirms an epoch only when it has no connection of an older one.
    pub(crate) fn check_confirmation(&mut self, router: usize, confirmed: Epoch) {
        if self.has_sessions_below(router, confirmed.0) {
            self.breach(
                "I9",
                format!("r{} confirms epoch {confirmed} with older connections open", router + 1),
            );
        }
    }
}
