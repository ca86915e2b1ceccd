//! The text of the types in `explain::request`.

use std::fmt::{self, Display, Formatter};

use super::{join, ms};
use crate::mariadb::explain::{IneligibleTarget, MaintenanceEffect, NoStandaloneSource, Refusal};
use crate::mariadb::refused::Refused;

impl Display for Refusal<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoCluster => f.write_str("no cluster is declared yet"),
            Self::EpochNotOpen(epoch) => write!(f, "epoch {epoch} is not open: a change of primary is in progress"),
            Self::TargetNotDeclared(target) => write!(f, "node `{target}` is not declared"),
            Self::TargetIsPrimary(node) => write!(f, "{node} is the primary already"),
            Self::TargetInMaintenance(node) => write!(f, "{node} is in maintenance"),
            Self::TargetHasPriorityZero(node) => write!(f, "{node} has priority 0: it is never promoted"),
            Self::TargetIneligible(why) | Self::TargetLocked(why, _) => why.fmt(f),
            Self::NoTarget(reasons) => write!(f, "no replica could take over: {}", join(reasons, "; ")),
            Self::PrimaryNotServing(primary) => write!(
                f,
                "the primary {primary} is not serving: a switchover needs a working primary"
            ),
            Self::PrimarySilent(primary, silence) => write!(
                f,
                "the primary {primary} is silent for {}: a switchover needs a working primary",
                ms(*silence)
            ),
            Self::NodeNotDeclared(node) => write!(f, "node `{node}` is not declared"),
            Self::LogFormatTooOld(format) => {
                write!(f, "maintenance mode needs log format 3, and format {format} is in use")
            }
            Self::AlreadyInMaintenance(node) => write!(f, "{node} is already in maintenance"),
            Self::NotInMaintenance(node) => write!(f, "{node} is not in maintenance"),
            Self::FailoverMayNeedNode(node) => write!(f, "no primary is serving, and the failover may need {node}"),
            Self::WouldStopWrites { node, left, needed } => write!(
                f,
                "stopping {node} would stop writes (healthy nodes left in service: {left}, required: {needed})"
            ),
            Self::Paused => f.write_str("the cluster is paused, so the primary cannot switch over"),
            Self::TargetStopping(target) => write!(f, "the best replica, {target}, is shutting down"),
            Self::NoLossToAccept => {
                f.write_str("writes continue, or a failover is in progress: no data needs to be given up")
            }
            Self::PrimaryHasAllWrites(primary) => write!(f, "{primary} is the primary and has all writes"),
            Self::NodeNotLost(node) => write!(f, "{node} is reachable, and its data is intact"),
            Self::OldDirectoryIntact(node) => write!(f, "{node} is reachable with its old data directory"),
            Self::NoReachableCandidate => f.write_str("no reachable node can become primary"),
            Self::NoPrimaryYet => f.write_str("there has been no primary yet"),
            Self::CannotOpenAlone(why) | Self::NoWorkingPrimary(why) => why.fmt(f),
            Self::RebuildOfPrimary(node) => write!(f, "{node} is the primary"),
            Self::LastAcknowledger(wait) => write!(f, "it waits for {wait}"),
            Self::NodeAbsent(node, silence) => write!(
                f,
                "the agent of {node} has not reported for {}, or its directory is not registered",
                ms(*silence)
            ),
            Self::NoSource(unfit) => f.write_str(&join(unfit, "; ")),
            Self::NoSpace {
                node,
                needed_mib,
                free_mib,
            } => write!(
                f,
                "{node} has no space for a second copy: {needed_mib} MiB are needed, {free_mib} MiB are free or \
                 in its quarantine"
            ),
        }
    }
}

/// The operator's next step after a refusal.
pub(super) fn hint(refusal: &Refusal<'_>) -> String {
    match refusal {
        Refusal::NoCluster => "wait for the first leader, then try again".to_owned(),
        Refusal::EpochNotOpen(..) => "wait until it is open; `explain` shows what it waits for".to_owned(),
        Refusal::TargetNotDeclared(..) => "name one of the nodes that `status` lists".to_owned(),
        Refusal::TargetIsPrimary(..) => "name another node".to_owned(),
        Refusal::TargetInMaintenance(..) => "end its maintenance or name another node".to_owned(),
        Refusal::TargetHasPriorityZero(..) => "raise its priority in the configuration or name another node".to_owned(),
        Refusal::TargetIneligible(..) => {
            "fix that, or wait until it has caught up and can be reached, or name another node".to_owned()
        }
        Refusal::TargetLocked(_, lock) => format!("{}, or name another node", lock.remedy),
        Refusal::NoTarget(..) => {
            "fix that first: a replica must run, have caught up, and be reached by the routers".to_owned()
        }
        Refusal::PrimaryNotServing(..) | Refusal::PrimarySilent(..) => {
            "`status` shows its condition; if it is lost, failover is automatic".to_owned()
        }
        Refusal::NodeNotDeclared(..) => "name a node that `quorate status` lists".to_owned(),
        Refusal::LogFormatTooOld(..) => "upgrade all supervisors and wait for the rollback window to end".to_owned(),
        Refusal::AlreadyInMaintenance(..) | Refusal::NotInMaintenance(..) => {
            "`quorate status` shows the nodes in maintenance".to_owned()
        }
        Refusal::FailoverMayNeedNode(..) => {
            "retry when a primary is open; `quorate explain` shows what the failover waits for".to_owned()
        }
        Refusal::WouldStopWrites { .. } => {
            "restore or add a replica and wait until it is in the ack set, or end another node's maintenance".to_owned()
        }
        Refusal::Paused => "run `quorate resume`".to_owned(),
        Refusal::TargetStopping(..) => "retry when it has stopped or restarted".to_owned(),
        Refusal::NoLossToAccept => "omit `--accept-loss`, or wait: `quorate explain` shows what for".to_owned(),
        Refusal::PrimaryHasAllWrites(..) => {
            "`--unprotected` in place of `--accept-loss` lets it continue without replicas".to_owned()
        }
        Refusal::NodeNotLost(..) => {
            "give up only nodes that are permanently lost; `quorate explain` names those that are waited for".to_owned()
        }
        Refusal::OldDirectoryIntact(node) => {
            format!("`quorate rebuild {node} --cancel` starts its server again, so that its data counts")
        }
        Refusal::NoReachableCandidate => "start the machine or the agent of a node that has its data".to_owned(),
        Refusal::NoPrimaryYet => "wait until the first epoch is open; `explain` shows what it waits for".to_owned(),
        Refusal::CannotOpenAlone(..) => {
            "`explain` shows what the next primary waits for. `--accept-loss` is for nodes that are \
             permanently lost"
                .to_owned()
        }
        Refusal::NoWorkingPrimary(..) => {
            "wait for the next primary; `explain` shows what it waits for. If no replica is left to \
             acknowledge, `--unprotected` lets it open alone"
                .to_owned()
        }
        Refusal::RebuildOfPrimary(..) => {
            "hand its role over first; `quorate switchover --dry-run` shows whether another node can take it".to_owned()
        }
        Refusal::LastAcknowledger(..) => {
            "bring another replica back first; if there is none, `--unprotected` lets the primary continue \
             without one until this node is back: writes made meanwhile exist on the primary only"
                .to_owned()
        }
        Refusal::NodeAbsent(..) => "start its agent; a node without one cannot be rebuilt".to_owned(),
        Refusal::NoSource(..) => "name another source, or wait until one is healthy".to_owned(),
        Refusal::NoSpace { .. } => {
            "free space, for example in its `quarantine` directory, or enlarge the volume".to_owned()
        }
    }
}

impl Display for IneligibleTarget<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::InMaintenance(node) => write!(f, "{node} is in maintenance"),
            Self::Silent(node, silence) => write!(f, "{node} is silent for {}", ms(*silence)),
            Self::ServerDown(node) => write!(f, "the server of {node} does not run"),
            Self::Stuck(node, stall) => write!(f, "{node} is stuck: {stall}"),
            Self::Unreachable(node, error) => write!(f, "routers cannot reach the agent of {node} ({error})"),
            Self::ApplierStopped(node) => write!(
                f,
                "{node} receives and does not apply: its applier is stopped (`START SLAVE SQL_THREAD` there, if \
                 it was stopped manually)"
            ),
            Self::NotReplicating { node, primary } => write!(f, "{node} does not replicate from {primary}"),
            Self::Diverged { node, primary } => write!(f, "{node} has diverged from {primary}: it needs a rebuild"),
            Self::TooNew(conflicts) => f.write_str(&join(conflicts, "; ")),
            Self::ApplierLocked(node, lock) => write!(f, "{node} is behind: {}", lock.problem),
            Self::NoAcknowledger { node, primary, stall } => write!(
                f,
                "no replica could acknowledge the writes of {node}: no other replica is reachable, and {primary} \
                 is stuck: {stall}"
            ),
            Self::TooFarBehind { node, missing, primary } => {
                write!(f, "{node} is {missing} transactions behind {primary}")
            }
            Self::NotReady(node, obstacle) => write!(f, "a switchover to {node} would wait for {obstacle}"),
        }
    }
}

impl Display for NoStandaloneSource<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::PrimaryChanging => {
                f.write_str("no node can be copied from now: the primary does not report, or is being changed")
            }
            Self::NeedsUnprotected(blocker) => blocker.fmt(f),
            Self::NoCandidate(why) => why.fmt(f),
            Self::WouldBePrimary(node) => write!(f, "{node} would become the primary"),
            Self::OnlySource(next_primary) => write!(f, "{next_primary} is the only source until it is promoted"),
        }
    }
}

impl Display for MaintenanceEffect<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ReturnsToService(node) => write!(f, "allow reads, promotion and automatic rebuilds on {node}"),
            Self::Switchover { node, target } => write!(f, "switch over from {node} to {target}"),
            Self::NoReads(node) => write!(f, "stop routing reads to {node}"),
            Self::NoRebuildOrPromotion(node) => write!(
                f,
                "suspend automatic rebuilds of {node}, and promote it only as a last resort"
            ),
            Self::WritesUnprotected(node) => write!(
                f,
                "while {node} is stopped, writes have one copy (`empty_ack_set: degrade`)"
            ),
            Self::NoSpareReplica(node) => write!(f, "while {node} is stopped, losing another node stops writes"),
        }
    }
}

impl From<Refusal<'_>> for Refused {
    fn from(refusal: Refusal<'_>) -> Self {
        Self {
            why: refusal.to_string(),
            hint: hint(&refusal),
        }
    }
}
