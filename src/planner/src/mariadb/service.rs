//! Determines whether writes are blocked, and chooses the cause and the remedy.
//!
//! The result is shown to operators and used by the prechecks of their requests. No automatic action depends on it.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress};

use super::explain::{
    Blocked, Blocker, DiskRemedy, Failover, MissingReplica, Remedy, ReplicaRepair, ReplicaReturn, RunUnprotected,
    Shortcuts,
};
use super::forecast::standalone_candidate;
use super::reachability::{is_unreachable_for_all_routers, partition_between, unreachable_since};
use super::remediation::{free_space, keeps_its_directory, remediation, second_node, skip_transaction, start_node};
use super::stream::{cannot_attach, receives, streams};
use super::verdict::{disk_full_wait, note, persistent_replication_error};
use super::view::{View, facts};

/// A change of primary that takes longer is reported as blocked.
const CHANGING_MAX: Duration = Duration::from_secs(5);
/// Reboots and stalls end within this time, so continuing without a replica is not suggested earlier.
const SUGGEST_UNPROTECTED_AFTER: Duration = Duration::from_secs(10);
/// An open primary commits a heartbeat several times a second.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(3);
/// An epoch must be open, or a commit stuck, for this long before writes are reported as blocked.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

/// Why no write is acknowledged now; none while writes go on.
pub(crate) fn blocked<'a>(view: &View<'a>) -> Option<Blocked<'a>> {
    match view.state.phase {
        Phase::Forming => None,
        Phase::Revoking | Phase::Elected => (view.phase_age() > CHANGING_MAX).then(|| Blocked {
            blocker: Blocker::NoOpenPrimary(view.phase_age(), view.epoch()),
            remedy: no_primary_remedy(view),
        }),
        Phase::Open if view.phase_age() < SETTLED_AFTER => None,
        Phase::Open => open(view),
    }
}

/// Why the primary of an open epoch acknowledges no write.
fn open<'a>(view: &View<'a>) -> Option<Blocked<'a>> {
    let primary = view.state.primary.as_ref()?;
    let Some(report) = view.fresh(primary) else {
        return silent(view, primary);
    };
    let serves = matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch());
    if !serves || facts(report).is_none() {
        return Some(Blocked {
            blocker: Blocker::PrimaryNotServing(primary, note(view, primary)),
            remedy: None,
        });
    }
    let stuck = report.probes.commit_stuck;
    if stuck < SETTLED_AFTER {
        return None;
    }
    // A stuck primary makes its replicas appear missing.
    if let Some(stall) = view.stuck(primary) {
        let remedy = stuck_primary_remedy(view, primary, stuck);
        return Some(Blocked::new(Blocker::PrimaryStuck(primary, stall), remedy));
    }
    if let Some(finding) = disk_full_wait(report) {
        let blocker = Blocker::PrimaryWaitsAfterFullDisk(primary, finding);
        return Some(Blocked::new(blocker, Remedy::FromFinding(finding)));
    }
    let receivers = view.state.ack_set.keys().filter(|node| streams(view, node));
    Some(match receivers.max_by_key(|node| report.ackable.contains(*node)) {
        Some(node) if !report.ackable.contains(node) => {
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
    })
}

/// Why a primary whose agent is silent acknowledges no write; none if its replicas show that it still does.
fn silent<'a>(view: &View<'a>, primary: &'a NodeId) -> Option<Blocked<'a>> {
    let silence = view.silence(primary);
    // A primary that is cut off only from the supervisors keeps serving under a replica's failsafe lease.
    let lately = SETTLED_AFTER.min(silence / 2);
    let is_receiving = |node| streams(view, node) && view.stream_silence(node).is_some_and(|silence| silence < lately);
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
    if view.others().all(|node| view.fresh(node).is_none()) {
        return Some(Blocked::new(
            Blocker::NoAgentReports(primary, silence),
            Remedy::StartAgents,
        ));
    }
    let remedy = no_primary_remedy(view);
    // The primary and this member may be on the other side of a partition, where they can still commit.
    let silent_member = view.state.ack_set.keys().find(|member| view.fresh(member).is_none());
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
fn stale_heartbeat_age(view: &View<'_>, replica: &NodeId) -> Option<Duration> {
    let facts = view.fresh(replica).and_then(facts)?;
    let age = Duration::from_millis(facts.lag_ms?);
    (age > HEARTBEAT_AGE_MAX && facts.applied.covers(&facts.received)).then_some(age)
}

/// Why writes are blocked on a working primary whose commits wait because every replica is missing.
fn without_replicas<'a>(view: &View<'a>, primary: &'a NodeId, stuck: Duration) -> Blocked<'a> {
    let missing = |node| MissingReplica {
        node,
        note: note(view, node),
    };
    let blocker = Blocker::AllReplicasMissing {
        duration: stuck,
        primary,
        replicas: view.others().map(missing).collect(),
    };
    let how = match view.others().find(|node| view.bad_disk(node).is_some()) {
        Some(node) => ReplicaReturn::FreeDisk(free_space(view, node)),
        None if view.others().all(|node| view.fresh(node).is_some()) => ReplicaReturn::CheckConnectionTo(primary),
        None => ReplicaReturn::CheckMachine,
    };
    // A rebuild needs disk space.
    let replica = view.others().find(|node| view.bad_disk(node).is_none());
    let unprotected = replica.and_then(|replica| run_unprotected(view, stuck, primary, replica));
    let remedy = Remedy::RestoreReplica {
        how,
        paused: view.state.paused.is_some(),
        shortcuts: shortcuts(view, unprotected),
    };
    Blocked::new(blocker, remedy)
}

/// The remedy while the primary's server hangs or its disk accepts no writes.
fn stuck_primary_remedy<'a>(view: &View<'a>, primary: &'a NodeId, stuck: Duration) -> Remedy<'a> {
    if view.bad_disk(primary).is_none() {
        return Remedy::CheckHungPrimary {
            primary,
            failover: failover(view),
            hung: hung_server(view),
        };
    }
    let unprotected = standalone_candidate(view)
        .ok()
        .filter(|_| !view.allows_unprotected())
        .and_then(|leader| {
            let rest = || view.others().filter(|node| *node != leader);
            let replica = rest().next().filter(|_| !rest().any(|node| runs(view, node)))?;
            run_unprotected(view, stuck, leader, replica)
        });
    Remedy::RepairPrimaryDisk {
        disk: disk_remedy(view, primary),
        failover: failover(view),
        unprotected,
    }
}

/// The remedy while there is no working primary.
fn no_primary_remedy<'a>(view: &View<'a>) -> Option<Remedy<'a>> {
    let Ok(leader) = standalone_candidate(view) else {
        return skip_transaction(view).or_else(|| remediation(view));
    };
    if view.bad_disk(leader).is_some() {
        return Some(Remedy::RepairCandidateDisk(leader, disk_remedy(view, leader)));
    }
    if view.state.phase == Phase::Elected && view.hangs(leader).is_some() {
        return Some(Remedy::CheckHungCandidate {
            leader,
            failover: failover(view),
            hung: hung_server(view),
        });
    }
    no_acknowledger_remedy(view, leader)
}

/// The remedy if `leader` could become primary, but has no replica to acknowledge its writes.
fn no_acknowledger_remedy<'a>(view: &View<'a>, leader: &'a NodeId) -> Option<Remedy<'a>> {
    // A new directory is registered only once an epoch is open.
    let is_known = |node: &NodeId| view.report(node).is_some_and(|report| view.known_directory(report));
    let runs = |node: &NodeId| runs(view, node) && is_known(node);
    // Without an elected candidate, a replication error only means that the source is gone.
    let is_refused = |node: &NodeId| {
        view.state.phase == Phase::Elected
            && !receives(view, node)
            && persistent_replication_error(view, node).is_some()
    };
    let can_follow = |node: &NodeId| {
        cannot_attach(view, node).is_none() && partition_between(view, node, leader).is_none() && !is_refused(node)
    };
    let helps = |node: &&NodeId| *node != leader && runs(node) && can_follow(node);
    if view.allows_unprotected() || view.spec.nodes.keys().any(|node| helps(&node)) {
        return None;
    }
    // Prefer to suggest rebuilding a broken or absent replica, because the old primary's data may be intact.
    let stuck = view.others().find(|node| *node != leader && runs(node));
    let is_broken = |node: &&NodeId| cannot_attach(view, node).is_some();
    let is_away = |node: &&NodeId| *node != leader && !runs(node) && view.bad_disk(node).is_none();
    let replica = stuck
        .filter(is_broken)
        .or_else(|| view.others().find(is_away))
        .or_else(|| {
            view.state
                .primary
                .iter()
                .chain(view.others())
                .find(|node| *node != leader)
        })?;
    let lasts = if view.state.phase == Phase::Open {
        view.silence(view.state.primary.as_ref()?)
    } else {
        view.phase_age()
    };
    let repair = stuck.map(|node| match partition_between(view, node, leader) {
        Some(partition) => ReplicaRepair::OpenFirewalls(partition),
        None => ReplicaRepair::FixReplication(node),
    });
    Some(Remedy::ProvideAcknowledger {
        leader,
        full_disk: view.others().find(|node| view.bad_disk(node).is_some()),
        repair,
        start: start_node(view),
        shortcuts: Box::new(shortcuts(view, run_unprotected(view, lasts, leader, replica))),
    })
}

/// The steps that let `leader`, whose disk accepts no writes, acknowledge writes again.
fn disk_remedy<'a>(view: &View<'a>, leader: &'a NodeId) -> DiskRemedy<'a> {
    DiskRemedy {
        disks: free_space(view, leader),
        then: second_node(view),
    }
}

fn shortcuts<'a>(view: &View<'a>, unprotected: Option<RunUnprotected<'a>>) -> Shortcuts<'a> {
    // No copy can finish while commits wait, and a node whose rebuild an operator requested may still have a usable
    // directory.
    let mut rebuilding = view.state.rebuilds.keys();
    Shortcuts {
        hung: hung_server(view),
        cancel_rebuild: rebuilding.find(|node| keeps_its_directory(view, node) && view.bad_disk(node).is_none()),
        unprotected,
    }
}

/// A hung server that may be killed, which is the fastest recovery.
fn hung_server<'a>(view: &View<'a>) -> Option<&'a NodeId> {
    let mut nodes = view.spec.nodes.keys();
    nodes.find(|node| view.hangs(node).is_some() && view.bad_disk(node).is_none())
}

/// Suggests running `leader` without a replica, once the other nodes have been missing for long enough.
fn run_unprotected<'a>(
    view: &View<'_>,
    missed: Duration,
    leader: &'a NodeId,
    replica: &'a NodeId,
) -> Option<RunUnprotected<'a>> {
    let paused = view.state.paused.is_some();
    (missed >= SUGGEST_UNPROTECTED_AFTER).then_some(RunUnprotected {
        leader,
        replica,
        paused,
    })
}

const fn failover(view: &View<'_>) -> Failover {
    match view.state.paused {
        Some(_) => Failover::AfterResume,
        None => Failover::Automatic,
    }
}

/// Whether a node's server answers, on a disk that takes writes.
fn runs(view: &View<'_>, node: &NodeId) -> bool {
    view.fresh(node).and_then(facts).is_some() && view.stuck(node).is_none()
}
