//! Builds a snapshot of the state at the time the builder was created, without blocking the state machine.

use std::io;
use std::sync::Arc;

use openraft::type_config::alias::SnapshotOf;
use openraft::{RaftSnapshotBuilder, Snapshot};
use quorate_model::Tier;
use tokio::task;

use super::snapshot::{SnapshotBody, SnapshotStore};
use crate::types::{SnapshotMeta, TypeConfig};

/// The state and metadata of a snapshot that has yet to be written.
#[derive(Debug)]
pub struct SnapshotBuilder {
    pub(super) meta: SnapshotMeta,
    pub(super) state: Arc<Tier>,
    pub(super) store: SnapshotStore,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotBody;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotBody>> {
        let (meta, state, store) = (self.meta.clone(), Arc::clone(&self.state), self.store.clone());
        task::spawn_blocking(move || {
            let snapshot = SnapshotBody::encode(&state)?;
            store.save(&meta, &snapshot)?;
            Ok(Snapshot { meta, snapshot })
        })
        .await
        .map_err(io::Error::other)?
    }
}
