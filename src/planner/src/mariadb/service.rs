//! Determines whether writes are blocked, and describes the cause and the remedy.
//!
//! The result is shown to operators and used by the prechecks of their requests. No automatic action depends on it.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::{Blocked, Phase, Progress};

use super::forecast::standalone_candidate;
use super::reachability::{is_unreachable_for_all_routers, partition_between, unreachable_since};
use super::remediation::{
    free_space_advice, keeps_its_directory, remediation, second_node_advice, skip_transaction_advice,
    start_server_advice,
};
use super::stream::{cannot_attach, receives, streams};
use super::verdict::{disk_full_wait, persistent_replication_error, verdict};
use super::view::{View, facts, ms};

/// A change of primary that takes longer is reported as blocked.
const CHANGING_MAX: Duration = Duration::from_secs(5);
/// Reboots and stalls end within this time, so continuing without a replica is not suggested earlier.
const SUGGEST_UNPROTECTED_AFTER: Duration = Duration::from_secs(10);
/// An open primary commits a heartbeat several times a second.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(3);
/// An epoch must be open, or a commit stuck, for this long before writes are reported as blocked.
const SETTLED_AFTER: Duration = Duration::from_secs(1);

/// Why no write is acknowledged now; none while writes go on.
pub(crate) fn blocked(view: &View<'_>) -> Option<Blocked> {
    match view.state.phase {
        Phase::Forming => None,
        Phase::Revoking | Phase::Elected => (view.phase_age() > CHANGING_MAX).then(|| {
            // This supervisor may have started later.
            let span = ms(view.phase_age());
            let why = format!(
                "there has been no open primary for at least {span}, now in epoch {}",
                view.epoch()
            );
            Blocked {
                remedy: no_primary_remedy(view),
                ..transient_block(&why)
            }
        }),
        Phase::Open if view.phase_age() < SETTLED_AFTER => None,
        Phase::Open => open(view),
    }
}

/// The remedy while there is no working primary, usually because the candidate has no replica to acknowledge its
/// writes.
fn no_primary_remedy(view: &View<'_>) -> Option<String> {
    let Ok(leader) = standalone_candidate(view) else {
        return skip_transaction_advice(view).or_else(|| remediation(view));
    };
    if view.bad_disk(leader).is_some() {
        return Some(format!("{leader} has everything: {}", disk_remedy(view, leader)));
    }
    if view.state.phase == Phase::Elected && view.hangs(leader).is_some() {
        return Some(format!(
            "see the server of {leader}; {}{}",
            failover_advice(view),
            kill_advice(view)
        ));
    }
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
    let first = stuck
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
    let full = view.others().find(|node| view.bad_disk(node).is_some());
    let free_space = full.map_or_else(String::new, |node| format!("free space on the disk of {node}, or "));
    let repair = stuck.map_or_else(String::new, |node| match partition_between(view, node, leader) {
        Some(why) => format!("check the firewalls ({why}), or "),
        None => format!("fix what keeps {node} from replicating, or "),
    });
    Some(format!(
        "{leader} has everything and could become primary: {free_space}{repair}{}{}{}{}",
        start_server_advice(view),
        kill_advice(view),
        cancel_advice(view),
        unprotected_advice(view, lasts, leader, first)
    ))
}

/// The steps that let `leader`, whose disk accepts no writes, acknowledge writes again.
fn disk_remedy(view: &View<'_>, leader: &NodeId) -> String {
    let then = second_node_advice(view).map_or_else(String::new, |rest| format!("; then {rest}"));
    format!("{}{then}", free_space_advice(view, leader))
}

/// Suggests cancelling a rebuild. No copy can finish while commits wait, and a node whose rebuild an operator requested
/// may still have a usable directory.
fn cancel_advice(view: &View<'_>) -> String {
    let mut nodes = view.state.rebuilds.keys();
    let found = nodes.find(|node| keeps_its_directory(view, node) && view.bad_disk(node).is_none());
    found.map_or_else(String::new, |node| {
        format!(". Or `quorate rebuild {node} --cancel` lets {node} acknowledge from its old directory, unless that has diverged")
    })
}

/// Suggests running `leader` without a replica, once the other nodes have been missing for long enough.
fn unprotected_advice(view: &View<'_>, missed: Duration, leader: &NodeId, first: &NodeId) -> String {
    if missed < SUGGEST_UNPROTECTED_AFTER {
        return String::new();
    }
    let resume = if view.state.paused.is_some() {
        "after `quorate resume` "
    } else {
        ""
    };
    format!(". If none comes back, {resume}`quorate rebuild {first} --unprotected` lets {leader} continue alone")
}

/// A blocked state without a remedy, which the supervisors resolve automatically.
fn transient_block(why: &str) -> Blocked {
    Blocked {
        why: format!("no write is acknowledged: {why}"),
        remedy: None,
        unknown: false,
    }
}

/// The age of the last heartbeat on a caught-up replica, if it is too old. The stream stays open even while commits
/// hang.
fn stale_heartbeat_age(view: &View<'_>, replica: &NodeId) -> Option<Duration> {
    let facts = view.fresh(replica).and_then(facts)?;
    let age = Duration::from_millis(facts.lag_ms?);
    (age > HEARTBEAT_AGE_MAX && facts.applied.covers(&facts.received)).then_some(age)
}

fn silent(view: &View<'_>, primary: &NodeId) -> Option<Blocked> {
    // A primary that is cut off only from the supervisors keeps serving under a replica's failsafe lease.
    let lately = SETTLED_AFTER.min(view.silence(primary) / 2);
    let is_receiving = |node| streams(view, node) && view.stream_silence(node).is_some_and(|silence| silence < lately);
    let silence = ms(view.silence(primary));
    let connected: Vec<&NodeId> = view.state.ack_set.keys().filter(|node| is_receiving(*node)).collect();
    if !connected.is_empty() && unreachable_since(view, primary).is_some() {
        return Some(Blocked {
            remedy: Some(format!("repair the network to {primary}; {}", failover_advice(view))),
            ..transient_block(&format!(
                "the primary {primary} is silent for {silence}, and no router can connect to it"
            ))
        });
    }
    if !connected.is_empty() {
        let pauses: Option<Vec<Duration>> = connected.iter().map(|node| stale_heartbeat_age(view, node)).collect();
        let pause = ms(pauses?.into_iter().min()?);
        return Some(Blocked {
            remedy: Some(format!(
                "repair the network between {primary} and the supervisors, check its disk, and bring back any node that is missing"
            )),
            ..transient_block(&format!(
                "the primary {primary} is silent for {silence}, and has written nothing for {pause}"
            ))
        });
    }
    if view.others().all(|node| view.fresh(node).is_none()) {
        return Some(Blocked {
            why: format!(
                "it is not known whether writes are acknowledged: no agent reports, and the primary {primary} is silent for {silence}"
            ),
            remedy: Some("start the agents, or check the network between them and the supervisors".to_owned()),
            unknown: true,
        });
    }
    // The primary and this member may be on the other side of a partition, where they can still commit.
    let silent_member = view.state.ack_set.keys().find(|member| view.fresh(member).is_none());
    if let Some(member) = silent_member.filter(|_| !is_unreachable_for_all_routers(view, primary)) {
        let if_down = no_primary_remedy(view).map(|remedy| format!(". If they are down: {remedy}"));
        return Some(Blocked {
            why: format!(
                "it is not known whether writes are acknowledged: the primary {primary} is silent for {silence}, and so is {member}, which \
                 may acknowledge"
            ),
            remedy: Some(format!(
                "check the network between them and the supervisors, and whether applications still write{}",
                if_down.unwrap_or_default()
            )),
            unknown: true,
        });
    }
    Some(Blocked {
        remedy: no_primary_remedy(view),
        ..transient_block(&format!("the primary {primary} is silent for {silence}"))
    })
}

fn open(view: &View<'_>) -> Option<Blocked> {
    let primary = view.state.primary.as_ref()?;
    let Some(report) = view.fresh(primary) else {
        return silent(view, primary);
    };
    let serves = matches!(report.progress, Progress::Serving { epoch } if epoch == view.epoch());
    if !serves || facts(report).is_none() {
        let note = verdict(view, primary).note;
        return Some(transient_block(&format!(
            "the primary {primary} does not serve ({note})"
        )));
    }
    let stuck = report.probes.commit_stuck;
    if stuck < SETTLED_AFTER {
        return None;
    }
    // A stuck primary makes its replicas appear missing.
    if let Some(why) = view.stuck(primary) {
        return Some(Blocked {
            remedy: Some(stuck_primary_remedy(view, primary, stuck)),
            ..transient_block(&format!("the primary {primary} is stuck ({why})"))
        });
    }
    if let Some(finding) = disk_full_wait(report) {
        return Some(Blocked {
            remedy: Some(finding.remedy.clone()),
            ..transient_block(&format!("the primary {primary} is stuck ({})", finding.problem))
        });
    }
    let sound = view.state.ack_set.keys().filter(|node| streams(view, node));
    if let Some(node) = sound.max_by_key(|node| report.ackable.contains(*node)) {
        if !report.ackable.contains(node) {
            return Some(Blocked {
                remedy: Some("a majority of the supervisors readmits it; or bring another replica back".to_owned()),
                ..transient_block(&format!("only {node} receives, and it was about to leave the ack set"))
            });
        }
        return Some(Blocked {
            why: format!(
                "no write is acknowledged for {}, although a replica receives from {primary}",
                ms(stuck)
            ),
            remedy: Some(format!(
                "see `SHOW PROCESSLIST` on {primary} for a blocking lock, and its disk{}",
                pause_advice(view)
            )),
            unknown: false,
        });
    }
    Some(without_replicas(view, primary, stuck))
}

/// The remedy while the primary's server hangs or its disk accepts no writes.
fn stuck_primary_remedy(view: &View<'_>, primary: &NodeId, stuck: Duration) -> String {
    if view.bad_disk(primary).is_none() {
        return format!(
            "see the server and the disk of {primary}; {}{}",
            failover_advice(view),
            kill_advice(view)
        );
    }
    let only_successor = standalone_candidate(view)
        .ok()
        .filter(|_| !view.allows_unprotected())
        .and_then(|leader| {
            let rest = || view.others().filter(|node| *node != leader);
            let first = rest().next().filter(|_| !rest().any(|node| runs(view, node)))?;
            Some(unprotected_advice(view, stuck, leader, first))
        });
    format!(
        "{}; {}{}",
        disk_remedy(view, primary),
        failover_advice(view),
        only_successor.unwrap_or_default()
    )
}

/// Whether a node's server answers, on a disk that takes writes.
fn runs(view: &View<'_>, node: &NodeId) -> bool {
    view.fresh(node).and_then(facts).is_some() && view.stuck(node).is_none()
}

/// Ends the advice for a primary that may be replaced.
const fn failover_advice(view: &View<'_>) -> &'static str {
    match view.state.paused {
        Some(_) => "or `quorate resume`: the forecast shows whether another node takes over then",
        None => "the forecast shows whether another node can take over",
    }
}

/// Suggests killing a hung server, if there is one, because that is the fastest recovery.
fn kill_advice(view: &View<'_>) -> String {
    let hangs = |node: &&NodeId| view.hangs(node).is_some() && view.bad_disk(node).is_none();
    view.spec.nodes.keys().find(hangs).map_or_else(String::new, |node| {
        format!(". The server of {node} hangs and may be killed: its agent restarts it, and nothing is lost")
    })
}

fn without_replicas(view: &View<'_>, primary: &NodeId, stuck: Duration) -> Blocked {
    let missing = |node: &NodeId| format!("{node} ({})", verdict(view, node).note);
    let missing = view.others().map(missing).collect::<Vec<_>>().join(", ");
    let (span, remedy) = (ms(stuck), missing_replicas_remedy(view, primary, stuck));
    Blocked {
        why: format!(
            "no write is acknowledged for {span}: {primary} is the primary, but every replica is missing: {missing}"
        ),
        remedy: Some(remedy),
        unknown: false,
    }
}

/// The remedy while every replica is missing.
fn missing_replicas_remedy(view: &View<'_>, primary: &NodeId, missed: Duration) -> String {
    let how = match view.others().find(|node| view.bad_disk(node).is_some()) {
        Some(node) => free_space_advice(view, node),
        None if view.others().all(|node| view.fresh(node).is_some()) => {
            format!("see its server, and its network to {primary}")
        }
        None => "check that its machine, its agent and its server run, or repair its network".to_owned(),
    };
    // A rebuild needs disk space.
    let first = view.others().find(|node| view.bad_disk(node).is_none());
    let alone = first.map_or_else(String::new, |first| unprotected_advice(view, missed, primary, first));
    format!(
        "writes wait, and continue as soon as one is back: {how}{}{}{}{alone}",
        pause_advice(view),
        kill_advice(view),
        cancel_advice(view)
    )
}

/// Explains that only a new epoch releases a commit whose acknowledgement was lost, and that none begins during a
/// pause.
const fn pause_advice(view: &View<'_>) -> &'static str {
    match view.state.paused {
        Some(_) => {
            "; the cluster is paused, so a commit that waits for a lost acknowledgement holds up all others until `quorate resume`"
        }
        None => "",
    }
}
