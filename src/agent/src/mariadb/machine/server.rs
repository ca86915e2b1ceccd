//! The state of the server process, and its role in the current boot.

use std::collections::BTreeSet;

use quorate_model::mariadb::{ExitReason, Gtid, GtidSet, ServerFacts};
use quorate_model::{Epoch, Moment, NodeId};

use super::{Machine, Step};

/// The server process.
#[derive(Debug)]
pub(super) enum Server {
    /// Not running.
    Down(Down),
    /// Started, not answering yet.
    Starting {
        /// The boot number.
        boot: u64,
        /// SIGKILL was sent.
        killed: bool,
    },
    /// Answering.
    Up(Box<Up>),
}

/// A server that is not running.
#[derive(Debug)]
pub(super) struct Down {
    /// Why it ended, if it ran.
    pub(super) exit: Option<ExitReason>,
    /// The number of the boot that ended; 0 if none.
    pub(super) boot: u64,
    /// Whether it died in the primary role.
    pub(super) was_primary: bool,
    /// Whether its binlog has been examined. A start may truncate the binlog, so it waits for this.
    pub(super) binlog_examined: bool,
    /// Until when a former primary waits for an order that states how much of its binlog other nodes have.
    pub(super) keep_position_deadline: Moment,
    /// When the server is restarted even if no order requires it.
    pub(super) start_at: Moment,
    /// The number of the next boot, while it is being persisted.
    pub(super) next_boot: Option<u64>,
}

/// A server that answers.
#[derive(Debug)]
pub(super) struct Up {
    /// The boot number.
    pub(super) boot: u64,
    /// SIGKILL was sent.
    pub(super) killed: bool,
    /// The state last read from the server.
    pub(super) observation: ServerFacts,
    /// When the observation arrived.
    pub(super) observed_at: Moment,
    /// The server's role.
    pub(super) role: Role,
}

/// A server's role in this boot. It starts as `AtBootGate`, and leaves `Primary` only when the process dies.
#[derive(Debug)]
pub(super) enum Role {
    /// Behind the boot gate. Relay logs from an earlier boot may contain unapplied transactions.
    AtBootGate,
    /// Not receiving, and its received position is known and final.
    Detached,
    /// Replicating, or possibly so: this is set before the attempt to start replication.
    Replica {
        epoch: Epoch,
        source: NodeId,
        /// When replication from `source` was started successfully.
        attached: Option<Moment>,
    },
    /// Primary, or possibly so: this is set before the attempt to arm semi-sync.
    Primary(Primary),
}

/// The state of a server in the primary role.
#[derive(Debug)]
pub(super) struct Primary {
    pub(super) epoch: Epoch,
    /// Semi-sync is on.
    pub(super) semi_sync_armed: bool,
    /// Commits wait for an acknowledgement. Cleared before any attempt to disable the wait.
    pub(super) protected: bool,
    /// The epoch row, once acknowledged.
    pub(super) epoch_row: Option<Gtid>,
    /// Writes are allowed.
    pub(super) writes_allowed: bool,
    /// `read_only` was turned on again outside the agent.
    pub(super) read_only_reenabled: bool,
    /// The position at which commits are frozen, if they are.
    pub(super) frozen: Option<GtidSet>,
    /// The replicas whose acknowledgements are forwarded.
    pub(super) ack_set: BTreeSet<NodeId>,
    /// The position in the local GTID domain when the server was armed. It must not advance.
    pub(super) local_domain_position: GtidSet,
}

/// An operation on the server that is under way.
#[derive(Debug)]
pub(super) struct PendingStep {
    pub(super) id: u64,
    pub(super) step: Step,
    pub(super) cancelled: bool,
}

impl Server {
    pub(super) const fn never_started(now: Moment) -> Self {
        Self::Down(Down {
            exit: None,
            boot: 0,
            was_primary: false,
            binlog_examined: true,
            keep_position_deadline: now,
            start_at: now,
            next_boot: None,
        })
    }
}

impl Machine {
    /// The running server, unless it is being killed.
    pub(super) fn up(&self) -> Option<&Up> {
        match &self.server {
            Server::Up(up) if !up.killed => Some(up),
            Server::Up(_) | Server::Starting { .. } | Server::Down(_) => None,
        }
    }

    pub(super) fn up_mut(&mut self) -> Option<&mut Up> {
        match &mut self.server {
            Server::Up(up) if !up.killed => Some(up),
            Server::Up(_) | Server::Starting { .. } | Server::Down(_) => None,
        }
    }

    pub(super) fn role(&self) -> Option<&Role> {
        self.up().map(|up| &up.role)
    }

    pub(super) fn set_role(&mut self, role: Role) {
        if let Some(up) = self.up_mut() {
            up.role = role;
        }
    }

    pub(super) fn primary(&self) -> Option<&Primary> {
        match self.role() {
            Some(Role::Primary(primary)) => Some(primary),
            Some(Role::AtBootGate | Role::Detached | Role::Replica { .. }) | None => None,
        }
    }

    pub(super) fn primary_mut(&mut self) -> Option<&mut Primary> {
        match self.up_mut().map(|up| &mut up.role) {
            Some(Role::Primary(primary)) => Some(primary),
            Some(Role::AtBootGate | Role::Detached | Role::Replica { .. }) | None => None,
        }
    }
}
