//! The handle of a node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{Instant, ReadPolicy};
use quorate_model::{Command, Reply, Tier};
use tokio::sync::watch;
use tokio::time::timeout;

use super::error::{ProposeError, ReadError, StartError};
use super::inner::Inner;
use super::leadership::Leadership;
use super::start;
use crate::compatibility::UnsupportedEntry;
use crate::config::{COMMAND_BYTES_MAX, Config};
use crate::formation::Formation;
use crate::identity::Identity;
use crate::machine::Applied;
use crate::net::{Server, Tls};
use crate::types::{Member, Outcome, Proposal, RaftId};

/// A proposal that gets no reply within this time has an unknown outcome.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for confirming leadership with a quorum, which normally takes milliseconds.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of each shutdown stage: stopping Raft, closing the log, and waiting for tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// One voter of the group of supervisors. Cheap to clone; lives until [`Node::shutdown`] or the end of its runtime.
///
/// Give it a small runtime of its own: a busy one delays heartbeats, and that looks like a lost leader.
#[derive(Debug, Clone)]
pub struct Node {
    pub(crate) inner: Arc<Inner>,
    server: Arc<Server>,
}

impl Node {
    /// Starts a node on the current runtime. It returns before the group is formed or joined: watch [`Node::formation`]
    /// and [`Node::leadership`].
    ///
    /// # Errors
    ///
    /// The settings, the data directory or the listen address cannot be used.
    pub fn start(config: Config, tls: Tls) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let (inner, server) = start::start(config, &tls).await?;
            Ok(Self {
                inner,
                server: Arc::new(server),
            })
        })
    }

    /// Commits a command and returns its log index and the state machine's reply.
    ///
    /// # Errors
    ///
    /// After [`ProposeError::Unknown`], the command may still be committed.
    pub async fn propose(&self, command: &Command) -> Result<(u64, Reply), ProposeError> {
        let raft = self.inner.raft().ok_or(ProposeError::NotReady)?;
        let proposal = Proposal::new(command).map_err(|error| ProposeError::Encode(error.to_string()))?;
        let bytes = serde_json::to_vec(&proposal).map_or(usize::MAX, |bytes| bytes.len());
        if bytes > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes });
        }
        let unknown = |why: String| ProposeError::Unknown { why };
        let written = timeout(PROPOSE_TIMEOUT, raft.client_write(proposal))
            .await
            .map_err(|_| unknown(format!("no answer within {PROPOSE_TIMEOUT:?}")))?;
        match written {
            Ok(written) => match written.data {
                Outcome::Replied(reply) => Ok((written.log_id.index, reply)),
                Outcome::Internal => Err(unknown("a command was answered as none".to_owned())),
            },
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => {
                // A leader that has lost its quorum names itself. Do not redirect the caller back to it.
                let leader = to.leader_id.zip(to.leader_node);
                let leader = leader.filter(|(id, _)| id != raft.node_id());
                Err(ProposeError::NotLeader { leader })
            }
            Err(RaftError::APIError(error)) => Err(unknown(error.to_string())),
            Err(RaftError::Fatal(fatal)) => Err(ProposeError::Stopped(fatal.to_string())),
        }
    }

    /// The state as applied on this node. It may lag the group's; see [`Node::read_index`].
    #[must_use]
    pub fn state(&self) -> Arc<Tier> {
        Arc::clone(&self.inner.applied.borrow().state)
    }

    /// Subscribes to the applied state. A slow reader sees only the latest.
    #[must_use]
    pub fn watch_state(&self) -> watch::Receiver<Applied> {
        self.inner.applied.subscribe()
    }

    /// Subscribes to this node's view of the leadership.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.subscribe()
    }

    /// Subscribes to this node's progress in forming or joining the group.
    #[must_use]
    pub fn formation(&self) -> watch::Receiver<Formation> {
        self.inner.formation.subscribe()
    }

    /// If this node leads: how long ago a quorum last acknowledged it. Before each external action, check that it is
    /// younger than the lease.
    #[must_use]
    pub fn quorum_acked_age(&self) -> Option<Duration> {
        let leader = self.inner.raft()?.as_leader().ok()?;
        let acked = leader.last_quorum_acked()?;
        Some(acked.elapsed())
    }

    /// Confirms leadership with a round trip to a quorum, waits until [`Node::state`] includes everything committed
    /// earlier, and returns the applied index.
    ///
    /// # Errors
    ///
    /// This node is not the leader or cannot confirm it.
    pub async fn read_index(&self) -> Result<Option<u64>, ReadError> {
        let raft = self.inner.raft().ok_or(ReadError::NotReady)?;
        timeout(READ_TIMEOUT, raft.ensure_linearizable(ReadPolicy::ReadIndex))
            .await
            .map_err(|_| ReadError::Timeout(READ_TIMEOUT))?
            .map_err(|error| ReadError::NotLeader(error.to_string()))?;
        Ok(self.inner.applied.borrow().index)
    }

    /// The leader that this node knows of.
    #[must_use]
    pub fn leader(&self) -> Option<(RaftId, Member)> {
        self.inner.leader()
    }

    /// The Raft group and this node's id in it; none before the group is formed or joined.
    #[must_use]
    pub fn identity(&self) -> Option<Arc<Identity>> {
        self.inner.identity()
    }

    /// Subscribes to the first log entry that this build does not support. While there is one, this node replicates the
    /// log but applies nothing from that entry on, and does not stand for election.
    #[must_use]
    pub fn unsupported_entry(&self) -> watch::Receiver<Option<UnsupportedEntry>> {
        self.inner.compatibility.first_unsupported()
    }

    /// Where this node listens.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.server.addr
    }

    /// Installs new certificates and CAs. Established connections stay open.
    pub fn reload_tls(&self, tls: &Tls) {
        self.server.reload(tls);
        self.inner.peers.reload(tls);
    }

    /// Stops the node and closes its files. Call [`Node::step_down`] first to transfer leadership.
    pub async fn shutdown(&self) {
        self.inner.cancel.cancel();
        self.server.shutdown();
        if let Some(running) = self.inner.running.get() {
            match timeout(SHUTDOWN_TIMEOUT, running.raft.shutdown()).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "Raft ended abnormally"),
                Err(_) => tracing::warn!("Raft has not ended yet"),
            }
            if timeout(SHUTDOWN_TIMEOUT, running.log_closed.cancelled()).await.is_err() {
                tracing::warn!("the log is not closed yet");
            }
        }
        self.inner.tracker.close();
        if timeout(SHUTDOWN_TIMEOUT, self.inner.tracker.wait()).await.is_err() {
            tracing::warn!("some tasks have not ended yet");
        }
    }
}

impl Node {
    /// Waits up to `limit` until this node sees `wanted` as the leader.
    pub(super) async fn wait_for_leader(
        &self,
        wanted: RaftId,
        limit: Duration,
    ) -> Result<(), tokio::time::error::Elapsed> {
        let Some(raft) = self.inner.raft() else {
            return Ok(());
        };
        let mut metrics = raft.metrics();
        timeout(limit, async {
            while metrics.borrow_watched().current_leader != Some(wanted) {
                if metrics.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        })
        .await
    }
}
