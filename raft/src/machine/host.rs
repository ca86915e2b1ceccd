//! Applies committed entries to `Tier`, the replicated state of a deployment, and publishes the result.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend, Snapshot};
use quorate_model::Tier;
use tokio::sync::watch;
use tokio::task;

use super::builder::SnapshotBuilder;
use super::snapshot::{SnapshotBody, SnapshotError, SnapshotStore};
use crate::compatibility::Compatibility;
use crate::types::{LogId, Membership, Outcome, SnapshotMeta, TypeConfig};

/// The openraft instance for this state machine.
pub(crate) type Raft = openraft::Raft<TypeConfig, MachineHost>;

/// The state after an entry.
#[derive(Debug, Clone, Default)]
pub struct Applied {
    /// Index of the last applied entry of any kind; none before the first.
    pub index: Option<u64>,
    /// The state.
    pub state: Arc<Tier>,
}

/// Implements openraft's state machine trait.
#[derive(Debug)]
pub struct MachineHost {
    state: Arc<Tier>,
    last: Option<LogId>,
    membership: Membership,
    published: watch::Sender<Applied>,
    snapshots: SnapshotStore,
    compatibility: Compatibility,
}

impl MachineHost {
    /// Restores the machine from the snapshot in `folder`, if there is one.
    ///
    /// # Errors
    /// The snapshot is damaged or unreadable, or a newer build has written it.
    pub fn open(
        folder: &Path,
        published: watch::Sender<Applied>,
        compatibility: Compatibility,
    ) -> Result<Self, SnapshotError> {
        let mut host = Self {
            state: Arc::default(),
            last: None,
            membership: Membership::default(),
            published,
            snapshots: SnapshotStore::new(folder),
            compatibility,
        };
        if let Some((meta, body)) = host.snapshots.load()? {
            let state = body.decode().map_err(|detail| SnapshotError::Newer {
                path: folder.join("snapshot"),
                detail,
            })?;
            host.restore_snapshot(&meta, state);
        }
        Ok(host)
    }

    /// Index that the restored snapshot covers.
    #[must_use]
    pub fn snapshot_index(&self) -> Option<u64> {
        self.last.map(|id| id.index)
    }

    fn restore_snapshot(&mut self, meta: &SnapshotMeta, state: Tier) {
        self.state = Arc::new(state);
        self.last = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.publish();
    }

    /// Blocks until the node stops. Returning an error immediately would shut Raft down, and the group would lose this
    /// node's vote and its copy of the log.
    async fn halt(&self, index: u64, why: String) -> io::Result<()> {
        self.compatibility.halt(index, why).await;
        Err(io::Error::other("stopped at an entry of a newer build"))
    }

    fn publish(&self) {
        self.published.send_replace(Applied {
            index: self.last.map(|id| id.index),
            state: Arc::clone(&self.state),
        });
    }

    /// Applies one entry, or returns the reason why this build cannot.
    fn apply_one(&mut self, id: LogId, payload: &EntryPayloadOf) -> Result<Outcome, String> {
        let outcome = match payload {
            // Each new leader commits a blank entry before it acts, so its orders carry a higher index than its
            // predecessor's. Agents then reject a late order of the old leader even if nothing else was committed in
            // between (I3 and I16 in docs/protocol.md).
            EntryPayload::Blank => {
                Arc::make_mut(&mut self.state).record_new_leader(id.index);
                Outcome::Internal
            }
            EntryPayload::Membership(membership) => {
                self.membership = Membership::new(Some(id), membership.clone());
                Outcome::Internal
            }
            EntryPayload::Normal(proposal) => {
                let command = self.compatibility.command(proposal)?;
                let state = Arc::make_mut(&mut self.state);
                Outcome::Replied(state.apply(id.index, &command))
            }
        };
        self.last = Some(id);
        Ok(outcome)
    }
}

/// Why a batch was not applied to its end.
enum ApplyError {
    Storage(io::Error),
    /// The entry at this index was written by a newer build.
    Newer(u64, String),
}

type EntryPayloadOf = openraft::type_config::alias::EntryPayloadOf<TypeConfig>;

impl RaftStateMachine<TypeConfig> for MachineHost {
    type SnapshotData = SnapshotBody;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        // Publish the state before replying, so that a proposer reads its own write. The stream contains one batch.
        let mut replies = Vec::new();
        let mut end = Ok(());
        while let Some(item) = entries.next().await {
            let applied = item.map_err(ApplyError::Storage).and_then(|(entry, responder)| {
                let outcome = self.apply_one(entry.log_id, &entry.payload);
                let outcome = outcome.map_err(|why| ApplyError::Newer(entry.log_id.index, why))?;
                Ok(responder.map(|responder| (responder, outcome)))
            });
            match applied {
                Ok(answer) => replies.extend(answer),
                Err(reason) => {
                    end = Err(reason);
                    break;
                }
            }
        }
        self.publish();
        for (responder, outcome) in replies {
            responder.send(outcome);
        }
        match end {
            Ok(()) => Ok(()),
            Err(ApplyError::Storage(error)) => Err(error),
            Err(ApplyError::Newer(index, why)) => self.halt(index, why).await,
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            meta: SnapshotMeta {
                last_log_id: self.last,
                last_membership: self.membership.clone(),
            },
            state: Arc::clone(&self.state),
            store: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotBody) -> io::Result<()> {
        let state = match snapshot.decode() {
            Ok(state) => state,
            Err(why) => {
                let snapshot_index = meta.last_log_id.map_or(0, |id| id.index);
                return self.halt(snapshot_index, why).await;
            }
        };
        let (store, owned) = (self.snapshots.clone(), meta.clone());
        task::spawn_blocking(move || store.save(&owned, &snapshot))
            .await
            .map_err(io::Error::other)??;
        self.restore_snapshot(meta, state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotBody>>> {
        let store = self.snapshots.clone();
        let loaded = task::spawn_blocking(move || store.load())
            .await
            .map_err(io::Error::other)?;
        let snapshot = loaded.map_err(io::Error::other)?;
        Ok(snapshot.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}
