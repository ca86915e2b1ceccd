//! Chooses the replica that takes over from a dead master. `CLUSTER FAILOVER TAKEOVER` itself checks none of this.
//!
//! Inputs: the replicas' replication state, annotated with their lag behind the master's last observed offset. Rule: at
//! least one replica must be eligible (see `ineligibility`); then the complete replica with the highest offset wins, and
//! the lowest node ID breaks ties. Invariant: the chosen replica is not known to lag by more than `STALE_MAX_MS`, and
//! no reachable, promotable replica with the same replication ID is ahead of it.
//!
//! A replica is *complete* if it has synchronized since its start and is not in a full synchronization now.

use std::cmp::Reverse;

use quorate_model::redis::{Exclusion, NodeId, Observation, View};

use super::cluster_view::ClusterView;
use super::ineligibility::{Ineligibility, NoCandidate};
use super::migrations::migrating_to;

/// How long before its master's failure a replica's link may have broken. Nodes exchange pings only every few seconds,
/// which limits the precision.
pub(super) const STALE_MAX_MS: u64 = 3_000;

/// The best replica, or the reason that none can be promoted.
pub(super) fn choose<'a>(cluster: &ClusterView<'a>, master: &NodeId) -> Result<&'a NodeId, NoCandidate> {
    let replicas = cluster.views.iter().filter(|(_, view)| view.master() == Some(master));
    let mut eligible: Vec<(&'a NodeId, &'a View)> = Vec::new();
    let mut ineligible = Vec::new();
    for (id, view) in replicas {
        match ineligibility(cluster, master, view) {
            None => eligible.push((id, view)),
            Some(why) => ineligible.push(((*id).clone(), why)),
        }
    }
    // Replicas with the master's last observed replication ID are ahead of all others, regardless of offsets.
    if eligible.iter().any(|(_, view)| view.replication.behind_ms.is_some()) {
        eligible.retain(|(_, view)| view.replication.behind_ms.is_some());
    }
    let best = eligible
        .iter()
        .max_by_key(|(id, view)| (view.replication.offset, Reverse(*id)));
    let Some(&(best, view)) = best else {
        return Err(if ineligible.is_empty() {
            NoCandidate::NoReachableReplica
        } else {
            NoCandidate::AllIneligible(ineligible)
        });
    };
    if eligible
        .iter()
        .any(|(_, other)| other.replication.replication_id != view.replication.replication_id)
    {
        return Err(NoCandidate::IncomparableOffsets);
    }
    // An ineligible replica that is ahead of an eligible one loses less data, so it is preferred.
    let ahead = cluster
        .views
        .iter()
        .filter(|(_, other)| !is_in_maintenance(other) && supersedes(other, view, master));
    let ahead = ahead.max_by_key(|(id, other)| (other.replication.offset, Reverse(**id)));
    let (best, view) = ahead.map_or((best, view), |(id, other)| (*id, *other));
    let mut ahead_in_maintenance = cluster
        .views
        .values()
        .filter(|other| is_in_maintenance(other) && supersedes(other, view, master));
    if let Some(other) = ahead_in_maintenance
        .next()
        .filter(|_| view.replication.behind_bytes != Some(0))
    {
        return Err(NoCandidate::BehindReplicaInMaintenance {
            best: best.clone(),
            ahead: other.id.clone(),
        });
    }
    match view.replication.behind_bytes.zip(unresponsive_replica(cluster, master)) {
        Some((bytes @ 1.., other)) => Err(NoCandidate::MayBeBehindUnresponsiveReplica {
            best: best.clone(),
            bytes,
            unresponsive: other.clone(),
        }),
        _ => Ok(best),
    }
}

/// Whether `other` is a complete replica of `master` with the same replication ID as `eligible` and a higher offset.
fn supersedes(other: &View, eligible: &View, master: &NodeId) -> bool {
    let replication = &other.replication;
    let is_complete = !replication.syncing && (replication.link_up || replication.down_ms.is_some());
    let is_ahead = replication.replication_id == eligible.replication.replication_id
        && replication.offset > eligible.replication.offset;
    other.master() == Some(master) && is_complete && is_ahead && knows_slots(other, master)
}

/// Whether a replica is known to lack writes and is ineligible.
pub(super) fn is_stale(cluster: &ClusterView<'_>, master: &NodeId, replica: &View) -> bool {
    let replication = &replica.replication;
    (replication.behind_bytes > Some(0) || replication.excluded == Some(Exclusion::Lagging))
        && ineligibility(cluster, master, replica).is_some()
}

/// A replica of `master` that is running but unresponsive. It may have acknowledged writes that the others lack.
pub(super) fn unresponsive_replica<'a>(cluster: &ClusterView<'a>, master: &NodeId) -> Option<&'a NodeId> {
    let follows = |id: &NodeId| cluster.majority_reports(id, |line| line.master() == Some(master));
    cluster
        .known_nodes()
        .find(|id| cluster.observation(id) == Some(&Observation::Unresponsive) && follows(id))
}

/// The replica with the most data, however much it lacks.
pub(super) fn most_advanced<'a>(cluster: &ClusterView<'a>, master: &NodeId) -> Option<&'a NodeId> {
    let replicas = cluster.views.iter().filter(|(_, view)| view.master() == Some(master));
    let usable = replicas.filter(|(_, view)| knows_slots(view, master) && !has_foreign_data(cluster, view));
    let usable = usable.filter(|(_, view)| !is_in_maintenance(view));
    let best = usable.max_by_key(|(id, view)| (!view.replication.syncing, view.replication.offset, Reverse(**id)));
    best.map(|(id, _)| *id)
}

pub(super) fn is_in_maintenance(node: &View) -> bool {
    node.replication.excluded == Some(Exclusion::Maintenance)
}

fn knows_slots(replica: &View, master: &NodeId) -> bool {
    replica.nodes.get(master).is_some_and(|line| !line.slots.is_empty())
}

/// Whether a replica holds another shard's data. A reassigned replica keeps its keys and offset until its first full
/// synchronization with the new master.
fn has_foreign_data(cluster: &ClusterView<'_>, replica: &View) -> bool {
    // Its own master was observed with this replication ID. Another master may share the ID, if it is a former replica
    // of this shard.
    if replica.replication.behind_ms.is_some() {
        return false;
    }
    let replication_id = &replica.replication.replication_id;
    let shares_history = |master: &View| {
        let inherited = master.replication.previous_history.as_ref();
        master.replication.replication_id == *replication_id
            || inherited.is_some_and(|(former, _)| former == replication_id)
    };
    let mut others = cluster.views.iter().filter(|(id, _)| Some(**id) != replica.master());
    others.any(|(id, view)| view.master().is_none() && shares_history(view) && !cluster.slots_of(Some(id)).is_empty())
}

/// The reason that a replica is ineligible, if any: it is in maintenance mode, or may lack more than the last few
/// writes.
fn ineligibility(cluster: &ClusterView<'_>, master: &NodeId, view: &View) -> Option<Ineligibility> {
    let replication = &view.replication;
    if is_in_maintenance(view) {
        return Some(Ineligibility::InMaintenance);
    }
    if replication.syncing {
        return Some(Ineligibility::Syncing);
    }
    // A restarted master begins at offset 0, so a replica with keys can be complete at offset 0.
    if replication.offset == 0 && view.keys == 0 {
        return Some(Ineligibility::EmptyAtOffsetZero);
    }
    if has_foreign_data(cluster, view) {
        return Some(Ineligibility::ForeignData);
    }
    if !knows_slots(view, master) {
        return Some(Ineligibility::UnawareOfSlots);
    }
    // The bar was set with knowledge of the master's offset. A single poll, such as that of `quorate redis fix`, lacks
    // that knowledge.
    if replication.barred && replication.behind_bytes.is_none() {
        return Some(Ineligibility::Barred);
    }
    // A slot migration or an agent has seen a later offset than any poll, and has marked a replica with the bytes that
    // it must still receive (`awaited_bytes`). A migration marks only the replica that it waits for, so one mark
    // applies to all replicas.
    let marked = cluster
        .views
        .values()
        .filter(|it| it.master() == Some(master))
        .map(|it| &it.replication);
    let mut marked = marked.filter(|it| it.awaited_bytes > 0 && it.replication_id == replication.replication_id);
    if marked.any(|it| replication.offset < it.offset.saturating_add(it.awaited_bytes)) {
        return Some(Ineligibility::BelowRequiredOffset);
    }
    if let Some(behind) = replication.behind_ms.filter(|behind| *behind > STALE_MAX_MS) {
        // A server that drops its replication link while it is paused forgets its offset.
        return Some(match replication.offset {
            0 => Ineligibility::ForgotOffset,
            _ => Ineligibility::Lagging { ms: behind },
        });
    }
    if replication.excluded == Some(Exclusion::Lagging) {
        return Some(Ineligibility::RecordedAsLagging);
    }
    // The gap may hold migrated keys of any age, which their source has already deleted.
    if let Some(bytes @ 1..) = replication.behind_bytes
        && migrating_to(cluster, master).next().is_some()
    {
        return Some(Ineligibility::MayLackMigratedKeys { bytes });
    }
    // The link is up, so another server has the master's address. If that server is empty, it may already have wiped
    // this replica.
    if replication.link_up {
        return (view.keys == 0).then_some(Ineligibility::WipedByAnotherServer);
    }
    let Some(down) = replication.down_ms else {
        return Some(Ineligibility::NotSyncedSinceStart { keys: view.keys });
    };
    let stale = last_pong_age_ms(cluster, master).map_or(0, |age| down.saturating_sub(age));
    (stale > STALE_MAX_MS).then_some(Ineligibility::LinkDown { ms: stale })
}

/// How long ago any node last received a pong from `master`. Each age is taken on the reporting node's own clock.
///
/// Nodes also adopt each other's pong times from gossip, in whole seconds and on the sender's clock. Such a time is
/// skipped if a reachable node has the original or a later one.
fn last_pong_age_ms(cluster: &ClusterView<'_>, master: &NodeId) -> Option<u64> {
    let pongs = || {
        cluster
            .peer_reports(master)
            .map(|(reporter, line)| (reporter, line.pong_unix_ms))
    };
    let is_first_hand = |pong: u64| !pong.is_multiple_of(1000);
    let latest_first_hand = pongs().map(|(_, pong)| pong).filter(|pong| is_first_hand(*pong)).max();
    pongs()
        .filter(|(_, pong)| is_first_hand(*pong) || Some(*pong) > latest_first_hand)
        .filter_map(|(reporter, pong)| Some(cluster.views.get(reporter)?.at_unix_ms.saturating_sub(pong)))
        .min()
}
