//! The servers' replies to `CLUSTER NODES` and `INFO`.

use std::collections::BTreeMap;

use quorate_model::redis::{NodeLine, Observation, Observations, Replication, Role, SlotSet, View};

use super::{Model, PIECES, PeerRecord, ProcessState, address, first_slot, id};

impl Model {
    /// Polls all nodes, for a client that `reaches` some of them.
    pub fn poll(&self, reaches: impl Fn(usize) -> bool) -> Observations {
        let observation = |node: usize| match self.process_state(node) {
            ProcessState::Up if reaches(node) => Observation::Reachable(Box::new(self.view(node))),
            ProcessState::Frozen if reaches(node) => Observation::Unresponsive,
            ProcessState::Down if reaches(node) => Observation::ConnectionRefused,
            _ => Observation::Unreachable {
                why: "timed out".to_owned(),
            },
        };
        self.nodes().map(|node| (address(node), observation(node))).collect()
    }

    /// The nodes that `master` lists as its replicas.
    pub(in crate::redis) fn listed_replicas(&self, master: usize) -> impl Iterator<Item = usize> {
        self.nodes()
            .filter(move |node| *node != master && self.servers[master].nodes[*node].master == Some(master))
    }

    /// The line for `node` in the `CLUSTER NODES` reply of `observer`.
    pub(in crate::redis) fn line(&self, observer: usize, node: usize) -> NodeLine {
        let (server, myself) = (&self.servers[observer], observer == node);
        let own = PeerRecord {
            master: server.master,
            epoch: server.epoch,
            last_ping_ms: 0,
        };
        let known = if myself { own } else { server.nodes[node] };
        let mut slots = SlotSet::default();
        server
            .pieces_of(node)
            .into_iter()
            .for_each(|piece| slots.insert(PIECES[piece].clone()));
        let open = |flags: &BTreeMap<usize, usize>| {
            if !myself {
                return BTreeMap::new();
            }
            flags
                .iter()
                .map(|(piece, other)| (first_slot(*piece), id(*other)))
                .collect()
        };
        NodeLine {
            id: id(node),
            address: Some(address(node)),
            host: None,
            bus_port: 1,
            myself,
            role: known.master.map_or(Role::Master, |of| Role::Replica { of: id(of) }),
            failing: self.failing(observer, node),
            handshake: false,
            pinged_unix_ms: 0,
            pong_unix_ms: if myself {
                0
            } else {
                known.last_ping_ms.saturating_add_signed(server.clock_offset_ms)
            },
            config_epoch: known.epoch,
            connected: myself || self.process_state(node) != ProcessState::Down,
            slots,
            migrating: open(&server.migrating),
            importing: open(&server.importing),
        }
    }

    pub(in crate::redis) fn replication(&self, node: usize) -> Replication {
        let server = &self.servers[node];
        let online = self
            .servers
            .iter()
            .enumerate()
            .filter(|(_, it)| it.master == Some(node) && it.link_up && it.process_state != ProcessState::Down);
        let bar = server.bar.filter(|_| server.master.is_some());
        Replication {
            source: server.master.map(address),
            link_up: server.link_up,
            down_ms: server.link_broke_ms.map(|broke| self.now_ms - broke),
            offset: server.offset,
            replication_id: server.history.to_string(),
            unacknowledged_s: online
                .map(|(replica, it)| (address(replica), (self.now_ms - it.acked_ms) / 1000))
                .collect(),
            barred: bar.is_some(),
            awaited_bytes: bar.map_or(0, |until| until.saturating_sub(server.offset)),
            previous_history: server.inherited.map(|(history, end)| (history.to_string(), end)),
            ..Replication::default()
        }
    }

    pub(in crate::redis) fn view(&self, node: usize) -> View {
        let server = &self.servers[node];
        View {
            id: id(node),
            run_id: node.to_string(),
            nodes: self.nodes().map(|other| (id(other), self.line(node, other))).collect(),
            cluster_ok: true,
            current_epoch: server.current_epoch,
            replication: self.replication(node),
            keys: server.keys.iter().filter(|key| !key.is_empty()).count() as u64,
            commands: 0,
            version: "7.0.15".to_owned(),
            valkey: false,
            migration_active: self.migration.is_some() && server.has_open_slot(),
            write_refusal: None,
            is_partial: false,
            aof_write_failed: false,
            without_agent: false,
            requires_coverage: false,
            users: None,
            disk_percent: None,
            stranded_slots: SlotSet::default(),
            at_unix_ms: self.now_ms.saturating_add_signed(server.clock_offset_ms),
        }
    }
}
