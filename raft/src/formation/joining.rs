//! Joins a running group under a new id, first as a learner and then as a voter, and detects removal from the group.

use std::sync::Arc;
use std::time::Duration;

use super::probe::{self, PeerStatuses};
use super::rewind;
use super::status::Formation;
use crate::identity::Identity;
use crate::net::{AdmitRequest, JoinRequest, JoinResponse, Phase, path};
use crate::node::Inner;

/// Timeout of a join request, for which the leader commits a blank entry.
const JOIN_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout of the request to become a voter, for which the leader waits for this node to catch up and changes the
/// membership.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(35);

/// Requests a new id from the leader of a running group, and stores it as this disk's identity.
pub(super) async fn request_id(inner: &Arc<Inner>, statuses: &PeerStatuses) -> Formation {
    let JoinResponse { cluster_id, node_id } = match obtain_id(inner, statuses).await {
        Ok(response) => response,
        Err(detail) => return Formation::Joining { id: None, detail },
    };
    match inner.save_identity(Identity::new(cluster_id, node_id)) {
        Ok(()) => Formation::Joining {
            id: Some(node_id),
            detail: "has a new id".to_owned(),
        },
        Err(error) => Formation::refused(&error),
    }
}

/// Requests a new id from the leader. The error describes the last attempt.
pub(super) async fn obtain_id(inner: &Inner, statuses: &PeerStatuses) -> Result<JoinResponse, String> {
    let mut detail = "no leader is known yet".to_owned();
    let Some(member) = inner.config.own_member() else {
        return Err(detail);
    };
    for (peer, phase) in statuses.running() {
        let Phase::Running { leader, .. } = phase else {
            continue;
        };
        let Some(leader) = leader else {
            continue;
        };
        if leader.name == inner.config.name {
            // The peers have not noticed yet that their leader is gone.
            detail = format!("{} still follows this supervisor's previous Raft id", peer.name);
            continue;
        }
        let request = JoinRequest { member: member.clone() };
        match inner.call_peer(leader, path::JOIN, &request, JOIN_TIMEOUT).await {
            Ok(response) => return Ok(response),
            Err(error) => detail = error.to_string(),
        }
    }
    Err(detail)
}

/// Requests that the leader make this node, which already has its new id, a voter.
pub(super) async fn request_admission(inner: &Arc<Inner>, me: &Identity) -> Formation {
    let joining = |detail: String| Formation::Joining {
        id: Some(me.node_id),
        detail,
    };
    let Some(member) = inner.config.own_member().cloned() else {
        return Formation::Starting;
    };
    let leader = match inner.leader() {
        Some((_, leader)) => Some(leader),
        None => {
            let statuses = probe::query_statuses(inner).await;
            statuses.running().find_map(|(_, phase)| match phase {
                Phase::Running { cluster_id, leader, .. } if *cluster_id == me.cluster_id => leader.clone(),
                Phase::Running { .. } | Phase::IdAssigned { .. } | Phase::Empty => None,
            })
        }
    };
    let Some(leader) = leader else {
        return joining("no leader is known yet".to_owned());
    };
    let request = AdmitRequest {
        node_id: me.node_id,
        member,
    };
    match inner
        .call_peer::<_, ()>(&leader, path::ADMIT, &request, ADMIT_TIMEOUT)
        .await
    {
        Ok(()) => joining("admitted, catching up".to_owned()),
        Err(error) => joining(error.to_string()),
    }
}

/// Checks whether the group has removed this id or belongs to another cluster. Called when no leader is in contact or
/// this id is not a voter in the final, non-joint configuration.
pub(super) async fn check_removal(inner: &Arc<Inner>, me: &Identity) -> Formation {
    let statuses = probe::query_statuses(inner).await;
    let foreign = statuses.running().find_map(|(peer, phase)| match phase {
        Phase::Running { cluster_id, .. } if *cluster_id != me.cluster_id => Some((peer, cluster_id)),
        Phase::Running { .. } | Phase::IdAssigned { .. } | Phase::Empty => None,
    });
    if let Some((peer, cluster_id)) = foreign {
        return Formation::Refused {
            why: format!(
                "`{}` belongs to cluster `{cluster_id}`, this disk to `{}`; put the right disk back or correct the list \
                 of supervisors",
                peer.name, me.cluster_id
            ),
        };
    }
    let removed = statuses.running().any(|(_, phase)| match phase {
        Phase::Running {
            cluster_id,
            members,
            leader,
            ..
        } => *cluster_id == me.cluster_id && leader.is_some() && members.iter().all(|(id, _)| *id != me.node_id),
        Phase::IdAssigned { .. } | Phase::Empty => false,
    });
    if !removed {
        Formation::Member
    } else if rewind::is_superseded(inner, me, &statuses).await {
        rewind::prepare_rejoin(inner, me, &statuses).await
    } else {
        Formation::Removed { id: me.node_id }
    }
}
