//! A supervisor looks and mends.

use std::collections::{BTreeMap, BTreeSet};

use proptest::test_runner::TestCaseError;
use proptest::{prop_assert, prop_assert_eq};
use quorate_model::redis::{
    Failing, NodeId, NodeLine, Policy, Replication, Role, SLOTS, Sight, Sights, SlotSet, Step, View, Winner,
};
use quorate_model::{Moment, Severity};
use quorate_planner::redis::{Grace, due, examine_declared};

use super::{
    AGREED_MS, BEGIN_MS, Cluster, Known, LATE_LOOK_MS, LOOK_MS, LOOKS_MAX, LOST_MAX_MS, Life, NODES, PIECES, Server,
    TIMEOUT_MS, first, piece,
};
use crate::scene::address;

/// How a node flags another that it has not heard for `silent_ms`.
fn failing_after(silent_ms: u64) -> Failing {
    if silent_ms <= TIMEOUT_MS {
        Failing::No
    } else if silent_ms < AGREED_MS {
        Failing::Suspected
    } else {
        Failing::Agreed
    }
}

impl Cluster {
    pub(super) fn sights(&self) -> Sights {
        let sight = |(id, it): (&NodeId, &Server)| match it.life {
            Life::Up => Sight::Answers(Box::new(self.view(id, it))),
            Life::Frozen => Sight::Silent,
            Life::Down => Sight::Refuses,
        };
        let place = |id: &NodeId| address(id.as_str()[..8].parse().unwrap());
        self.servers.iter().map(|it| (place(it.0), sight(it))).collect()
    }

    pub(super) fn view(&self, me: &NodeId, server: &Server) -> View {
        let line = |(id, known): (&NodeId, &Known)| {
            let myself = id == me;
            let silent = self.now_ms - known.heard_ms;
            let mut own = SlotSet::default();
            let owned = server.owners.iter().filter(|(_, owner)| *owner == id);
            owned.for_each(|(piece, _)| own.insert(PIECES[*piece].clone()));
            let open = |flags: &BTreeMap<usize, NodeId>| {
                let flags = flags.iter().filter(|_| myself);
                flags.map(|(piece, other)| (first(*piece), other.clone())).collect()
            };
            let line = NodeLine {
                id: id.clone(),
                address: Some(address(id.as_str()[..8].parse().unwrap())),
                host: None,
                bus_port: 1,
                myself,
                role: if myself {
                    server.role.clone()
                } else {
                    known.role.clone()
                },
                failing: if myself { Failing::No } else { failing_after(silent) },
                handshake: false,
                pinged_unix_ms: 0,
                heard_unix_ms: if myself { 0 } else { known.heard_ms },
                config_epoch: if myself { server.epoch } else { known.epoch },
                connected: myself || self.servers[id].life != Life::Down,
                slots: own,
                migrating: open(&server.migrating),
                importing: open(&server.importing),
            };
            (id.clone(), line)
        };
        let follows = match &server.role {
            Role::Replica { of } => Some(address(of.as_str()[..8].parse().unwrap())),
            Role::Master => None,
        };
        View {
            id: me.clone(),
            run: me.to_string(),
            nodes: server.nodes.iter().map(line).collect(),
            ok: true,
            current_epoch: server.current_epoch,
            replication: Replication {
                source: follows,
                link_up: server.link_up,
                down_ms: server.link_broke_ms.map(|broke| self.now_ms - broke),
                offset: server.offset,
                history: server.history.to_string(),
                ..Replication::default()
            },
            keys: server.keys.len() as u64,
            version: "7.0.15".to_owned(),
            valkey: false,
            moving: self.mover.is_some() && !(server.migrating.is_empty() && server.importing.is_empty()),
            refuses: None,
            brief: false,
            disk_fails: false,
            unattended: false,
            requires_coverage: false,
            users: None,
            disk_percent: None,
            orphans: SlotSet::default(),
            at_unix_ms: self.now_ms,
        }
    }

    /// A supervisor looks all the time.
    pub(super) fn seen(&mut self) -> (Sights, Moment) {
        let now = Moment::from_micros((self.now_ms - BEGIN_MS) * 1000);
        let mut sights = self.sights();
        self.offsets.compare(&mut sights, now);
        (sights, now)
    }

    pub(crate) fn look(&mut self) -> Result<(), TestCaseError> {
        self.pass(LOOK_MS);
        let (sights, now) = self.seen();
        let found = examine_declared(&sights, NODES, Policy::Store);
        self.due.note(&found, now);
        let lasting: Vec<Step> = due(&found, &self.due, Grace::default(), now)
            .flat_map(|it| it.steps())
            .cloned()
            .collect();
        for step in lasting {
            self.carry_out(&step)?;
        }
        Ok(())
    }

    /// As the adapter does it, which looks once more before a takeover.
    pub(super) fn carry_out(&mut self, step: &Step) -> Result<(), TestCaseError> {
        match step {
            Step::TakeOver { node, from } => {
                let server = &self.servers[node];
                let is_replica = matches!(server.role, Role::Replica { .. });
                if is_replica && (server.link_up || server.link_broke_ms.is_some()) {
                    let (master, written) = (&self.servers[from], &self.written_ms);
                    let (theirs, ours) = (master.writes(), server.writes());
                    let lost = theirs.difference(&ours).filter_map(|key| written.get(key));
                    let age = lost.map(|written| master.alive_ms - written).max();
                    prop_assert!(
                        age.unwrap_or_default() <= LOST_MAX_MS,
                        "{step} loses what is {age:?} ms old"
                    );
                    self.promote(node, from);
                }
            }
            Step::Reopen { slot, from, to } => {
                let piece = piece(*slot);
                if self.expect(to, piece, from) {
                    self.migrate_to(from, piece, to);
                }
            }
            Step::Finish { slot, from, to, winner } => {
                let piece = piece(*slot);
                if self.mover.is_none() && self.lead([from, to]) && self.expect(to, piece, from) {
                    self.move_key(piece, from, to, *winner);
                    self.own(piece, to);
                    self.tell(piece, to);
                }
            }
            Step::Return { slot, from, to } => {
                let piece = piece(*slot);
                if self.lead([from, to]) && self.expect(from, piece, to) {
                    self.move_key(piece, from, to, Winner::Receiver);
                    self.servers.get_mut(from).unwrap().importing.remove(&piece);
                }
            }
            Step::Settle { node, slot } => {
                let server = self.servers.get_mut(node).unwrap();
                server.importing.remove(&piece(*slot));
                server.migrating.remove(&piece(*slot));
            }
            Step::Replicate { node, master } => {
                let now_ms = self.now_ms;
                self.servers.get_mut(node).unwrap().follow(master, now_ms);
            }
            // They find each other at the next ping here, and Redis elects nobody by itself.
            Step::Bar { .. } | Step::Forget { .. } | Step::Meet { .. } => {}
            Step::Claim { node, slots } => {
                let pieces: BTreeSet<usize> = slots.iter().map(piece).collect();
                let server = self.servers.get_mut(node).unwrap();
                server.current_epoch += 1;
                server.epoch = server.current_epoch;
                pieces
                    .into_iter()
                    .for_each(|piece| drop(server.owners.insert(piece, node.clone())));
            }
            step => prop_assert!(false, "{step}"),
        }
        Ok(())
    }

    /// Everybody is back.
    pub(crate) fn end(&mut self) -> Result<(), TestCaseError> {
        self.mover = None;
        for nth in 1..=NODES {
            self.thaw(nth);
            self.cut(nth, false);
            self.start(nth);
        }
        let mut bad = Vec::new();
        for look in 0..LOOKS_MAX {
            self.look()?;
            bad = examine_declared(&self.sights(), NODES, Policy::Store).troubles;
            bad.retain(|trouble| trouble.severity >= Severity::Warning);
            if bad.is_empty() {
                break;
            }
            if look > LOOKS_MAX / 2 {
                self.pass(LATE_LOOK_MS);
            }
        }
        prop_assert!(bad.is_empty(), "{bad:#?}");
        let found = examine_declared(&self.sights(), NODES, Policy::Store);
        prop_assert_eq!((found.served, found.shards.len()), (usize::from(SLOTS), 3));
        for (piece, writes) in &self.confirmed {
            let leads = |(id, it): &(&NodeId, &Server)| it.role == Role::Master && it.owners.get(piece) == Some(*id);
            let (master, server) = self.servers.iter().find(leads).unwrap();
            let lost: Vec<_> = writes.difference(&server.writes()).copied().collect();
            prop_assert!(lost.is_empty(), "{master} lacks {lost:?} of slots {:?}", PIECES[*piece]);
        }
        Ok(())
    }
}
