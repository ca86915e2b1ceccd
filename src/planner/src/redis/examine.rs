//! Builds the health report of a cluster.
//!
//! Inputs: one poll, the configured number of servers and the policy. Rule: every check runs on the same cluster view,
//! and findings are sorted by severity. Invariant: no repair is proposed if fewer than half of the nodes are reachable,
//! two servers share a node ID, or the nodes form several clusters of which none has a majority.

use quorate_model::redis::{HealthReport, Observations, Policy, RedisFinding, Shard};

use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::problem::{PollProblem, Problem};
use super::{disks, map, masters, members, migrations, ownership, placement, replicas, users};

/// Examines a cluster from one poll, under the `store` policy.
#[must_use]
pub fn examine(observations: &Observations) -> HealthReport {
    examine_declared(observations, usize::MAX, Policy::Store)
}

/// Examines a cluster under `policy`. Once `declared` servers are reachable, dead nodes are considered surplus.
#[must_use]
pub fn examine_declared(observations: &Observations, declared: usize, policy: Policy) -> HealthReport {
    let cluster = ClusterView::new(observations);
    let mut shards = cluster.shards();
    shards.sort_by(|one, other| one.slots.cmp(&other.slots));
    let serving = shards.iter().filter(|shard| shard.serves);
    let blocked_slots = migrations::blocked_slots(&cluster);
    // Other nodes may redirect clients to a master for slots that it refuses.
    let refused = |shard: &&Shard| {
        let own = cluster.views.get(&shard.master).and_then(|view| view.own_line());
        let may_refuse = own.filter(|own| own.slots != shard.slots || !blocked_slots.is_empty());
        may_refuse.map_or(0, |own| {
            shard
                .slots
                .iter()
                .filter(|slot| !own.slots.contains(*slot) || blocked_slots.contains(slot))
                .count()
        })
    };
    let served_slots = serving.map(|shard| shard.slots.len() - refused(&shard)).sum();
    let mut findings = Vec::new();
    let unreliable = unreliable_view(&cluster);
    let members = unreliable.is_none().then(|| map::members(&cluster)).flatten();
    if let Some(unreliable) = unreliable {
        findings.push(unreliable);
    } else {
        masters::examine(&cluster, &shards, policy, &mut findings);
        members::examine(&cluster, &shards, declared, &mut findings);
        replicas::examine(&cluster, &shards, &mut findings);
        placement::examine(&cluster, &shards, &mut findings);
        disks::examine(&cluster, &mut findings);
        findings.extend(users::examine(&cluster));
        ownership::examine(&cluster, &mut findings);
        migrations::examine(&cluster, &mut findings);
        masters::reporting_cluster_down(&cluster, &shards, &mut findings);
    }
    let mut findings: Vec<RedisFinding> = findings.into_iter().map(Into::into).collect();
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    HealthReport {
        shards,
        served_slots,
        findings,
        members,
    }
}

/// The finding that forbids all repairs, if any: a duplicate node ID, more than one cluster, or fewer than half of the
/// nodes reachable, which suggests that the observer is the one partitioned.
fn unreliable_view(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
    let diagnose = |problem, remedy| Diagnosis::new(Problem::Poll(problem), Response::Operator(remedy));
    if let Some((node, address)) = cluster.duplicate_ids().next() {
        let (node, address) = (node.clone(), address.to_owned());
        return Some(diagnose(
            PollProblem::DuplicateNodeId { node, address },
            Remedy::StopCopiedServer,
        ));
    }
    if let Some((one, other)) = cluster.separate_clusters() {
        let (one, other) = (one.to_owned(), other.to_owned());
        return Some(diagnose(
            PollProblem::SeparateClusters { one, other },
            Remedy::ListOneCluster,
        ));
    }
    let (reachable, known) = (cluster.views.len(), cluster.known_nodes().count());
    (reachable * 2 < known || reachable == 0).then(|| {
        diagnose(
            PollProblem::TooFewReachable { reachable, known },
            Remedy::RestoreMajority,
        )
    })
}
