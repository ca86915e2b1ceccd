//! The MariaDB agent's state file, which holds its promise. It has two fixed-size copies, so an update is durable after
//! one overwrite and one sync.
//!
//! Rule: an update counts as persisted once the first copy is synced. The second copy is written afterwards, and the
//! next update waits until that has succeeded. A torn write of the first copy therefore leaves the previous state in the
//! second, and later corruption affects one of two equal copies. The file is created under a temporary name and renamed.
//! Invariant: a persisted promise survives a crash (I2 in docs/protocol.md).

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::chain;
use quorate_model::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::error::DurableStoreError;
use crate::mariadb::machine::{DurableState, Event};

/// Name of the state file in the node's home directory.
pub(crate) const STATE_FILE: &str = "quorate-agent.json";
/// Size of one copy. Each fills a disk block, so a torn write cannot affect the other.
const COPY_BYTES: usize = 4096;
/// Delay before a failed write is retried.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// The path of the state file, and the node that owns it.
#[derive(Debug, Clone)]
pub(crate) struct DurableStore {
    path: PathBuf,
    cluster: ClusterId,
    node: NodeId,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    version: u32,
    cluster: ClusterId,
    node: NodeId,
    #[serde(rename = "memory")]
    state: DurableState,
    /// CRC-32 of the other fields.
    checksum: u32,
}

impl Content {
    fn compute_checksum(&self) -> u32 {
        let checksummed_fields = serde_json::to_vec(&(self.version, &self.cluster, &self.node, &self.state));
        crc32fast::hash(&checksummed_fields.unwrap_or_default())
    }
}

impl DurableStore {
    pub(crate) fn new(home: &Path, cluster: ClusterId, node: NodeId) -> Self {
        let path = home.join(STATE_FILE);
        Self { path, cluster, node }
    }

    /// Loads the state, or creates an empty one if the node has no data directory. The file is always written before
    /// the data directory is created, so a data directory without it means that the file was lost.
    pub(crate) fn load_or_create(&self, has_data: bool) -> Result<DurableState, DurableStoreError> {
        if let Some(state) = self.load()? {
            return Ok(state);
        }
        if has_data {
            return Err(DurableStoreError::Missing {
                path: self.path.clone(),
            });
        }
        self.create(&DurableState::default())?;
        Ok(DurableState::default())
    }

    pub(crate) fn load(&self) -> Result<Option<DurableState>, DurableStoreError> {
        let text = match fs::read(&self.path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(self.access_error(source)),
        };
        let (first, second) = text.split_at(text.len().min(COPY_BYTES));
        // If both copies are valid, the first is at least as new.
        let content = match (parse(first), parse(second)) {
            (Ok(content), _) | (Err(_), Ok(content)) => content,
            (Err(why), Err(_)) => {
                let path = self.path.clone();
                return Err(DurableStoreError::Damaged { path, why });
            }
        };
        if content.cluster != self.cluster || content.node != self.node {
            return Err(DurableStoreError::WrongOwner {
                path: self.path.clone(),
                found: format!("{}/{}", content.cluster, content.node),
                wanted: format!("{}/{}", self.cluster, self.node),
            });
        }
        Ok(Some(content.state))
    }

    fn create(&self, state: &DurableState) -> Result<(), DurableStoreError> {
        let copy = self.copy(state)?;
        quorate_fs::replace(&self.path, &copy.repeat(2), quorate_fs::Options::DEFAULT)
            .map_err(|source| self.access_error(source))
    }

    /// Writes the first copy. The state is durable on return.
    pub(crate) fn store(&self, state: &DurableState) -> Result<(), DurableStoreError> {
        self.overwrite(0, state)
    }

    /// Makes the second copy equal to the first, unless the first is damaged. Must succeed between two updates.
    fn mirror(&self) -> Result<(), DurableStoreError> {
        let text = fs::read(&self.path).map_err(|source| self.access_error(source))?;
        match parse(&text[..text.len().min(COPY_BYTES)]) {
            Ok(first) => self.overwrite(1, &first.state),
            Err(_) => Ok(()),
        }
    }

    fn overwrite(&self, copy_index: u64, state: &DurableState) -> Result<(), DurableStoreError> {
        let copy = self.copy(state)?;
        let written = || {
            let file = OpenOptions::new().write(true).open(&self.path)?;
            file.write_all_at(&copy, copy_index * COPY_BYTES as u64)?;
            file.sync_data()
        };
        written().map_err(|source| self.access_error(source))
    }

    fn copy(&self, state: &DurableState) -> Result<Vec<u8>, DurableStoreError> {
        let mut content = Content {
            version: 1,
            cluster: self.cluster.clone(),
            node: self.node.clone(),
            state: *state,
            checksum: 0,
        };
        content.checksum = content.compute_checksum();
        let mut text = serde_json::to_vec(&content).map_err(|error| self.access_error(error.into()))?;
        if text.len() >= COPY_BYTES {
            return Err(self.access_error(io::ErrorKind::FileTooLarge.into()));
        }
        text.resize(COPY_BYTES - 1, b' ');
        text.push(b'\n');
        Ok(text)
    }

    fn access_error(&self, source: io::Error) -> DurableStoreError {
        DurableStoreError::Access {
            path: self.path.clone(),
            source,
        }
    }
}

fn parse(text: &[u8]) -> Result<Content, String> {
    let content: Content = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    if content.version != 1 {
        return Err(format!("version {} is not known here", content.version));
    }
    if content.checksum == content.compute_checksum() {
        Ok(content)
    } else {
        Err("wrong checksum".to_owned())
    }
}

/// Writes the latest requested state, one write at a time, and sends `Event::Persisted` when it is durable.
pub(crate) async fn run_writer(
    state: DurableStore,
    mut wanted: watch::Receiver<Option<DurableState>>,
    events: mpsc::Sender<Event>,
    stop: CancellationToken,
) {
    // The previous process may have ended between the two copies.
    let mut is_mirrored = false;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            changed = wanted.changed() => if changed.is_err() { return },
        }
        let Some(durable) = *wanted.borrow_and_update() else {
            continue;
        };
        loop {
            is_mirrored = is_mirrored || write_second_copy(&state).await;
            if is_mirrored && write_first_copy(&state, durable).await {
                break;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(RETRY_AFTER) => {}
            }
        }
        if events.send(Event::Persisted(durable)).await.is_err() {
            return;
        }
        is_mirrored = write_second_copy(&state).await;
    }
}

/// Returns whether the write succeeded.
async fn write_first_copy(state: &DurableStore, durable: DurableState) -> bool {
    let writer = state.clone();
    let failure = "cannot persist the promised epoch; retrying";
    attempt(move || writer.store(&durable), failure).await
}

/// Returns whether the write succeeded.
async fn write_second_copy(state: &DurableStore) -> bool {
    let writer = state.clone();
    attempt(
        move || writer.mirror(),
        "cannot write the second copy of the state file",
    )
    .await
}

async fn attempt(write: impl FnOnce() -> Result<(), DurableStoreError> + Send + 'static, failure: &str) -> bool {
    match tokio::task::spawn_blocking(write).await {
        Ok(Ok(())) => return true,
        Ok(Err(error)) => tracing::error!(error = %chain(&error), "{failure}"),
        Err(error) => tracing::error!(%error, "the state file writer failed; retrying"),
    }
    false
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::*;

    #[test]
    fn the_state_survives_a_restart_and_every_kind_of_damage_is_reported() {
        let home = tempfile::tempdir().unwrap();
        let state = DurableStore::new(home.path(), "c".into(), "m1".into());
        assert!(matches!(
            state.load_or_create(true),
            Err(DurableStoreError::Missing { .. })
        ));
        assert_eq!(state.load_or_create(false).unwrap(), DurableState::default());
        let durable = DurableState {
            promised: Epoch(7),
            boot: 3,
            last_primary_epoch: Epoch(6),
            failsafe: Some(Epoch(7)),
        };
        state.store(&durable).unwrap();
        assert_eq!(state.load_or_create(true).unwrap(), durable);

        let other = DurableStore::new(home.path(), "c".into(), "m2".into());
        assert!(matches!(
            other.load_or_create(true),
            Err(DurableStoreError::WrongOwner { .. })
        ));
        let path = home.path().join(STATE_FILE);
        let whole = fs::read(&path).unwrap();
        for len in [0, 30, 100] {
            fs::write(&path, &whole[..len]).unwrap();
            let error = state.load_or_create(true).unwrap_err();
            assert!(matches!(error, DurableStoreError::Damaged { .. }), "{error}");
        }
        let mut corrupted = whole;
        for at in [60, COPY_BYTES + 60] {
            corrupted[at] ^= 1;
            fs::write(&path, &corrupted).unwrap();
            let damaged = matches!(state.load_or_create(true), Err(DurableStoreError::Damaged { .. }));
            assert_eq!(damaged, at > COPY_BYTES, "only when both copies are damaged");
        }
    }

    #[test]
    fn an_interrupted_write_leaves_the_previous_state() {
        let home = tempfile::tempdir().unwrap();
        let state = DurableStore::new(home.path(), "c".into(), "m1".into());
        state.load_or_create(false).unwrap();
        let kept = |promised| DurableState {
            promised: Epoch(promised),
            ..DurableState::default()
        };
        state.store(&kept(7)).unwrap();
        assert_eq!(
            state.load_or_create(true).unwrap(),
            kept(7),
            "kept before the second copy is written"
        );
        state.mirror().unwrap();
        let path = home.path().join(STATE_FILE);
        let mut torn = fs::read(&path).unwrap();
        torn[50..COPY_BYTES].fill(0);
        fs::write(&path, torn).unwrap();
        assert_eq!(state.load_or_create(true).unwrap(), kept(7));
    }

    #[tokio::test]
    async fn a_promise_is_reported_only_when_it_is_on_disk() {
        let home = tempfile::tempdir().unwrap();
        let state = DurableStore::new(home.path(), "c".into(), "m1".into());
        state.load_or_create(false).unwrap();
        let (path, away) = (home.path().join(STATE_FILE), home.path().join("away"));
        fs::rename(&path, &away).unwrap();
        let durable = DurableState {
            promised: Epoch(7),
            ..DurableState::default()
        };
        let (want, wanted) = watch::channel(None);
        let (events, mut reported) = mpsc::channel(1);
        let stop = CancellationToken::new();
        let writer = run_writer(state.clone(), wanted, events, stop.clone());
        let observer = async {
            want.send(Some(durable)).unwrap();
            let early = tokio::time::timeout(RETRY_AFTER * 2, reported.recv()).await;
            assert!(early.is_err(), "reported while it could not be written: {early:?}");
            fs::rename(&away, &path).unwrap();
            assert!(matches!(reported.recv().await, Some(Event::Persisted(kept)) if kept == durable));
            assert_eq!(state.load_or_create(true).unwrap(), durable);
            stop.cancel();
        };
        tokio::join!(writer, observer);
    }

    #[tokio::test]
    async fn a_torn_write_never_falls_back_to_a_stale_second_copy() {
        let home = tempfile::tempdir().unwrap();
        let state = DurableStore::new(home.path(), "c".into(), "m1".into());
        state.load_or_create(false).unwrap();
        let promise = |epoch| DurableState {
            promised: Epoch(epoch),
            ..DurableState::default()
        };
        // Epoch 7 was promised, and its second copy never written.
        state.store(&promise(7)).unwrap();
        let (want, wanted) = watch::channel(None);
        want.send(Some(promise(8))).unwrap();
        // Without a receiver of events, the writer ends right after the first copy.
        let (events, _) = mpsc::channel(1);
        run_writer(state.clone(), wanted, events, CancellationToken::new()).await;
        assert_eq!(state.load_or_create(true).unwrap(), promise(8));

        let path = home.path().join(STATE_FILE);
        let mut torn = fs::read(&path).unwrap();
        torn[50..COPY_BYTES].fill(0);
        fs::write(&path, torn).unwrap();
        assert_eq!(state.load_or_create(true).unwrap(), promise(7));
    }

    /// The fixture is from the primary that a failover elected.
    #[test]
    fn the_file_of_each_release_loads() {
        for commit in ["c280cad", "419b4bb8", "a4689aa4", "5cbeefc5", "cc39f40a"] {
            let release = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../app/tests/releases/{commit}"));
            let status = fs::read(release.join("raft-snapshot/status.json")).unwrap();
            let status = &serde_json::from_slice::<serde_json::Value>(&status).unwrap()["clusters"][0];
            let text = |field: &str| status[field].as_str().unwrap();
            let state = DurableStore::new(&release.join("agent"), text("cluster").into(), text("primary").into());
            let loaded = state.load_or_create(true).unwrap();
            let epoch = Epoch(status["epoch"].as_u64().unwrap());
            assert_eq!((loaded.promised, loaded.last_primary_epoch), (epoch, epoch), "{commit}");
            assert!(loaded.boot > 0, "{commit}");
        }
    }
}
