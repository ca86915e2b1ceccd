//! Queries every configured peer's progress in forming or joining the Raft group.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::net::{CallError, Phase, Purpose, StatusResponse, path};
use crate::node::Inner;
use crate::types::Member;

/// Timeout of a status request. A running peer responds in milliseconds.
const PROBE_TIMEOUT: Duration = Duration::from_millis(800);

impl Inner {
    /// Sends a control request to a peer, which need not be a member of the group.
    pub(super) async fn call_peer<Q: Serialize, A: DeserializeOwned>(
        &self,
        peer: &Member,
        path: &str,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let connection = self.peers.get(&peer.raft_addr, Purpose::Control)?;
        connection.call(path, None, request, timeout).await
    }
}

/// Each peer's status, or the error from requesting it.
#[derive(Debug)]
pub(super) struct PeerStatuses {
    pub(super) responses: Vec<(Member, Result<StatusResponse, CallError>)>,
}

pub(super) async fn query_status(inner: &Inner, peer: &Member) -> Result<StatusResponse, CallError> {
    inner.call_peer(peer, path::STATUS, &(), PROBE_TIMEOUT).await
}

pub(super) async fn query_statuses(inner: &Inner) -> PeerStatuses {
    let others = inner.config.peers.iter().filter(|peer| peer.name != inner.config.name);
    let requests = others.map(|peer| async move { (peer.clone(), query_status(inner, peer).await) });
    PeerStatuses {
        responses: join_all(requests).await,
    }
}

impl PeerStatuses {
    /// The peers that have a log, with the phase that each reported.
    pub(super) fn running(&self) -> impl Iterator<Item = (&Member, &Phase)> {
        self.responses.iter().filter_map(|(peer, answer)| {
            let phase = &answer.as_ref().ok()?.phase;
            matches!(phase, Phase::Running { .. }).then_some((peer, phase))
        })
    }

    /// The peers that prevent forming a group, with the reason for each.
    pub(super) fn obstacles(&self, digest: &str) -> BTreeMap<String, String> {
        let obstacles = self.responses.iter().filter_map(|(peer, answer)| {
            let why = match answer {
                Err(error) => error.to_string(),
                Ok(answer) if answer.name != peer.name => {
                    format!("`{}` answers at {}", answer.name, peer.raft_addr)
                }
                Ok(answer) if answer.peers_digest != digest => {
                    "its list of supervisors differs; configure all alike".to_owned()
                }
                Ok(_) => return None,
            };
            Some((peer.name.clone(), why))
        });
        obstacles.collect()
    }
}
