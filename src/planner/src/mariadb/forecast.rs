//! Predicts the outcome of a failover if the primary's machine were lost now.
//!
//! Rule: every ack set member must be able to vouch, and the successor must have received as much as each of them. The
//! forecast is shown to operators, and also keeps the planner from deposing a primary or candidate that has no
//! successor. It never proves an election safe.

use std::time::Duration;

use quorate_model::mariadb::{Forecast, IoThread, Phase, Progress, ReplicationError, ServerFacts};
use quorate_model::{FindingCode, NodeId};

use super::elect::rank;
use super::proof::SafetyProof;
use super::reachability::{partition_between, unreachable};
use super::readiness::{Readiness, apply_time, is_sound, obstacle, readiness};
use super::safe::safety_proofs;
use super::stream::cannot_attach;
use super::view::{View, facts, ms};

/// How long a silent primary or hung server gets to recover, before a node with a local change may replace it or a
/// failover restarts it.
const RECOVERY_WAIT: Duration = Duration::from_secs(10);

/// The expected successor, or why there is none. There is none during a pause.
pub(crate) fn forecast(view: &View<'_>) -> Forecast {
    let able = account_for_failures(view, account_for_partitions(view, base_forecast(view)));
    let Some(pause) = &view.state.paused else {
        return able;
    };
    let end = if pause.until.is_some() {
        "it ends"
    } else {
        "`quorate resume`"
    };
    Forecast {
        successor: None,
        note: format!("paused by {}: no failover until {end}; then: {}", pause.by, able.note),
        ..able
    }
}

/// Removes the successor from the forecast if it could not open.
fn account_for_failures(view: &View<'_>, base_forecast: Forecast) -> Forecast {
    let failure = |node| cannot_apply(view, node).or_else(|| failed_with_same_error(view, node));
    match base_forecast.successor.as_ref().and_then(failure) {
        Some(note) => Forecast {
            note,
            successor: None,
            ..base_forecast
        },
        None => base_forecast,
    }
}

fn cannot_apply(view: &View<'_>, node: &NodeId) -> Option<String> {
    let facts =
        available_facts(view, node).filter(|facts| matches!(readiness(view, node, facts), Readiness::ApplierFailed))?;
    Some(format!("the best node is {}", obstacle(view, node, facts)?))
}

/// While the elected node is stuck, a node that recently failed with the same error would not open either.
fn failed_with_same_error(view: &View<'_>, node: &NodeId) -> Option<String> {
    let elected = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Elected)?;
    let failure = view.seen.failures.get(node)?;
    matches!(&view.fresh(elected)?.progress, Progress::Stuck { why, .. } if failure.has_same_cause(why))
        .then(|| format!("{node} has failed to open for the same reason: {}", failure.why))
}

/// Accounts for a successor from which no other node can replicate. It would be elected, then abandoned for lack of an
/// acknowledgement.
fn account_for_partitions(view: &View<'_>, base_forecast: Forecast) -> Forecast {
    let isolation = |node: &NodeId| {
        let witnesses = view.others().filter(|other| {
            *other != node && (available_facts(view, other).is_some() || is_back_after_restart(view, other))
        });
        let blocker = |witness: &NodeId| match partition_between(view, witness, node) {
            Some(why) => Some(format!("{why}; check the firewalls between them")),
            // Its orders fail only because it hangs, and the failover restarts it.
            None if is_back_after_restart(view, witness) => None,
            None => cannot_attach(view, witness).map(|why| format!("{witness} is stuck: {why}")),
        };
        let cuts: Option<Vec<String>> = witnesses.map(blocker).collect();
        cuts?.pop().filter(|_| !view.allows_unprotected())
    };
    let Some(why) = base_forecast.successor.as_ref().and_then(isolation) else {
        return base_forecast;
    };
    let next = alternatives(view)
        .into_iter()
        .find(|(node, _)| isolation(node).is_none() && cannot_attach(view, node).is_none());
    let note = match next {
        Some((node, _)) => format!("{node} would take over after a few seconds: {why}"),
        None => format!("no replica could acknowledge the next primary's writes: {why}"),
    };
    Forecast {
        successor: next.map(|(node, _)| node.clone()),
        backlog: next.map_or(0, |(_, facts)| facts.applied.missing(&facts.received)),
        applying: next.map_or(Duration::ZERO, |(node, facts)| apply_time(view, node, facts)),
        note,
        ..base_forecast
    }
}

/// The forecast without regard to pauses, network partitions and failed promotions.
pub(crate) fn base_forecast(view: &View<'_>) -> Forecast {
    let silence_threshold = view.state.primary.as_ref().map(|primary| view.threshold(primary));
    let restarted = view.others().find(|node| is_back_after_restart(view, node));
    let found = match (successor(view, false), restarted) {
        (Err(_), Some(hung)) => best(view, false).map(|best| (best, Some(hung))),
        (found, _) => found.map(|best| (best, None)),
    };
    match found {
        Ok(((node, facts), hung)) => {
            let mut note = format!("{node} holds {} and would take over", facts.received);
            if let Some(hung) = hung {
                note.push_str(&format!(
                    ", after a few seconds: the server of {hung} hangs, and must be restarted to acknowledge"
                ));
            }
            if let Some(obstacle) = obstacle(view, node, facts) {
                note.push_str(&format!(", but not at once: that waits for {obstacle}"));
            }
            if let Some((witness, error)) = stopped_witness(view, node) {
                note.push_str(&format!(
                    ", but may not open until the old primary is back: only {witness} could acknowledge, and it has stopped receiving ({error})"
                ));
            }
            let reports = view.state.primary.iter().filter_map(|primary| view.report(primary));
            if let Some(found) = reports
                .flat_map(|it| &it.findings)
                .find(|it| it.code == FindingCode::TableOwnAltered)
            {
                note.push_str(&format!(", but {}", found.problem));
            }
            if let Some(why) = unreachable(view, node) {
                note.push_str(&format!(", but most routers cannot connect to it at {why}"));
            }
            if let Some(local_change) = &facts.local_change {
                note.push_str(&format!(
                    ", as the last resort after half a minute: only this node {local_change}"
                ));
            }
            Forecast {
                note,
                successor: Some(node.clone()),
                backlog: facts.applied.missing(&facts.received),
                applying: apply_time(view, node, facts),
                silence_threshold,
            }
        }
        Err(note) => Forecast {
            successor: None,
            backlog: 0,
            applying: Duration::ZERO,
            note,
            silence_threshold,
        },
    }
}

/// A replica and its error, if every replica that could acknowledge for `successor` has stopped receiving. The
/// successor's binlog may also lack the transactions that they need.
fn stopped_witness<'a>(view: &View<'a>, successor: &NodeId) -> Option<(&'a NodeId, &'a ReplicationError)> {
    let others = view.others().filter(|other| *other != successor);
    let witnesses = others.filter_map(|other| Some((other, available_facts(view, other)?)));
    let errors = witnesses.map(|(other, facts)| {
        let error = facts.replication_error.as_ref()?;
        (facts.io == IoThread::No).then_some((other, error))
    });
    errors
        .collect::<Option<Vec<_>>>()?
        .pop()
        .filter(|_| !view.allows_unprotected())
}

/// Why a new epoch could not get a primary, if so. A candidate that never opened counts as a possible primary or
/// replica.
pub(crate) fn no_successor_reason(view: &View<'_>) -> Option<String> {
    let elected = view.state.phase == Phase::Elected;
    let found = if returns_as_replica(view) {
        best(view, elected)
    } else {
        successor(view, elected)
    };
    match found {
        Err(why) => Some(why),
        Ok((node, facts)) if !elected && facts.local_change.is_some() && !is_away(view) => Some(format!(
            "only {node} is left, whose data differ: the primary has some seconds to recover"
        )),
        // Even the best candidate could not finish its promotion, and the primary may still be alive.
        Ok((node, facts)) if !elected => matches!(
            readiness(view, node, facts),
            Readiness::MissingPrivilege | Readiness::ApplierFailed
        )
        .then(|| obstacle(view, node, facts))
        .flatten(),
        Ok(_) => None,
    }
}

/// Whether a server has hung for long while its agent runs. The next epoch restarts it, and it can then acknowledge. A
/// short stall is waited out, because crash recovery can take longer.
fn returns_as_replica(view: &View<'_>) -> bool {
    let mut nodes = view.spec.nodes.keys();
    nodes.any(|node| is_restartable(view, node, RECOVERY_WAIT))
}

/// Whether a failover would restart this hung server, so that it could acknowledge. The forecast assumes that the hang
/// persists.
fn is_back_after_restart(view: &View<'_>, node: &NodeId) -> bool {
    is_restartable(view, node, Duration::ZERO) && consistent_facts(view, node).is_some()
}

/// Whether a server has hung for longer than `least`, and nothing else is wrong with its machine.
fn is_restartable(view: &View<'_>, node: &NodeId, least: Duration) -> bool {
    let hangs = view.hangs(node).is_some() && view.answer_age(node) > Some(least);
    hangs && view.bad_disk(node).is_none()
}

/// Whether the primary has been silent for longer than `RECOVERY_WAIT`.
fn is_away(view: &View<'_>) -> bool {
    let primary = view.state.primary.as_ref();
    primary.is_none_or(|primary| view.silence(primary) > RECOVERY_WAIT)
}

/// The nodes that could replace the elected candidate, best first.
pub(crate) fn alternatives<'a>(view: &View<'a>) -> Vec<(&'a NodeId, &'a ServerFacts)> {
    let mut fit = successors(view, false).unwrap_or_default();
    fit.retain(|(_, facts)| facts.local_change.is_none());
    fit
}

/// The nodes that may take part in the next epoch.
fn participants<'a>(view: &View<'a>, include_primary: bool) -> impl Iterator<Item = &'a NodeId> {
    view.others()
        .chain(view.state.primary.iter().filter(move |_| include_primary))
}

/// The best candidate for the next epoch, whether or not a replica could acknowledge its writes.
fn best<'a>(view: &View<'a>, include_primary: bool) -> Result<(&'a NodeId, &'a ServerFacts), String> {
    let full = |node: &NodeId| Some(format!("{node}: {}", view.bad_disk(node)?));
    let first = successors(view, include_primary)?.first().copied();
    first.ok_or_else(|| no_candidate_message(participants(view, include_primary).find_map(full)))
}

fn successor<'a>(view: &View<'a>, include_primary: bool) -> Result<(&'a NodeId, &'a ServerFacts), String> {
    let best = best(view, include_primary)?;
    let witness =
        participants(view, include_primary).any(|node| node != best.0 && available_facts(view, node).is_some());
    if !witness && !view.allows_unprotected() {
        return Err(format!(
            "{} could become primary, but no replica could acknowledge its writes until another node is back, the old primary or a replica",
            best.0
        ));
    }
    Ok(best)
}

/// All candidates for the next epoch, best first, or why the ack set could not prove any of them safe.
fn successors<'a>(view: &View<'a>, include_primary: bool) -> Result<Vec<(&'a NodeId, &'a ServerFacts)>, String> {
    if !matches!(view.state.phase, Phase::Elected | Phase::Open) {
        return Err(format!("there is no primary in epoch {}", view.epoch()));
    }
    if view.state.ack_set.is_empty() {
        return Err("the ack set is empty: only the primary holds what it acknowledges".to_owned());
    }
    let mut floors = Vec::new();
    for member in view.state.ack_set.keys() {
        floors.push(vouching_member(view, member).map(|facts| &facts.received)?);
    }
    let mut fit: Vec<(&NodeId, &ServerFacts)> = participants(view, include_primary)
        .filter(|node| view.spec.nodes.get(*node).is_some_and(|spec| spec.priority > 0))
        .filter_map(|node| Some((node, available_facts(view, node)?)))
        .filter(|(_, facts)| floors.iter().all(|floor| facts.received.covers(floor)))
        .filter(|(_, facts)| facts.received.covers(&view.state.required))
        .collect();
    // A node with a local change is only a last resort. The other nodes are then rebuilt from it.
    if fit.iter().any(|(_, facts)| is_sound(facts)) {
        fit.retain(|(_, facts)| facts.local_change.is_none());
    }
    fit.sort_by_key(|(node, facts)| rank(view, node, facts));
    Ok(fit)
}

fn no_candidate_message(bad_disk: Option<String>) -> String {
    let why = "no eligible node holds everything that may have been acknowledged";
    bad_disk.map_or_else(|| why.to_owned(), |disk| format!("{why} and can take writes ({disk})"))
}

/// The facts of a node that could be promoted or acknowledge now. That excludes a failed disk and a hung server.
pub(crate) fn available_facts<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a ServerFacts> {
    consistent_facts(view, node).filter(|_| view.stuck(node).is_none())
}

/// The facts of a reporting node whose directory is registered and has no errant transaction.
fn consistent_facts<'a>(view: &View<'a>, node: &NodeId) -> Option<&'a ServerFacts> {
    let report = view.fresh(node).filter(|report| view.known_directory(report))?;
    facts(report).filter(|facts| view.errant(facts).is_empty())
}

/// A member of the ack set that could be revoked and vouch now.
fn vouching_member<'a>(view: &View<'a>, member: &NodeId) -> Result<&'a ServerFacts, String> {
    let report = view.fresh(member).ok_or_else(|| {
        format!(
            "{member} may hold acknowledged writes and is silent for {}",
            ms(view.silence(member))
        )
    })?;
    if view.state.ack_set.get(member) != Some(&report.incarnation) {
        return Err(format!(
            "{member} may have held acknowledged writes, but its data directory was replaced"
        ));
    }
    let facts =
        facts(report).ok_or_else(|| format!("{member} may hold acknowledged writes and its server does not run"))?;
    if let Some(why) = view.hangs(member) {
        return Err(format!("{member} may hold acknowledged writes, and {why}"));
    }
    if !report.vouch {
        return Err(format!("{member} cannot confirm its received position"));
    }
    Ok(facts)
}

/// The node that could become primary without a replica to acknowledge, when there is no working primary.
pub(crate) fn standalone_candidate<'a>(view: &View<'a>) -> Result<&'a NodeId, String> {
    let applies = |facts: &ServerFacts| facts.apply_failure.is_none() || facts.applied.covers(&facts.received);
    let holds = |node: &&NodeId| {
        let facts = view.fresh(node).and_then(facts);
        facts.is_some_and(|facts| {
            applies(facts) && view.errant(facts).is_empty() && facts.received.covers(&view.state.required)
        })
    };
    let found = match view.state.phase {
        Phase::Forming => None,
        Phase::Revoking => {
            let grounds = safety_proofs(view);
            if grounds.holding.is_empty() {
                return Err(format!(
                    "acknowledged writes could be lost: epoch {} waits for {}",
                    view.epoch(),
                    grounds.missing.join("; ")
                ));
            }
            // A crashed primary may have had more transactions than it has after its restart.
            let reaches = |node: &&NodeId, proof: &SafetyProof| {
                let facts = view.fresh(node).and_then(facts);
                facts.is_some_and(|facts| proof.floors.iter().all(|(_, floor)| facts.received.covers(floor)))
            };
            let mut holders = view.spec.nodes.keys().filter(holds);
            holders.find(|node| grounds.holding.iter().any(|proof| reaches(node, proof)))
        }
        Phase::Elected => match &view.state.primary {
            Some(elected) if view.fresh(elected).is_none() => {
                return Err(format!(
                    "{elected} is elected for epoch {} but does not report",
                    view.epoch()
                ));
            }
            elected => elected.as_ref(),
        },
        // This may be a node with a local change, which `successors` returns only as a last resort.
        Phase::Open => successors(view, false)
            .unwrap_or_default()
            .iter()
            .find(|(_, facts)| applies(facts))
            .map(|(node, _)| *node),
    };
    found.ok_or_else(|| "no reachable node has and can apply all writes that may have been acknowledged".to_owned())
}
