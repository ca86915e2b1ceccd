//! Checks the SeaweedFS invariants `lost-object`, `write-fence`, `lost-volume`, `slow-disk`, `commit-first`, `pause`
//! and `maintenance` of docs/protocol.md.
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

#[derive(Debug, Default)]
pub(super) struct Oracle {
    nodes: Vec<Node>,
    halted: Stopwatch,
    /// Each volume with each server that has ever had it.
    locations: BTreeSet<(VolumeId, usize)>,
    /// When each volume last got a copy on a server that never had one.
    moved: BTreeMap<VolumeId, Micros>,
    /// The volumes that the committed inventory has ever had.
    recorded: BTreeSet<VolumeId>,
    unfenced: Stopwatch,
    unreported: Stopwatch,
    /// The servers whose disks have ever been slow.
    slow_disks: BTreeSet<usize>,
    slow_disk_written: Stopwatch,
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
            self.check_slow_disk(tier, servers);
        }
    }

    /// The only slow disk must get no writes, if all servers serve and the others can hold a volume.
    fn check_slow_disk(&mut self, tier: &mut Tier, servers: &Servers) {
        let (machines, topology) = (&servers.machines, &servers.master.topology);
        self.slow_disks
            .extend((0..machines.len()).filter(|at| machines[*at].has_slow_disk));
        let term = tier.term_at(CLIENT);
        let is_heard = |at: usize| self.nodes[at].serving.elapsed() > 0 && tier.term_at(host(at)) == term;
        let can_act = self.halted.elapsed() == 0 && self.slow_disks.len() == 1 && (0..machines.len()).all(is_heard);
        let is_written = |id: &VolumeId| {
            topology.takes_writes(*id)
                && !servers.master.marks.contains(id)
                && topology.copies(*id).count() < machines.len()
                && topology
                    .copies(*id)
                    .any(|(at, _, _)| machines[server(at)].has_slow_disk)
        };
        let written = topology.volumes().into_iter().find(|id| can_act && is_written(id));
        self.slow_disk_written.run_in(tier.now, written.and(term));
        if let Some(id) = written.filter(|_| self.slow_disk_written.elapsed() > DISK_REACTION) {
            tier.fail("slow-disk", format!("volume {id} takes writes on the only slow disk"));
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

    /// Whether a volume must be fenced: it moved recently, is writable, and all its servers are serving, so that its
    /// bucket has room for a new volume.
    fn needs_fence(&self, tier: &Tier, servers: &Servers, id: VolumeId) -> bool {
        let topology = &servers.master.topology;
        self.moved
            .get(&id)
            .is_some_and(|at| (at + PROPAGATION..at + FENCE).contains(&tier.now))
            && topology.takes_writes(id)
            && topology
                .copies(id)
                .all(|(at, _, _)| self.nodes[server(at)].serving.elapsed() > REACTION)
    }

    pub(super) fn repaired(&mut self, now: Micros, step: &Step) {
        for to in step.new_copies().0 {
            if self.locations.insert((step.volume(), server(to))) {
                self.moved.insert(step.volume(), now);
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
