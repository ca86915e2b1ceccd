//! The text of the types in `explain::remedy`.

use std::fmt::{self, Display, Formatter};

use quorate_model::NodeId;

use super::{names, optional};
use crate::mariadb::explain::{
    DiskRemedy, Failover, FreeSpace, QuickFixes, Remedy, ReplicaRecovery, ReplicaRepair, RunUnprotected, StartNode,
    WritesAtRisk,
};

impl Display for Remedy<'_> {
    #[expect(clippy::too_many_lines, reason = "a table with one arm for each case")]
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::FreeSpaceFirst(disks, then) => write!(f, "first {disks}{}", optional("; then ", then.as_ref(), "")),
            Self::StartSecondNode(start) => start.fmt(f),
            Self::StartAllNodes(nodes) => f.write_str(&restore(nodes)),
            Self::StartAllNodesOrCancelRebuild(nodes, node) => write!(
                f,
                "{}. That of {node} was stopped for a copy: `quorate rebuild {node} --cancel` starts it",
                restore(nodes)
            ),
            Self::CancelRebuild {
                node,
                risk,
                silent: silent_nodes,
            } => write!(
                f,
                "first `quorate rebuild {node} --cancel`: {node} is reachable with its old data directory, and \
                 {risk}{}",
                also_bring_back(silent_nodes)
            ),
            Self::RestartHungMembers(members) => write!(
                f,
                "{}. A server that hangs may be killed: its agent restarts it, and nothing is lost",
                restore(members)
            ),
            Self::RestoreOrAcceptLoss { needed, risk, lost } => {
                write!(f, "{}: {risk}. {}", restore(needed), last_resort(lost))
            }
            Self::AcceptLossOfMembers {
                members,
                successor,
                risk,
            } => write!(
                f,
                "do not wait for {}: acknowledged writes may be gone from its disk. With {} {successor} becomes \
                 primary. {risk}",
                names(members),
                accept_loss(members)
            ),
            Self::RestoreThenAcceptLossOfMembers {
                members,
                silent: silent_nodes,
                risk,
            } => write!(
                f,
                "do not wait for {}: acknowledged writes may be gone from its disk. First {}: {risk}. Then {} \
                 promotes the most advanced node. {}",
                names(members),
                restore(silent_nodes),
                accept_loss(members),
                last_resort(silent_nodes)
            ),
            Self::RestoreOrSkipTransaction {
                silent: silent_nodes,
                next_primary,
            } => write!(
                f,
                "start the machine or the agent of {silent_nodes}. If it does not come back: {next_primary} has received \
                 everything, and stops at one transaction that it cannot apply. Let it skip that one, which is \
                 then lost although it was acknowledged; on its machine as `admin`: `STOP SLAVE SQL_THREAD; SET \
                 GLOBAL sql_slave_skip_counter = 1; START SLAVE SQL_THREAD`; see docs/runbooks/blocked-failover.md"
            ),
            Self::RepairCandidateDisk(next_primary, disk) => write!(f, "{next_primary} has everything: {disk}"),
            Self::CheckHungCandidate {
                next_primary,
                failover,
                hung,
            } => {
                write!(f, "see the server of {next_primary}; {failover}{}", kill_hung(*hung))
            }
            Self::ProvideAcknowledger {
                next_primary,
                full_disk,
                repair,
                start,
                quick_fixes,
            } => write!(
                f,
                "{next_primary} has everything and could become primary: {}{}{start}{quick_fixes}",
                optional("free space on the disk of ", *full_disk, ", or "),
                optional("", repair.as_ref(), ", or ")
            ),
            Self::RepairRouterNetwork(primary, failover) => write!(f, "repair the network to {primary}; {failover}"),
            Self::RepairSupervisorNetwork(primary) => write!(
                f,
                "repair the network between {primary} and the supervisors, check its disk, and bring back any \
                 node that is missing"
            ),
            Self::StartAgents => f.write_str("start the agents, or check the network between them and the supervisors"),
            Self::CheckForPartition(if_down) => write!(
                f,
                "check the network between them and the supervisors, and whether applications still write{}",
                optional(". If they are down: ", if_down.as_ref(), "")
            ),
            Self::FromFinding(finding) => f.write_str(&finding.remedy),
            Self::AwaitReadmission => {
                f.write_str("a majority of the supervisors readmits it; or bring another replica back")
            }
            Self::FindBlockingLock { primary, paused } => write!(
                f,
                "see `SHOW PROCESSLIST` on {primary} for a blocking lock, and its disk{}",
                pause_warning(*paused)
            ),
            Self::CheckHungPrimary {
                primary,
                failover,
                hung,
            } => write!(
                f,
                "see the server and the disk of {primary}; {failover}{}",
                kill_hung(*hung)
            ),
            Self::RepairPrimaryDisk {
                disk,
                failover,
                unprotected,
            } => write!(f, "{disk}; {failover}{}", optional(". ", unprotected.as_ref(), "")),
            Self::RestoreReplica {
                how,
                paused,
                quick_fixes,
            } => write!(
                f,
                "writes wait, and continue as soon as one is back: {how}{}{quick_fixes}",
                pause_warning(*paused)
            ),
            Self::AwaitLogCatchUp => f.write_str(
                "ask another supervisor (`--api`). This one catches up by itself once it reaches a leader: do \
                 nothing to its log or to the nodes",
            ),
            Self::QueryOtherSupervisorUnlessNew => {
                f.write_str("ask another supervisor (`--api`), unless the cluster is new")
            }
            Self::QueryOtherSupervisor(if_down) => write!(
                f,
                "ask another supervisor (`--api`){}",
                optional(". If they are down: ", if_down.as_ref(), "")
            ),
        }
    }
}

impl Display for WritesAtRisk<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoneBeforeOpening(most_advanced) => write!(
                f,
                "{most_advanced} has every acknowledged write, but an election needs confirmation from the ack set"
            ),
            Self::OnlyUnconfirmed(most_advanced, lost) => write!(
                f,
                "{most_advanced} has every write that was confirmed to a client, but readers may have seen later \
                 ones on {}",
                names(lost)
            ),
            Self::MaybeOnMissingNodes(most_advanced) => {
                write!(f, "acknowledged writes may be there that {most_advanced} lacks")
            }
            Self::MaybeOnOtherNodes(most_advanced, others) => write!(
                f,
                "acknowledged writes that {most_advanced} lacks may be on {}",
                names(others)
            ),
            Self::Unrecoverable(most_advanced) => {
                write!(f, "Acknowledged writes that {most_advanced} lacks are lost then")
            }
        }
    }
}

impl Display for FreeSpace<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { first, more } = self;
        if more.is_empty() {
            write!(f, "free space on the disk of {first}, or repair it")
        } else {
            write!(
                f,
                "free space on the disk of {first}, and on {}, or repair them",
                names(more)
            )
        }
    }
}

impl Display for StartNode<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { ineligible } = self;
        f.write_str("get the server of another node running and reachable")?;
        match ineligible.as_slice() {
            [] => Ok(()),
            [node] => write!(f, " ({node} is not eligible: its data directory is new)"),
            nodes => write!(
                f,
                " ({} are not eligible: their data directories are new)",
                names(nodes)
            ),
        }
    }
}

impl Display for DiskRemedy<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { disks, then } = self;
        write!(f, "{disks}{}", optional("; then ", then.as_ref(), ""))
    }
}

impl Display for ReplicaRepair<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpenFirewalls(partition) => write!(f, "check the firewalls ({partition})"),
            Self::FixReplication(node) => write!(f, "fix what keeps {node} from replicating"),
        }
    }
}

impl Display for QuickFixes<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            hung,
            cancel_rebuild,
            unprotected,
        } = self;
        f.write_str(&kill_hung(*hung))?;
        if let Some(node) = cancel_rebuild {
            write!(
                f,
                ". Or `quorate rebuild {node} --cancel` lets {node} acknowledge from its old directory, unless that \
                 has diverged"
            )?;
        }
        f.write_str(&optional(". ", *unprotected, ""))
    }
}

impl Display for RunUnprotected<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            next_primary,
            replica,
            paused,
        } = self;
        let resume = if *paused { "after `quorate resume` " } else { "" };
        write!(
            f,
            "If none comes back, {resume}`quorate rebuild {replica} --unprotected` lets {next_primary} continue alone"
        )
    }
}

impl Display for Failover {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Automatic => f.write_str("the forecast shows whether another node can take over"),
            Self::AfterResume => {
                f.write_str("or `quorate resume`: the forecast shows whether another node takes over then")
            }
        }
    }
}

impl Display for ReplicaRecovery<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::FreeDisk(disks) => disks.fmt(f),
            Self::CheckConnectionTo(primary) => write!(f, "see its server, and its network to {primary}"),
            Self::CheckMachine => {
                f.write_str("check that its machine, its agent and its server run, or repair its network")
            }
        }
    }
}

fn bring_back(nodes: &[&NodeId]) -> String {
    format!("get the servers of {} running and reachable", names(nodes))
}

/// As [`bring_back`], with where to look.
fn restore(nodes: &[&NodeId]) -> String {
    format!(
        "{} (their rows in `quorate status` show what is missing)",
        bring_back(nodes)
    )
}

fn also_bring_back(nodes: &[&NodeId]) -> String {
    optional(". Also ", (!nodes.is_empty()).then(|| bring_back(nodes)), "")
}

fn accept_loss(nodes: &[&NodeId]) -> String {
    let command = |node| format!("`quorate rebuild {node} --accept-loss`");
    nodes.iter().map(command).collect::<Vec<_>>().join(" and ")
}

/// The advice to declare `nodes` permanently lost.
pub(super) fn last_resort(nodes: &[&NodeId]) -> String {
    let (are, give) = if nodes.len() == 1 {
        ("is", "gives")
    } else {
        ("are", "give")
    };
    format!(
        "Only if {} {are} permanently lost: {} {give} up the writes that no other node has",
        names(nodes),
        accept_loss(nodes)
    )
}

fn kill_hung(node: Option<&NodeId>) -> String {
    node.map_or_else(String::new, |node| {
        format!(". The server of {node} hangs and may be killed: its agent restarts it, and nothing is lost")
    })
}

/// Only a new epoch releases a commit whose acknowledgement was lost, and none begins during a pause.
const fn pause_warning(paused: bool) -> &'static str {
    if paused {
        "; the cluster is paused, so a commit that waits for a lost acknowledgement holds up all others until \
         `quorate resume`"
    } else {
        ""
    }
}
