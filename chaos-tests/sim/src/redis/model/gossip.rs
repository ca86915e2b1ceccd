//! The cluster bus: slot claims, failure detection and Redis's own elections.

use std::collections::BTreeSet;

use quorate_model::redis::FailureFlag;

use super::{Model, PeerRecord, Server};

impl Model {
    /// The `chosen` pairs of connected nodes exchange a ping.
    pub fn gossip(&mut self, mut chosen: impl FnMut(usize) -> bool) {
        for to in self.nodes() {
            for from in self.nodes() {
                if to != from && self.connected(to, from) && chosen(to * self.servers.len() + from) {
                    self.receive_ping(to, from);
                }
            }
        }
    }

    /// Delivers a ping from `from` to `to`. The higher epoch wins a slot, and a sender with a lower one gets an
    /// `UPDATE`.
    pub(super) fn receive_ping(&mut self, to: usize, from: usize) {
        let now_ms = self.now_ms;
        let Ok([me, sender]) = self.servers.get_disjoint_mut([to, from]) else {
            return;
        };
        me.current_epoch = me.current_epoch.max(sender.current_epoch);
        me.nodes[from] = PeerRecord {
            master: sender.master,
            epoch: sender.epoch,
            last_ping_ms: now_ms,
        };
        let (mut taken, mut update) = (Vec::new(), None);
        for (piece, owner) in me.owners.into_iter().enumerate() {
            let is_claimed = sender.master.is_none() && sender.owners[piece] == Some(from);
            if owner == Some(from) && sender.master.is_some() {
                me.owners[piece] = None;
            } else if owner == Some(from) && !is_claimed {
                me.unclaimed.insert(piece);
            } else if owner != Some(from) && is_claimed && !me.importing.contains_key(&piece) {
                let rival = owner.map(|owner| (owner, if owner == to { me.epoch } else { me.nodes[owner].epoch }));
                match rival.filter(|(_, epoch)| *epoch >= sender.epoch && !me.unclaimed.contains(&piece)) {
                    Some(_) => update = update.or(rival),
                    None => taken.push(piece),
                }
            }
        }
        me.accept_claim(to, &taken, from, now_ms);
        // A replica of a replica switches to that replica's master.
        if let Some(above) = me
            .master
            .and_then(|of| me.nodes[of].master)
            .filter(|above| *above != to)
        {
            me.follow(above, now_ms);
        }
        // Of two masters with the same epoch, the one with the lower ID takes a new one.
        if me.master.is_none() && sender.master.is_none() && me.epoch == sender.epoch && to < from {
            me.bump_epoch();
        }
        if let Some((owner, epoch)) =
            update.filter(|(owner, epoch)| sender.epoch.max(sender.nodes[*owner].epoch) < *epoch)
        {
            (sender.nodes[owner].epoch, sender.nodes[owner].master) = (epoch, None);
            let mut owned = me.pieces_of(owner);
            owned.retain(|piece| !sender.importing.contains_key(piece));
            sender.accept_claim(from, &owned, owner, now_ms);
        }
    }

    /// Whether `observer` has received no ping from `node` within `cluster-node-timeout`.
    fn suspects(&self, observer: usize, node: usize) -> bool {
        observer != node && self.now_ms - self.servers[observer].nodes[node].last_ping_ms > self.timeout_ms
    }

    /// Whether `node` reaches a majority of the masters for which `agrees` holds.
    fn has_majority(&self, node: usize, agrees: impl Fn(usize) -> bool) -> bool {
        let masters: BTreeSet<usize> = self.servers[node].owners.into_iter().flatten().collect();
        let votes = masters
            .iter()
            .filter(|it| self.is_running_master(**it) && self.connected(node, **it) && agrees(**it));
        votes.count() * 2 > masters.len()
    }

    pub(in crate::redis) fn failing(&self, observer: usize, node: usize) -> FailureFlag {
        if !self.suspects(observer, node) {
            FailureFlag::No
        } else if self.has_majority(observer, |master| self.suspects(master, node)) {
            FailureFlag::Confirmed
        } else {
            FailureFlag::Suspected
        }
    }

    /// The master that a replica would replace if it held an election now.
    #[must_use]
    pub fn electable(&self, node: usize) -> Option<usize> {
        let server = &self.servers[node];
        let of = server
            .master
            .filter(|of| server.bar.is_none() && !self.connected(node, *of))?;
        let votes = |master: usize| self.suspects(master, of) && self.servers[master].owners.contains(&Some(of));
        self.has_majority(node, votes).then_some(of)
    }

    /// A replica claims the slots of `from` with a new epoch.
    pub fn take_over(&mut self, node: usize, from: usize) {
        let server = &mut self.servers[node];
        server.bump_epoch();
        server.migrating.clear();
        server.importing.clear();
        for piece in server.pieces_of(from) {
            server.owners[piece] = Some(node);
        }
        (server.master, server.link_up, server.link_broke_ms) = (None, false, None);
        server.inherited = Some((server.history, server.offset));
        self.new_history(node);
        for other in self.nodes() {
            if self.connected(other, node) {
                self.receive_ping(other, node);
            }
        }
    }

    /// Rewrites the `nodes.conf` of a stopped master, so that it starts as a replica of its successor.
    pub(in crate::redis) fn demote(&mut self, node: usize, successor: usize) {
        let server = &mut self.servers[node];
        server.nodes[successor].master = None;
        server.accept_claim(node, &server.pieces_of(node), successor, self.now_ms);
    }
}

impl Server {
    /// Accepts a newer claim. A shard that loses all its slots follows the claimant; a master that keeps some deletes the other keys.
    fn accept_claim(&mut self, own: usize, pieces: &[usize], to: usize, now_ms: u64) {
        let master = self.master.unwrap_or(own);
        let mut lost = pieces.to_vec();
        lost.retain(|piece| self.owners[*piece].replace(to) == Some(master));
        if !lost.is_empty() && !self.owners.contains(&Some(master)) && master != to {
            self.follow(to, now_ms);
        } else if master == own {
            for piece in lost {
                self.keys[piece].clear();
                self.migrating.remove(&piece);
            }
        }
    }
}
