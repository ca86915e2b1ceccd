//! Writes a response into the cache.
//!
//! The entry records its bucket's repair marker, so that unverified content from before a repair can be evicted.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::sync::{Arc, PoisonError};

use http::header::RANGE;
use http::response::Parts;
use http::{Method, StatusCode};

use super::record::{CacheEntry, Integrity};
use super::{Cache, PendingRead, TempFile};
use crate::etag::{Checksum, Mismatch};
use crate::range::Extent;
use crate::request::RequestInfo;

/// An entry whose body is being received. Its methods block.
#[derive(Debug)]
pub(crate) struct CacheWriter {
    pending_read: PendingRead,
    record: CacheEntry,
    temp_file: TempFile,
    /// For the whole object, in case this range completes it.
    checksum: Option<Checksum>,
}

impl CacheWriter {
    /// Returns `None` if the response is not cached. If it is a whole object with a `checksum`, verify it before [`Self::commit`].
    pub(crate) fn new(
        pending_read: PendingRead,
        request_info: &RequestInfo,
        head: &Parts,
        checksum: Option<Checksum>,
    ) -> Option<Self> {
        let (cache, extent) = (&pending_read.cache, Extent::of(request_info, head));
        let mut record = CacheEntry::of(pending_read.key.clone(), head, 0)?;
        match (extent, head.status, request_info.head.headers.get(RANGE)) {
            (Some(extent), ..) if extent.len() > cache.max => return None,
            (Some(extent), ..) => record.set_extent(extent),
            // A 206 without a range answers `partNumber`, which is in the key.
            (None, StatusCode::OK | StatusCode::NOT_FOUND, _) | (None, StatusCode::PARTIAL_CONTENT, None) => {}
            // An SDK that starts with a range learns from this that the object is empty.
            (None, StatusCode::RANGE_NOT_SATISFIABLE, Some(range)) if request_info.head.method == Method::GET => {
                record.key = format!("{} {}", record.key, range.to_str().ok()?);
            }
            _ => return None,
        }
        record.repair_marker.clone_from(&pending_read.repair_marker);
        record.integrity = match (&checksum, record.range) {
            (None, _) => Integrity::Unverifiable,
            (Some(_), None) => Integrity::Verified,
            (Some(_), Some(_)) => Integrity::Pending,
        };
        Some(Self {
            temp_file: cache.temp_file().inspect_err(|error| cache.log_failure(error)).ok()?,
            pending_read,
            record,
            checksum,
        })
    }

    /// Returns `None` if the entry is abandoned.
    pub(crate) fn write(mut self, chunk: &[u8]) -> Option<Self> {
        let cache = &self.pending_read.cache;
        self.temp_file
            .file
            .write_all(chunk)
            .inspect_err(|error| cache.log_failure(error))
            .ok()?;
        self.record.length += chunk.len() as u64;
        (self.record.length <= cache.max).then_some(self)
    }

    /// Publishes the entry.
    ///
    /// # Errors
    /// It was the last missing range of an object, and the ranges together do not match the `ETag`. They are all evicted.
    pub(crate) fn commit(self) -> Result<(), Mismatch> {
        let cache = &self.pending_read.cache;
        if let Err(error) = self.publish() {
            cache.log_failure(&error);
        }
        let (Some(range), Some(mut checksum)) = (self.record.range, self.checksum) else {
            return Ok(());
        };
        let covering_ranges = || {
            let covering_ranges = cache
                .state()
                .index
                .covering_ranges(&self.pending_read.key, Extent::whole(range.size))?;
            let needs_verification = covering_ranges.iter().any(|it| it.integrity != Integrity::Verified);
            (needs_verification && covering_ranges.iter().all(|it| it.has_same_content(&self.record)))
                .then_some(covering_ranges)
        };
        // Two verifications that chose different ranges would evict each other's.
        let verify_lock = covering_ranges().map(|_| cache.verifying.lock().unwrap_or_else(PoisonError::into_inner));
        let Some(covering_ranges) = verify_lock.as_ref().and_then(|_| covering_ranges()) else {
            return Ok(());
        };
        let Ok(offsets) = hash(cache, &covering_ranges, &mut checksum) else {
            // A range was evicted meanwhile.
            return Ok(());
        };
        let verification = checksum.verify();
        for (record, offset) in covering_ranges.iter().zip(offsets).filter(|_| verification.is_ok()) {
            cache.amend(record, |record| {
                record.integrity = Integrity::Verified;
                // An overlap with the previous range was not hashed, so it is no longer used.
                record.range = record.range.map(|range| Extent { start: offset, ..range });
            });
        }
        let needed: BTreeSet<&String> = covering_ranges
            .iter()
            .filter(|_| verification.is_ok())
            .map(|it| &it.key)
            .collect();
        let mut state = cache.state();
        let ranges = state
            .index
            .ranges(&self.pending_read.key)
            .filter(|it| it.has_same_content(&self.record));
        let surplus = ranges
            .filter(|it| !needed.contains(&it.key))
            .map(|it| it.key.clone())
            .collect();
        cache.evict(&mut state, surplus);
        verification
    }

    fn publish(&self) -> io::Result<()> {
        let (cache, record) = (&self.pending_read.cache, &self.record);
        // Files and index change together.
        let mut state = cache.state();
        if state.is_outdated(&self.pending_read, record) || state.index.is_redundant(record) {
            return Ok(());
        }
        let superseded = state.index.superseded_by(record);
        cache.evict(&mut state, superseded);
        // After a crash, an old header must not describe the new body.
        cache.delete(record);
        fs::rename(&self.temp_file.path, cache.file(&record.name(), "body"))?;
        cache
            .save(&mut state, record.clone())
            .inspect_err(|_| cache.delete(record))
    }
}

/// Hashes an object from ranges that may overlap. Returns for each range the offset in the object from which it was used.
fn hash(cache: &Cache, covering_ranges: &[Arc<CacheEntry>], checksum: &mut Checksum) -> io::Result<Vec<u64>> {
    let (mut at, mut offsets) = (0, Vec::new());
    for record in covering_ranges {
        let mut file = BufReader::new(File::open(cache.file(&record.name(), "body"))?);
        file.seek(SeekFrom::Start(record.file_offset(at)))?;
        while let chunk @ [_, ..] = file.fill_buf()? {
            checksum.update(chunk);
            let length = chunk.len();
            file.consume(length);
        }
        offsets.push(at);
        at = record.extent().end;
    }
    Ok(offsets)
}
