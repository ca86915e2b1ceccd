//! The nodes' activity, and the messages between them and the leaders.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use quorate_model::mariadb::{RouterReport, Timestamped};
use quorate_model::{NodeId, RouterId};
use quorate_sim::invariants::{Discard, Revocation, Row, Write};

use super::World;
use crate::node::{Node, Server, Txn};

impl World {
    pub(crate) fn node(&mut self, which: u8) -> &mut Node {
        let which = usize::from(which) % self.nodes.len();
        self.nodes.values_mut().nth(which).unwrap()
    }

    pub(crate) fn name(&self, which: u8) -> NodeId {
        self.nodes
            .keys()
            .nth(usize::from(which) % self.nodes.len())
            .unwrap()
            .clone()
    }

    /// The source from which `replica` is streaming, if any, whether or not its acknowledgements are forwarded.
    pub(super) fn stream_source(&self, replica: &NodeId) -> Option<NodeId> {
        let node = &self.nodes[replica];
        let Server::Replica { epoch, source } = &node.server else {
            return None;
        };
        let from = self.nodes.get(source)?;
        let same = from.primary().is_some_and(|primary| primary.epoch == *epoch);
        let len = node.len();
        let prefix = len == 0
            || (len <= from.binlog.len()
                && node.at(len - 1).map(|txn| txn.uid) == from.binlog.get(len - 1).map(|txn| txn.uid));
        (node.is_running() && from.accepts_replicas() && same && prefix && node.side == from.side)
            .then(|| source.clone())
    }

    /// A replica receives up to `most` transactions from its primary, and acknowledges them if it is allowed to.
    pub(crate) fn stream(&mut self, replica: &NodeId, most: usize) {
        let Some(source) = self.stream_source(replica) else {
            return;
        };
        let len = self.nodes[replica].len();
        let news: Vec<_> = self.nodes[&source]
            .binlog
            .iter()
            .skip(len)
            .take(most)
            .copied()
            .collect();
        if let Some(node) = self.nodes.get_mut(replica) {
            node.relay.extend(news);
        }
        let upto = self.nodes[replica].len();
        let passes = self.nodes[&source]
            .primary()
            .is_some_and(|primary| primary.ackable.contains(replica));
        if passes {
            self.acknowledge(&source, upto);
        }
    }

    fn acknowledge(&mut self, source: &NodeId, upto: usize) {
        let Some(primary) = self.nodes[source].primary().cloned() else {
            return;
        };
        let acknowledged_rows: Vec<Row> = self.nodes[source]
            .binlog
            .iter()
            .take(upto)
            .skip(primary.acked)
            .filter(|txn| txn.client && primary.unlocked)
            .map(|txn| txn.uid)
            .collect();
        for row in acknowledged_rows {
            let held_by = self
                .nodes
                .values()
                .filter(|node| node.name != *source && node.held().any(|txn| txn.uid == row))
                .map(|node| node.name.clone())
                .collect();
            self.acknowledged.insert(row);
            self.trace.writes.push(Write {
                row,
                epoch: primary.epoch,
                node: source.clone(),
                at: self.now,
                held_by,
                unprotected: false,
            });
        }
        if let Some(primary) = self.nodes.get_mut(source).and_then(Node::primary_mut) {
            primary.acked = primary.acked.max(upto);
        }
    }

    /// A client writes to the chosen node, if that accepts writes.
    pub(crate) fn write(&mut self, which: u8) {
        self.uid += 1;
        let uid = self.uid;
        let node = self.node(which);
        if node.writable() && node.proxy_open() {
            let server = node.server_id;
            node.binlog.push(Txn {
                server,
                uid,
                client: true,
            });
        }
    }

    pub(crate) fn work(&mut self, which: u8, lose: u8) {
        let name = self.name(which);
        let mut uid = self.uid;
        let before = self.nodes[&name].progress_epoch();
        if let Some(node) = self.nodes.get_mut(&name) {
            node.work(&mut uid, usize::from(lose % 6));
        }
        self.uid = uid;
        self.copy(&name);
        let after = self.nodes[&name].progress_epoch();
        if let (false, Some(epoch)) = (before == after, after) {
            self.trace.revocations.push(Revocation {
                node: name,
                epoch,
                at: self.now,
            });
        }
    }

    /// A node with a rebuild order receives one part of its source's data, if the source is available.
    fn copy(&mut self, name: &NodeId) {
        let Some((operation, from)) = self.nodes[name].rebuild() else {
            return;
        };
        let same_side = |from: &Node| from.side == self.nodes[name].side;
        let source = self.nodes.get(&from).filter(|from| same_side(from));
        let Some(data) = source.and_then(Node::committed).map(<[Txn]>::to_vec) else {
            return;
        };
        self.discarded(name);
        if let Some(node) = self.nodes.get_mut(name) {
            node.copy(operation, &from, &data);
        }
    }

    /// Records a replaced data directory for I12: all acknowledged writes in it must exist elsewhere.
    fn discarded(&mut self, name: &NodeId) {
        let rows = |node: &Node| -> BTreeSet<Row> {
            let held = node.held().filter(|txn| self.acknowledged.contains(&txn.uid));
            held.map(|txn| txn.uid).collect()
        };
        let rest = self.nodes.values().filter(|node| node.name != *name);
        let discard = Discard {
            node: name.clone(),
            rows: rows(&self.nodes[name]),
            covered: rest.flat_map(rows).collect(),
        };
        if !self.lossy {
            self.trace.discards.push(discard);
        }
    }

    /// A node sends a report to both leaders.
    pub(crate) fn send_report(&mut self, which: u8) {
        let name = self.name(which);
        let is_replicating = self.stream_source(&name).is_some();
        let node = self.node(which);
        if !node.is_running() || !node.reachable {
            return;
        }
        let report = node.report(is_replicating);
        for leader in &mut self.leaders {
            leader.inbox.entry(name.clone()).or_default().push_back(report.clone());
        }
    }

    /// Delivers up to `most` reports of a node to a leader, in order.
    pub(crate) fn receive(&mut self, which: u8, at_leader: usize, most: usize) {
        let name = self.name(which);
        let now = self.now;
        let leader = &mut self.leaders[at_leader % 2];
        for _ in 0..most {
            let Some(report) = leader.inbox.get_mut(&name).and_then(VecDeque::pop_front) else {
                return;
            };
            leader.observed.record_report(now, report);
        }
    }

    /// The router confirms that it has no connection below the committed epoch.
    pub(crate) fn router(&mut self) {
        let router = RouterId::new("r1");
        let report = RouterReport {
            router: router.clone(),
            confirmed: self.state.epoch,
            index: self.state.index,
            connections: 0,
            held_connections: 0,
            unreachable: [].into(),
            disk_fault: None,
            login_fault: None,
            reachable_alternatives: None,
        };
        let at = self.now;
        for leader in &mut self.leaders {
            let value = report.clone();
            leader
                .observed
                .routers
                .insert(router.clone(), Timestamped { at, value });
        }
    }

    /// Delivers, duplicates or drops the next order of one connection. Returns whether there was one.
    pub(crate) fn deliver(&mut self, which: u8, twice: bool, lost: bool) -> bool {
        self.orders.retain(|_, way| !way.is_empty());
        if self.orders.is_empty() {
            return false;
        }
        let place = usize::from(which) % self.orders.len();
        let Some(((_, name), way)) = self.orders.iter_mut().nth(place) else {
            return false;
        };
        let order = if twice { way.front().cloned() } else { way.pop_front() };
        if let (Some(node), Some(order)) = (self.nodes.get_mut(name), order)
            && !lost
            && node.reachable
        {
            node.take(&order);
        }
        true
    }

    pub(crate) fn advance(&mut self, millis: u64) {
        self.now = self.now.after(Duration::from_millis(millis));
    }
}
