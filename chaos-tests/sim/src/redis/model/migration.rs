//! Slot migrations, one command at a time.

use quorate_model::redis::ConflictWinner;

use super::{Model, Server, WRITE_BYTES};

/// A running migration of one piece.
#[derive(Debug, Clone, Copy)]
pub(super) struct Migration {
    piece: usize,
    from: usize,
    to: usize,
    stage: Stage,
}

/// The next command of a migration: `SETSLOT IMPORTING`, `SETSLOT MIGRATING`, `MIGRATE`, then `SETSLOT NODE` at the
/// target and at the other masters.
#[derive(Debug, Clone, Copy)]
enum Stage {
    Import,
    Migrate,
    Key,
    AssignAtTarget,
    AssignAtOthers,
}

impl Server {
    pub(super) fn has_open_slot(&self) -> bool {
        !self.migrating.is_empty() || !self.importing.is_empty()
    }
}

impl Model {
    /// Whether a migration is running, or has left a slot open.
    #[must_use]
    pub fn is_migrating(&self) -> bool {
        self.migration.is_some() || self.servers.iter().any(Server::has_open_slot)
    }

    /// Starts or resumes the migration of a piece, unless one is running.
    pub fn begin_migration(&mut self, piece: usize, to: usize) {
        if let Some(from) = self.servers[to].owners[piece]
            .filter(|from| *from != to && self.is_running_master(*from) && self.is_running_master(to))
        {
            self.migration.get_or_insert(Migration {
                piece,
                from,
                to,
                stage: Stage::Import,
            });
        }
    }

    /// Disconnects the migrating client.
    pub const fn interrupt_migration(&mut self) {
        self.migration = None;
    }

    /// Executes the next command of the running migration. A failure ends it.
    pub fn continue_migration(&mut self) {
        let Some(Migration { piece, from, to, stage }) = self.migration else {
            return;
        };
        let next = match stage {
            Stage::Import => self.set_importing(to, piece, from).then_some(Stage::Migrate),
            Stage::Migrate => self.set_migrating(from, piece, to).then_some(Stage::Key),
            Stage::Key => (self.is_running_master(from) && self.is_running_master(to)).then(|| {
                self.move_key(piece, from, to, ConflictWinner::Source);
                Stage::AssignAtTarget
            }),
            Stage::AssignAtTarget => self.is_running_master(to).then(|| {
                self.assign_at_target(piece, to);
                Stage::AssignAtOthers
            }),
            Stage::AssignAtOthers => {
                self.assign_at_others(piece, to);
                None
            }
        };
        self.migration = next.map(|stage| Migration { piece, from, to, stage });
    }

    /// `SETSLOT NODE` and `SETSLOT IMPORTING`.
    pub(super) fn set_importing(&mut self, node: usize, piece: usize, owner: usize) -> bool {
        let leads = self.is_running_master(node);
        let server = &mut self.servers[node];
        let has_keys = !server.keys[piece].is_empty() && server.owners[piece] == Some(node);
        if !leads || server.nodes[owner].master.is_some() || has_keys {
            return false;
        }
        server.owners[piece] = Some(owner);
        server.importing.insert(piece, owner);
        true
    }

    pub(super) fn set_migrating(&mut self, node: usize, piece: usize, to: usize) -> bool {
        let owns = self.claimants(piece).contains(&node);
        self.servers[node].migrating.extend(owns.then_some((piece, to)));
        owns
    }

    /// `MIGRATE`. The connected replicas of both masters apply it immediately.
    pub(super) fn move_key(&mut self, piece: usize, from: usize, to: usize, winner: ConflictWinner) {
        let key = std::mem::take(&mut self.servers[from].keys[piece]);
        if key.is_empty() {
            return;
        }
        self.servers[from].offset += WRITE_BYTES;
        let target = &mut self.servers[to];
        target.offset += WRITE_BYTES;
        if winner == ConflictWinner::Source || target.keys[piece].is_empty() {
            target.keys[piece] = key;
        }
        self.flush(from);
        if !self.flush(to) {
            // The key has no second copy any more.
            self.confirmed[piece].clear();
        }
    }

    /// `SETSLOT NODE` at the target. A replica may learn of it only after its master has died.
    pub(super) fn assign_at_target(&mut self, piece: usize, to: usize) {
        let server = &mut self.servers[to];
        server.importing.remove(&piece);
        server.owners[piece] = Some(to);
        server.bump_epoch();
        for other in self.nodes() {
            if self.is_running_master(other) && self.connected(other, to) {
                self.receive_ping(other, to);
            }
        }
    }

    /// `SETSLOT NODE` at the other masters.
    pub(super) fn assign_at_others(&mut self, piece: usize, to: usize) {
        for node in self.nodes() {
            let leads = self.is_running_master(node);
            let server = &mut self.servers[node];
            if node != to && leads && (server.owners[piece] != Some(node) || server.keys[piece].is_empty()) {
                server.owners[piece] = Some(to);
                server.migrating.remove(&piece);
            }
        }
    }
}
