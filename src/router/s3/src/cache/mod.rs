//! A local cache of some buckets' objects and listings, for outages of the object store (SeaweedFS).
//!
//! An application that starts or polls for changes repeats its earlier requests: a bucket's listing and its objects.
//! While the store works it gets every request, and its responses refresh the cache. An unchanged object is served from
//! the cache after the store has authorised the request and confirmed that it is unchanged. During an outage the cache
//! answers alone.

mod fill;
mod hit;
mod index;
mod key;
mod record;
mod repairs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use http::{Method, StatusCode};
use quorate_router_core::config::S3Cache;
use tokio_util::task::TaskTracker;

use super::request::{Kind, RequestInfo};
pub(super) use fill::CacheWriter;
pub(super) use hit::CacheHit;
use index::Index;
use key::Change;
use record::CacheEntry;

/// Maximum size of a record's header file, in bytes.
const HEAD_MAX: u64 = 1 << 20;

/// The cache directory and its index.
#[derive(Debug)]
pub struct Cache {
    buckets: BTreeSet<String>,
    dir: PathBuf,
    max: u64,
    state: Mutex<State>,
    /// Held while the ranges of an object are hashed.
    verifying: Mutex<()>,
    /// Numbers temporary files and pending reads.
    serial: AtomicU64,
    tasks: TaskTracker,
}

#[derive(Debug, Default)]
struct State {
    index: Index,
    /// Keys of the reads in flight, by id. A write removes those that it affects.
    reads: BTreeMap<u64, String>,
    /// For each bucket, a value that changes with each repair; see [`repairs`].
    repair_markers: BTreeMap<String, String>,
}

/// A read in flight. Its response is not cached if a write or a repair may have overtaken it.
#[derive(Debug)]
pub(super) struct PendingRead {
    cache: Arc<Cache>,
    id: u64,
    key: String,
    repair_marker: Option<String>,
}

/// A file that is deleted when this is dropped, unless it was renamed.
#[derive(Debug)]
struct TempFile {
    path: PathBuf,
    file: File,
}

impl Drop for TempFile {
    fn drop(&mut self) {
        let _it_has_its_name = fs::remove_file(&self.path);
    }
}

impl Drop for PendingRead {
    fn drop(&mut self) {
        self.cache.state().reads.remove(&self.id);
    }
}

impl State {
    fn is_outdated(&self, pending_read: &PendingRead, record: &CacheEntry) -> bool {
        let marker = self.repair_markers.get(key::split(&pending_read.key).0);
        !self.reads.contains_key(&pending_read.id)
            || marker.is_some_and(|marker| record.is_unverified_before_repair(marker))
    }
}

impl Cache {
    /// Opens the cache directory and indexes its entries.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub fn open(settings: &S3Cache, tasks: &TaskTracker) -> io::Result<Arc<Self>> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&settings.dir)?;
        let cache = Self {
            buckets: settings.buckets.iter().cloned().collect(),
            dir: settings.dir.clone(),
            max: settings.size_max(),
            state: Mutex::default(),
            verifying: Mutex::default(),
            serial: AtomicU64::new(0),
            tasks: tasks.clone(),
        };
        for file in fs::read_dir(&settings.dir)?.flatten() {
            match cache.read(&file.path()) {
                Some(record) => cache.add(&mut cache.state().index, record),
                // An incomplete temporary file from an earlier run.
                None if file.path().extension().is_some_and(|it| it == "new") => drop(fs::remove_file(file.path())),
                None => {}
            }
        }
        Ok(Arc::new(cache))
    }

    fn read(&self, path: &Path) -> Option<CacheEntry> {
        if path.extension()? != "json" {
            return None;
        }
        let mut text = String::new();
        File::open(path).ok()?.take(HEAD_MAX).read_to_string(&mut text).ok()?;
        let record: CacheEntry = serde_json::from_str(&text).ok()?;
        let body = fs::metadata(self.file(&record.name(), "body")).ok()?;
        (body.len() == record.length).then_some(record)
    }

    fn file(&self, name: &str, kind: &str) -> PathBuf {
        self.dir.join(format!("{name}.{kind}"))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, index: &mut Index, record: CacheEntry) {
        let evicted = index.add(record, self.max);
        evicted.iter().for_each(|record| self.delete(record));
    }

    fn delete(&self, record: &CacheEntry) {
        for kind in ["json", "body"] {
            let _it_may_be_gone = fs::remove_file(self.file(&record.name(), kind));
        }
    }

    fn evict(&self, state: &mut State, keys: Vec<String>) {
        for record in keys.into_iter().filter_map(|key| state.index.remove(&key)) {
            self.delete(&record);
        }
    }

    fn temp_file(&self) -> io::Result<TempFile> {
        let path = self.file(&self.serial.fetch_add(1, Ordering::Relaxed).to_string(), "new");
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&path)?;
        Ok(TempFile { path, file })
    }

    /// Writes and indexes a record whose body is in place.
    fn save(&self, state: &mut State, record: CacheEntry) -> io::Result<()> {
        let (path, text) = (self.file(&record.name(), "json"), serde_json::to_vec(&record)?);
        quorate_fs::replace(&path, &text, quorate_fs::Options::PRIVATE.unsynced())?;
        self.add(&mut state.index, record);
        Ok(())
    }

    /// Changes a record, unless it was replaced or evicted meanwhile.
    fn amend(&self, record: &Arc<CacheEntry>, change: impl FnOnce(&mut CacheEntry)) {
        let mut amended = CacheEntry::clone(record);
        change(&mut amended);
        let mut state = self.state();
        if state.index.get(&record.key).is_some_and(|it| Arc::ptr_eq(it, record))
            && let Err(error) = self.save(&mut state, amended)
        {
            self.log_failure(&error);
        }
    }

    fn log_failure(&self, error: &io::Error) {
        tracing::warn!(dir = %self.dir.display(), %error, "cannot cache an object");
    }

    /// Registers a request before it is sent. Returns `None` unless it reads from a cached bucket.
    pub(super) fn pending_read(self: &Arc<Self>, request_info: &RequestInfo) -> Option<PendingRead> {
        let (bucket, _) = request_info.names();
        let reads =
            matches!(request_info.kind, Kind::Read | Kind::HeadBucket) && request_info.head.method != Method::OPTIONS;
        let lists_uploads = || {
            ["uploads", "uploadId"]
                .iter()
                .any(|name| request_info.parameter(name).is_some())
        };
        if !reads || !self.buckets.contains(bucket) || lists_uploads() {
            return None;
        }
        let (id, key) = (
            self.serial.fetch_add(1, Ordering::Relaxed),
            key::of(&request_info.head.method, request_info),
        );
        let mut state = self.state();
        state.reads.insert(id, key.clone());
        Some(PendingRead {
            cache: self.clone(),
            id,
            key,
            repair_marker: state.repair_markers.get(bucket).cloned(),
        })
    }

    /// Invalidates the entries that a write may have changed, given the `status` that the store returned.
    pub(super) fn invalidate(&self, request_info: &RequestInfo, body: Option<&Bytes>, status: StatusCode) {
        let is_invisible = request_info.kind == Kind::Part
            || request_info.parameter("uploads").is_some()
            || status == StatusCode::FORBIDDEN;
        if is_invisible || !self.buckets.contains(request_info.names().0) {
            return;
        }
        let (change, mut state) = (Change::of(request_info, body), self.state());
        state.reads.retain(|_, key| !change.affects(key, false));
        let stale = state
            .index
            .keys(|record| change.affects(&record.key, record.status() == StatusCode::NOT_FOUND));
        self.evict(&mut state, stale);
    }
}
