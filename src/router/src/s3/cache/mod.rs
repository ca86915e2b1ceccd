//! Copies of some buckets' objects and lists, for the time when the store is away.
//!
//! An application that starts, or looks for news, asks the same as the last time: what a bucket holds, and its objects. While the store
//! works it answers all of that, and the copies are renewed on the way; an object that has not changed comes from the copy, after the
//! store has checked the client's rights and said so. While it is away the copies answer alone.

mod index;
mod record;

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_MODIFIED_SINCE, RANGE};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

use super::payload::{Payload, empty, of_file};
use super::request::{Ask, Kind, stored_name};
use crate::config::S3Cache;
use index::Index;
use record::Record;

/// Pieces on their way into a file.
const PIECES_MAX: usize = 4;
/// A record's head is never longer, in bytes.
const HEAD_MAX: u64 = 1 << 20;

/// What is kept.
#[derive(Debug)]
pub(crate) struct Cache {
    buckets: BTreeSet<String>,
    dir: PathBuf,
    max: u64,
    index: Mutex<Index>,
    /// Numbers of bodies that are not whole yet.
    drafts: AtomicU64,
    /// Writes that this router has seen to these buckets.
    writes: AtomicU64,
    tasks: TaskTracker,
}

/// A copy that was found.
#[derive(Debug, Clone)]
pub(super) struct Copy {
    record: Arc<Record>,
    /// Opened with the record: by the time it is read, its name may be a newer body's.
    body: Arc<File>,
}

/// A copy that is being made.
#[derive(Debug)]
pub(super) struct Keeping {
    pieces: mpsc::Sender<Bytes>,
    written: JoinHandle<Option<u64>>,
    cache: Arc<Cache>,
    head: Parts,
    key: String,
    writes: u64,
    draft: Draft,
}

/// A file that is deleted when this is dropped, unless it was renamed.
#[derive(Debug)]
struct Draft(PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        let _it_has_its_name = fs::remove_file(&self.0);
    }
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600).open(path)
}

impl Cache {
    /// Opens the folder and finds what is there.
    ///
    /// # Errors
    /// The folder cannot be used.
    pub(crate) fn open(settings: &S3Cache, tasks: &TaskTracker) -> io::Result<Arc<Self>> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&settings.dir)?;
        let cache = Self {
            buckets: settings.buckets.iter().cloned().collect(),
            dir: settings.dir.clone(),
            max: settings.size_max(),
            index: Mutex::default(),
            drafts: AtomicU64::new(0),
            writes: AtomicU64::new(0),
            tasks: tasks.clone(),
        };
        for file in fs::read_dir(&settings.dir)?.flatten() {
            match cache.read(&file.path()) {
                Some(record) => cache.add(&mut cache.index(), record),
                // Left half done by an earlier run.
                None if file.path().extension().is_some_and(|it| it == "new") => drop(fs::remove_file(file.path())),
                None => {}
            }
        }
        Ok(Arc::new(cache))
    }

    fn read(&self, path: &Path) -> Option<Record> {
        if path.extension()? != "json" {
            return None;
        }
        let mut text = String::new();
        File::open(path).ok()?.take(HEAD_MAX).read_to_string(&mut text).ok()?;
        let record: Record = serde_json::from_str(&text).ok()?;
        let body = fs::metadata(self.file(&record.name(), "body")).ok()?;
        (body.len() == record.length).then_some(record)
    }

    fn file(&self, name: &str, kind: &str) -> PathBuf {
        self.dir.join(format!("{name}.{kind}"))
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, index: &mut Index, record: Record) {
        let gone = index.add(record, self.max);
        gone.iter().for_each(|record| self.delete(record));
    }

    fn delete(&self, record: &Record) {
        for kind in ["json", "body"] {
            let _it_may_be_gone = fs::remove_file(self.file(&record.name(), kind));
        }
    }

    /// Under what name an answer to this request is kept; none if it is not.
    pub(super) fn key(&self, ask: &Ask) -> Option<String> {
        let (bucket, _) = ask.names();
        let reads = matches!(ask.kind, Kind::Read | Kind::HeadBucket) && ask.head.method != Method::OPTIONS;
        (reads && self.buckets.contains(bucket) && !ask.has_condition()).then(|| key(&ask.head.method, ask))
    }

    /// The copy of an answer. What is known of an object's content is known of its head.
    pub(super) fn find(&self, ask: &Ask, key: &str) -> Option<Copy> {
        let mut index = self.index();
        let record = index.find(key).or_else(|| match ask.head.method {
            Method::HEAD => index.find(&self::key(&Method::GET, ask)),
            _ => None,
        })?;
        let body = Arc::new(File::open(self.file(&record.name(), "body")).ok()?);
        Some(Copy { record, body })
    }

    /// To be asked before a request is sent whose answer may be kept.
    pub(super) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Acquire)
    }

    /// Begins to keep an answer, unless it is too large. It is not kept if anything was written since `writes` was asked: it may be of
    /// before that.
    pub(super) fn keep(self: &Arc<Self>, key: String, writes: u64, head: &Parts) -> Option<Keeping> {
        let length = head
            .headers
            .get(CONTENT_LENGTH)
            .and_then(|length| length.to_str().ok()?.parse().ok());
        if length.is_some_and(|length: u64| length > self.max) {
            return None;
        }
        let draft = Draft(
            self.dir
                .join(format!("{}.new", self.drafts.fetch_add(1, Ordering::Relaxed))),
        );
        let file = create(&draft.0).inspect_err(|error| self.complain(error)).ok()?;
        let (pieces, receiver) = mpsc::channel(PIECES_MAX);
        let cache = self.clone();
        let written = self.tasks.spawn_blocking(move || cache.write(file, receiver));
        Some(Keeping {
            pieces,
            written,
            cache: self.clone(),
            head: head.clone(),
            key,
            writes,
            draft,
        })
    }

    fn complain(&self, error: &io::Error) {
        tracing::warn!(dir = %self.dir.display(), %error, "a copy of an object cannot be kept");
    }

    fn write(&self, mut file: File, mut pieces: mpsc::Receiver<Bytes>) -> Option<u64> {
        let mut length = 0;
        while let Some(piece) = pieces.blocking_recv() {
            file.write_all(&piece).inspect_err(|error| self.complain(error)).ok()?;
            length += piece.len() as u64;
        }
        Some(length)
    }

    /// The body is there; with its head it can be found, unless anything was written since `writes`.
    fn finish(&self, record: Record, body: &Draft, writes: u64) -> io::Result<()> {
        // Files and index change together.
        let mut index = self.index();
        if writes != self.writes() {
            return Ok(());
        }
        index.remove(&record.key);
        if let Some(outdated) = index.remove_contradicted(&record) {
            self.delete(&outdated);
        }
        let (name, head) = (record.name(), Draft(body.0.with_extension("json.new")));
        // Without a head nobody takes the body for another one's.
        let _it_may_be_new = fs::remove_file(self.file(&name, "json"));
        create(&head.0)?.write_all(&serde_json::to_vec(&record)?)?;
        fs::rename(&body.0, self.file(&name, "body"))?;
        fs::rename(&head.0, self.file(&name, "json"))?;
        self.add(&mut index, record);
        Ok(())
    }

    /// Something was written: what is known of it, and of the bucket's lists, does not hold any more.
    pub(super) fn forget(&self, ask: &Ask, body: Option<&Bytes>) {
        let (bucket, object) = ask.names();
        if !self.buckets.contains(bucket) {
            return;
        }
        self.writes.fetch_add(1, Ordering::Release);
        let object = stored_name(object);
        let renames = ask.renames();
        let named = |key: &str| renames || body.is_some_and(|body| names(body, key));
        let mut index = self.index();
        let gone = index.keys(|key| {
            let path = key.split(' ').nth(1).unwrap_or_default();
            let path = path.split('?').next().unwrap_or_default();
            let (of, name) = path.trim_start_matches('/').split_once('/').unwrap_or((path, ""));
            of.trim_start_matches('/') == bucket && (name.is_empty() || stored_name(name) == object || named(name))
        });
        for key in gone {
            if let Some(record) = index.remove(&key) {
                self.delete(&record);
            }
        }
    }

    /// Answers from a copy.
    pub(super) fn answer(&self, copy: &Copy, ask: &Ask) -> io::Result<Response<Payload>> {
        let record = &copy.record;
        let (mut first, mut length) = (0, record.length);
        let mut answer = Response::new(empty());
        *answer.status_mut() = record.status();
        *answer.headers_mut() = record.headers();
        if ask.head.method == Method::HEAD {
            return Ok(answer);
        }
        if let Some((from, to)) = range(ask, length).filter(|_| record.status() == StatusCode::OK) {
            let told = format!("bytes {from}-{to}/{length}");
            (first, length) = (from, to + 1 - from);
            *answer.status_mut() = StatusCode::PARTIAL_CONTENT;
            let headers = answer.headers_mut();
            headers.insert(CONTENT_RANGE, HeaderValue::from_str(&told).map_err(io::Error::other)?);
            headers.insert(CONTENT_LENGTH, HeaderValue::from(length));
        }
        *answer.body_mut() = of_file(copy.body.clone(), first, length, &self.tasks);
        Ok(answer)
    }
}

impl Copy {
    /// Whether an answer with these headers is about the same content.
    pub(super) fn is(&self, headers: &HeaderMap) -> bool {
        headers.get(ETAG).map(HeaderValue::as_bytes) == self.record.etag().map(str::as_bytes)
    }

    /// With this the store sends an object only if it or its headers have changed.
    pub(super) fn condition(&self, ask: &Ask) -> Option<(HeaderName, HeaderValue)> {
        let whole = ask.head.method == Method::GET && !ask.head.headers.contains_key(RANGE);
        let since = self.record.unchanged_since().filter(|_| whole)?;
        Some((IF_MODIFIED_SINCE, since))
    }
}

impl Keeping {
    pub(super) async fn take(&mut self, piece: &Bytes) {
        let _the_disk_is_full = self.pieces.send(piece.clone()).await;
    }

    /// All of the body was taken.
    pub(super) async fn finish(self) {
        drop(self.pieces);
        let Ok(Some(length)) = self.written.await else { return };
        if let Some(record) = Record::of(self.key, &self.head, length)
            && let Err(error) = self.cache.finish(record, &self.draft, self.writes)
        {
            self.cache.complain(&error);
        }
    }
}

/// Method, path and query, without what a signature adds.
fn key(method: &Method, ask: &Ask) -> String {
    let uri = &ask.head.uri;
    let query = uri.query().unwrap_or_default().split('&');
    let mut query: Vec<&str> = query
        .filter(|pair| !pair.is_empty() && !pair.to_ascii_lowercase().starts_with("x-amz-"))
        .collect();
    query.sort_unstable();
    // `b/` is the bucket `b`, but `b/k/` is a folder and not the object `k`.
    let path = match ask.names() {
        (_, "") => uri.path().trim_end_matches('/'),
        _ => uri.path(),
    };
    format!("{method} {path}?{}", query.join("&"))
}

/// Whether a list of objects to delete has this one. The list is XML, the name is part of a path.
fn names(list: &Bytes, name: &str) -> bool {
    let plain = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
    let escaped = plain.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let list = String::from_utf8_lossy(list);
    list.contains(&format!("<Key>{escaped}</Key>"))
}

/// First and last byte that are asked for, if that is a single range within the object.
fn range(ask: &Ask, length: u64) -> Option<(u64, u64)> {
    let text = ask.head.headers.get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?;
    let (from, to) = text.split_once('-')?;
    let last = length.checked_sub(1)?;
    let (from, to) = match (from.parse(), to.parse::<u64>()) {
        (Ok(from), to) => (from, to.unwrap_or(last).min(last)),
        (Err(_), Ok(count)) => (length.saturating_sub(count), last),
        _ => return None,
    };
    (from <= to).then_some((from, to))
}
