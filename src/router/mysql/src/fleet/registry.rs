//! Every client session by its own id, for KILL and `SHOW QUORATE SESSIONS`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_model::Moment;

use super::processlist::SESSION_IDS;
use super::session_info::Snapshot;
pub(crate) use super::session_info::{Backend, Kill, SessionInfo};

/// The number of shards, which reduce lock contention as sessions open and close.
const SHARDS: usize = 16;

/// All client sessions of this router.
#[derive(Debug)]
pub struct Registry {
    next: AtomicU32,
    shards: [Mutex<BTreeMap<u32, Arc<SessionInfo>>>; SHARDS],
}

/// A session's entry, removed from the registry when dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    registry: Arc<Registry>,
    info: Arc<SessionInfo>,
}

impl Registry {
    /// `first` should differ between processes that overlap in an upgrade, so that their ids rarely collide.
    pub fn new(first: u32) -> Arc<Self> {
        Arc::new(Self {
            next: AtomicU32::new(first),
            shards: std::array::from_fn(|_| Mutex::default()),
        })
    }

    /// Gives a new session its id, one of [`SESSION_IDS`] that is not in use.
    pub(crate) fn register(self: &Arc<Self>, listener: &'static str, address: SocketAddr, now: Moment) -> Registration {
        loop {
            let id = SESSION_IDS.start | (self.next.fetch_add(1, Ordering::Relaxed) % SESSION_IDS.start);
            let mut shard = self.shard(id);
            if shard.contains_key(&id) {
                continue;
            }
            let info = Arc::new(SessionInfo::new(id, listener, address, now));
            shard.insert(id, info.clone());
            return Registration {
                registry: self.clone(),
                info,
            };
        }
    }

    /// The session with this id.
    pub(crate) fn find(&self, id: u32) -> Option<Arc<SessionInfo>> {
        self.shard(id).get(&id).cloned()
    }

    /// The session that is using a server thread.
    pub(crate) fn owner(&self, thread: &Backend) -> Option<Arc<SessionInfo>> {
        let owns = |info: &&Arc<SessionInfo>| info.backends().iter().flatten().any(|it| it == thread);
        self.shards
            .iter()
            .find_map(|shard| lock(shard).values().find(owns).cloned())
    }

    /// The number of sessions.
    pub fn count(&self) -> usize {
        self.shards.iter().map(|shard| lock(shard).len()).sum()
    }

    /// All sessions, sorted by id.
    pub(crate) fn snapshot(&self) -> Vec<Snapshot> {
        let mut all: Vec<_> = self
            .shards
            .iter()
            .flat_map(|shard| lock(shard).values().cloned().collect::<Vec<_>>())
            .map(|info| info.snapshot())
            .collect();
        all.sort_by_key(|info| info.id);
        all
    }

    fn shard(&self, id: u32) -> MutexGuard<'_, BTreeMap<u32, Arc<SessionInfo>>> {
        #[expect(clippy::indexing_slicing, reason = "the remainder is below the length")]
        lock(&self.shards[id as usize % SHARDS])
    }
}

impl std::ops::Deref for Registration {
    type Target = Arc<SessionInfo>;

    fn deref(&self) -> &Self::Target {
        &self.info
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.registry.shard(self.info.id).remove(&self.info.id);
    }
}

fn lock(shard: &Mutex<BTreeMap<u32, Arc<SessionInfo>>>) -> MutexGuard<'_, BTreeMap<u32, Arc<SessionInfo>>> {
    shard.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
#[path = "registry_test.rs"]
mod tests;
