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
use super::reachability::{partition_between, router_connect_error};
use super::readiness::{Readiness, apply_time, has_intact_data, obstacle, readiness};
use super::rewound::rewound;
use super::safe::safety_proofs;
use super::stream::replication_setup_error;
use super::view::{ClusterView, server_facts};

/// How long a silent primary or hung server gets to recover, before a node with a local change may replace it or a
/// failover restarts it.
const RECOVERY_WAIT: Duration = Duration::from_secs(10);

/// The expected successor, or why there is none. There is none during a pause.
pub(crate) fn forecast<'a>(view: &ClusterView<'a>) -> Forecast<'a> {
    let unpaused = account_for_failures(view, account_for_partitions(view, base_forecast(view)));
    let Some(pause) = &view.state.paused else {
        return unpaused;
    };
    let (by, then) = (pause.by.as_str(), Box::new(unpaused.note));
    let note = match pause.until {
        Some(_) => ForecastNote::PausedUntilDeadline(by, then),
        None => ForecastNote::PausedUntilResume(by, then),
    };
    Forecast {
        successor: None,
        note,
        ..unpaused
    }
}

/// Removes the successor from the forecast if it could not open.
fn account_for_failures<'a>(view: &ClusterView<'a>, base_forecast: Forecast<'a>) -> Forecast<'a> {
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

fn cannot_apply<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<ForecastNote<'a>> {
    let facts =
        available_facts(view, node).filter(|facts| matches!(readiness(view, node, facts), Readiness::ApplierFailed))?;
    Some(ForecastNote::BestCannotApply(obstacle(view, node, facts)?))
}

/// While the elected node is stuck, a node that recently failed with the same error would not open either.
fn failed_with_same_error<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<ForecastNote<'a>> {
    let elected = view
        .state
        .primary
        .as_ref()
        .filter(|_| view.state.phase == Phase::Elected)?;
    let failure = view.observed.promotion_failures.get(node)?;
    matches!(&view.fresh_report(elected)?.progress, Progress::Stuck { why, .. } if failure.has_same_cause(why))
        .then_some(ForecastNote::FailedWithSameError(node, &failure.why))
}

/// Accounts for a successor from which no other node can replicate. It would be elected, then abandoned for lack of an
/// acknowledgement.
fn account_for_partitions<'a>(view: &ClusterView<'a>, base_forecast: Forecast<'a>) -> Forecast<'a> {
    let isolation = |node: &'a NodeId| {
        let acknowledgers = view.non_primaries().filter(|other| {
            *other != node && (available_facts(view, other).is_some() || recovers_by_restart(view, other))
        });
        let blocker = |acknowledger: &'a NodeId| match partition_between(view, acknowledger, node) {
            Some(why) => Some(Isolation::Partitioned(why)),
            // Its orders fail only because it hangs, and the failover restarts it.
            None if recovers_by_restart(view, acknowledger) => None,
            None => {
                replication_setup_error(view, acknowledger).map(|why| Isolation::CannotReplicate(acknowledger, why))
            }
        };
        let isolations: Option<Vec<Isolation<'a>>> = acknowledgers.map(blocker).collect();
        isolations?.pop().filter(|_| !view.allows_unprotected())
    };
    let Some(why) = base_forecast.successor.and_then(isolation) else {
        return base_forecast;
    };
    let next = alternatives(view)
        .into_iter()
        .find(|(node, _)| isolation(node).is_none() && replication_setup_error(view, node).is_none());
    let note = match next {
        Some((node, _)) => ForecastNote::TakesOverAfterRetry(node, why),
        None => ForecastNote::SuccessorIsolated(why),
    };
    Forecast {
        successor: next.map(|(node, _)| node),
        backlog: next.map_or(0, |(_, facts)| facts.applied.missing_count(&facts.received)),
        applying: next.map_or(Duration::ZERO, |(node, facts)| apply_time(view, node, facts)),
        note,
        ..base_forecast
    }
}

/// The forecast without regard to pauses, network partitions and failed promotions.
pub(crate) fn base_forecast<'a>(view: &ClusterView<'a>) -> Forecast<'a> {
    let silence_threshold = view
        .state
        .primary
        .as_ref()
        .map(|primary| view.silence_threshold(primary));
    let restarted = view.non_primaries().find(|node| recovers_by_restart(view, node));
    let found = match (successor(view, false), restarted) {
        (Err(_), Some(hung)) => best(view, false).map(|best| (best, Some(hung))),
        (found, _) => found.map(|best| (best, None)),
    };
    match found {
        Ok(((node, facts), hung)) => Forecast {
            successor: Some(node),
            backlog: facts.applied.missing_count(&facts.received),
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
fn caveats<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    facts: &'a ServerFacts,
    hung: Option<&'a NodeId>,
) -> Vec<Caveat<'a>> {
    let primary = view.state.primary.as_ref().and_then(|primary| view.report(primary));
    // One of Quorate's own tables on the primary was altered.
    let altered = primary.and_then(|report| report.finding(FindingCode::TableOwnAltered));
    let caveats = [
        hung.map(Caveat::AcknowledgerHangs),
        obstacle(view, node, facts).map(Caveat::NotReady),
        stopped_acknowledger(view, node).map(|(acknowledger, error)| Caveat::AcknowledgerStopped(acknowledger, error)),
        altered.map(Caveat::InternalTableAltered),
        router_connect_error(view, node).map(Caveat::UnreachableForRouters),
        facts.local_change.as_deref().map(Caveat::LocalChange),
    ];
    caveats.into_iter().flatten().collect()
}

/// A replica and its error, if every replica that could acknowledge for `successor` has stopped receiving. The
/// successor's binlog may also lack the transactions that they need.
fn stopped_acknowledger<'a>(view: &ClusterView<'a>, successor: &NodeId) -> Option<(&'a NodeId, &'a ReplicationError)> {
    let others = view.non_primaries().filter(|other| *other != successor);
    let acknowledgers = others.filter_map(|other| Some((other, available_facts(view, other)?)));
    let errors = acknowledgers.map(|(other, facts)| {
        let error = facts.replication_error.as_ref()?;
        (facts.io_thread == IoThread::No).then_some((other, error))
    });
    errors
        .collect::<Option<Vec<_>>>()?
        .pop()
        .filter(|_| !view.allows_unprotected())
}

/// Why a new epoch could not get a primary, if so. A candidate that never opened counts as a possible primary or
/// replica.
pub(crate) fn no_successor_reason<'a>(view: &ClusterView<'a>) -> Option<NoSuccessor<'a>> {
    let elected = view.state.phase == Phase::Elected;
    let found = if has_restartable_hung_server(view) {
        best(view, elected)
    } else {
        successor(view, elected)
    };
    match found {
        Err(why) => Some(why),
        Ok((node, facts)) if !elected && facts.local_change.is_some() && !is_primary_long_silent(view) => {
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
fn has_restartable_hung_server(view: &ClusterView<'_>) -> bool {
    let mut nodes = view.spec.nodes.keys();
    nodes.any(|node| is_restartable(view, node, RECOVERY_WAIT))
}

/// Whether a failover would restart this hung server, so that it could acknowledge. The forecast assumes that the hang
/// persists.
fn recovers_by_restart(view: &ClusterView<'_>, node: &NodeId) -> bool {
    is_restartable(view, node, Duration::ZERO) && consistent_facts(view, node).is_some()
}

/// Whether a server has hung for longer than `min_hang`, and nothing else is wrong with its machine.
fn is_restartable(view: &ClusterView<'_>, node: &NodeId, min_hang: Duration) -> bool {
    let is_hung = view.server_hang(node).is_some() && view.response_age(node) > Some(min_hang);
    is_hung && view.disk_stall(node).is_none()
}

/// Whether the primary has been silent for longer than `RECOVERY_WAIT`.
fn is_primary_long_silent(view: &ClusterView<'_>) -> bool {
    let primary = view.state.primary.as_ref();
    primary.is_none_or(|primary| view.silence(primary) > RECOVERY_WAIT)
}

/// The nodes that could replace the elected candidate, best first.
pub(crate) fn alternatives<'a>(view: &ClusterView<'a>) -> Vec<(&'a NodeId, &'a ServerFacts)> {
    let mut eligible = successors(view, false).unwrap_or_default();
    eligible.retain(|(_, facts)| facts.local_change.is_none());
    eligible
}

/// The nodes that may take part in the next epoch.
fn participants<'a>(view: &ClusterView<'a>, include_primary: bool) -> impl Iterator<Item = &'a NodeId> {
    view.non_primaries()
        .chain(view.state.primary.iter().filter(move |_| include_primary))
}

/// The best candidate for the next epoch, whether or not a replica could acknowledge its writes.
fn best<'a>(view: &ClusterView<'a>, include_primary: bool) -> Result<(&'a NodeId, &'a ServerFacts), NoSuccessor<'a>> {
    let disk_stall_reason = |node| Some(NoSuccessor::NoWritableCandidate(node, view.disk_stall(node)?));
    let first = successors(view, include_primary)?.first().copied();
    first.ok_or_else(|| {
        participants(view, include_primary)
            .find_map(disk_stall_reason)
            .unwrap_or(NoSuccessor::NoCandidate)
    })
}

fn successor<'a>(
    view: &ClusterView<'a>,
    include_primary: bool,
) -> Result<(&'a NodeId, &'a ServerFacts), NoSuccessor<'a>> {
    let best = best(view, include_primary)?;
    let acknowledger =
        participants(view, include_primary).any(|node| node != best.0 && available_facts(view, node).is_some());
    if !acknowledger && !view.allows_unprotected() {
        return Err(NoSuccessor::NoAcknowledger(best.0));
    }
    Ok(best)
}

/// All candidates for the next epoch, best first, or why the ack set could not prove any of them safe.
fn successors<'a>(
    view: &ClusterView<'a>,
    include_primary: bool,
) -> Result<Vec<(&'a NodeId, &'a ServerFacts)>, NoSuccessor<'a>> {
    if !matches!(view.state.phase, Phase::Elected | Phase::Open) {
        return Err(NoSuccessor::NoPrimary(view.epoch()));
    }
    if view.state.ack_set.is_empty() {
        return Err(NoSuccessor::AckSetEmpty);
    }
    let mut min_positions = Vec::new();
    for member in view.state.ack_set.keys() {
        min_positions.push(vouching_member(view, member).map(|facts| &facts.received)?);
    }
    let mut eligible: Vec<(&NodeId, &ServerFacts)> = participants(view, include_primary)
        .filter(|node| view.spec.nodes.get(*node).is_some_and(|spec| spec.priority > 0))
        .filter_map(|node| Some((node, available_facts(view, node)?)))
        .filter(|(_, facts)| {
            min_positions
                .iter()
                .all(|min_position| facts.received.covers(min_position))
        })
        .filter(|(_, facts)| facts.received.covers(&view.state.required))
        .collect();
    // A node with a local change is only a last resort. The other nodes are then rebuilt from it.
    if eligible.iter().any(|(_, facts)| has_intact_data(facts)) {
        eligible.retain(|(_, facts)| facts.local_change.is_none());
    }
    eligible.sort_by_key(|(node, facts)| rank(view, node, facts));
    Ok(eligible)
}

/// The facts of a node that could be promoted or acknowledge now. That excludes a failed disk and a hung server.
pub(crate) fn available_facts<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a ServerFacts> {
    consistent_facts(view, node).filter(|_| view.stall(node).is_none())
}

/// The facts of a reporting node whose directory is registered and has no errant transaction.
fn consistent_facts<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a ServerFacts> {
    let report = view.fresh_report(node).filter(|report| view.is_registered(report))?;
    server_facts(report).filter(|facts| view.errant_gtids(facts).is_empty())
}

/// A member of the ack set that could be revoked and vouch now.
fn vouching_member<'a>(view: &ClusterView<'a>, member: &'a NodeId) -> Result<&'a ServerFacts, NoSuccessor<'a>> {
    let report = view
        .fresh_report(member)
        .ok_or_else(|| NoSuccessor::MemberSilent(member, view.silence(member)))?;
    if view.state.ack_set.get(member) != Some(&report.incarnation) {
        return Err(NoSuccessor::MemberDirectoryReplaced(member));
    }
    let facts = server_facts(report).ok_or(NoSuccessor::MemberDown(member))?;
    if let Some(why) = view.server_hang(member) {
        return Err(NoSuccessor::MemberHangs(member, why));
    }
    if !report.vouch {
        return Err(NoSuccessor::MemberCannotVouch(member));
    }
    rewound(view, report).map_or(Ok(facts), |rewind| Err(NoSuccessor::MemberRewound(rewind)))
}

/// The node that could become primary without a replica to acknowledge, when there is no working primary.
pub(crate) fn standalone_candidate<'a>(view: &ClusterView<'a>) -> Result<&'a NodeId, NoSuccessor<'a>> {
    let can_apply = |facts: &ServerFacts| facts.apply_failure.is_none() || facts.applied.covers(&facts.received);
    let has_required = |node: &&NodeId| {
        let facts = view.fresh_report(node).and_then(server_facts);
        facts.is_some_and(|facts| {
            can_apply(facts) && view.errant_gtids(facts).is_empty() && facts.received.covers(&view.state.required)
        })
    };
    let found = match view.state.phase {
        Phase::Forming => None,
        Phase::Revoking => {
            let proofs = safety_proofs(view);
            if proofs.valid.is_empty() {
                return Err(NoSuccessor::NoSafetyProof(view.epoch(), proofs.missing));
            }
            // A crashed primary may have had more transactions than it has after its restart.
            let satisfies_proof = |node: &&NodeId, proof: &SafetyProof| {
                let facts = view.fresh_report(node).and_then(server_facts);
                facts.is_some_and(|facts| {
                    proof
                        .min_positions
                        .iter()
                        .all(|(_, min_position)| facts.received.covers(min_position))
                })
            };
            let mut candidates = view.spec.nodes.keys().filter(has_required);
            candidates.find(|node| proofs.valid.iter().any(|proof| satisfies_proof(node, proof)))
        }
        Phase::Elected => match &view.state.primary {
            Some(elected) if view.fresh_report(elected).is_none() => {
                return Err(NoSuccessor::ElectedSilent(elected, view.epoch()));
            }
            elected => elected.as_ref(),
        },
        // This may be a node with a local change, which `successors` returns only as a last resort.
        Phase::Open => successors(view, false)
            .unwrap_or_default()
            .iter()
            .find(|(_, facts)| can_apply(facts))
            .map(|(node, _)| *node),
    };
    found.ok_or(NoSuccessor::NoneCanApply)
}
