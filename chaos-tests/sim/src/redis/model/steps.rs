//! The effect of each repair step, with the checks that `quorate-redis` makes at the servers.

use quorate_model::redis::{ConflictWinner, NodeTable, Observations, SlotSet, Step, inherit};
use quorate_planner::redis::{reachable_views, replicas_of};

use super::{Model, PIECES, ProcessState, first_slot, id, node as index, piece};

fn pieces(slots: &SlotSet) -> impl Iterator<Item = usize> {
    (0..PIECES.len()).filter(|piece| slots.contains(first_slot(*piece)))
}

impl Model {
    /// Executes a step that was planned from the poll `planned`, as a client that `reaches` some nodes. Returns whether
    /// it succeeded, or `None` for a step that no fault of this model should make necessary.
    pub fn execute(&mut self, step: &Step, planned: &Observations, reaches: impl Fn(usize) -> bool) -> Option<bool> {
        let answering: Vec<usize> = self
            .nodes()
            .filter(|node| self.process_state(*node) == ProcessState::Up && reaches(*node))
            .collect();
        let (node, other) = match step {
            Step::TakeOver { node, .. }
            | Step::TakeOverLossy { node, .. }
            | Step::Reassign { node, .. }
            | Step::SetBarred { node, .. }
            | Step::Replicate { node, .. }
            | Step::SetStable { node, .. }
            | Step::Claim { node, .. }
            | Step::Forget { on: node, .. }
            | Step::Meet { on: node, .. } => (index(node), index(node)),
            Step::HandOver { node, from } if reachable_views(planned).all(|view| view.id != *from) => {
                return Some(answering.contains(&index(node)) && self.fail_over_manually(index(node), index(from)));
            }
            Step::HandOver { node: to, from }
            | Step::ReopenMigration { from, to, .. }
            | Step::FinishMigration { from, to, .. }
            | Step::ReturnKeys { from, to, .. } => (index(to), index(from)),
            Step::WithdrawClaim { .. } | Step::Reset { .. } | Step::CopyFunctions { .. } => return None,
        };
        if !answering.contains(&node) || !answering.contains(&other) {
            return Some(false);
        }
        match step {
            Step::TakeOver { from, .. } | Step::TakeOverLossy { from, .. } => {
                let is_fit = self.servers[node].has_copy() || step.loses_data();
                let is_unchanged = self.is_unchanged(node, index(from), planned, &answering);
                return Some(is_fit && is_unchanged && self.promote(node, index(from), &answering));
            }
            Step::HandOver { .. } => return Some(self.replicate(node) && self.promote(node, other, &answering)),
            Step::ReopenMigration { .. } | Step::FinishMigration { .. } | Step::ReturnKeys { .. } => {
                return Some(self.repair_migration(step, other, node));
            }
            Step::Reassign { slots, .. } | Step::Claim { slots, .. } if self.is_running_master(node) => {
                self.servers[node].bump_epoch();
                pieces(slots).for_each(|piece| self.servers[node].owners[piece] = Some(node));
            }
            Step::SetBarred { barred, .. } => self.servers[node].bar = barred.then_some(0),
            Step::Replicate { master, .. } if self.servers[node].pieces_of(node).is_empty() => {
                self.servers[node].follow(index(master), self.now_ms);
            }
            Step::SetStable { slot, .. } => {
                self.servers[node].importing.remove(&piece(*slot));
                self.servers[node].migrating.remove(&piece(*slot));
            }
            // Membership is fixed, and the next ping clears a `fail` flag.
            Step::Forget { .. } | Step::Meet { .. } => {}
            _ => return Some(false),
        }
        Some(true)
    }

    /// Redis's own manual failover, which the replica arranges with its master.
    fn fail_over_manually(&mut self, node: usize, from: usize) -> bool {
        let has_all = self.servers[node].master == Some(from) && self.replicate(node);
        if has_all {
            self.take_over(node, from);
        }
        has_all
    }

    /// Whether, since the poll, the master has not returned, no sibling was promoted, and the candidate was not barred
    /// for an offset gap.
    fn is_unchanged(&self, node: usize, from: usize, planned: &Observations, answering: &[usize]) -> bool {
        let server = &self.servers[node];
        replicas_of(&id(from), planned).all(|view| match index(&view.id) {
            same if same == node => {
                (view.replication.link_up || !server.link_up)
                    && (view.replication.barred || server.bar <= Some(server.offset))
            }
            sibling => !answering.contains(&sibling) || !self.is_running_master(sibling),
        })
    }

    /// A takeover that first stops migrations, and learns the epoch and the slots that it inherits from the masters.
    fn promote(&mut self, node: usize, from: usize, answering: &[usize]) -> bool {
        if self.servers[node].master != Some(from) {
            return false;
        }
        self.migration = None;
        let masters: Vec<NodeTable> = answering
            .iter()
            .filter(|it| self.is_running_master(**it))
            .map(|it| self.view(*it).nodes)
            .collect();
        let inheritance = inherit(&self.view(node).nodes, &masters, &id(from));
        let server = &mut self.servers[node];
        let epochs = masters.iter().flat_map(NodeTable::values).map(|line| line.config_epoch);
        server.current_epoch = epochs.fold(server.current_epoch, u64::max);
        for (owner, slots) in &inheritance.owned_elsewhere {
            pieces(slots).for_each(|piece| server.owners[piece] = Some(index(owner)));
        }
        self.take_over(node, from);
        let server = &mut self.servers[node];
        pieces(&inheritance.slots).for_each(|piece| server.owners[piece] = Some(node));
        server.migrating = inheritance
            .migrating
            .iter()
            .map(|(slot, to)| (piece(*slot), index(to)))
            .collect();
        true
    }

    fn repair_migration(&mut self, step: &Step, from: usize, to: usize) -> bool {
        let both_lead = self.is_running_master(from) && self.is_running_master(to);
        match *step {
            Step::ReopenMigration { slot, .. } => {
                return self.set_importing(to, piece(slot), from) && self.set_migrating(from, piece(slot), to);
            }
            Step::FinishMigration { slot, winner, .. }
                if self.migration.is_none() && both_lead && self.set_importing(to, piece(slot), from) =>
            {
                self.move_key(piece(slot), from, to, winner);
                self.assign_at_target(piece(slot), to);
                self.assign_at_others(piece(slot), to);
            }
            Step::ReturnKeys { slot, .. } if both_lead && self.set_importing(from, piece(slot), to) => {
                self.move_key(piece(slot), from, to, ConflictWinner::Target);
                self.servers[from].importing.remove(&piece(slot));
            }
            _ => return false,
        }
        true
    }
}
