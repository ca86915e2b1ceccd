//! The state shared by the node handle, the listener and the formation task, which bootstraps the Raft group or joins
//! it.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwapOption;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::leadership::Leadership;
use crate::compatibility::Compatibility;
use crate::config::Config;
use crate::formation::{Formation, PendingFormRequest, Rewind};
use crate::identity::{Identity, IdentityError};
use crate::machine::{Applied, Raft};
use crate::net::{ErrorCode, FormRequest, HeartbeatConflicts, Peers, Phase, StatusResponse, WireError};
use crate::types::{Member, RaftId};

/// A leader that has sent nothing for this many election timeouts is no longer reported as the leader.
const SILENT_ELECTION_TIMEOUTS: u32 = 2;

/// The shared state of one Raft node.
#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: Config,
    pub(crate) raft_config: Arc<openraft::Config>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) formation: watch::Sender<Formation>,
    pub(crate) cancel: CancellationToken,
    pub(crate) compatibility: Compatibility,
    pub(crate) tracker: TaskTracker,
    pub(crate) rewind: Rewind,
    pub(super) heartbeat_conflicts: HeartbeatConflicts,
    pub(super) identity: Arc<ArcSwapOption<Identity>>,
    pub(super) running: OnceLock<Running>,
    pub(super) applied: watch::Sender<Applied>,
    pub(super) leadership: watch::Sender<Leadership>,
    pub(super) form_requests: mpsc::Sender<PendingFormRequest>,
    /// The sender and arrival time of the last append request or heartbeat.
    pub(super) leader_contact: Mutex<Option<(RaftId, Instant)>>,
}

/// The openraft instance, which exists once this node has a log.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) raft: Raft,
    pub(super) log_closed: CancellationToken,
}

impl Inner {
    pub(crate) fn identity(&self) -> Option<Arc<Identity>> {
        self.identity.load_full()
    }

    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.running.get().map(|running| &running.raft)
    }

    pub(crate) fn log_path(&self) -> PathBuf {
        self.config.data_dir.join("log")
    }

    /// Stores this disk's identity durably. Only formation assigns a new one.
    pub(crate) fn save_identity(&self, identity: Identity) -> Result<(), IdentityError> {
        identity.save(&self.config.data_dir)?;
        self.identity.store(Some(Arc::new(identity)));
        Ok(())
    }

    /// Records that a message from `leader` has just arrived.
    pub(crate) fn record_leader_contact(&self, leader: RaftId) {
        *self.leader_contact.lock().unwrap_or_else(PoisonError::into_inner) = Some((leader, Instant::now()));
    }

    /// Whether `leader` is this node or has sent a message recently. openraft reports the leader of the last known term
    /// even after hours without contact, because with pre-vote a lost leader does not end the term.
    pub(super) fn has_recent_contact(&self, leader: RaftId) -> bool {
        if self.identity().is_some_and(|me| me.node_id == leader) {
            return true;
        }
        let leader_contact = *self.leader_contact.lock().unwrap_or_else(PoisonError::into_inner);
        leader_contact.is_some_and(|(from, at)| {
            from == leader && at.elapsed() < self.config.profile.election_max() * SILENT_ELECTION_TIMEOUTS
        })
    }

    /// The current leader, if this node is in contact with it.
    pub(crate) fn leader(&self) -> Option<(RaftId, Member)> {
        let metrics = self.raft()?.metrics();
        let metrics = metrics.borrow_watched();
        let id = metrics.current_leader.filter(|id| self.has_recent_contact(*id))?;
        let member = metrics.membership_config.membership().get_node(&id)?;
        Some((id, self.config.with_configured_addrs(member)))
    }

    /// All members that this node knows of, learners included.
    pub(crate) fn members(&self) -> Vec<(RaftId, Member)> {
        let Some(raft) = self.raft() else {
            return Vec::new();
        };
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.membership().nodes();
        nodes
            .map(|(id, member)| (*id, self.config.with_configured_addrs(member)))
            .collect()
    }

    /// Whether a log was ever written here.
    pub(crate) async fn is_initialized(&self) -> bool {
        match self.raft() {
            Some(raft) => raft.is_initialized().await.unwrap_or(true),
            None => false,
        }
    }

    pub(crate) async fn status(&self) -> StatusResponse {
        let phase = match self.identity() {
            None => Phase::Empty,
            Some(me) if !self.is_initialized().await => Phase::IdAssigned {
                cluster_id: me.cluster_id.clone(),
                node_id: me.node_id,
            },
            Some(me) => Phase::Running {
                cluster_id: me.cluster_id.clone(),
                node_id: me.node_id,
                members: self.members(),
                leader: self.leader().map(|(_, member)| member),
            },
        };
        StatusResponse {
            name: self.config.name.clone(),
            peers_digest: self.config.peers_digest(),
            acknowledged: self.acknowledged(),
            phase,
        }
    }

    /// Passes a peer's `FormRequest` to the formation task, which alone assigns this disk's identity.
    pub(crate) async fn form(&self, request: FormRequest) -> Result<(), WireError> {
        let gone = || WireError::new(ErrorCode::NotReady, "this supervisor is shutting down");
        let (reply, replied) = oneshot::channel();
        let pending = PendingFormRequest { request, reply };
        self.form_requests.send(pending).await.map_err(|_| gone())?;
        replied.await.map_err(|_| gone())?
    }
}
