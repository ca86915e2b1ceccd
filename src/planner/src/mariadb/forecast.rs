//! Predicts the outcome of a failover if the primary's machine were lost now.
//!
//! Rule: every ack set member must be able to vouch, and the successor must have received as much as each of them. The
//! forecast is shown to operators, and also keeps the planner from deposing a primary or candidate that has no
//! successor. It never proves an election safe.

use std::time::Duration;

use quorate_model::mariadb::{IoThread, Phase, Progress, ReplicationError, ServerFacts};
use quorate_model::{FindingCode, NodeId};

use super::explain::{Caveat, Forecast, ForecastNote, Isolation, NoSuccessor};
use super::proof::SafetyProof;
use super::rank::rank;
use super::reachability::{partition_between, unreachable};
use super::readiness::{Readiness, apply_time, is_sound, obstacle, readiness};
use super::safe::safety_proofs;
use super::stream::cannot_attach;
use super::view::{View, facts};

/// How long a silent primary or hung server gets to recover, before a node with a local change may replace it or a
/// failover restarts it.
const RECOVERY_WAIT: Duration = Duration::from_secs(10);

/// The expected successor, or why there is none. There is none during a pause.
pub(crate) fn forecast<'a>(view: &View<'a>) -> Forecast<'a> {
    let able = account_for_failures(view, account_for_partitions(view, base_forecast(view)));
    let Some(pause) = &view.state.paused else {
        return able;
    };
    let (by, then) = (pause.by.as_str(), Box::new(able.note));
    let note = match pause.until {
        Some(_) => ForecastNote::PausedUntilDeadline(by, then),
        None => ForecastNote::PausedUntilResume(by, then),
    };
    Forecast {
        successor: None,
        note,
        ..able
    }
}

/// Removes the successor from the forecast if it could not open.
fn account_for_failures<'a>(view: &View<'a>, base_forecast: Forecast<'a>) -> Forecast<'a> {
    let failure = |node| cannot_apply(view, node).or_else(|| failed_with_same_error(view, node));
    match base_forecast.successor.and_then(failure) {
        Some(note) => Forecast {
            note,
            successor: None,
            ..base_forecast
        },
        None => base_forecast,
    }
}

fn cannot_apply<'a>(view: &View<'a>, node: &'a NodeId) -> Option<ForecastNote<'a>> {
    let facts =
        available_facts(view, node).filter(|facts| matches!(readiness(view, node, facts), Readiness::ApplierFailed))?;
    Some(ForecastNote::BestCannotApply(obstacle(view, node, facts)?))
}

/// While the elected node is stuck, a node that recently failed with the same error would not open either.
fn failed_with_same_error<'a>(view: &View<'a>, node: &'a NodeId) -> Option<ForecastNote<'a>> {
    let elected = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Elected)?;
    let failure = view.seen.failures.get(node)?;
    matches!(&view.fresh(elected)?.progress, Progress::Stuck { why, .. } if failure.has_same_cause(why))
        .then_some(ForecastNote::FailedWithSameError(node, &failure.why))
}

/// Accounts for a successor from which no other node can replicate. It would be elected, then abandoned for lack of an
/// acknowledgement.
fn account_for_partitions<'a>(view: &View<'a>, base_forecast: Forecast<'a>) -> Forecast<'a> {
    let isolation = |node: &'a NodeId| {
        let witnesses = view.others().filter(|other| {
            *other != node && (available_facts(view, other).is_some() || is_back_after_restart(view, other))
        });
        let blocker = |witness: &'a NodeId| match partition_between(view, witness, node) {
            Some(why) => Some(Isolation::Partitioned(why)),
            // Its orders fail only because it hangs, and the failover restarts it.
            None if is_back_after_restart(view, witness) => None,
            None => cannot_attach(view, witness).map(|why| Isolation::CannotAttach(witness, why)),
        };
        let cuts: Option<Vec<Isolation<'a>>> = witnesses.map(blocker).collect();
        cuts?.pop().filter(|_| !view.allows_unprotected())
    };
    let Some(why) = base_forecast.successor.and_then(isolation) else {
        return base_forecast;
    };
    let next = alternatives(view)
        .into_iter()
        .find(|(node, _)| isolation(node).is_none() && cannot_attach(view, node).is_none());
    let note = match next {
        Some((node, _)) => ForecastNote::TakesOverAfterRetry(node, why),
        None => ForecastNote::SuccessorIsolated(why),
    };
    Forecast {
        successor: next.map(|(node, _)| node),
        backlog: next.map_or(0, |(_, facts)| facts.applied.missing(&facts.received)),
        applying: next.map_or(Duration::ZERO, |(node, facts)| apply_time(view, node, facts)),
        note,
        ..base_forecast
    }
}

/// The forecast without regard to pauses, network partitions and failed promotions.
pub(crate) fn base_forecast<'a>(view: &View<'a>) -> Forecast<'a> {
    let silence_threshold = view.state.primary.as_ref().map(|primary| view.threshold(primary));
    let restarted = view.others().find(|node| is_back_after_restart(view, node));
    let found = match (successor(view, false), restarted) {
        (Err(_), Some(hung)) => best(view, false).map(|best| (best, Some(hung))),
        (found, _) => found.map(|best| (best, None)),
    };
    match found {
        Ok(((node, facts), hung)) => Forecast {
            successor: Some(node),
            backlog: facts.applied.missing(&facts.received),
            applying: apply_time(view, node, facts),
            note: ForecastNote::TakesOver {
                node,
                received: &facts.received,
                caveats: caveats(view, node, facts, hung),
            },
            silence_threshold,
        },
        Err(why) => Forecast {
            successor: None,
            backlog: 0,
            applying: Duration::ZERO,
            note: ForecastNote::NoSuccessor(why),
            silence_threshold,
        },
    }
}

/// What would delay or endanger the promotion of `node`. `hung` is a server that must be restarted to acknowledge.
fn caveats<'a>(view: &View<'a>, node: &'a NodeId, facts: &'a ServerFacts, hung: Option<&'a NodeId>) -> Vec<Caveat<'a>> {
    let primary = view.state.primary.as_ref().and_then(|primary| view.report(primary));
    let altered = primary.and_then(|report| report.finding(FindingCode::TableOwnAltered));
    let caveats = [
        hung.map(Caveat::AcknowledgerHangs),
        obstacle(view, node, facts).map(Caveat::NotReady),
        stopped_witness(view, node).map(|(witness, error)| Caveat::AcknowledgerStopped(witness, error)),
        altered.map(Caveat::OwnTableAltered),
        unreachable(view, node).map(Caveat::UnreachableForRouters),
        facts.local_change.as_deref().map(Caveat::LocalChange),
    ];
    caveats.into_iter().flatten().collect()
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
pub(crate) fn no_successor_reason<'a>(view: &View<'a>) -> Option<NoSuccessor<'a>> {
    let elected = view.state.phase == Phase::Elected;
    let found = if returns_as_replica(view) {
        best(view, elected)
    } else {
        successor(view, elected)
    };
    match found {
        Err(why) => Some(why),
        Ok((node, facts)) if !elected && facts.local_change.is_some() && !is_away(view) => {
            Some(NoSuccessor::OnlyLocallyChanged(node))
        }
        // Even the best candidate could not finish its promotion, and the primary may still be alive.
        Ok((node, facts)) if !elected => matches!(
            readiness(view, node, facts),
            Readiness::MissingPrivilege | Readiness::ApplierFailed
        )
        .then(|| obstacle(view, node, facts).map(NoSuccessor::CannotOpen))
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
fn best<'a>(view: &View<'a>, include_primary: bool) -> Result<(&'a NodeId, &'a ServerFacts), NoSuccessor<'a>> {
    let full = |node| Some(NoSuccessor::NoWritableCandidate(node, view.bad_disk(node)?));
    let first = successors(view, include_primary)?.first().copied();
    first.ok_or_else(|| {
        participants(view, include_primary)
            .find_map(full)
            .unwrap_or(NoSuccessor::NoCandidate)
    })
}

fn successor<'a>(view: &View<'a>, include_primary: bool) -> Result<(&'a NodeId, &'a ServerFacts), NoSuccessor<'a>> {
    let best = best(view, include_primary)?;
    let witness =
        participants(view, include_primary).any(|node| node != best.0 && available_facts(view, node).is_some());
    if !witness && !view.allows_unprotected() {
        return Err(NoSuccessor::NoAcknowledger(best.0));
    }
    Ok(best)
}

/// All candidates for the next epoch, best first, or why the ack set could not prove any of them safe.
fn successors<'a>(
    view: &View<'a>,
    include_primary: bool,
) -> Result<Vec<(&'a NodeId, &'a ServerFacts)>, NoSuccessor<'a>> {
    if !matches!(view.state.phase, Phase::Elected | Phase::Open) {
        return Err(NoSuccessor::NoPrimary(view.epoch()));
    }
    if view.state.ack_set.is_empty() {
        return Err(NoSuccessor::AckSetEmpty);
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
fn vouching_member<'a>(view: &View<'a>, member: &'a NodeId) -> Result<&'a ServerFacts, NoSuccessor<'a>> {
    let report = view
        .fresh(member)
        .ok_or_else(|| NoSuccessor::MemberSilent(member, view.silence(member)))?;
    if view.state.ack_set.get(member) != Some(&report.incarnation) {
        return Err(NoSuccessor::MemberDirectoryReplaced(member));
    }
    let facts = facts(report).ok_or(NoSuccessor::MemberDown(member))?;
    if let Some(why) = view.hangs(member) {
        return Err(NoSuccessor::MemberHangs(member, why));
    }
    if !report.vouch {
        return Err(NoSuccessor::MemberCannotVouch(member));
    }
    Ok(facts)
}

/// The node that could become primary without a replica to acknowledge, when there is no working primary.
pub(crate) fn standalone_candidate<'a>(view: &View<'a>) -> Result<&'a NodeId, NoSuccessor<'a>> {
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
                return Err(NoSuccessor::NoSafetyProof(view.epoch(), grounds.missing));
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
                return Err(NoSuccessor::ElectedSilent(elected, view.epoch()));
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
    found.ok_or(NoSuccessor::NoneCanApply)
}
