//! Determines whether writes are blocked, and chooses the cause and the remedy.
//!
//! The result is shown to operators and used by the prechecks of their requests. No automatic action depends on it.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress};

use super::explain::{
    Blocked, Blocker, DiskRemedy, Failover, MissingReplica, QuickFixes, Remedy, ReplicaRecovery, ReplicaRepair,
    RunUnprotected,
};
use super::forecast::standalone_candidate;
use super::reachability::{is_unreachable_for_all_routers, partition_between, unreachable_since};
use super::remediation::{free_space, has_cancellable_rebuild, remediation, second_node, skip_transaction, start_node};
use super::stream::{is_receiving_events, is_streaming, replication_setup_error};
use super::verdict::{disk_full_wait, note, persistent_replication_error};
use super::view::{ClusterView, server_facts};

/// A change of primary that takes longer is reported as blocked.
const FAILOVER_TIME_MAX: Duration = Duration::from_secs(5);
/// Reboots and stalls end within this time, so continuing without a replica is not suggested earlier.
const SUGGEST_UNPROTECTED_AFTER: Duration = Duration::from_secs(10);
/// An open primary commits a heartbeat several times a second.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(3);
/// An epoch must be open, or a commit stuck, for this long before writes are reported as blocked.
const BLOCKED_AFTER: Duration = Duration::from_secs(1);

/// Why no write is acknowledged now; none while writes go on.
pub(crate) fn blocked<'a>(view: &ClusterView<'a>) -> Option<Blocked<'a>> {
    match view.state.phase {
        Phase::Forming => None,
        Phase::Revoking | Phase::Elected => (view.phase_age() > FAILOVER_TIME_MAX).then(|| Blocked {
            blocker: Blocker::NoOpenPrimary(view.phase_age(), view.epoch()),
            remedy: no_primary_remedy(view),
        }),
        Phase::Open if view.phase_age() < BLOCKED_AFTER => None,
        Phase::Open => open(view),
    }
}

/// Why the primary of an open epoch acknowledges no write.
fn open<'a>(view: &ClusterView<'a>) -> Option<Blocked<'a>> {
    let primary = view.state.primary.as_ref()?;
    let Some(report) = view.fresh_report(primary) else {
        return silent(view, primary);
    };
    let is_serving = matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch());
    if !is_serving || server_facts(report).is_none() {
        return Some(Blocked {
            blocker: Blocker::PrimaryNotServing(primary, note(view, primary)),
            remedy: None,
        });
    }
    let stuck = report.probes.commit_stuck;
    if stuck < BLOCKED_AFTER {
        return None;
    }
    // A stuck primary makes its replicas appear missing.
    if let Some(stall) = view.stall(primary) {
        let remedy = stuck_primary_remedy(view, primary, stuck);
        return Some(Blocked::new(Blocker::PrimaryStuck(primary, stall), remedy));
    }
    if let Some(finding) = disk_full_wait(report) {
        let blocker = Blocker::PrimaryWaitsAfterFullDisk(primary, finding);
        return Some(Blocked::new(blocker, Remedy::FromFinding(finding)));
    }
    let receivers = view.state.ack_set.keys().filter(|node| is_streaming(view, node));
    Some(
        match receivers.max_by_key(|node| report.accepts_acks_from.contains(*node)) {
            Some(node) if !report.accepts_acks_from.contains(node) => {
                Blocked::new(Blocker::OnlyReceiverDisconnected(node), Remedy::AwaitReadmission)
            }
            Some(_) => {
                let paused = view.state.paused.is_some();
                Blocked::new(
                    Blocker::CommitsStuck(stuck, primary),
                    Remedy::FindBlockingLock { primary, paused },
                )
            }
            None => without_replicas(view, primary, stuck),
        },
    )
}

/// Why a primary whose agent is silent acknowledges no write; none if its replicas show that it still does.
fn silent<'a>(view: &ClusterView<'a>, primary: &'a NodeId) -> Option<Blocked<'a>> {
    let silence = view.silence(primary);
    // A primary that is cut off only from the supervisors keeps serving under a replica's failsafe lease.
    let max_stream_silence = BLOCKED_AFTER.min(silence / 2);
    let is_receiving = |node| {
        is_streaming(view, node)
            && view
                .stream_silence(node)
                .is_some_and(|silence| silence < max_stream_silence)
    };
    let connected: Vec<&NodeId> = view.state.ack_set.keys().filter(|node| is_receiving(*node)).collect();
    if !connected.is_empty() && unreachable_since(view, primary).is_some() {
        let blocker = Blocker::PrimarySilentAndUnreachable(primary, silence);
        return Some(Blocked::new(
            blocker,
            Remedy::RepairRouterNetwork(primary, failover(view)),
        ));
    }
    if !connected.is_empty() {
        let ages: Option<Vec<Duration>> = connected.iter().map(|node| stale_heartbeat_age(view, node)).collect();
        let idle = ages?.into_iter().min()?;
        let blocker = Blocker::PrimarySilentAndIdle { primary, silence, idle };
        return Some(Blocked::new(blocker, Remedy::RepairSupervisorNetwork(primary)));
    }
    if view.non_primaries().all(|node| view.fresh_report(node).is_none()) {
        return Some(Blocked::new(
            Blocker::NoAgentReports(primary, silence),
            Remedy::StartAgents,
        ));
    }
    let remedy = no_primary_remedy(view);
    // The primary and this member may be on the other side of a partition, where they can still commit.
    let silent_member = view
        .state
        .ack_set
        .keys()
        .find(|member| view.fresh_report(member).is_none());
    if let Some(member) = silent_member.filter(|_| !is_unreachable_for_all_routers(view, primary)) {
        let blocker = Blocker::PrimaryAndMemberSilent {
            primary,
            silence,
            member,
        };
        return Some(Blocked::new(blocker, Remedy::CheckForPartition(remedy.map(Box::new))));
    }
    Some(Blocked {
        blocker: Blocker::PrimarySilent(primary, silence),
        remedy,
    })
}

/// The age of the last heartbeat on a caught-up replica, if it is too old. The stream stays open even while commits
/// hang.
fn stale_heartbeat_age(view: &ClusterView<'_>, replica: &NodeId) -> Option<Duration> {
    let facts = view.fresh_report(replica).and_then(server_facts)?;
    let age = Duration::from_millis(facts.lag_ms?);
    (age > HEARTBEAT_AGE_MAX && facts.applied.covers(&facts.received)).then_some(age)
}

/// Why writes are blocked on a working primary whose commits wait because every replica is missing.
fn without_replicas<'a>(view: &ClusterView<'a>, primary: &'a NodeId, stuck: Duration) -> Blocked<'a> {
    let missing = |node| MissingReplica {
        node,
        note: note(view, node),
    };
    let blocker = Blocker::AllReplicasMissing {
        duration: stuck,
        primary,
        replicas: view.non_primaries().map(missing).collect(),
    };
    let how = match view.non_primaries().find(|node| view.disk_stall(node).is_some()) {
        Some(node) => ReplicaRecovery::FreeDisk(free_space(view, node)),
        None if view.non_primaries().all(|node| view.fresh_report(node).is_some()) => {
            ReplicaRecovery::CheckConnectionTo(primary)
        }
        None => ReplicaRecovery::CheckMachine,
    };
    // A rebuild needs disk space.
    let replica = view.non_primaries().find(|node| view.disk_stall(node).is_none());
    let unprotected = replica.and_then(|replica| run_unprotected(view, stuck, primary, replica));
    let remedy = Remedy::RestoreReplica {
        how,
        paused: view.state.paused.is_some(),
        quick_fixes: quick_fixes(view, unprotected),
    };
    Blocked::new(blocker, remedy)
}

/// The remedy while the primary's server hangs or its disk accepts no writes.
fn stuck_primary_remedy<'a>(view: &ClusterView<'a>, primary: &'a NodeId, stuck: Duration) -> Remedy<'a> {
    if view.disk_stall(primary).is_none() {
        return Remedy::CheckHungPrimary {
            primary,
            failover: failover(view),
            hung: hung_server(view),
        };
    }
    let unprotected = standalone_candidate(view)
        .ok()
        .filter(|_| !view.allows_unprotected())
        .and_then(|next_primary| {
            let other_replicas = || view.non_primaries().filter(|node| *node != next_primary);
            let replica = other_replicas()
                .next()
                .filter(|_| !other_replicas().any(|node| is_responsive(view, node)))?;
            run_unprotected(view, stuck, next_primary, replica)
        });
    Remedy::RepairPrimaryDisk {
        disk: disk_remedy(view, primary),
        failover: failover(view),
        unprotected,
    }
}

/// The remedy while there is no working primary.
fn no_primary_remedy<'a>(view: &ClusterView<'a>) -> Option<Remedy<'a>> {
    let Ok(next_primary) = standalone_candidate(view) else {
        return skip_transaction(view).or_else(|| remediation(view));
    };
    if view.disk_stall(next_primary).is_some() {
        return Some(Remedy::RepairCandidateDisk(
            next_primary,
            disk_remedy(view, next_primary),
        ));
    }
    if view.state.phase == Phase::Elected && view.server_hang(next_primary).is_some() {
        return Some(Remedy::CheckHungCandidate {
            next_primary,
            failover: failover(view),
            hung: hung_server(view),
        });
    }
    no_acknowledger_remedy(view, next_primary)
}

/// The remedy if `next_primary` could become primary, but has no replica to acknowledge its writes.
fn no_acknowledger_remedy<'a>(view: &ClusterView<'a>, next_primary: &'a NodeId) -> Option<Remedy<'a>> {
    // A new directory is registered only once an epoch is open.
    let is_known = |node: &NodeId| view.report(node).is_some_and(|report| view.is_registered(report));
    let runs = |node: &NodeId| is_responsive(view, node) && is_known(node);
    // Without an elected candidate, a replication error only means that the source is gone.
    let is_refused = |node: &NodeId| {
        view.state.phase == Phase::Elected
            && !is_receiving_events(view, node)
            && persistent_replication_error(view, node).is_some()
    };
    let can_follow = |node: &NodeId| {
        replication_setup_error(view, node).is_none()
            && partition_between(view, node, next_primary).is_none()
            && !is_refused(node)
    };
    let can_acknowledge = |node: &&NodeId| *node != next_primary && runs(node) && can_follow(node);
    if view.allows_unprotected() || view.spec.nodes.keys().any(|node| can_acknowledge(&node)) {
        return None;
    }
    // Prefer to suggest rebuilding a broken or absent replica, because the old primary's data may be intact.
    let stuck = view.non_primaries().find(|node| *node != next_primary && runs(node));
    let is_broken = |node: &&NodeId| replication_setup_error(view, node).is_some();
    let is_unavailable = |node: &&NodeId| *node != next_primary && !runs(node) && view.disk_stall(node).is_none();
    let replica = stuck
        .filter(is_broken)
        .or_else(|| view.non_primaries().find(is_unavailable))
        .or_else(|| {
            view.state
                .primary
                .iter()
                .chain(view.non_primaries())
                .find(|node| *node != next_primary)
        })?;
    let outage = if view.state.phase == Phase::Open {
        view.silence(view.state.primary.as_ref()?)
    } else {
        view.phase_age()
    };
    let repair = stuck.map(|node| match partition_between(view, node, next_primary) {
        Some(partition) => ReplicaRepair::OpenFirewalls(partition),
        None => ReplicaRepair::FixReplication(node),
    });
    Some(Remedy::ProvideAcknowledger {
        next_primary,
        full_disk: view.non_primaries().find(|node| view.disk_stall(node).is_some()),
        repair,
        start: start_node(view),
        quick_fixes: Box::new(quick_fixes(view, run_unprotected(view, outage, next_primary, replica))),
    })
}

/// The steps that let `next_primary`, whose disk accepts no writes, acknowledge writes again.
fn disk_remedy<'a>(view: &ClusterView<'a>, next_primary: &'a NodeId) -> DiskRemedy<'a> {
    DiskRemedy {
        disks: free_space(view, next_primary),
        then: second_node(view),
    }
}

fn quick_fixes<'a>(view: &ClusterView<'a>, unprotected: Option<RunUnprotected<'a>>) -> QuickFixes<'a> {
    // No copy can finish while commits wait, and a node whose rebuild an operator requested may still have a usable
    // directory.
    let mut rebuilding = view.state.rebuilds.keys();
    QuickFixes {
        hung: hung_server(view),
        cancel_rebuild: rebuilding.find(|node| has_cancellable_rebuild(view, node) && view.disk_stall(node).is_none()),
        unprotected,
    }
}

/// A hung server that may be killed, which is the fastest recovery.
fn hung_server<'a>(view: &ClusterView<'a>) -> Option<&'a NodeId> {
    let mut nodes = view.spec.nodes.keys();
    nodes.find(|node| view.server_hang(node).is_some() && view.disk_stall(node).is_none())
}

/// Suggests running `next_primary` without a replica, once the other nodes have been missing for long enough.
fn run_unprotected<'a>(
    view: &ClusterView<'_>,
    outage: Duration,
    next_primary: &'a NodeId,
    replica: &'a NodeId,
) -> Option<RunUnprotected<'a>> {
    let paused = view.state.paused.is_some();
    (outage >= SUGGEST_UNPROTECTED_AFTER).then_some(RunUnprotected {
        next_primary,
        replica,
        paused,
    })
}

const fn failover(view: &ClusterView<'_>) -> Failover {
    match view.state.paused {
        Some(_) => Failover::AfterResume,
        None => Failover::Automatic,
    }
}

/// Whether a node's server answers, on a disk that takes writes.
fn is_responsive(view: &ClusterView<'_>, node: &NodeId) -> bool {
    view.fresh_report(node).and_then(server_facts).is_some() && view.stall(node).is_none()
}
