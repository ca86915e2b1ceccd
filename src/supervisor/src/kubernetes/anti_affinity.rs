//! Keeps the Raft leader off the primary's machine.
//!
//! If one power cut stops both, a Raft election precedes the failover, and the new leader must wait for a whole lease:
//! 3.8 s instead of 1.7 s. Rule: while the tier is idle, leadership moves to the voter whose machine has the fewest
//! primaries.
//!
//! In this file a pod's `machine` is its Kubernetes node, but `machines()` are the state machines of the MariaDB
//! clusters.

use quorate_api::clock::Clock;
use quorate_kubernetes::PodView;
use quorate_model::{Moment, SupervisorId};

use crate::engines::Engines;
use crate::mariadb::controllers::ClusterControllers;

/// After a SeaweedFS repair, its volume is not repaired again for about this long. Only the leader knows of that
/// cooldown, unless the record is replicated.
const REPAIR_COOLDOWN_MS: u64 = 11 * 60 * 1000;

/// The voter that should take over the leadership. None if that would reduce connectivity, or during a failover, pause,
/// job or repair.
pub(super) fn successor(
    controllers: &mut ClusterControllers,
    now: Moment,
    pods: &[PodView],
    (me, voters): (&str, &[String]),
) -> Option<String> {
    let clusters = controllers.directory().load_full();
    let primaries = clusters
        .values()
        .map(|it| Some(it.routes.borrow().as_ref()?.table.writable.as_ref()?.node.to_string()));
    let primaries: Vec<String> = primaries.collect::<Option<_>>()?;
    let better = voter_with_fewer_primaries(pods, &primaries, me, voters)?;
    let (voter, agents) = (
        SupervisorId::new(better),
        clusters.values().map(|it| it.nodes.len()).sum(),
    );
    let connected_agents: usize = controllers
        .machines()
        .map(|machine| machine.connected_agents_of(&voter, now))
        .sum::<Option<_>>()?;
    let no_active_work = is_idle(controllers.engines());
    let is_paused = controllers.machines().any(|machine| machine.state().paused.is_some());
    let keeps_routers = controllers
        .machines()
        .all(|machine| machine.compare_routers(&voter, now).is_le());
    (connected_agents >= agents && keeps_routers && no_active_work && !is_paused).then(|| better.to_owned())
}

/// Whether a change of leader would interrupt no job and no SeaweedFS repair.
fn is_idle(engines: &Engines) -> bool {
    let cooldown_start = Clock.unix().0.saturating_sub(REPAIR_COOLDOWN_MS);
    let mut redis = engines.redis.values().map(|handle| handle.snapshot());
    let mut seaweedfs_clusters = engines.seaweedfs.values().map(|handle| handle.snapshot());
    redis.all(|cluster| cluster.record.active_jobs().next().is_none())
        && seaweedfs_clusters.all(|store| {
            let no_active_work = store.status.as_ref().is_none_or(|status| {
                status.findings.is_empty()
                    && (store.is_replicated || status.repairs.iter().all(|repair| repair.at_unix_ms < cooldown_start))
            });
            no_active_work && store.record.active_jobs().next().is_none()
        })
}

/// A voter whose machine has strictly fewer primaries than this one's, so that transfers cannot loop. All voters must
/// be ready.
fn voter_with_fewer_primaries<'a>(
    pods: &[PodView],
    primaries: &[String],
    me: &str,
    voters: &'a [String],
) -> Option<&'a str> {
    let machine = |name: &str| {
        pods.iter()
            .find(|pod| pod.ready && pod.object.name == name)?
            .machine
            .as_ref()
    };
    let colocated_primaries = |voter: &str| {
        let own = machine(voter)?;
        Some(primaries.iter().filter(|primary| machine(primary) == Some(own)).count())
    };
    let counts: Option<Vec<_>> = voters
        .iter()
        .map(|voter| Some((colocated_primaries(voter)?, voter.as_str())))
        .collect();
    let (fewest, voter) = counts?.into_iter().min()?;
    (fewest < colocated_primaries(me)?).then_some(voter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leadership_moves_only_to_a_machine_with_fewer_primaries() {
        let mut pods = ["s1", "s2", "s3", "a1", "b2", "c3"].map(|name| {
            let mut pod = PodView::default();
            (pod.object.name, pod.machine, pod.ready) = (name.to_owned(), Some(name[1..].to_owned()), true);
            pod
        });
        let (voters, primaries) = (
            ["s1", "s2", "s3"].map(str::to_owned),
            ["a1", "b2", "c3"].map(str::to_owned),
        );
        assert_eq!(
            voter_with_fewer_primaries(&pods, &primaries[..2], "s1", &voters),
            Some("s3")
        );
        assert_eq!(voter_with_fewer_primaries(&pods, &primaries[..1], "s3", &voters), None);
        assert_eq!(voter_with_fewer_primaries(&pods, &primaries, "s2", &voters), None);
        pods[1].ready = false;
        assert_eq!(voter_with_fewer_primaries(&pods, &primaries[..2], "s1", &voters), None);
    }
}
