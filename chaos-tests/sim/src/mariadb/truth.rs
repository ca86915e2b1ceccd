//! Records the ground truth of a run, and runs the checks in `invariants` on it.
//!
//! It records decisions, elections, openings, promises, writes, reads, boots, discards, plans, the ending, and the
//! nodes' state whenever an invariant could break. It omits three things that the oracle checks more precisely:
//! revocations (an acknowledgement that was in transit when its sender was revoked is harmless), leases (checked
//! through the reads that they allow), and executed orders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::mariadb::{ProxyState, State};
use quorate_model::{Change, Command, Epoch, Moment};

use super::ledger::AcknowledgedWrite;
use super::nodes::database::Freeze;
use super::world::World;
use crate::invariants::{self, Boot, Decision, Discard, Election, Ending, Node, Opening, Planned, Read, Write};
use crate::kernel::clock::Micros;

/// The maximum number of recorded plans. Only plans that led to a proposal are recorded.
const PLANS_MAX: usize = 24;

const fn moment(at: Micros) -> Moment {
    Moment::from_micros(at)
}

impl World {
    /// Records a committed command that took effect.
    pub(crate) fn record_decision(&mut self, before: &State, command: &Command) {
        let after = self.raft.committed_state().clone();
        let truth = &mut self.truth;
        truth.decisions.push(Decision {
            index: after.index,
            by: command.by.clone(),
            paused: before.paused.is_some(),
            change: command.change.clone(),
        });
        if after.primary.is_some() {
            truth
                .ack_sets
                .insert(after.epoch, after.ack_set.keys().cloned().collect());
        }
        match &command.change {
            Change::Elect {
                candidate, required, ..
            } => self.truth.elections.push(Election {
                epoch: after.epoch,
                node: candidate.clone(),
                required_before: before.required.clone(),
                position: required.clone(),
                holds: self.oracle.history_of(after.epoch.0),
                acknowledged: self.oracle.acknowledged.iter().map(|acked| acked.uid).collect(),
            }),
            Change::Open { epoch, epoch_row, .. } => self.record_opening(*epoch, epoch_row.seq),
            _ => {}
        }
        self.check_instant();
    }

    fn record_opening(&mut self, epoch: Epoch, barrier: u64) {
        let Some(id) = self.raft.committed_state().primary.clone() else {
            return;
        };
        let Some(primary) = self.node_of(&id) else { return };
        let row = self.nodes[primary].disk.find(barrier).map(|txn| txn.uid);
        let others = self.nodes.iter().enumerate().filter(|(at, _)| *at != primary);
        let row_acknowledged = others
            .into_iter()
            .any(|(_, node)| row.is_some() && node.disk.find(barrier).map(|txn| txn.uid) == row);
        self.truth.openings.push(Opening {
            epoch,
            node: id,
            at: moment(self.now),
            row_acknowledged,
            holds: self.nodes[primary].disk.binlog.iter().map(|txn| txn.uid).collect(),
        });
    }

    pub(crate) fn record_promise(&mut self, at: usize, promised: Epoch) {
        let id = self.nodes[at].id.clone();
        self.truth.promises.push((id, promised));
    }

    pub(crate) fn record_write(&mut self, at: usize, epoch: u64, acked: AcknowledgedWrite) {
        let holders =
            self.nodes.iter().enumerate().filter(|(other, node)| {
                *other != at && node.disk.find(acked.seq).is_some_and(|txn| txn.uid == acked.uid)
            });
        let held_by = holders.map(|(_, node)| node.id.clone()).collect();
        self.truth.writes.push(Write {
            row: acked.uid,
            epoch: Epoch(epoch),
            node: self.nodes[at].id.clone(),
            at: moment(self.now),
            held_by,
            unprotected: false,
        });
    }

    pub(crate) fn record_read(&mut self, router: usize, epoch: u64, began: Micros) {
        let router = self.routers[router].id.clone();
        self.truth.reads.push(Read {
            router,
            epoch: Epoch(epoch),
            at: moment(began),
        });
    }

    pub(crate) fn record_boot(&mut self, at: usize) {
        let node = &self.nodes[at];
        let Some(server) = &node.server else { return };
        self.truth.boots.push(Boot {
            node: node.id.clone(),
            read_only: server.read_only,
            replicating: server.applier || server.io != quorate_model::mariadb::IoThread::No,
            armed: server.armed,
            proxy_closed: node.agent.proxy.state == ProxyState::Closed,
        });
    }

    /// Records a deletion of relay logs: the acknowledged writes in them, and which of their transactions the primary
    /// has.
    pub(crate) fn record_discard(&mut self, at: usize) {
        let disk = &self.nodes[at].disk;
        let lost: BTreeMap<u64, u64> = disk.unapplied().map(|txn| (txn.seq, txn.uid)).collect();
        let rows: BTreeSet<u64> = self
            .oracle
            .acknowledged
            .iter()
            .filter(|acked| {
                lost.get(&acked.seq) == Some(&acked.uid) && disk.find(acked.seq).is_some_and(|txn| txn.uid == acked.uid)
            })
            .map(|acked| acked.uid)
            .collect();
        let state = self.raft.committed_state();
        let primary = state.primary.as_ref().and_then(|id| self.node_of(id));
        let covered = primary.map_or_else(BTreeSet::new, |primary| {
            let theirs = lost.keys().filter_map(|seq| self.nodes[primary].disk.find(*seq));
            theirs.map(|txn| txn.uid).collect()
        });
        let node = self.nodes[at].id.clone();
        self.truth.discards.push(Discard { node, rows, covered });
    }

    /// Records the plan behind a proposal, with its inputs.
    pub(crate) fn record_plan(&mut self, at: usize) {
        let host = &self.supervisors[at];
        let Some(machine) = &host.machine else { return };
        let Some(plan) = machine.plan().filter(|_| self.truth.plans.len() < PLANS_MAX) else {
            return;
        };
        self.truth.plans.push(Planned {
            state: (**machine.state()).clone(),
            observed: machine.observations().clone(),
            now: host.clock.local(self.now),
            plan: plan.clone(),
        });
    }

    /// Records the nodes' current state, and checks the invariants that must hold at every instant.
    pub(crate) fn check_instant(&mut self) {
        self.truth.nodes = (0..self.nodes.len())
            .map(|at| (self.nodes[at].id.clone(), self.node_now(at)))
            .collect();
        if let Err(breach) = invariants::instant(&self.truth) {
            self.breach(breach.invariant, breach.what);
        }
    }

    fn node_now(&self, at: usize) -> Node {
        let node = &self.nodes[at];
        let server = node.server.as_ref().filter(|server| server.answering && !server.killed);
        let epoch = node.proxy_epoch();
        let leased = epoch.is_some_and(|epoch| self.proxy_serves(at, epoch));
        // A proxy whose agent is frozen or whose lease has expired serves no client, whatever its configured state.
        let proxy = match node.agent.proxy.state {
            ProxyState::Open { epoch } if !leased || !self.agent_is_running(at) => ProxyState::Replicas { epoch },
            state => state,
        };
        let connected = node.tunnels.iter().filter(|(replica, stream)| {
            let other = &self.nodes[**replica].stream;
            other.source == Some(at) && other.number == **stream
        });
        let connected = connected.map(|(replica, _)| self.nodes[*replica].id.clone());
        Node {
            promised: node.agent.durable.promised,
            primary: epoch.map(Epoch).filter(|_| server.is_some_and(|server| server.armed)),
            writable: server.is_some_and(|server| !server.read_only),
            is_frozen: server.is_some_and(|server| server.freeze == Freeze::Active),
            semi_sync: server.is_none_or(|server| server.armed),
            ackers: connected
                .filter(|id| server.is_some() && node.agent.proxy.ack_set.contains(id))
                .collect(),
            proxy,
            leased,
        }
    }

    /// Checks the whole run after the cluster has recovered.
    pub(crate) fn check_history(&mut self) {
        let state = self.raft.committed_state().clone();
        let calm = self.now.saturating_sub(self.healed.unwrap_or(self.now));
        self.truth.ending = Some(Ending {
            fault_free_for: Duration::from_micros(calm),
            bound: Duration::from_micros(calm),
            all_available: true,
            phase: state.phase,
            late_epoch_changes: 0,
            held_back: Vec::new(),
        });
        self.truth.committed = (*state).clone();
        self.check_instant();
        if let Err(breach) = invariants::history(&self.truth) {
            self.breach(breach.invariant, breach.what);
        }
    }
}
