//! Builds the operator's advice for a blocked failover. No automatic action depends on it.
//!
//! Inputs: the ack set, and which nodes are lost, hung or out of disk space. Rule: steps that lose no data come first:
//! free disk space, cancel an optional rebuild, bring nodes back. `--accept-loss` is suggested only for nodes that are
//! permanently lost or can no longer vouch, together with the writes at risk.

use quorate_model::NodeId;
use quorate_model::mariadb::{AgentReport, GtidSet, PLANNER, Phase, Rebuild, RebuildStep, ServerFacts};

use super::view::{View, facts, revoked};

const STATUS_HINT: &str = "(their rows in `quorate status` show what is missing)";

/// The rebuild with which an operator declared `node` lost, if there is one.
pub(crate) fn loss_consent<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a Rebuild> {
    view.state.rebuilds.get(node).filter(|rebuild| rebuild.accept_loss)
}

/// The remedy for a failover that is blocked by missing nodes or full disks; none if it has another cause.
pub(crate) fn remediation(view: &View<'_>) -> Option<String> {
    // Both a restart and a rebuild need free disk space, so that step comes first.
    let mut members = view.state.ack_set.keys();
    let Some(full) = members.find(|node| view.bad_disk(node).is_some()) else {
        let rest = restore_nodes_advice(view)?;
        return Some(match needed_full_node(view) {
            Some(full) => format!("first {}; then {rest}", free_space_advice(view, full)),
            None => rest,
        });
    };
    // If all members answer, they have every acknowledged write, and only a second node to acknowledge may be missing.
    let rest = if view.state.ack_set.keys().any(|member| is_missing(view, member)) {
        restore_nodes_advice(view)
    } else {
        second_node_advice(view)
    };
    let then = rest.map_or_else(String::new, |rest| format!("; then {rest}"));
    Some(format!("first {}{then}", free_space_advice(view, full)))
}

/// Advice to free every disk that accepts no writes, starting with `first`. A write needs two nodes, so one disk may
/// not be enough.
pub(crate) fn free_space_advice(view: &View<'_>, first: &NodeId) -> String {
    let nodes = view.spec.nodes.keys();
    let more: Vec<&NodeId> = nodes
        .filter(|node| *node != first && view.bad_disk(node).is_some())
        .collect();
    if more.is_empty() {
        return format!("free space on the disk of {first}, or repair it");
    }
    format!(
        "free space on the disk of {first}, and on {}, or repair them",
        names(&more)
    )
}

/// Advice to start a second node, if only one is available and no replica could acknowledge its writes.
pub(crate) fn second_node_advice(view: &View<'_>) -> Option<String> {
    // A new directory is registered only once an epoch is open.
    let is_known = |node: &NodeId| view.report(node).is_some_and(|report| view.known_directory(report));
    let answers = |node: &NodeId| view.fresh(node).and_then(facts).is_some() && view.hangs(node).is_none();
    let is_available = |node: &&NodeId| is_known(node) && (answers(node) || view.bad_disk(node).is_some());
    let is_alone = view.spec.nodes.keys().filter(is_available).count() < 2 && !view.allows_unprotected();
    is_alone.then(|| start_server_advice(view))
}

/// Advice to start another node. It names the running ones that are ineligible because their directory is new.
pub(crate) fn start_server_advice(view: &View<'_>) -> String {
    let is_new = |node: &&NodeId| view.fresh(node).is_some_and(|report| !view.known_directory(report));
    let new: Vec<&NodeId> = view.spec.nodes.keys().filter(is_new).collect();
    let but = match new.as_slice() {
        [] => String::new(),
        [node] => format!(" ({node} is not eligible: its data directory is new)"),
        _ => format!(" ({} are not eligible: their data directories are new)", names(&new)),
    };
    format!("get the server of another node running and reachable{but}")
}

/// A node with a full disk, if the next primary would otherwise have no replica to acknowledge its writes.
fn needed_full_node<'a>(view: &View<'a>) -> Option<&'a NodeId> {
    let will_help = |node: &&NodeId| {
        view.state.ack_set.contains_key(*node) || (view.fresh(node).is_some() && view.bad_disk(node).is_none())
    };
    let is_alone = view.spec.nodes.keys().filter(will_help).count() < 2 && !view.allows_unprotected();
    let mut nodes = view.spec.nodes.keys();
    nodes.find(|node| is_alone && view.bad_disk(node).is_some())
}

/// Whether the election waits for this member: it hangs, or it is lost and an operator has not declared that.
fn is_missing(view: &View<'_>, member: &NodeId) -> bool {
    (is_lost(view, member) && loss_consent(view, member).is_none()) || view.hangs(member).is_some()
}

/// Advice on which nodes to bring back, the writes at risk without them, and how to give them up.
fn restore_nodes_advice(view: &View<'_>) -> Option<String> {
    let waited_for = |node: &&NodeId| is_lost(view, node) && loss_consent(view, node).is_none();
    let lost: Vec<&NodeId> = view.spec.nodes.keys().filter(waited_for).collect();
    let Some(leader) = most_advanced(view) else {
        let mut all = format!(
            "get the servers of {} running and reachable {STATUS_HINT}",
            names(&lost)
        );
        if let Some(node) = lost.iter().find(|node| keeps_its_directory(view, node)) {
            all.push_str(&format!(
                ". That of {node} was stopped for a copy: `quorate rebuild {node} --cancel` starts it"
            ));
        }
        return (lost.len() == view.spec.nodes.len()).then_some(all);
    };
    if let Some(node) = lost.iter().find(|node| keeps_its_directory(view, node)) {
        let away: Vec<&NodeId> = lost.iter().copied().filter(|it| view.fresh(it).is_none()).collect();
        let too =
            (!away.is_empty()).then(|| format!(". Also get the servers of {} running and reachable", names(&away)));
        return Some(format!(
            "first `quorate rebuild {node} --cancel`: {node} is reachable with its old data directory, and {}{}",
            writes_at_risk(leader),
            too.unwrap_or_default()
        ));
    }
    let (unvouched, away): (Vec<&NodeId>, Vec<&NodeId>) = lost.iter().partition(|node| cannot_vouch(view, node));
    if !unvouched.is_empty() {
        return Some(unvouched_members_advice(view, leader, &unvouched, &away));
    }
    // The ack set members are enough. The old primary rarely is: under load, its binlog ends with commits that no
    // replica has.
    let members = view.state.ack_set.keys();
    let members: Vec<&NodeId> = members.filter(|member| is_missing(view, member)).collect();
    let old = view.state.primary.as_ref().or(view.state.deposed.as_ref());
    let needed = match old.filter(|old| view.state.ack_set.is_empty() && lost.contains(old)) {
        Some(old) => old.to_string(),
        None => names(if members.is_empty() { &lost } else { &members }),
    };
    let first = format!("get the servers of {needed} running and reachable {STATUS_HINT}");
    if !members.is_empty() && members.iter().all(|member| !lost.contains(member)) {
        return Some(format!(
            "{first}. A server that hangs may be killed: its agent restarts it, and nothing is lost"
        ));
    }
    let others: Vec<&NodeId> = lost.iter().copied().filter(|node| *node != leader).collect();
    let at_stake = no_writes_at_risk(view, leader, &lost).unwrap_or_else(|| {
        if members.contains(&leader) && !others.is_empty() {
            format!("acknowledged writes that {leader} lacks may be on {}", names(&others))
        } else {
            writes_at_risk(leader)
        }
    });
    (!lost.is_empty()).then(|| format!("{first}: {at_stake}. {}", accept_loss_advice(&lost)))
}

/// Whether a reporting node still has its old directory, and waits for a rebuild that an operator requested. The
/// directory may be intact, and counts again once the rebuild is cancelled.
pub(crate) fn keeps_its_directory(view: &View<'_>, node: &NodeId) -> bool {
    let (Some(rebuild), Some(report)) = (view.state.rebuilds.get(node), view.fresh(node)) else {
        return false;
    };
    let is_untouched = view.copying(node).is_none_or(|copy| copy.step != RebuildStep::Placing);
    let is_optional = rebuild.by != PLANNER && !rebuild.accept_loss;
    is_optional && is_untouched && report.incarnation == rebuild.incarnation && !report.pristine
}

/// Whether a reporting ack set member can never vouch for the writes that it acknowledged: its directory was replaced,
/// or it is revoked and cannot vouch.
fn cannot_vouch(view: &View<'_>, node: &NodeId) -> bool {
    let (Some(acknowledged), Some(report)) = (view.state.ack_set.get(node), view.fresh(node)) else {
        return false;
    };
    let is_settled = facts(report).is_some() && revoked(report, view.epoch());
    *acknowledged != report.incarnation || (view.state.phase == Phase::Revoking && is_settled && !report.vouch)
}

/// Advice for members that [can never vouch](has_forgotten). The nodes in `away` may still have their writes.
fn unvouched_members_advice(
    view: &View<'_>,
    most_advanced: &NodeId,
    unvouched: &[&NodeId],
    away: &[&NodeId],
) -> String {
    let (members, commands) = (names(unvouched), accept_loss(unvouched));
    let warning = format!("do not wait for {members}: acknowledged writes may be gone from its disk");
    if away.is_empty() {
        let cost = no_writes_at_risk(view, most_advanced, unvouched)
            .unwrap_or_else(|| format!("Acknowledged writes that {most_advanced} lacks are lost then"));
        return format!("{warning}. With {commands} {most_advanced} becomes primary. {cost}");
    }
    format!(
        "{warning}. First get the servers of {} running and reachable {STATUS_HINT}: {}. Then {commands} promotes the most advanced node. {}",
        names(away),
        writes_at_risk(most_advanced),
        accept_loss_advice(away)
    )
}

fn writes_at_risk(most_advanced: &NodeId) -> String {
    format!("acknowledged writes may be there that {most_advanced} lacks")
}

/// Explains that no acknowledged write exists only on the `lost` nodes, if that is known.
fn no_writes_at_risk(view: &View<'_>, most_advanced: &NodeId, lost: &[&NodeId]) -> Option<String> {
    let received = |node: &NodeId| view.fresh(node).and_then(facts).map(|facts| &facts.received);
    let required = &view.state.required;
    let has =
        |wanted: &GtidSet| wanted.covers(required) && received(most_advanced).is_some_and(|own| own.covers(wanted));
    // An epoch that has not opened has acknowledged nothing beyond what its election required.
    if view.state.phase == Phase::Elected && has(required) {
        return Some(format!(
            "{most_advanced} has every acknowledged write, but an election needs confirmation from the ack set"
        ));
    }
    // Crash recovery truncates no acknowledged commit (docs/decisions/mariadb-durability.md).
    let is_back = |old: &&NodeId| {
        let is_settled = |report: &AgentReport| view.known_directory(report) && revoked(report, view.epoch());
        view.state.phase == Phase::Revoking && view.fresh(old).is_some_and(is_settled) && received(old).is_some_and(has)
    };
    view.state.deposed.as_ref().filter(is_back)?;
    Some(format!(
        "{most_advanced} has every write that was confirmed to a client, but readers may have seen later ones on {}",
        names(lost)
    ))
}

/// Advice for when no acknowledged write is missing, but the best reachable node cannot apply one of them.
pub(crate) fn skip_transaction_advice(view: &View<'_>) -> Option<String> {
    let known = |member: &NodeId| !is_lost(view, member) || loss_consent(view, member).is_some();
    if !view.state.ack_set.keys().all(known) {
        return None;
    }
    let leader = most_advanced(view)?;
    let stops = |facts: &&ServerFacts| facts.apply_failure.is_some() && !facts.applied.covers(&facts.received);
    view.report(leader).and_then(facts).filter(stops)?;
    let others = view.state.primary.iter().chain(&view.state.deposed);
    let away = others.into_iter().find(|node| view.fresh(node).is_none())?;
    Some(format!(
        "start the machine or the agent of {away}. If it does not come back: {leader} has received everything, and stops at one \
         transaction that it cannot apply. Let it skip that one, which is then lost although it was acknowledged; on its machine \
         as `admin`: `STOP SLAVE SQL_THREAD; SET GLOBAL sql_slave_skip_counter = 1; START SLAVE SQL_THREAD`; see \
         docs/runbooks/blocked-failover.md"
    ))
}

fn accept_loss(nodes: &[&NodeId]) -> String {
    let commands: Vec<String> = nodes
        .iter()
        .map(|node| format!("`quorate rebuild {node} --accept-loss`"))
        .collect();
    commands.join(" and ")
}

/// The last-resort advice: declare `nodes` permanently lost.
pub(crate) fn accept_loss_advice(nodes: &[&NodeId]) -> String {
    let (lost, gives) = match nodes {
        [node] => (format!("{node} is"), "gives"),
        _ => (format!("{} are", names(nodes)), "give"),
    };
    format!(
        "Only if {lost} permanently lost: {} {gives} up the writes that no other node has",
        accept_loss(nodes)
    )
}

pub(crate) fn names(nodes: &[&NodeId]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
    names.join(" and ")
}

/// Whether the node has no reliable position: it is silent or down, has an unregistered directory, or does not vouch.
pub(crate) fn is_lost(view: &View<'_>, node: &NodeId) -> bool {
    let vouching = view
        .fresh(node)
        .filter(|report| report.vouch && view.known_directory(report));
    vouching.and_then(facts).is_none()
}

/// The reachable candidate with the highest received GTID.
pub(crate) fn most_advanced<'a>(view: &View<'a>) -> Option<&'a NodeId> {
    let eligible = view.spec.nodes.iter().filter(|(_, spec)| spec.priority > 0);
    let candidates = eligible.filter_map(|(node, _)| {
        let facts: &ServerFacts = view
            .fresh(node)
            .filter(|report| view.known_directory(report))
            .and_then(facts)?;
        view.errant(facts).is_empty().then_some((node, facts))
    });
    let best = candidates.reduce(|best, other| {
        if best.1.received.covers(&other.1.received) {
            best
        } else {
            other
        }
    });
    best.map(|(node, _)| node)
}
