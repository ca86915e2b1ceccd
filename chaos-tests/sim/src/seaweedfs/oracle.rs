//! Checks the SeaweedFS invariants `lost-object`, `write-fence`, `lost-volume`, `slow-disk`, `bad-link`,
//! `commit-first`, `pause` and `maintenance` of docs/protocol.md.
//!
//! The checks keep their own history of the servers. A supervisor that starts empty must therefore respect everything
//! that its predecessor knew.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::FindingCode;
use quorate_model::seaweedfs::{Removal, Step, VolumeId};
use quorate_supervisor::seaweedfs::{Action, SeaweedfsController};

use super::Tier;
use super::model::{address, server};
use super::servers::Servers;
use crate::kernel::clock::{Micros, Stopwatch};
use crate::tier::{CLIENT, SECOND, Started, host};

/// The time for a commit to reach a controller or an agent.
const PROPAGATION: Micros = 3 * SECOND / 2;
/// The time for a leader to notice a change of the servers and act on it.
const REACTION: Micros = 3 * SECOND;
/// The time for a leader to fence a slow disk.
const DISK_REACTION: Micros = 6 * SECOND;
/// The same for a network fault. A supervisor that has just started first waits for the probes to settle.
const LINK_REACTION: Micros = 11 * SECOND;
/// Volume servers cache the locations of a volume for this long.
const FENCE: Micros = 600 * SECOND;

#[derive(Debug, Clone, Default)]
struct Node {
    /// Runs while it is listed and answers.
    serving: Stopwatch,
    /// Runs while its restarts are forbidden, and one leader reaches its agent.
    hold_delivered: Stopwatch,
    knows_halt: bool,
}

/// A fault of a server that keeps answering.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum GreyFault {
    SlowDisk(usize),
    PacketLoss(usize),
    BrokenLink(usize),
    /// A brief partition looks like packet loss.
    Partition,
}

#[derive(Debug, Default)]
pub(super) struct Oracle {
    nodes: Vec<Node>,
    halted: Stopwatch,
    /// Each volume with each server that has ever had it.
    locations: BTreeSet<(VolumeId, usize)>,
    /// For each volume, the servers that got a copy although they never had one, and when.
    moved: BTreeMap<VolumeId, BTreeMap<usize, Micros>>,
    /// The volumes that the committed inventory has ever had.
    recorded: BTreeSet<VolumeId>,
    unfenced: Stopwatch,
    unreported: Stopwatch,
    /// All that there have ever been.
    grey_faults: BTreeSet<GreyFault>,
    outlier_written: Stopwatch,
    check_at: Micros,
}

impl Oracle {
    pub(super) fn watch(&mut self, tier: &mut Tier, servers: &mut Servers) {
        let (now, record) = (tier.now, tier.record());
        let is_halted = tier.is_paused() || record.spec.manual;
        self.halted.run_if(now, is_halted);
        self.nodes.resize_with(servers.machines.len(), Node::default);
        for (at, (node, machine)) in self.nodes.iter_mut().zip(&servers.machines).enumerate() {
            let is_held =
                is_halted || (!record.maintenance.is_empty() && record.maintenance.contains_key(&address(at)));
            let is_listening = is_held && servers.model.servers[at].is_up && !machine.is_agent_frozen;
            node.hold_delivered
                .run_in(now, is_listening.then(|| tier.term_at(host(at))).flatten());
            node.knows_halt = is_held && (node.knows_halt || node.hold_delivered.elapsed() > PROPAGATION);
            let is_partitioned = !tier
                .network
                .connected(host(at), host((at + 1) % servers.machines.len()));
            let faults = [
                machine.has_slow_disk.then_some(GreyFault::SlowDisk(at)),
                machine.loses_packets.then_some(GreyFault::PacketLoss(at)),
                machine.has_broken_link.then_some(GreyFault::BrokenLink(at)),
                is_partitioned.then_some(GreyFault::Partition),
            ];
            self.grey_faults.extend(faults.into_iter().flatten());
            node.serving.run_if(
                now,
                machine.last_heartbeat.is_some() && servers.answers(tier, CLIENT, at),
            );
        }
        if let Some(at) = servers.killed.drain(..).find(|at| self.nodes[*at].knows_halt) {
            tier.fail(
                "pause",
                format!("agent {} restarts its server although automation is off", address(at)),
            );
        }
        if now >= self.check_at {
            self.check_at = now + SECOND;
            self.check_volumes(tier, servers);
            self.check_outlier(tier, servers);
        }
    }

    /// The only slow disk or bad link must get no writes, if all servers serve and the others can hold a volume.
    fn check_outlier(&mut self, tier: &mut Tier, servers: &Servers) {
        let (machines, topology) = (&servers.machines, &servers.master.topology);
        let term = tier.term_at(CLIENT);
        let is_heard = |at: usize| self.nodes[at].serving.elapsed() > 0 && tier.term_at(host(at)) == term;
        let can_act = self.halted.elapsed() == 0 && self.grey_faults.len() == 1 && (0..machines.len()).all(is_heard);
        let is_written = |id: &VolumeId| {
            let holders = Vec::from_iter(topology.copies(*id).map(|(at, _, _)| server(at)));
            let suffers =
                |a: &usize| machines[*a].has_slow_disk || holders.iter().any(|b| servers.loss(tier, *a, *b) > 0);
            topology.takes_writes(*id)
                && !servers.master.marks.contains(id)
                && holders.len() < machines.len()
                && holders.iter().any(suffers)
        };
        let written = topology.volumes().into_iter().find(|id| can_act && is_written(id));
        self.outlier_written.run_in(tier.now, written.and(term));
        let (invariant, reaction) = match self.grey_faults.first() {
            Some(GreyFault::SlowDisk(_)) => ("slow-disk", DISK_REACTION),
            Some(GreyFault::PacketLoss(_) | GreyFault::BrokenLink(_)) => ("bad-link", LINK_REACTION),
            Some(GreyFault::Partition) | None => return,
        };
        if let Some(id) = written.filter(|_| self.outlier_written.elapsed() > reaction) {
            tier.fail(
                invariant,
                format!("volume {id} takes writes despite {:?}", self.grey_faults),
            );
        }
    }

    fn check_volumes(&mut self, tier: &mut Tier, servers: &Servers) {
        let Servers {
            model,
            master,
            machines,
            ..
        } = servers;
        if let Some((id, object)) = model.lost() {
            tier.fail("lost-object", format!("no disk has object {object} of volume {id}"));
        }
        for (at, server) in model.servers.iter().enumerate() {
            self.locations.extend(server.copies.keys().map(|id| (*id, at)));
        }
        self.recorded.extend(tier.record().state.volumes.keys());
        let term = tier.term_at(CLIENT);
        let unfenced = self
            .moved
            .keys()
            .copied()
            .find(|id| self.needs_fence(tier, servers, *id) && !master.marks.contains(id));
        self.unfenced.run_in(tier.now, unfenced.and(term));
        if let Some(id) = unfenced.filter(|_| self.unfenced.elapsed() > REACTION) {
            tier.fail("write-fence", format!("volume {id} has moved and takes writes"));
        }
        let is_complete = tier.now > master.warm_at
            && machines
                .iter()
                .zip(&model.servers)
                .all(|(it, server)| it.last_heartbeat.is_some() == server.is_up);
        let is_unreported = is_complete
            && !master.topology.servers.is_empty()
            && self.recorded.iter().any(|id| master.topology.volume(*id).is_none())
            && tier
                .snapshot()
                .and_then(|it| it.status)
                .is_none_or(|it| it.findings.iter().all(|it| it.code != FindingCode::VolumesLost));
        self.unreported.run_in(tier.now, term.filter(|_| is_unreported));
        if self.unreported.elapsed() > REACTION {
            tier.fail(
                "lost-volume",
                "a volume has no copy, and the leader does not report it".to_owned(),
            );
        }
    }

    /// Whether a volume must be fenced: the master lists a recent copy, which cached locations lack, the volume is
    /// writable, and all its servers are serving, so that its bucket has room for a new volume.
    fn needs_fence(&self, tier: &Tier, servers: &Servers, id: VolumeId) -> bool {
        let topology = &servers.master.topology;
        let copied_at = |holder: &str| self.moved.get(&id)?.get(&server(holder));
        topology
            .copies(id)
            .filter_map(|(holder, _, _)| copied_at(holder))
            .any(|at| (at + PROPAGATION..at + FENCE).contains(&tier.now))
            && topology.takes_writes(id)
            && topology
                .copies(id)
                .all(|(at, _, _)| self.nodes[server(at)].serving.elapsed() > REACTION)
    }

    pub(super) fn repaired(&mut self, now: Micros, step: &Step) {
        for to in step.new_copies().0 {
            if self.locations.insert((step.volume(), server(to))) {
                self.moved.entry(step.volume()).or_default().insert(server(to), now);
            }
        }
    }

    /// Checks an action that a confirmed leader starts.
    pub(super) fn check_action(&self, tier: &mut Tier, servers: &Servers, started: &Started<SeaweedfsController>) {
        let committed = &started.committed;
        let automatic = match &started.action {
            Action::Repair(step, ..) => {
                if Removal::of(step).is_some_and(|removal| !committed.state.approved_removals.contains(&removal)) {
                    tier.fail(
                        "commit-first",
                        format!("started before its approval was committed: {step}"),
                    );
                }
                if step
                    .new_copies()
                    .0
                    .iter()
                    .any(|to| committed.maintenance.contains_key(to))
                {
                    tier.fail("maintenance", format!("a server in maintenance gets a copy: {step}"));
                }
                (committed.paused.is_some() || committed.active_jobs().next().is_none()).then(|| step.to_string())
            }
            Action::Fence { to_unfence, .. } => {
                if let Some(id) = to_unfence
                    .iter()
                    .find(|id| servers.master.marks.contains(id) && self.needs_fence(tier, servers, **id))
                {
                    tier.fail(
                        "write-fence",
                        format!("the fence of the moved volume {id} is lifted early"),
                    );
                }
                None
            }
            Action::Configure(update) => (!update.rules.is_empty() && committed.state.pending_edits.is_empty())
                .then(|| format!("{:?}", update.rules)),
            Action::Allocate(..) | Action::Grow(..) | Action::SkipIds(..) | Action::ResumeGrowth(_) => {
                Some("create a volume".to_owned())
            }
            Action::Reload(_) => Some("reload a copy".to_owned()),
            Action::Check(..)
            | Action::FindBroken(..)
            | Action::FindDeleted(_)
            | Action::FindReferences(_)
            | Action::Save(_) => None,
        };
        if let Some(what) = automatic.filter(|_| self.halted.elapsed() > PROPAGATION) {
            tier.fail("pause", format!("a supervisor acts although automation is off: {what}"));
        }
    }
}
