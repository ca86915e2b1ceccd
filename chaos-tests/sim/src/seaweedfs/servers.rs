//! The behaviour of SeaweedFS, its agents and a client, apart from the supervisors' actions. The master and the filer
//! are on the client's host.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_agent::seaweedfs::decision::{Trigger, may_restart};
use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::seaweedfs::{AgentOrder, AgentReport, FilerConfig, Placement, ServerRole, Topology, VolumeId};

use super::model::{Model, address, server};
use super::{Sabotage, Tier};
use crate::kernel::clock::{Micros, Stopwatch};
use crate::tier::{CLIENT, MS, SECOND, host};

/// The buckets that the client writes to.
pub(super) const BUCKETS: [&str; 2] = ["one", "two"];
/// The interval between heartbeats of the volume servers, and between uploads.
const HEARTBEAT: Micros = 200 * MS;
/// The master keeps listing a server for this long after its last heartbeat.
const LISTED_FOR: Micros = 8 * SECOND;
const FROZEN_AFTER: Micros = 2 * SECOND;

/// The leading master. An election loses all of its state except the highest volume ID.
#[derive(Debug, Default)]
pub struct Master {
    /// The highest volume id that it knows.
    pub highest_id: VolumeId,
    /// The volumes that are marked read-only.
    pub marks: BTreeSet<VolumeId>,
    pub(super) topology: Arc<Topology>,
    /// The supervisor process that holds the admin lock, and when that expires.
    pub(super) lock: Option<(u64, Micros)>,
    /// After an election it assigns no writes until then.
    pub(super) warm_at: Micros,
}

/// The machine of a volume server, with its agent.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the faults are independent")]
pub(super) struct Machine {
    pub(super) is_frozen: bool,
    pub(super) is_agent_frozen: bool,
    pub(super) has_slow_disk: bool,
    pub(super) loses_packets: bool,
    /// Its link to the next machine drops every packet.
    pub(super) has_broken_link: bool,
    /// When the master last received its heartbeat; `None` while it is not listed.
    pub(super) last_heartbeat: Option<Micros>,
    pub(super) start_at: Option<Micros>,
    frozen: Stopwatch,
    order: AgentOrder,
    report_at: Micros,
}

/// The true state of all servers.
#[derive(Debug)]
pub struct Servers {
    /// The volume servers' disks.
    pub model: Model,
    /// The leading master.
    pub master: Master,
    /// The policy file and `filer.conf`.
    pub filer: FilerConfig,
    pub(super) machines: Vec<Machine>,
    /// Servers that their agents have killed, for the oracle.
    pub(super) killed: Vec<usize>,
    pub(super) sabotage: Option<Sabotage>,
    heartbeat_at: Micros,
}

impl Servers {
    pub(super) fn new(model: Model, base_replication: Placement, sabotage: Option<Sabotage>) -> Self {
        Self {
            machines: vec![
                Machine {
                    last_heartbeat: Some(0),
                    ..Machine::default()
                };
                model.servers.len()
            ],
            model,
            master: Master::default(),
            filer: FilerConfig {
                buckets_dir: "/buckets/".to_owned(),
                base_replication,
                ..FilerConfig::default()
            },
            killed: Vec::new(),
            sabotage,
            heartbeat_at: 0,
        }
    }

    /// Whether a volume server answers a call from the host `from`.
    pub(super) fn answers(&self, tier: &Tier, from: usize, server: usize) -> bool {
        self.model.servers[server].is_up
            && !self.machines[server].is_frozen
            && tier.network.connected(from, host(server))
    }

    /// The share of packets that is lost between the hosts of two volume servers, in thousandths.
    pub(super) fn loss(&self, tier: &Tier, a: usize, b: usize) -> u64 {
        let is_broken = |from: usize, to| self.machines[from].has_broken_link && (from + 1) % self.machines.len() == to;
        if is_broken(a, b) || is_broken(b, a) || !tier.network.connected(host(a), host(b)) {
            1000
        } else if a != b && (self.machines[a].loses_packets || self.machines[b].loses_packets) {
            250
        } else {
            0
        }
    }

    fn link_probes(&self, tier: &Tier, at: usize) -> Vec<LinkProbe> {
        let is_counted = self.sabotage != Some(Sabotage::LossNotCounted);
        let probe = |peer| LinkProbe {
            peer: address(peer),
            sent: 20,
            lost: u8::try_from(self.loss(tier, at, peer) / 50).unwrap_or(u8::MAX) * u8::from(is_counted),
        };
        (0..self.machines.len()).filter(|peer| *peer != at).map(probe).collect()
    }

    pub(super) fn kill(&mut self, tier: &mut Tier, server: usize, start_at: Option<Micros>) {
        self.model.servers[server].is_up = false;
        let order = self.machines[server].order.clone();
        self.machines[server] = Machine {
            start_at,
            order,
            ..Machine::default()
        };
        tier.disconnect(&address(server));
    }

    pub(super) fn step(&mut self, tier: &mut Tier) {
        if tier.now < self.heartbeat_at {
            return;
        }
        self.heartbeat_at = tier.now + HEARTBEAT;
        for at in 0..self.machines.len() {
            self.run_agent(tier, at);
            let answers = self.answers(tier, CLIENT, at);
            let last_heartbeat = &mut self.machines[at].last_heartbeat;
            if answers && (last_heartbeat.is_some() || tier.rng.chance(300)) {
                *last_heartbeat = Some(tier.now);
            }
            last_heartbeat.take_if(|then| tier.now > *then + LISTED_FOR);
        }
        self.refresh_topology();
        if tier.now >= self.master.warm_at {
            self.upload(tier);
        }
    }

    fn refresh_topology(&mut self) {
        let mut topology = self
            .model
            .topology(false, |at| self.machines[at].last_heartbeat.is_some());
        topology.leader = format!("k{}", self.master.warm_at);
        let highest = topology
            .servers
            .values()
            .filter_map(|it| it.volumes.keys().next_back().copied());
        self.master.highest_id = highest.fold(self.master.highest_id, VolumeId::max);
        self.master.topology = Arc::new(topology);
    }

    fn run_agent(&mut self, tier: &mut Tier, at: usize) {
        let links = self.link_probes(tier, at);
        let (machine, name) = (&mut self.machines[at], address(at));
        if machine.start_at.take_if(|start| *start <= tier.now).is_some() {
            self.model.servers[at].start();
        }
        if machine.is_agent_frozen || !self.model.servers[at].is_up {
            return;
        }
        if tier.now >= machine.report_at {
            machine.report_at = tier.now + 4 * HEARTBEAT;
            let is_slow = machine.has_slow_disk && self.sabotage != Some(Sabotage::ProbeNotSynced);
            let report = AgentReport {
                host_probe: Some(HostProbe {
                    write_ms: if is_slow { 5000 } else { 5 },
                    clock: tier.unix(),
                    links,
                    ..HostProbe::default()
                }),
                node: name.clone(),
                address: name.clone(),
                roles: [ServerRole::Volume].into(),
                ..AgentReport::default()
            };
            tier.report(host(at), &name, &report);
        }
        for order in tier.orders(host(at), &name) {
            if order.index >= machine.order.index && self.sabotage != Some(Sabotage::OrdersIgnored) {
                machine.order = order;
            }
        }
        machine.frozen.run_if(tier.now, machine.is_frozen);
        if machine.frozen.elapsed() > FROZEN_AFTER
            && may_restart(
                Trigger::Frozen,
                machine.order.restart_blocker(&name, &name, tier.unix()),
            )
            .is_ok()
        {
            tier.log(|| format!("agent {name} restarts its frozen server"));
            self.killed.push(at);
            self.kill(tier, at, Some(tier.now + SECOND));
        }
    }

    /// Uploads one object. It is acknowledged only if all required copies get it; a failed upload remains on the copies
    /// that it reached.
    fn upload(&mut self, tier: &mut Tier) {
        let (bucket, topology) = (BUCKETS[tier.rng.index(BUCKETS.len())], self.master.topology.clone());
        let placement = self
            .filer
            .rule(bucket)
            .or(self.filer.default_rule)
            .unwrap_or(self.filer.base_replication);
        let fits = |id: VolumeId| {
            topology
                .volume(id)
                .is_some_and(|it| it.collection == bucket && it.placement == placement)
        };
        let ids = self.model.confirmed.keys().copied();
        let writable =
            Vec::from_iter(ids.filter(|id| fits(*id) && topology.takes_writes(*id) && !self.master.marks.contains(id)));
        let Some(&id) = writable.get(tier.rng.index(writable.len())) else {
            self.grow(tier, bucket, placement, None);
            return;
        };
        let holders = topology.copies(id).map(|(at, _, _)| server(at));
        let mut reached = Vec::from_iter(holders.filter(|at| self.answers(tier, CLIENT, *at)));
        if let Some(&first) = reached.first() {
            reached.retain(|at| self.loss(tier, first, *at) < 1000);
        }
        if placement.copies() < 2 {
            tier.fail("minimum-copies", format!("an upload to `{bucket}` gets a single copy"));
        }
        self.model.write(id, &reached, reached.len() == placement.copies());
    }

    /// The master creates a volume on random servers, and fails if one of them does not answer or a second rack is needed.
    pub(super) fn grow(&mut self, tier: &mut Tier, bucket: &str, placement: Placement, first: Option<usize>) -> bool {
        let mut chosen: Vec<usize> = self.master.topology.servers.keys().map(|at| server(at)).collect();
        chosen.sort_by_cached_key(|at| (Some(*at) != first, tier.rng.next_u64()));
        chosen.truncate(placement.copies());
        matches!(placement.digits(), (0, 0, _)) && self.create(tier, CLIENT, bucket, placement, &chosen)
    }

    pub(super) fn create(
        &mut self,
        tier: &mut Tier,
        from: usize,
        bucket: &str,
        placement: Placement,
        servers: &[usize],
    ) -> bool {
        if servers.iter().filter(|at| self.answers(tier, from, **at)).count() < placement.copies() {
            return false;
        }
        self.master.highest_id += 1;
        let id = self.master.highest_id;
        if self.model.confirmed.contains_key(&id) {
            tier.fail("volume-id", format!("volume id {id} is used twice"));
        }
        tier.log(|| format!("volume {id} of `{bucket}` is created on {servers:?}"));
        self.model.create(id, bucket, placement, servers);
        true
    }
}
