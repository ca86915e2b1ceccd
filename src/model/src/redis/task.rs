//! Operations that an operator starts, in a form that any supervisor can resume.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{NodeId, Policy, SlotMigration};

/// The goal of an operation. It names a state to reach, so that running it again is safe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "type")]
pub enum Task {
    /// A replica becomes the master of its shard.
    Switchover {
        /// The master.
        from: NodeId,
        /// The replica.
        to: NodeId,
    },
    /// Every possible repair is made.
    Fix {
        /// `cache` gives up the data of lost shards.
        policy: Policy,
    },
    /// Certain slots go to one master.
    Reshard {
        /// The migrations, chosen once.
        #[serde(rename = "shifts")]
        migrations: Vec<SlotMigration>,
        /// A slot that the target had before. It identifies the target's successor after a failover.
        #[serde(rename = "anchor")]
        anchor_slot: Option<u16>,
    },
    /// Every master has its share of the slots.
    Rebalance {
        /// Weights other than 1.
        weights: BTreeMap<NodeId, u32>,
        /// The masters at the start.
        masters: Vec<NodeId>,
    },
    /// A server joins.
    Add(JoinRequest),
    /// A node leaves.
    Remove {
        /// The node to remove.
        node: NodeId,
        /// Its replicas at the start. One that has slots later has replaced it.
        replicas: Vec<NodeId>,
    },
    /// Open slot migrations are reverted.
    Rollback {
        /// The migrations, in their original direction.
        #[serde(rename = "shifts")]
        migrations: Vec<SlotMigration>,
        /// Whether migrated keys may read as missing meanwhile.
        offline: bool,
    },
}

/// How a server joins a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinRequest {
    /// Its `host:port`.
    pub address: String,
    /// Whether it becomes a master with its share of the slots.
    pub master: bool,
    /// Otherwise its master, if the operator chose one.
    pub replica_of: Option<NodeId>,
    /// Its data is deleted while it has this ID. The reset changes the ID, so that happens at most once.
    pub erase: Option<NodeId>,
}

impl Task {
    /// The operation's stable name.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Switchover { .. } => "switchover",
            Self::Fix { .. } => "fix",
            Self::Reshard { .. } => "reshard",
            Self::Rebalance { .. } => "rebalance",
            Self::Add(_) => "add",
            Self::Remove { .. } => "remove",
            Self::Rollback { .. } => "rollback",
        }
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switchover { from, to } => write!(f, "switchover from {from} to {to}"),
            Self::Fix { policy: Policy::Store } => f.write_str("fix"),
            Self::Fix { policy: Policy::Cache } => f.write_str("fix, giving up the data of lost shards"),
            Self::Reshard { migrations, .. } => {
                write!(
                    f,
                    "reshard {} slots",
                    migrations.iter().map(|migration| migration.slots.len()).sum::<usize>()
                )?;
                migrations
                    .first()
                    .map_or(Ok(()), |migration| write!(f, " to {}", migration.to))
            }
            Self::Rebalance { .. } => f.write_str("rebalance"),
            Self::Add(new) => {
                let role = if new.master { "master" } else { "replica" };
                let erased = if new.erase.is_some() { ", deleting its data" } else { "" };
                write!(f, "add {} as a {role}{erased}", new.address)
            }
            Self::Remove { node, .. } => write!(f, "remove {node}"),
            Self::Rollback { offline: false, .. } => f.write_str("rollback"),
            Self::Rollback { offline: true, .. } => f.write_str("offline rollback"),
        }
    }
}
