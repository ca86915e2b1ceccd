//! Faults of Redis servers, and operators' requests.

use quorate_model::redis::{Policy, SlotMigration, Task};
use quorate_supervisor::redis::Request;
use quorate_supervisor::redis::operation::Preview;
use quorate_supervisor::runner::Operation;

use super::model::{PIECES, ProcessState, SHARDS, first_slot, id};
use super::{Episode, Redis};
use crate::tier::{CLIENT, Cluster, SECOND, VOTERS, World, host};

/// A fault of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The server is killed, and its agent reacts.
    Crash,
    /// The agent gets SIGTERM and is restarted.
    Terminate,
    /// Server and agent are killed, and stay down.
    Kill,
    /// The machine loses power, and the AOF loses its last second of writes.
    PowerCut,
    /// Server and agent restart without the AOF.
    LoseData,
    /// The server is frozen, and its agent reacts.
    Freeze,
    /// Server and agent are frozen.
    FreezeMachine,
    /// The server cannot replicate.
    BreakReplication,
    /// A client leaves a slot half migrated to this master.
    AbandonMigration,
    /// The node's faults end.
    Restore,
}

/// Random faults that keep all data. One that is listed twice is twice as likely.
const OUTAGES: [Fault; 6] = [
    Fault::Crash,
    Fault::Crash,
    Fault::Terminate,
    Fault::Kill,
    Fault::Freeze,
    Fault::FreezeMachine,
];
/// Random faults after which a further fault could lose data.
const EXPOSING: [Fault; 5] = [
    Fault::PowerCut,
    Fault::PowerCut,
    Fault::LoseData,
    Fault::LoseData,
    Fault::AbandonMigration,
];

impl Redis {
    pub(super) fn restore_node(&mut self, node: usize) {
        self.servers.model.thaw(node);
        self.servers.model.cut(node, false);
        self.servers.impairments.end(node);
        self.agents[node].restore();
    }
}

impl World<Redis> {
    /// Injects a fault.
    pub fn inject(&mut self, node: usize, fault: Fault) {
        let Self { tier, cluster } = self;
        tier.log(|| format!("FAULT {}: {fault:?}", id(node)));
        let (model, agent) = (&mut cluster.servers.model, &mut cluster.agents[node]);
        match fault {
            Fault::Crash => model.stop(node, ProcessState::Down),
            Fault::Terminate => agent.terminate(tier, &mut cluster.servers),
            Fault::Kill => {
                model.stop(node, ProcessState::Down);
                agent.kill(tier);
            }
            Fault::PowerCut => {
                model.stop(node, ProcessState::Off);
                model.truncate(node, 1000);
                agent.kill(tier);
            }
            Fault::LoseData => {
                model.stop(node, ProcessState::Down);
                model.servers[node].keys = Default::default();
                agent.kill(tier);
                agent.restore();
            }
            Fault::Freeze | Fault::FreezeMachine => {
                model.stop(node, ProcessState::Frozen);
                agent.is_frozen |= fault == Fault::FreezeMachine;
            }
            Fault::BreakReplication => model.cut(node, true),
            Fault::AbandonMigration => {
                model.begin_migration((node + 1) % SHARDS * 2, node);
                (0..3).for_each(|_| model.continue_migration());
                model.interrupt_migration();
            }
            Fault::Restore => cluster.restore_node(node),
        }
    }

    /// Sets how far a server's wall clock is ahead.
    pub fn shift_clock(&mut self, node: usize, offset_ms: i64) {
        self.tier
            .log(|| format!("FAULT {}: its clock is {offset_ms} ms ahead", id(node)));
        self.cluster.servers.model.servers[node].clock_offset_ms = offset_ms;
    }

    /// Sets how many of the three routers cannot reach a node.
    pub fn break_routes(&mut self, node: usize, routers: usize) {
        self.tier
            .log(|| format!("FAULT {}: {routers} routers cannot reach it", id(node)));
        self.cluster.servers.impairments.unrouted.insert(node, routers);
    }

    /// Makes a node's disk take seconds for a write.
    pub fn stall_disk(&mut self, node: usize) {
        self.tier.log(|| format!("FAULT {}: its disk stalls", id(node)));
        self.cluster.servers.impairments.stalled_disks.insert(node);
    }

    /// Requests the migration of a single-slot piece to the master `to`.
    pub fn reshard(&mut self, piece: usize, to: usize) -> u64 {
        let owners = self.cluster.model().servers[to].owners;
        let migration = SlotMigration {
            from: id(owners[piece].unwrap_or(to)),
            to: id(to),
            slots: [first_slot(piece)].into_iter().collect(),
        };
        let anchor_slot = owners.iter().rposition(|owner| *owner == Some(to)).map(first_slot);
        self.start_job(Task::Reshard {
            migrations: vec![migration],
            anchor_slot,
        })
    }

    fn start_job(&mut self, task: Task) -> u64 {
        let preview = Preview {
            lines: vec![task.to_string()],
            task,
            details: serde_json::Value::Null,
            slots: 1,
            refusal: None,
        };
        self.tier.submit(Operation::Engine(Request {
            preview: Ok(preview),
            dry_run: false,
        }))
    }

    /// Impairs any node, and waits for so long that the next fault comes before, during or after a move.
    pub(super) fn random_impairment(&mut self) {
        let (model, rng) = (self.cluster.model(), &mut self.tier.rng);
        let replica = rng.index(model.nodes().len());
        let master = model.servers[replica].master.unwrap_or(replica);
        let (episode, span) = (
            Episode::ALL[rng.index(Episode::ALL.len())],
            rng.range(8 * SECOND, 15 * SECOND),
        );
        let (node, peer) = if rng.chance(750) {
            (master, replica)
        } else {
            (replica, master)
        };
        self.impair(episode, node, peer);
        self.run_for(span);
    }

    pub(super) fn random_fault(&mut self) {
        let Self { tier, cluster } = self;
        let is_calm =
            tier.record().active_jobs().next().is_none() && tier.network.blocked.iter().all(|cuts| *cuts == 0);
        let is_healthy = is_calm && cluster.unhealthy(tier).is_none();
        cluster.is_exposed &= !is_healthy;
        let (model, piece) = (cluster.model(), tier.rng.index(PIECES.len()));
        let any = tier.rng.index(model.nodes().len());
        let master = model.claimants(piece).first().copied().unwrap_or(any);
        let replica = model
            .servers
            .iter()
            .position(|it| it.master == Some(master))
            .unwrap_or(any);
        let (node, span) = (if tier.rng.chance(650) { master } else { replica }, tier.span());
        match tier.rng.below(if is_healthy { 22 } else { 16 }) {
            _ if cluster.is_exposed => {}
            0..6 => self.inject_any(node, &OUTAGES),
            6 if any < SHARDS => tier.isolate(&[host(master), host(replica), CLIENT], 2 * span),
            6 => tier.isolate(&[host(node)], span),
            7 => tier.isolate(&[host(master), CLIENT, any % VOTERS], 2 * span),
            8 => tier.partition(&[host(master)], &[host(replica)], span),
            9 => tier.partition(&[host(node)], &Vec::from_iter(0..=any % VOTERS), span),
            10 => {
                _ = tier.submit(Operation::Maintenance {
                    node: id(node).to_string(),
                    on: true,
                    duration: None,
                });
            }
            11 => {
                _ = self.start_job(Task::Switchover {
                    from: id(master),
                    to: id(replica),
                });
            }
            12 | 13 if tier.record().spec.policy == Policy::Cache => {
                self.inject(master, Fault::Kill);
                self.inject(replica, Fault::Kill);
                self.run_for(5 * SECOND);
            }
            12 if is_healthy => {
                cluster.is_exposed = true;
                self.lose_master_of_lagging(master, replica, &[Fault::PowerCut]);
            }
            12..16 => self.lose_master_of_lagging(
                master,
                replica,
                &[Fault::Kill, Fault::Kill, Fault::Crash, Fault::FreezeMachine],
            ),
            16 | 17 => {
                cluster.is_exposed = true;
                self.reshard(any % SHARDS * 2, master);
            }
            _ => {
                cluster.is_exposed = true;
                self.inject_any(node, &EXPOSING);
            }
        }
    }

    fn inject_any(&mut self, node: usize, faults: &[Fault]) {
        let fault = faults[self.tier.rng.index(faults.len())];
        self.inject(node, fault);
    }

    /// Makes a replica lag, fails its master with one of `master_faults`, disturbs the supervisors, and restores the replica.
    /// Independent random faults would rarely produce this sequence.
    fn lose_master_of_lagging(&mut self, master: usize, replica: usize, master_faults: &[Fault]) {
        self.inject_any(
            replica,
            &[
                Fault::FreezeMachine,
                Fault::FreezeMachine,
                Fault::Freeze,
                Fault::BreakReplication,
            ],
        );
        let lag = if self.tier.rng.chance(700) {
            6 * SECOND
        } else {
            self.tier.span()
        };
        self.run_for(lag);
        self.inject_any(master, master_faults);
        self.disturb_supervisors();
        self.disturb_supervisors();
        self.inject(replica, Fault::Restore);
        self.run_for(3 * SECOND);
    }
}
