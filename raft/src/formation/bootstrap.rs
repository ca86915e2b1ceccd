//! Bootstraps a new Raft group from empty disks.
//!
//! Input: the status of every configured peer. Rule: if any peer already has a log, this node joins that group.
//! Otherwise all peers must respond with the same peer list; the one with the lowest name then assigns the identities
//! and initialises Raft. Invariant: a node that has a log never accepts a new identity, so a supervisor that lost its
//! disk cannot start a second group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rand::TryRng;
use rand::rngs::SysRng;

use super::joining;
use super::probe::{self, PeerStatuses};
use super::status::Formation;
use crate::causes::chain;
use crate::identity::Identity;
use crate::net::{CallError, ErrorCode, FormRequest, Phase, WireError, path};
use crate::node::Inner;
use crate::types::{Member, RaftId};

/// Timeout of a `FormRequest`, which assigns a peer its identity. The peer must first finish querying its own peers,
/// and fsync that identity.
const FORM_TIMEOUT: Duration = Duration::from_secs(5);

/// One attempt by a node without an identity (a cluster id and a Raft id on its disk) to form a group or join a running
/// one. Returns its progress.
pub(super) async fn form_or_join(inner: &Arc<Inner>) -> Formation {
    let statuses = probe::query_statuses(inner).await;
    if statuses.running().next().is_some() {
        return joining::request_id(inner, &statuses).await;
    }
    let mut cluster = [0_u8; 16];
    if let Err(error) = SysRng.try_fill_bytes(&mut cluster) {
        let why = format!("the system gives no random bytes: {error}");
        return Formation::Refused { why };
    }
    form(inner, &statuses, hex::encode(cluster)).await
}

/// One attempt by a node that has an identity but whose log was never initialised. Returns its progress.
pub(super) async fn resume_bootstrap(inner: &Arc<Inner>, me: &Identity) -> Formation {
    let statuses = probe::query_statuses(inner).await;
    let own_group_is_running = statuses
        .running()
        .any(|(_, phase)| matches!(phase, Phase::Running { cluster_id, .. } if *cluster_id == me.cluster_id));
    if own_group_is_running && has_lowest_name(inner) {
        return Formation::Refused {
            why: format!(
                "the group runs but the log of this supervisor, which began it, is empty: its disk has lost data; move \
                 {} aside and start with an empty folder",
                inner.config.data_dir.display()
            ),
        };
    }
    if statuses.running().next().is_some() {
        // The leader knows this id and is about to send the log.
        return Formation::Joining {
            id: Some(me.node_id),
            detail: "waiting for the leader to send the log".to_owned(),
        };
    }
    form(inner, &statuses, me.cluster_id.clone()).await
}

/// Assigns every peer its identity and initialises Raft, if all peers agree and this node has the lowest name.
async fn form(inner: &Arc<Inner>, statuses: &PeerStatuses, cluster_id: String) -> Formation {
    let digest = inner.config.peers_digest();
    let mut waiting_for = statuses.obstacles(&digest);
    let voters = inner.config.initial_voters();
    if waiting_for.is_empty()
        && !has_lowest_name(inner)
        && let Some((_, first)) = voters.first()
    {
        let what = "to form the group: all supervisors agree".to_owned();
        waiting_for.insert(first.name.clone(), what);
    }
    if !waiting_for.is_empty() {
        return Formation::Waiting { waiting_for };
    }
    let others = voters.iter().filter(|(_, peer)| peer.name != inner.config.name);
    let form_requests = others.map(|(id, peer)| {
        let request = FormRequest {
            cluster_id: cluster_id.clone(),
            node_id: *id,
            peers_digest: digest.clone(),
        };
        async move {
            let answer: Result<(), CallError> = inner.call_peer(peer, path::FORM, &request, FORM_TIMEOUT).await;
            (peer.name.clone(), answer)
        }
    });
    let waiting_for: BTreeMap<String, String> = join_all(form_requests)
        .await
        .into_iter()
        .filter_map(|(name, answer)| Some((name, answer.err()?.to_string())))
        .collect();
    if !waiting_for.is_empty() {
        return Formation::Waiting { waiting_for };
    }
    let Some((my_id, _)) = voters.iter().find(|(_, peer)| peer.name == inner.config.name) else {
        return Formation::Starting;
    };
    if let Err(why) = initialize(inner, &cluster_id, *my_id, voters.iter().cloned().collect()).await {
        return Formation::Refused { why };
    }
    Formation::Member
}

async fn initialize(
    inner: &Arc<Inner>,
    cluster_id: &str,
    my_id: RaftId,
    voters: BTreeMap<RaftId, Member>,
) -> Result<(), String> {
    if inner.identity().is_none() {
        inner
            .save_identity(Identity::new(cluster_id.to_owned(), my_id))
            .map_err(|error| chain(&error))?;
    }
    inner.run_raft().await.map_err(|error| chain(&error))?;
    match inner.raft() {
        Some(raft) => raft
            .initialize(voters)
            .await
            .map_err(|error| format!("the group cannot be initialised: {error}")),
        None => Err("Raft does not run".to_owned()),
    }
}

/// Handles the bootstrapping peer's request to take an identity. Refuses if this node's log is already initialised.
pub(super) async fn accept(inner: &Arc<Inner>, request: FormRequest) -> Result<(), WireError> {
    if request.peers_digest != inner.config.peers_digest() {
        let message = format!(
            "the list of supervisors configured at `{}` differs; configure all alike",
            inner.config.name
        );
        return Err(WireError::new(ErrorCode::PeersDiffer, message));
    }
    if inner.is_initialized().await {
        let message = format!("`{}` already holds a log", inner.config.name);
        return Err(WireError::new(ErrorCode::WrongCluster, message));
    }
    let me = inner.identity();
    let wanted = Identity {
        log_created: me.as_ref().is_some_and(|me| me.log_created),
        ..Identity::new(request.cluster_id, request.node_id)
    };
    match me {
        Some(me) if me.node_id != wanted.node_id => {
            let message = format!("`{}` has id {}", inner.config.name, me.node_id);
            return Err(WireError::new(ErrorCode::WrongNode, message));
        }
        Some(me) if *me == wanted => {}
        Some(_) | None => inner
            .save_identity(wanted)
            .map_err(|error| WireError::stopped(chain(&error)))?,
    }
    inner
        .run_raft()
        .await
        .map_err(|error| WireError::stopped(chain(&error)))
}

fn has_lowest_name(inner: &Inner) -> bool {
    let voters = inner.config.initial_voters();
    voters.first().is_some_and(|(_, first)| first.name == inner.config.name)
}
