//! The test fixture: a poll of three masters (1, 2, 3) with a replica each (4, 5, 6).

use std::collections::BTreeMap;

use quorate_model::redis::{
    FailureFlag, NodeId, NodeLine, Observation, Observations, Replication, Role, SlotSet, View,
};

/// The time of every node's report.
const NOW_MS: u64 = 1_800_000_000_000;
const SLOTS: [&str; 3] = ["0-5460", "5461-10922", "10923-16383"];

pub(crate) struct Scene {
    pub(crate) observations: Observations,
}

pub(crate) fn id(nth: usize) -> NodeId {
    NodeId::new(format!("{nth:08}{}", "a".repeat(32)))
}

pub(crate) fn address(nth: usize) -> String {
    format!("10.0.0.{nth}:6379")
}

fn line(nth: usize, myself: bool) -> NodeLine {
    let master = nth <= 3;
    NodeLine {
        id: id(nth),
        address: Some(address(nth)),
        host: None,
        bus_port: 16_379,
        myself,
        role: if master {
            Role::Master
        } else {
            Role::Replica { of: id(nth - 3) }
        },
        failing: FailureFlag::No,
        handshake: false,
        pinged_unix_ms: 0,
        pong_unix_ms: if myself { 0 } else { NOW_MS - 500 },
        config_epoch: u64::try_from((nth - 1) % 3 + 1).unwrap(),
        connected: true,
        slots: if master {
            SLOTS[nth - 1].parse().unwrap()
        } else {
            SlotSet::default()
        },
        migrating: BTreeMap::new(),
        importing: BTreeMap::new(),
    }
}

impl Scene {
    pub(crate) fn healthy() -> Self {
        let view = |nth: usize| View {
            id: id(nth),
            run_id: format!("process {nth}"),
            nodes: (1..=6).map(|other| (id(other), line(other, other == nth))).collect(),
            cluster_ok: true,
            current_epoch: 6,
            replication: Replication {
                source: (nth > 3).then(|| address(nth - 3)),
                link_up: nth > 3,
                down_ms: None,
                syncing: false,
                offset: 1000,
                replication_id: format!("history {}", (nth - 1) % 3),
                ..Replication::default()
            },
            keys: 100,
            version: "7.0.15".to_owned(),
            valkey: false,
            migration_active: false,
            write_refusal: None,
            is_partial: false,
            aof_write_failed: false,
            without_agent: false,
            requires_coverage: false,
            users: None,
            disk_percent: None,
            commands: 0,
            stranded_slots: SlotSet::default(),
            at_unix_ms: NOW_MS,
        };
        let observations = (1..=6).map(|nth| (address(nth), Observation::Reachable(Box::new(view(nth)))));
        Self {
            observations: observations.collect(),
        }
    }

    /// Changes the view of every reachable node.
    pub(crate) fn each(&mut self, mut change: impl FnMut(&mut View)) {
        for observation in self.observations.values_mut() {
            if let Observation::Reachable(view) = observation {
                change(view);
            }
        }
    }

    /// Changes the view of one node.
    pub(crate) fn view(&mut self, nth: usize, change: impl FnOnce(&mut View)) {
        let mut change = Some(change);
        self.each(|view| {
            if view.id == id(nth)
                && let Some(change) = change.take()
            {
                change(view);
            }
        });
    }

    /// Changes the line that all other nodes report for one node.
    pub(crate) fn others_report(&mut self, nth: usize, change: impl Fn(&mut NodeLine)) {
        self.each(|view| {
            if view.id != id(nth)
                && let Some(line) = view.nodes.get_mut(&id(nth))
            {
                change(line);
            }
        });
    }

    /// Kills a node: its connections break immediately, and Redis has not flagged it yet.
    pub(crate) fn kill(&mut self, nth: usize) {
        self.observations.insert(address(nth), Observation::ConnectionRefused);
        self.others_report(nth, |line| line.connected = false);
        self.each(|view| {
            if view.master() == Some(&id(nth)) {
                view.replication.link_up = false;
                view.replication.down_ms = Some(100);
            }
        });
    }

    pub(crate) fn others_forget(&mut self, nth: usize) {
        self.each(|view| {
            if view.id != id(nth) {
                view.nodes.remove(&id(nth));
            }
        });
    }

    /// Makes a node an additional replica of `master`.
    pub(crate) fn follows(&mut self, nth: usize, master: usize) {
        let role = Role::Replica { of: id(master) };
        self.each(|view| view.nodes.get_mut(&id(nth)).unwrap().role = role.clone());
        self.view(nth, |view| {
            view.replication.source = Some(address(master));
            view.replication.replication_id = format!("history {}", master - 1);
        });
    }

    /// Turns this into another cluster of the same shape, with other node IDs and addresses.
    pub(crate) fn become_other_cluster(&mut self) {
        let text = serde_json::to_string(&self.observations).unwrap();
        let text = text
            .replace("10.0.0", "10.0.7")
            .replace(&"a".repeat(32), &"b".repeat(32));
        self.observations = serde_json::from_str(&text).unwrap();
    }

    /// Restarts all nodes at other addresses.
    pub(crate) fn restart_at_other_addresses(&mut self) {
        let observations = std::mem::take(&mut self.observations);
        self.observations = observations
            .into_iter()
            .map(|(address, observation)| (address.replace("10.0.0", "10.0.1"), observation))
            .collect();
        self.each(|view| {
            let own = view.id.clone();
            for line in view.nodes.values_mut().filter(|line| line.id != own) {
                line.connected = false;
                line.failing = FailureFlag::Suspected;
            }
        });
    }

    /// Restarts a node at its address with an empty directory. It becomes node 9, which knows no other node and is
    /// unknown to them.
    pub(crate) fn restart_empty(&mut self, nth: usize) {
        self.restart_with_new_id(nth);
        self.others_forget(9);
        self.view(9, |view| {
            view.nodes.retain(|node, _| *node == id(9));
            view.replication = Replication::default();
        });
    }

    /// Restarts a node at its address with a new ID. All nodes know it as node 9.
    pub(crate) fn restart_with_new_id(&mut self, nth: usize) {
        let at = address(nth);
        let Some(Observation::Reachable(mut view)) = self.observations.remove(&at) else {
            panic!("{at} does not answer");
        };
        self.others_report(nth, |line| {
            line.address = None;
            line.connected = false;
        });
        let newcomer = NodeLine {
            id: id(9),
            address: Some(at.clone()),
            role: Role::Master,
            slots: SlotSet::default(),
            ..line(nth, false)
        };
        self.each(|view| drop(view.nodes.insert(id(9), newcomer.clone())));
        view.nodes.remove(&id(nth));
        view.nodes.insert(
            id(9),
            NodeLine {
                myself: true,
                ..newcomer
            },
        );
        (view.id, view.keys) = (id(9), 0);
        self.observations.insert(at, Observation::Reachable(view));
    }
}
