//! A model of Redis Cluster: gossip, replication, elections and slot migrations. Nodes are numbered from 0.

mod gossip;
mod migration;
mod steps;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use quorate_model::redis::NodeId;

use self::migration::Migration;
use crate::tier::START_UNIX_MS;

/// The number of masters. At first, node `n` belongs to shard `n % SHARDS`.
pub const SHARDS: usize = 3;
/// The units of slot ownership, two for each shard. The single slots can migrate.
pub const PIECES: [RangeInclusive<u16>; 6] = [
    0..=0,
    1..=5460,
    5461..=5461,
    5462..=10_922,
    10_923..=10_923,
    10_924..=16_383,
];
/// The interval at which every live node pings the others.
pub const GOSSIP_MS: u64 = 500;
/// The size of a write in the replication stream.
const WRITE_BYTES: u64 = 1000;

/// The state of a server process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProcessState {
    /// It runs.
    #[default]
    Up,
    /// It is stopped by a signal, and its connections stay open.
    Frozen,
    /// It has exited.
    Down,
    /// Its machine has no power, so its peers' connections stay open.
    Off,
}

/// One node's gossip record of another node.
#[derive(Debug, Clone, Copy)]
struct PeerRecord {
    master: Option<usize>,
    epoch: u64,
    last_ping_ms: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    pub(super) process_state: ProcessState,
    /// The node that it replicates; `None` for a master.
    pub(super) master: Option<usize>,
    epoch: u64,
    current_epoch: u64,
    nodes: Vec<PeerRecord>,
    pub(super) owners: [Option<usize>; PIECES.len()],
    /// The pieces that are open for migration, with their target. `importing` has the source instead.
    migrating: BTreeMap<usize, usize>,
    importing: BTreeMap<usize, usize>,
    /// Pieces whose owner has sent a ping without claiming them; any claimant then gets them. Redis up to 7.0 keeps
    /// this mark until it restarts.
    unclaimed: BTreeSet<usize>,
    /// Each piece has one key: the sorted list of the writes to it.
    pub(super) keys: [Vec<u64>; PIECES.len()],
    /// Its replication ID.
    pub(super) history: u64,
    pub(super) offset: u64,
    /// Its replication ID and offset before its last promotion.
    inherited: Option<(u64, u64)>,
    pub(super) link_up: bool,
    link_broke_ms: Option<u64>,
    acked_ms: u64,
    /// Set while it is barred from elections, to the offset that it is known to need.
    pub(super) bar: Option<u64>,
    /// It cannot replicate, for example because of a wrong password.
    is_cut: bool,
    /// One bit for each node that a partition makes unreachable.
    pub(super) hidden: u32,
    /// When it last ran.
    alive_ms: u64,
    /// How far its wall clock is ahead.
    pub(super) clock_offset_ms: i64,
}

/// All servers of a cluster.
#[derive(Debug)]
pub struct Model {
    now_ms: u64,
    pub(super) servers: Vec<Server>,
    /// `cluster-node-timeout`.
    pub(super) timeout_ms: u64,
    next: u64,
    written_ms: BTreeMap<u64, u64>,
    /// The writes to each piece that were acknowledged as replicated.
    pub(super) confirmed: [Vec<u64>; PIECES.len()],
    migration: Option<Migration>,
}

/// A node's cluster ID.
#[must_use]
pub fn id(node: usize) -> NodeId {
    NodeId::new(format!("c{node}"))
}

/// The inverse of [`id`].
#[must_use]
pub fn node(id: &NodeId) -> usize {
    id.as_str()[1..].parse().unwrap_or(usize::MAX)
}

pub(super) fn address(node: usize) -> String {
    format!("{}:6379", ip(node))
}

pub(super) fn ip(node: usize) -> String {
    format!("10.0.0.{node}")
}

/// The piece that contains a slot.
#[must_use]
pub fn piece(slot: u16) -> usize {
    PIECES.partition_point(|range| *range.end() < slot)
}

pub(super) fn first_slot(piece: usize) -> u16 {
    *PIECES[piece].start()
}

impl Model {
    /// A healthy cluster with `replicas` replicas for each master.
    #[must_use]
    pub fn new(replicas: usize) -> Self {
        let nodes = 0..SHARDS * (1 + replicas);
        let known = |node: usize| PeerRecord {
            master: (node >= SHARDS).then_some(node % SHARDS),
            epoch: (node % SHARDS + 1) as u64,
            last_ping_ms: START_UNIX_MS,
        };
        let server = |node: usize| Server {
            master: known(node).master,
            epoch: known(node).epoch,
            current_epoch: 6,
            nodes: nodes.clone().map(known).collect(),
            owners: std::array::from_fn(|piece| Some(piece / 2)),
            keys: std::array::from_fn(|piece| Vec::from_iter((piece / 2 == node % SHARDS).then_some(piece as u64))),
            history: known(node).epoch,
            offset: WRITE_BYTES,
            link_up: node >= SHARDS,
            acked_ms: START_UNIX_MS,
            alive_ms: START_UNIX_MS,
            ..Server::default()
        };
        Self {
            now_ms: START_UNIX_MS,
            servers: nodes.clone().map(server).collect(),
            timeout_ms: 5000,
            next: 100,
            written_ms: BTreeMap::new(),
            confirmed: Default::default(),
            migration: None,
        }
    }

    /// All nodes.
    #[must_use]
    pub const fn nodes(&self) -> std::ops::Range<usize> {
        0..self.servers.len()
    }

    /// The state of a node's process.
    #[must_use]
    pub fn process_state(&self, node: usize) -> ProcessState {
        self.servers[node].process_state
    }

    /// Sets the time since the start of the run.
    pub fn set_time(&mut self, ms: u64) {
        self.now_ms = START_UNIX_MS + ms;
        for server in self
            .servers
            .iter_mut()
            .filter(|server| server.process_state == ProcessState::Up)
        {
            server.alive_ms = self.now_ms;
        }
    }

    /// The running masters that claim a piece.
    #[must_use]
    pub fn claimants(&self, piece: usize) -> Vec<usize> {
        self.nodes()
            .filter(|node| self.is_running_master(*node) && self.servers[*node].owners[piece] == Some(*node))
            .collect()
    }

    /// Whether a node is a running master.
    pub(super) fn is_running_master(&self, node: usize) -> bool {
        self.process_state(node) == ProcessState::Up && self.servers[node].master.is_none()
    }

    pub(super) fn connected(&self, one: usize, other: usize) -> bool {
        self.process_state(one) == ProcessState::Up
            && self.process_state(other) == ProcessState::Up
            && !self.is_cut_off(one, other)
    }

    /// Whether a partition separates the hosts of two nodes.
    pub(super) fn is_cut_off(&self, one: usize, other: usize) -> bool {
        self.servers[one].hidden >> other & 1 == 1
    }

    /// A replica notices that its link has closed. A frozen or unreachable master does not close it.
    pub(super) fn check_link(&mut self, node: usize) {
        let server = &self.servers[node];
        let Some(of) = server.master.filter(|_| server.process_state == ProcessState::Up) else {
            return;
        };
        let master = &self.servers[of];
        let is_closed =
            master.process_state == ProcessState::Down || master.master.is_some() || master.history != server.history;
        if server.is_cut || (is_closed && server.hidden >> of & 1 == 0) {
            self.servers[node].break_link(self.now_ms);
        }
    }

    /// Connects a replica if necessary, and copies all of its master's data. Returns whether that succeeded.
    pub fn replicate(&mut self, node: usize) -> bool {
        self.check_link(node);
        let server = &self.servers[node];
        let Some(of) = server
            .master
            .filter(|of| !server.is_cut && self.connected(node, *of) && self.is_running_master(*of))
        else {
            return false;
        };
        let Server {
            history,
            offset,
            inherited,
            ..
        } = self.servers[of];
        // Equal offsets do not imply equal data: a restarted master counts from 0 again.
        if server.keys != self.servers[of].keys {
            self.servers[node].keys = self.servers[of].keys.clone();
        }
        let server = &mut self.servers[node];
        (server.history, server.offset, server.inherited) = (history, offset, inherited);
        (server.link_up, server.link_broke_ms, server.acked_ms) = (true, None, self.now_ms);
        true
    }

    /// Replicates a master's changes to its connected replicas immediately. Returns whether any replica received them.
    fn flush(&mut self, master: usize) -> bool {
        let mut has_copy = false;
        for node in self.nodes() {
            has_copy |= self.servers[node].master == Some(master) && self.servers[node].link_up && self.replicate(node);
        }
        has_copy
    }

    /// The node that executes a write sent to `master`, after an `ASK` redirect if the key has migrated.
    #[must_use]
    pub fn route(&self, master: usize, piece: usize) -> Option<usize> {
        let addressed = &self.servers[master];
        let Some(&to) = addressed
            .migrating
            .get(&piece)
            .filter(|_| addressed.keys[piece].is_empty())
        else {
            return Some(master);
        };
        let target = &self.servers[to];
        (self.is_running_master(to) && target.importing.contains_key(&piece) && target.owners[piece].is_some())
            .then_some(to)
    }

    /// Executes a write and returns its number. With `wait`, the client confirms it with `WAIT`.
    pub fn write(&mut self, master: usize, piece: usize, wait: bool) -> u64 {
        self.next += 1;
        self.written_ms.insert(self.next, self.now_ms);
        let server = &mut self.servers[master];
        server.alive_ms = self.now_ms;
        server.offset += WRITE_BYTES;
        server.keys[piece].push(self.next);
        if wait && self.flush(master) {
            self.confirmed[piece].push(self.next);
        }
        self.next
    }

    /// For how long `master` has been running with a write that `replica` lacks.
    #[must_use]
    pub fn lag_ms(&self, replica: usize, master: usize) -> Option<u64> {
        let (ours, theirs) = (&self.servers[replica], &self.servers[master]);
        let differing = theirs
            .keys
            .iter()
            .zip(&ours.keys)
            .filter(|(theirs, ours)| theirs != ours);
        let lacking =
            differing.flat_map(|(theirs, ours)| theirs.iter().rev().take_while(|it| ours.binary_search(it).is_err()));
        lacking
            .filter_map(|write| self.written_ms.get(write))
            .map(|at| theirs.alive_ms.saturating_sub(*at))
            .max()
    }

    /// The number of writes to a piece that were acknowledged as replicated.
    #[must_use]
    pub fn confirmed_writes(&self, piece: usize) -> usize {
        self.confirmed[piece].len()
    }

    /// A confirmed write to a piece that none of `nodes` has.
    #[must_use]
    pub fn missing(&self, piece: usize, nodes: &[usize]) -> Option<u64> {
        let has = |write: &u64| {
            nodes
                .iter()
                .any(|node| self.servers[*node].keys[piece].binary_search(write).is_ok())
        };
        self.confirmed[piece].iter().copied().find(|write| !has(write))
    }

    /// Kills or freezes a server.
    pub fn stop(&mut self, node: usize, process_state: ProcessState) {
        if process_state != ProcessState::Frozen || self.process_state(node) == ProcessState::Up {
            self.servers[node].process_state = process_state;
        }
    }

    /// Resumes a frozen server. The time in which it acknowledged nothing does not count as lag.
    pub fn thaw(&mut self, node: usize) {
        let server = &mut self.servers[node];
        if server.process_state == ProcessState::Frozen {
            server.process_state = ProcessState::Up;
            for write in server.keys.iter().flatten() {
                self.written_ms
                    .entry(*write)
                    .and_modify(|at| *at += self.now_ms - server.alive_ms);
            }
        }
    }

    /// Breaks or repairs a node's ability to replicate.
    pub fn cut(&mut self, node: usize, is_cut: bool) {
        self.servers[node].is_cut = is_cut;
    }

    /// Starts a server from its AOF and its `nodes.conf`.
    pub fn start(&mut self, node: usize) {
        let server = &mut self.servers[node];
        if matches!(server.process_state, ProcessState::Down | ProcessState::Off) {
            server.process_state = ProcessState::Up;
            server.unclaimed.clear();
            (server.link_up, server.link_broke_ms, server.offset) = (false, None, 0);
            (server.bar, server.inherited) = (None, None);
        }
    }

    /// Gives a server a new replication ID.
    pub(super) fn new_history(&mut self, node: usize) {
        self.next += 1;
        self.servers[node].history = self.next;
    }

    /// Drops the writes of the last `ms` milliseconds from a server's AOF.
    pub(super) fn truncate(&mut self, node: usize, ms: u64) {
        let server = &mut self.servers[node];
        let is_unsynced = |write: &mut u64| self.written_ms.get(write).is_some_and(|at| at + ms > self.now_ms);
        for key in &mut server.keys {
            while server.offset > 0 && key.pop_if(is_unsynced).is_some() {
                server.offset -= WRITE_BYTES;
            }
        }
    }
}

impl Server {
    /// Whether a replica has synchronized since its start.
    pub(super) const fn has_copy(&self) -> bool {
        self.link_up || self.link_broke_ms.is_some()
    }

    const fn break_link(&mut self, now_ms: u64) {
        if self.link_up {
            (self.link_up, self.link_broke_ms) = (false, Some(now_ms));
        }
    }

    fn follow(&mut self, master: usize, now_ms: u64) {
        self.master = Some(master);
        self.migrating.clear();
        self.importing.clear();
        self.break_link(now_ms);
    }

    const fn bump_epoch(&mut self) {
        self.current_epoch += 1;
        self.epoch = self.current_epoch;
    }

    fn pieces_of(&self, node: usize) -> Vec<usize> {
        (0..PIECES.len())
            .filter(|piece| self.owners[*piece] == Some(node))
            .collect()
    }
}
