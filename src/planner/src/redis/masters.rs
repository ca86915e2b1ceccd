//! Checks each shard's master.
//!
//! Rule: a dead master is replaced by its best eligible replica; without one, the shard is lost. A master that is
//! unreachable but not known to be dead is waited for. A reachable master is checked for leftover `fail` flags and
//! refused writes. Invariant: a takeover is proposed only if `is_dead` holds for the master.

use quorate_model::redis::{Failing, NodeId, Observation, Policy, RedisFinding, Repair, Shard, Step};
use quorate_model::{FindingCode, Severity};

use super::cluster_view::ClusterView;
use super::finding::{named, new_finding};
use super::{candidate, lost};

/// A master counts as returned if some node received its pong within this time, which does not exceed the shortest
/// sensible node timeout.
const PONG_AGE_MAX_MS: u64 = 2000;

pub(super) fn examine(cluster: &ClusterView<'_>, shards: &[Shard], policy: Policy, findings: &mut Vec<RedisFinding>) {
    for shard in shards {
        if shard.reachable {
            findings.extend(still_failing(cluster, shard));
            findings.extend(refusing(cluster, shard));
            findings.extend(lost::unbar(cluster, shard));
        } else if cluster.is_dead(&shard.master) {
            let found = dead(cluster, shard, policy);
            let waits = found.steps().is_empty();
            findings.push(found);
            findings.extend(lost::bar(cluster, shard).filter(|_| waits));
        } else {
            findings.push(unconfirmed_failure(cluster, shard));
            findings.extend(lost::bar_stale(cluster, shard).filter(|_| policy == Policy::Store));
        }
    }
}

/// Reports masters that still consider the cluster down when there is no other critical finding. Redis waits up to five
/// seconds before it trusts a majority that has returned.
pub(super) fn reporting_cluster_down(cluster: &ClusterView<'_>, shards: &[Shard], findings: &mut Vec<RedisFinding>) {
    if findings.iter().any(|finding| finding.severity == Severity::Critical) {
        return;
    }
    for shard in shards.iter().filter(|shard| shard.reachable && !shard.serves) {
        let problem = format!(
            "{} refuses clients: it reports the cluster as down",
            named(cluster, &shard.master)
        );
        let why = "its cluster state to recover; Redis takes up to five seconds".to_owned();
        findings.push(new_finding(
            FindingCode::MasterHesitates,
            Severity::Critical,
            problem,
            Repair::Wait { why },
        ));
    }
}

/// The finding for a master that serves reads but refuses writes.
fn refusing(cluster: &ClusterView<'_>, shard: &Shard) -> Option<RedisFinding> {
    let view = cluster.views.get(&shard.master)?;
    let problem = format!(
        "{} refuses writes: {}",
        named(cluster, &shard.master),
        view.write_refusal.as_deref()?
    );
    let can_write = |node: &&NodeId| cluster.views.get(node).is_some_and(|view| view.write_refusal.is_none());
    // Hand over only for a disk failure: if memory is full, the replica's is full too.
    let repair = match shard.successor.as_ref().filter(|_| view.disk_fails).filter(can_write) {
        Some(node) => Repair::Steps(vec![Step::HandOver {
            node: node.clone(),
            from: shard.master.clone(),
        }]),
        None if view.replication.lacks_replicas => Repair::Operator {
            remedy: "start its replica, or CONFIG SET min-replicas-to-write 0. With `--fence-writes` its agent does that, unless it \
                     hangs (`kill -CONT`) or reaches too few nodes"
                .to_owned(),
        },
        None if view.disk_fails => Repair::Operator {
            remedy: "free space on its disk, then run BGREWRITEAOF on it. Migrate no slots until then: it exits if it cannot write `nodes.conf`".to_owned(),
        },
        None => Repair::Operator {
            remedy: "add memory (CONFIG SET maxmemory) or disk space, or migrate some of its slots with `quorate redis reshard`; \
                     end a pause with CLIENT UNPAUSE"
                .to_owned(),
        },
    };
    Some(new_finding(
        FindingCode::MasterRefuses,
        Severity::Critical,
        problem,
        repair,
    ))
}

fn dead(cluster: &ClusterView<'_>, shard: &Shard, policy: Policy) -> RedisFinding {
    let master = &shard.master;
    let found = format!(
        "{} is down: slots {} are unavailable",
        named(cluster, master),
        shard.slots
    );
    match candidate::choose(cluster, master) {
        Ok(node) => {
            let step = Step::TakeOver {
                node: node.clone(),
                from: master.clone(),
            };
            let problem = format!("{found}; {}", lost::describe_loss(cluster, node));
            new_finding(
                FindingCode::MasterDead,
                Severity::Critical,
                problem,
                Repair::Steps(vec![step]),
            )
        }
        Err(why) => lost::shard(cluster, shard, policy, &found, &why),
    }
}

/// The finding for a master that did not answer the poll but is not known to be dead.
fn unconfirmed_failure(cluster: &ClusterView<'_>, shard: &Shard) -> RedisFinding {
    let why = match cluster.observation(&shard.master) {
        Some(Observation::Busy { why }) => format!("is busy ({why})"),
        Some(Observation::Denied { why }) => {
            let problem = format!("{} refuses this client: {why}", named(cluster, &shard.master));
            let remedy = "give it the password that the other servers have, or name an account that may run CLUSTER, INFO and PING: \
                          --user and --password-file, for supervisors `user` and `password_file`".to_owned();
            return new_finding(
                FindingCode::NodeDenies,
                Severity::Critical,
                problem,
                Repair::Operator { remedy },
            );
        }
        _ => "is unreachable from here, but a majority has not marked it as failed".to_owned(),
    };
    let why = format!("{} {why}", named(cluster, &shard.master));
    let wait = "it to respond, or other nodes to confirm the failure".to_owned();
    new_finding(
        FindingCode::MasterQuiet,
        Severity::Warning,
        why,
        Repair::Wait { why: wait },
    )
}

/// The finding for a reachable master that other nodes still flag as failed. Redis clears the flag of a master with
/// slots only after twice the node timeout; forgetting and meeting it again is faster.
fn still_failing(cluster: &ClusterView<'_>, shard: &Shard) -> Option<RedisFinding> {
    let master = &shard.master;
    // A replica cannot forget its own master.
    let follows = |id: &NodeId| cluster.views.get(id).is_some_and(|view| view.master() == Some(master));
    let flagged = cluster
        .others(master)
        .filter(|(_, line)| line.failing == Failing::Agreed);
    let by: Vec<&NodeId> = flagged.map(|(id, _)| id).filter(|id| !follows(id)).collect();
    if by.is_empty() {
        return None;
    }
    // If it were forgotten while its bus is unreachable, it could not be met again, and no master would vote for its
    // replica.
    if cluster.has_no_pong_for(master, PONG_AGE_MAX_MS) {
        let problem = format!(
            "{} is reachable from here, but not on the cluster bus",
            named(cluster, master)
        );
        let why = "Redis to elect its replica, or its bus port to become reachable".to_owned();
        return Some(new_finding(
            FindingCode::MasterIsolated,
            Severity::Critical,
            problem,
            Repair::Wait { why },
        ));
    }
    let problem = format!(
        "{} is back, but {} other nodes still mark it as failed",
        named(cluster, master),
        by.len()
    );
    let waits = cluster.views.values().any(|view| view.valkey);
    let repair = match cluster.addresses.get(master) {
        // Valkey propagates `CLUSTER FORGET` and would then refuse to meet the node again.
        Some(place) if !waits => {
            let forget = by.iter().map(|on| Step::Forget {
                on: (*on).clone(),
                node: master.clone(),
            });
            let meet = by.iter().map(|on| Step::Meet {
                on: (*on).clone(),
                node: master.clone(),
                address: (*place).to_owned(),
            });
            Repair::Steps(forget.chain(meet).collect())
        }
        _ => Repair::Wait {
            why: "twice the node timeout, after which they clear the flag".to_owned(),
        },
    };
    Some(new_finding(
        FindingCode::MasterBack,
        Severity::Critical,
        problem,
        repair,
    ))
}
