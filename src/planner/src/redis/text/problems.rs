//! The `problem` of each finding.

use std::fmt::{self, Display, Formatter};

use quorate_model::agent::HostProbe;

use crate::redis::named_node::NamedNode;
use crate::redis::problem::{
    Impairment, Loss, MasterProblem, NodeProblem, PollProblem, Problem, ReplicaProblem, SlotProblem,
};

impl Display for Problem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Poll(problem) => of_poll(f, problem),
            Self::Master(master, problem) => of_master(f, master, problem),
            Self::Replica(replica, problem) => of_replica(f, replica, problem),
            Self::Node(problem) => of_node(f, problem),
            Self::Slot(problem) => of_slot(f, problem),
            Self::Impaired { node, host, impairment } => of_impaired(f, node, host, impairment),
        }
    }
}

fn of_impaired(f: &mut Formatter<'_>, node: &NamedNode, host: &str, impairment: &Impairment) -> fmt::Result {
    match impairment {
        Impairment::Unrouted {
            slots,
            missing,
            routers,
        } => write!(
            f,
            "{missing} of {routers} routers cannot reach master {node} on host {host}, which the supervisors reach: \
             slots {slots} are unavailable to their clients"
        ),
        Impairment::DiskStalled { directory } => write!(
            f,
            "the disk of {node} on host {host} is stalled: a write to {directory} takes over {} s",
            HostProbe::STALLED_AFTER.as_secs()
        ),
        Impairment::DiskRefuses { directory } => {
            write!(f, "the disk of {node} on host {host} refuses writes to {directory}")
        }
        Impairment::PacketLoss => write!(f, "master {node} is on host {host}, which loses packets"),
        Impairment::BrokenLink { replica } => write!(
            f,
            "the link from master {node} on host {host} to its replica {replica} loses packets: `replicated` writes \
             wait for that replica"
        ),
    }
}

fn of_poll(f: &mut Formatter<'_>, problem: &PollProblem) -> fmt::Result {
    match problem {
        PollProblem::DuplicateNodeId { node, address } => {
            write!(f, "{address} and another server both report the node ID {node}")
        }
        PollProblem::SeparateClusters { one, other } => write!(f, "{one} and {other} belong to different clusters"),
        PollProblem::TooFewReachable { reachable, known } => {
            write!(f, "only {reachable} of {known} nodes are reachable from here")
        }
    }
}

fn of_master(f: &mut Formatter<'_>, master: &NamedNode, problem: &MasterProblem) -> fmt::Result {
    match problem {
        MasterProblem::Dead { slots, loss } => write!(f, "{master} is down: slots {slots} are unavailable; {loss}"),
        MasterProblem::Lost { slots } => write!(f, "{master} is down: slots {slots} are unavailable"),
        MasterProblem::LostUnderCachePolicy { slots, why, loss } => write!(
            f,
            "{master} is down: slots {slots} are unavailable, and no node has all of its data ({why}); the policy is \
             `cache`, and {loss}"
        ),
        MasterProblem::StaleReplicaElectable => write!(f, "Redis would elect a replica of {master} that lacks data"),
        MasterProblem::Busy { reply } => write!(f, "{master} is busy ({reply})"),
        MasterProblem::UnconfirmedFailure => write!(
            f,
            "{master} is unreachable from here, but a majority has not marked it as failed"
        ),
        MasterProblem::RefusesConnections => write!(
            f,
            "{master} refuses connections from here, but a majority has not marked it as failed; a server with TLS \
             does that at `maxclients`"
        ),
        MasterProblem::UnreachableOnBus => write!(f, "{master} is reachable from here, but not on the cluster bus"),
        MasterProblem::StillFlaggedAsFailed { by } => {
            write!(f, "{master} is back, but {by} other nodes still mark it as failed")
        }
        MasterProblem::ReportsClusterDown => write!(f, "{master} refuses clients: it reports the cluster as down"),
        MasterProblem::RefusesWrites { error } => write!(f, "{master} refuses writes: {error}"),
        MasterProblem::DeniesClient { error, .. } => write!(f, "{master} refuses this client: {error}"),
        MasterProblem::NoReplica { slots } => write!(
            f,
            "{master} has no replica: its failure would make slots {slots} unavailable"
        ),
        MasterProblem::AllCopiesOnOneMachine { slots } => write!(
            f,
            "{master} and all its replicas are on one machine: slots {slots} have no copy elsewhere"
        ),
        MasterProblem::ServesDuringMaintenance { slots } => {
            write!(f, "{master} is in maintenance mode and still serves slots {slots}")
        }
        MasterProblem::NoSlotsOrKeys => write!(f, "{master} is a master without slots and keys"),
    }
}

fn of_replica(f: &mut Formatter<'_>, replica: &NamedNode, problem: &ReplicaProblem) -> fmt::Result {
    match problem {
        ReplicaProblem::OutdatedSource { master, source } => write!(
            f,
            "{replica} replicates from {}, an outdated address of its master {master}",
            source.as_deref().unwrap_or("nowhere")
        ),
        ReplicaProblem::NotReplicating { master } => write!(
            f,
            "{replica} is not replicating from {master}: a failure of the master would lose its latest writes"
        ),
        ReplicaProblem::DeniesClient { master, error, .. } => write!(
            f,
            "{replica}, a replica of {master}, refuses this client: {error}. After a failover it would refuse \
             applications too"
        ),
        ReplicaProblem::BarredButInSync => write!(f, "{replica} is in sync again, and still barred from elections"),
        ReplicaProblem::ElectableDuringMaintenance => {
            write!(f, "{replica} is in maintenance mode and can still be elected")
        }
    }
}

fn of_node(f: &mut Formatter<'_>, problem: &NodeProblem) -> fmt::Result {
    match problem {
        NodeProblem::Disconnected { from, to, more_pairs } => {
            write!(f, "{from} cannot reach {to}, which is running")?;
            if *more_pairs > 0 {
                write!(f, "; {more_pairs} more pairs")?;
            }
            Ok(())
        }
        NodeProblem::NonMember { address, keys } => write!(
            f,
            "{address} does not know this cluster, and has {keys} keys: it lost its `nodes.conf`, or belongs to \
             another cluster"
        ),
        NodeProblem::Replaceable { gone, address } => {
            write!(f, "{gone} is gone, and the empty server {address} can replace it")
        }
        NodeProblem::StaleId(node) => write!(f, "{node} is a stale node ID: its server has a new ID"),
        NodeProblem::DownAndSurplus(node) => write!(
            f,
            "{node} is down but not needed: as many servers are reachable as the supervisors' `nodes` lists"
        ),
        NodeProblem::Down(node) => write!(f, "{node} is down"),
        NodeProblem::DiskFilling { node, percent } => write!(f, "the disk of {node} is {percent} % full"),
        NodeProblem::WithoutAgent { addresses } => write!(
            f,
            "not started by `quorate redis serve`: {}. A master that restarts empty wipes its replicas. A frozen \
             master is replaced only after `cluster-node-timeout`; when it resumes, it acknowledges and then loses \
             writes of directly connected clients",
            abridged(addresses)
        ),
        NodeProblem::RequiresFullCoverage { addresses } => write!(
            f,
            "`cluster-require-full-coverage` is `yes` at {}: these nodes refuse all keys while any shard has no master",
            abridged(addresses)
        ),
        NodeProblem::MissingUsers { users, addresses } => write!(
            f,
            "not every server has these ACL users: {}. Some are missing at {}, where their clients get WRONGPASS, now \
             or after a failover",
            abridged(users),
            abridged(addresses)
        ),
    }
}

fn of_slot(f: &mut Formatter<'_>, problem: &SlotProblem) -> fmt::Result {
    match problem {
        SlotProblem::Unassigned { slots } => write!(f, "slots {slots} are unassigned"),
        SlotProblem::DroppedByOwner { owner, slots } => write!(
            f,
            "{owner} does not claim slots {slots}, but all other nodes list it as their owner"
        ),
        SlotProblem::Contested { claimant, owner, slots } => {
            write!(f, "{claimant} claims slots {slots}, which {owner} still owns")
        }
        SlotProblem::MigrationRunning => f.write_str("slot migration in progress"),
        SlotProblem::Torn {
            slot,
            from,
            to,
            more_slots,
        } => {
            write!(
                f,
                "slot {slot} was migrating from {from} to {to} when its owner changed"
            )?;
            if *more_slots > 0 {
                write!(f, ", and {more_slots} more slots")?;
            }
            f.write_str(": migrated keys may appear to be missing")
        }
        SlotProblem::PartiallyMigrated { slot, owner } => write!(
            f,
            "slot {slot} of {owner} is partially migrated: clients get ASK and TRYAGAIN until the migration finishes"
        ),
        SlotProblem::StrandedKeys { slot, holder, owner } => write!(
            f,
            "{holder} has keys of slot {slot}, which its owner {owner} reports as missing"
        ),
        SlotProblem::TargetDown { target } => write!(
            f,
            "slots were migrating to {target}, which is unreachable and has the only copy of the migrated keys"
        ),
    }
}

impl Display for Loss {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnreplicatedWrites { replica, bytes } => match bytes {
                Some(0) => write!(
                    f,
                    "{replica} has reached its last known offset; later writes may be lost"
                ),
                Some(bytes) => write!(f, "{replica} lacks at least {bytes} bytes of its writes"),
                None => write!(f, "writes that had not reached {replica} are lost"),
            },
            Self::AllKeys => f.write_str("all of its keys are lost"),
        }
    }
}

/// Lists the first few names and the number of remaining ones.
fn abridged(all: &[String]) -> String {
    const NAMED_MAX: usize = 3;
    let names = all.get(..NAMED_MAX).unwrap_or(all).join(", ");
    match all.len().saturating_sub(NAMED_MAX) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}
