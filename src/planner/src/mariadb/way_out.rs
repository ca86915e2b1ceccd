//! What an operator can do while nobody can lead. For people; nothing is decided by it.

use quorate_model::{NodeId, Rebuild, ServerFacts};

use super::view::{View, facts};

const ROWS: &str = "(their rows in `quorate status` say what is missing)";

pub(crate) fn consent<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a Rebuild> {
    view.state.rebuilds.get(node).filter(|rebuild| rebuild.accept_loss)
}

/// What to do about nodes that the others wait for, while no write is acknowledged; none if that is not what is missing.
pub(crate) fn way_out(view: &View<'_>) -> Option<String> {
    // Neither a restart nor a rebuild gets by without room.
    let mut members = view.state.ack_set.keys();
    let Some(full) = members.find(|node| view.bad_disk(node).is_some()) else {
        return bring_up(view);
    };
    let then = bring_up(view).map_or_else(String::new, |rest| format!("; then {rest}"));
    Some(format!("first make room on the disk of {full}, or mend it{then}"))
}

fn bring_up(view: &View<'_>) -> Option<String> {
    let waited_for = |node: &&NodeId| is_lost(view, node) && consent(view, node).is_none();
    let lost: Vec<&NodeId> = view.spec.nodes.keys().filter(waited_for).collect();
    let Some(leader) = leader(view) else {
        return (lost.len() == view.spec.nodes.len()).then(|| format!("get the servers running and reachable {ROWS}"));
    };
    // The members of the ack set are enough. The old primary is only if it still runs: after a power cut it cannot say where its binlog ended.
    let is_missing = |member: &&NodeId| lost.contains(member) || view.hangs(member).is_some();
    let members: Vec<&NodeId> = view.state.ack_set.keys().filter(is_missing).collect();
    let old = view.state.primary.as_ref().or(view.state.deposed.as_ref());
    let or_old = old.filter(|old| !members.is_empty() && view.fresh(old).is_none());
    let needed = match old.filter(|old| view.state.ack_set.is_empty() && lost.contains(old)) {
        Some(old) => old.to_string(),
        None => names(if members.is_empty() { &lost } else { &members }),
    };
    let first = format!(
        "get the servers of {needed} running and reachable {ROWS}{}",
        or_old.map_or_else(String::new, |old| format!(
            ", or mend the network to {old} if that still runs"
        ))
    );
    if !members.is_empty() && members.iter().all(|member| !lost.contains(member)) {
        return Some(format!(
            "{first}. A server that hangs may be killed: its agent starts it again, and nothing is lost"
        ));
    }
    (!lost.is_empty()).then(|| {
        format!(
            "{first}: acknowledged writes may be there that {leader} lacks. {}",
            remedy(&lost)
        )
    })
}

/// What to do if nothing acknowledged is missing, but those who are there cannot apply it.
pub(crate) fn pass_over(view: &View<'_>) -> Option<String> {
    let known = |member: &NodeId| !is_lost(view, member) || consent(view, member).is_some();
    if !view.state.ack_set.keys().all(known) {
        return None;
    }
    let leader = leader(view)?;
    let stops = |facts: &&ServerFacts| facts.unappliable.is_some() && !facts.applied.covers(&facts.received);
    view.report(leader).and_then(facts).filter(stops)?;
    let others = view.state.primary.iter().chain(&view.state.deposed);
    let away = others.into_iter().find(|node| view.fresh(node).is_none())?;
    Some(format!(
        "start the machine or the agent of {away}. If it does not come back: {leader} has received everything, and stops at one transaction that it cannot \
         apply. Let it pass over that one, on its machine as `admin`: `STOP SLAVE SQL_THREAD; SET GLOBAL sql_slave_skip_counter = 1; START SLAVE \
         SQL_THREAD`; see docs/runbooks/blocked-failover.md"
    ))
}

pub(crate) fn remedy(nodes: &[&NodeId]) -> String {
    let commands: Vec<String> = nodes
        .iter()
        .map(|node| format!("`quorate rebuild {node} --accept-loss`"))
        .collect();
    let lost = match nodes {
        [node] => format!("{node} is"),
        _ => "all of them are".to_owned(),
    };
    format!(
        "Only if {lost} lost for good: {} gives up what nobody else has",
        commands.join(" and ")
    )
}

fn names(nodes: &[&NodeId]) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
    names.join(" and ")
}

/// Whether nobody can say now what a node has.
pub(crate) fn is_lost(view: &View<'_>, node: &NodeId) -> bool {
    let speaks = view
        .fresh(node)
        .filter(|report| report.vouch && view.known_directory(report));
    speaks.and_then(facts).is_none()
}

/// Of those who are there the one with most.
pub(crate) fn leader<'a>(view: &View<'a>) -> Option<&'a NodeId> {
    let may_lead = view.spec.nodes.iter().filter(|(_, spec)| spec.priority > 0);
    let there = may_lead.filter_map(|(node, _)| {
        let facts: &ServerFacts = view
            .fresh(node)
            .filter(|report| view.known_directory(report))
            .and_then(facts)?;
        view.errant(facts).is_empty().then_some((node, facts))
    });
    let best = there.reduce(|best, other| {
        if best.1.received.covers(&other.1.received) {
            best
        } else {
            other
        }
    });
    best.map(|(node, _)| node)
}
