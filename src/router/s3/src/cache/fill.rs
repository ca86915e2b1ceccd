//! Writes a response into the cache.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::sync::{Arc, PoisonError};

use http::header::RANGE;
use http::response::Parts;
use http::{Method, StatusCode};

use super::record::{Integrity, Record};
use super::{Cache, Draft, Ticket};
use crate::etag::{Checksum, Mismatch};
use crate::range::Extent;
use crate::request::RequestInfo;

/// An entry whose body is being received. Its methods block.
#[derive(Debug)]
pub(crate) struct Fill {
    ticket: Ticket,
    record: Record,
    draft: Draft,
    /// For the whole object, in case this range completes it.
    checksum: Option<Checksum>,
}

impl Fill {
    /// Returns `None` if the response is not cached. If it is a whole object with a `checksum`, verify it before [`Self::commit`].
    pub(crate) fn new(
        ticket: Ticket,
        request_info: &RequestInfo,
        head: &Parts,
        checksum: Option<Checksum>,
    ) -> Option<Self> {
        let (cache, extent) = (&ticket.cache, Extent::of(request_info, head));
        let mut record = Record::of(ticket.key.clone(), head, 0)?;
        match (extent, head.status, request_info.head.headers.get(RANGE)) {
            (Some(extent), ..) if extent.len() > cache.max => return None,
            (Some(extent), ..) => record.hold(extent),
            // A 206 without a range answers `partNumber`, which is in the key.
            (None, StatusCode::OK | StatusCode::NOT_FOUND, _) | (None, StatusCode::PARTIAL_CONTENT, None) => {}
            // An SDK that starts with a range learns from this that the object is empty.
            (None, StatusCode::RANGE_NOT_SATISFIABLE, Some(range)) if request_info.head.method == Method::GET => {
                record.key = format!("{} {}", record.key, range.to_str().ok()?);
            }
            _ => return None,
        }
        record.repair_marker.clone_from(&ticket.repair_marker);
        record.integrity = match (&checksum, record.range) {
            (None, _) => Integrity::Unverifiable,
            (Some(_), None) => Integrity::Verified,
            (Some(_), Some(_)) => Integrity::Pending,
        };
        Some(Self {
            draft: cache.draft().inspect_err(|error| cache.log_failure(error)).ok()?,
            ticket,
            record,
            checksum,
        })
    }

    /// Returns `None` if the entry is abandoned.
    pub(crate) fn write(mut self, piece: &[u8]) -> Option<Self> {
        let cache = &self.ticket.cache;
        self.draft
            .file
            .write_all(piece)
            .inspect_err(|error| cache.log_failure(error))
            .ok()?;
        self.record.length += piece.len() as u64;
        (self.record.length <= cache.max).then_some(self)
    }

    /// Publishes the entry.
    ///
    /// # Errors
    /// It was the last missing range of an object, and the ranges together do not match the `ETag`. They are all evicted.
    pub(crate) fn commit(self) -> Result<(), Mismatch> {
        let cache = &self.ticket.cache;
        if let Err(error) = self.publish() {
            cache.log_failure(&error);
        }
        let (Some(range), Some(mut checksum)) = (self.record.range, self.checksum) else {
            return Ok(());
        };
        let cover = || {
            let cover = cache.state().index.cover(&self.ticket.key, Extent::whole(range.size))?;
            let is_due = cover.iter().any(|it| it.integrity != Integrity::Verified);
            (is_due && cover.iter().all(|it| it.agrees_with(&self.record))).then_some(cover)
        };
        // Two verifications that chose different ranges would evict each other's.
        let turn = cover().map(|_| cache.verifying.lock().unwrap_or_else(PoisonError::into_inner));
        let Some(cover) = turn.as_ref().and_then(|_| cover()) else {
            return Ok(());
        };
        let Ok(offsets) = hash(cache, &cover, &mut checksum) else {
            // A range was evicted meanwhile.
            return Ok(());
        };
        let verdict = checksum.verify();
        for (record, offset) in cover.iter().zip(offsets).filter(|_| verdict.is_ok()) {
            cache.amend(record, |record| {
                record.integrity = Integrity::Verified;
                // An overlap with the previous range was not hashed, so it is no longer used.
                record.range = record.range.map(|range| Extent { start: offset, ..range });
            });
        }
        let needed: BTreeSet<&String> = cover.iter().filter(|_| verdict.is_ok()).map(|it| &it.key).collect();
        let mut state = cache.state();
        let ranges = state
            .index
            .ranges(&self.ticket.key)
            .filter(|it| it.agrees_with(&self.record));
        let surplus = ranges
            .filter(|it| !needed.contains(&it.key))
            .map(|it| it.key.clone())
            .collect();
        cache.evict(&mut state, surplus);
        verdict
    }

    fn publish(&self) -> io::Result<()> {
        let (cache, record) = (&self.ticket.cache, &self.record);
        // Files and index change together.
        let mut state = cache.state();
        if state.is_outdated(&self.ticket, record) || state.index.is_redundant(record) {
            return Ok(());
        }
        let superseded = state.index.superseded_by(record);
        cache.evict(&mut state, superseded);
        // After a crash, an old header must not describe the new body.
        cache.delete(record);
        fs::rename(&self.draft.path, cache.file(&record.name(), "body"))?;
        cache
            .save(&mut state, record.clone())
            .inspect_err(|_| cache.delete(record))
    }
}

/// Hashes an object from ranges that may overlap. Returns for each range the offset in the object from which it was used.
fn hash(cache: &Cache, cover: &[Arc<Record>], checksum: &mut Checksum) -> io::Result<Vec<u64>> {
    let (mut at, mut offsets) = (0, Vec::new());
    for record in cover {
        let mut file = BufReader::new(File::open(cache.file(&record.name(), "body"))?);
        file.seek(SeekFrom::Start(record.file_offset(at)))?;
        while let piece @ [_, ..] = file.fill_buf()? {
            checksum.update(piece);
            let length = piece.len();
            file.consume(length);
        }
        offsets.push(at);
        at = record.extent().end;
    }
    Ok(offsets)
}
