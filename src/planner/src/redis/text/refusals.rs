//! The message of each refused operation.

use std::fmt::{self, Display, Formatter};

use crate::redis::refusal::{Refusal, SuccessorIneligibility};

impl Display for Refusal {
    #[expect(clippy::too_many_lines, reason = "one message for each variant")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownName(name) => write!(f, "no node of this cluster has the address or name {name}"),
            Self::AmbiguousPrefix(prefix) => write!(f, "several node IDs start with {prefix}"),
            Self::NeedsRepair(finding) => write!(f, "{}: repair that first with `quorate redis fix`", finding.problem),
            Self::MigrationRunning(finding) => write!(f, "{}: wait until it finishes", finding.problem),

            Self::InvalidMasterCount { nodes, masters, min } => write!(
                f,
                "cannot create a cluster of {nodes} nodes with {masters} masters: failover needs at least {min} masters"
            ),
            Self::SameNode(one, other) => write!(f, "{one} and {other} are the same node"),
            Self::AliasAddress(address) => {
                write!(f, "{address} is a second address of a server that is already listed")
            }
            Self::NotPolled(address) => write!(f, "{address} was not polled"),
            Self::ServerUnavailable { address, observation } => write!(f, "{address}: {observation}"),
            Self::ServerHasKeys { address, keys } => {
                write!(f, "{address} holds {keys} keys, which a new cluster would delete")
            }
            Self::InitialNodeInCluster(address) => write!(f, "{address} belongs to a cluster already"),
            Self::JoiningNodeInCluster(address) => write!(
                f,
                "{address} belongs to a cluster already. If it is this one, resume with `quorate redis rebalance` or \
                 `fix`; otherwise `--delete-its-data` empties the node"
            ),
            Self::NoClusterToJoin => f.write_str("there is no cluster to join"),
            Self::AmbiguousCluster(one, other) => {
                write!(f, "{one} and {other} belong to different clusters of equal size")
            }
            Self::EmptyingMember(address) => write!(
                f,
                "{address} is a member of the cluster: remove it with `quorate redis remove`"
            ),

            Self::CannotReplicateFrom(node) => write!(f, "{node} is not a master with slots"),
            Self::NoMasterToReplicate => f.write_str("there is no master to replicate from"),
            Self::RemovingSlotOwner {
                node,
                slots,
                is_reachable,
            } => {
                let remedy = if *is_reachable {
                    "migrate them to other masters first"
                } else {
                    "it is down, and no other master owns them: restart it or one of its replicas"
                };
                write!(f, "{node} has slots {slots}: {remedy}")
            }
            Self::RemovingOnlyCopy { node, master } => write!(
                f,
                "{node} may have the only copy of its keys: its master {master} does not answer. Wait until the \
                 master is back or replaced"
            ),

            Self::TooFewMastersLeft { min } => write!(
                f,
                "fewer than {min} masters would have slots, too few to elect a replica when one fails"
            ),
            Self::WeightOnNonMaster(node) => write!(f, "{node} is not a master"),
            Self::InvalidSource(node) => write!(f, "{node} is not a master with slots to migrate"),
            Self::SourcesLackSlots { requested } => write!(f, "they have fewer than {requested} slots"),
            Self::TargetUnreachable(target) => write!(f, "{target} does not answer"),
            Self::TargetNotMaster { target, follows } => {
                write!(f, "{target} is not a master: only masters have slots")?;
                follows.iter().try_for_each(|master| write!(f, "; it follows {master}"))
            }
            Self::TargetRefusesWrites { target, error } => {
                write!(f, "{target} would get slots and refuses writes: {error}")
            }
            Self::TargetReplicaLagging { target, replica } => write!(
                f,
                "{target} would get slots and its replica {replica} is lagging, so a failover would lose them: wait \
                 for that replica, or stop it"
            ),
            Self::DiskFailing(node) => write!(
                f,
                "{node} cannot write to its disk, and would exit on saving a slot migration to `nodes.conf`"
            ),

            Self::NothingToHandOver(node) => write!(f, "{node} is not a reachable master with slots"),
            Self::NoSuccessor(master) => write!(f, "{master} has no replica that is in sync and not in maintenance"),
            Self::IneligibleSuccessor { master, successor, why } => {
                write!(f, "{master} cannot hand over to {successor}, which {why}")
            }
        }
    }
}

/// Follows the node's name.
impl Display for SuccessorIneligibility {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unreachable => "does not answer",
            Self::NotItsReplica => "is not its replica",
            Self::InMaintenance => "is in maintenance mode",
            Self::NotInSync => "is not in sync",
        })
    }
}
