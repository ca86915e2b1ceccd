//! Checks each shard's master.
//!
//! Rule: a dead master is replaced by its best eligible replica; without one, the shard is lost. A master that is
//! unreachable but not known to be dead is waited for. A reachable master is checked for leftover `fail` flags and
//! refused writes. Invariant: a takeover is proposed only if `is_dead` holds for the master.

use quorate_model::redis::{FailureFlag, NodeId, Observation, Policy, Shard, Step};

use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Remedy, Response};
use super::problem::{MasterProblem, Problem};
use super::{candidate, lost};

/// A master counts as returned if some node received its pong within this time, which does not exceed the shortest
/// sensible node timeout.
const PONG_AGE_MAX_MS: u64 = 2000;

pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], policy: Policy, findings: &mut Vec<Diagnosis>) {
    for shard in shards {
        if shard.reachable {
            findings.extend(check_fail_flag(cluster, shard));
            findings.extend(check_write_refusal(cluster, shard));
            findings.extend(lost::unbar(cluster, shard));
        } else if cluster.is_dead(&shard.master) {
            let diagnosis = diagnose_dead_master(cluster, shard, policy);
            let must_wait = !matches!(diagnosis.response, Response::Steps(_));
            findings.push(diagnosis);
            findings.extend(lost::bar(cluster, shard).filter(|_| must_wait));
        } else {
            findings.push(unconfirmed_failure(cluster, shard));
            findings.extend(lost::bar_stale(cluster, shard).filter(|_| policy == Policy::Store));
        }
    }
}

/// Reports masters that still consider the cluster down when there is no other critical finding. Redis waits up to five
/// seconds before it trusts a majority that has returned.
pub(super) fn reporting_cluster_down(cluster: &ClusterView<'_>, shards: &[Shard], findings: &mut Vec<Diagnosis>) {
    if findings.iter().any(|finding| finding.problem.is_critical()) {
        return;
    }
    for shard in shards.iter().filter(|shard| shard.reachable && !shard.serves) {
        let problem = Problem::Master(cluster.named(&shard.master), MasterProblem::ReportsClusterDown);
        findings.push(Diagnosis::new(problem, Response::Wait(Awaited::ClusterStateOk)));
    }
}

/// The finding for a master that serves reads but refuses writes.
fn check_write_refusal(cluster: &ClusterView<'_>, shard: &Shard) -> Option<Diagnosis> {
    let view = cluster.views.get(&shard.master)?;
    let error = view.write_refusal.clone()?;
    let problem = Problem::Master(cluster.named(&shard.master), MasterProblem::RefusesWrites { error });
    let can_write = |node: &&NodeId| cluster.views.get(node).is_some_and(|view| view.write_refusal.is_none());
    // Hand over only for a disk failure: if memory is full, the replica's is full too.
    let response = match shard
        .successor
        .as_ref()
        .filter(|_| view.aof_write_failed)
        .filter(can_write)
    {
        Some(node) => Response::Steps(vec![Step::HandOver {
            node: node.clone(),
            from: shard.master.clone(),
        }]),
        None if view.replication.lacks_replicas => Response::Operator(Remedy::SatisfyMinReplicas),
        None if view.aof_write_failed => Response::Operator(Remedy::FreeDiskAndRewriteAof),
        None => Response::Operator(Remedy::AddCapacityOrUnpause),
    };
    Some(Diagnosis::new(problem, response))
}

fn diagnose_dead_master(cluster: &ClusterView<'_>, shard: &Shard, policy: Policy) -> Diagnosis {
    let master = &shard.master;
    match candidate::choose(cluster, master) {
        Ok(node) => {
            let step = Step::TakeOver {
                node: node.clone(),
                from: master.clone(),
            };
            let (slots, loss) = (shard.slots.clone(), lost::takeover_loss(cluster, node));
            let problem = Problem::Master(cluster.named(master), MasterProblem::Dead { slots, loss });
            Diagnosis::new(problem, Response::Steps(vec![step]))
        }
        Err(why) => lost::shard(cluster, shard, policy, why),
    }
}

/// The finding for a master that did not answer the poll but is not known to be dead.
fn unconfirmed_failure(cluster: &ClusterView<'_>, shard: &Shard) -> Diagnosis {
    let wait = Response::Wait(Awaited::ReplyOrConfirmedFailure);
    let (problem, response) = match cluster.observation(&shard.master) {
        Some(Observation::Busy { why }) => (MasterProblem::Busy { reply: why.clone() }, wait),
        Some(Observation::Denied { why, cause }) => {
            let (error, cause) = (why.clone(), *cause);
            let remedy = Remedy::for_denial(cause, Remedy::AlignMasterCredentials);
            (MasterProblem::DeniesClient { error, cause }, Response::Operator(remedy))
        }
        Some(Observation::ConnectionRefused) => (MasterProblem::RefusesConnections, wait),
        _ => (MasterProblem::UnconfirmedFailure, wait),
    };
    Diagnosis::new(Problem::Master(cluster.named(&shard.master), problem), response)
}

/// The finding for a reachable master that other nodes still flag as failed. Redis clears the flag of a master with
/// slots only after twice the node timeout; forgetting and meeting it again is faster.
fn check_fail_flag(cluster: &ClusterView<'_>, shard: &Shard) -> Option<Diagnosis> {
    let master = &shard.master;
    // A replica cannot forget its own master.
    let follows = |id: &NodeId| cluster.views.get(id).is_some_and(|view| view.master() == Some(master));
    let flagged = cluster
        .peer_reports(master)
        .filter(|(_, line)| line.failing == FailureFlag::Confirmed);
    let flagged_by: Vec<&NodeId> = flagged.map(|(id, _)| id).filter(|id| !follows(id)).collect();
    if flagged_by.is_empty() {
        return None;
    }
    // If it were forgotten while its bus is unreachable, it could not be met again, and no master would vote for its
    // replica.
    if cluster.has_no_pong_for(master, PONG_AGE_MAX_MS) {
        let problem = Problem::Master(cluster.named(master), MasterProblem::UnreachableOnBus);
        return Some(Diagnosis::new(problem, Response::Wait(Awaited::ElectionOrBusRecovery)));
    }
    let problem = Problem::Master(
        cluster.named(master),
        MasterProblem::StillFlaggedAsFailed { by: flagged_by.len() },
    );
    let must_wait = cluster.views.values().any(|view| view.valkey);
    let response = match cluster.addresses.get(master) {
        // Valkey propagates `CLUSTER FORGET` and would then refuse to meet the node again.
        Some(address) if !must_wait => {
            let forget = flagged_by.iter().map(|on| Step::Forget {
                on: (*on).clone(),
                node: master.clone(),
            });
            let meet = flagged_by.iter().map(|on| Step::Meet {
                on: (*on).clone(),
                node: master.clone(),
                address: (*address).to_owned(),
            });
            Response::Steps(forget.chain(meet).collect())
        }
        _ => Response::Wait(Awaited::FailFlagExpiry),
    };
    Some(Diagnosis::new(problem, response))
}
