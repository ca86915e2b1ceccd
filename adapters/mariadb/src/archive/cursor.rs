//! Selects the transactions that continue a binlog archive from a server's binlog files.
//!
//! A transaction is selected only if its predecessor in this binlog is exactly the archive's last one. No GTID is
//! issued twice, so that proves the two histories equal, whichever node served the archive before.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};

use quorate_model::mariadb::{Gtid, LOCAL_DOMAIN, ServerVersion};

use super::{EpochGap, GtidPosition};
use crate::active_binlog::Position;
use crate::parse::LogError;
use crate::parse::event::MAGIC;
use crate::parse::index::log_files;
use crate::parse::since::{first_file_after, state_before};
use crate::parse::transactions::{TransactionReader, is_heartbeat, unreadable};

/// A batch ends at the next heartbeat once it keeps this many files open.
const BATCH_FILES: usize = 16;

/// The result of reading after a position.
#[derive(Debug)]
pub enum Next {
    /// These transactions.
    Batch(Batch),
    /// There are no new transactions yet.
    Current,
    /// The binlog ends before the position.
    Behind,
    /// A failover discarded the position: it lies between the last kept GTID of one epoch and the first of the next.
    Discarded(EpochGap),
    /// Transactions are missing from this binlog.
    Missing,
}

/// Whole transactions. The magic number followed by all excerpts is a valid binlog file.
#[derive(Debug, Default)]
pub struct Batch {
    /// One for each file.
    pub excerpts: Vec<Excerpt>,
    /// The length of that binlog file.
    pub bytes: u64,
    /// Whether the size limit ended the batch.
    pub partial: bool,
}

/// The selected parts of one file.
#[derive(Debug)]
pub struct Excerpt {
    /// Kept open, because the server may purge it.
    pub file: File,
    /// Its format description event, which precedes the ranges.
    pub format: Vec<u8>,
    /// The offsets of the transactions.
    pub ranges: Vec<Range<u64>>,
}

/// A read position in one server's binlog.
#[derive(Debug, Clone)]
pub struct Cursor {
    index: PathBuf,
    /// The end of the archive, including the batches returned so far.
    archived: GtidPosition,
    /// `START` until the first file is chosen.
    file_position: Position,
    /// The binlog's position at `file_position`.
    logged: GtidPosition,
    /// Domains whose transactions were skipped as archived, but whose archived GTID has not appeared yet.
    unverified_domains: BTreeSet<u32>,
}

impl Cursor {
    /// A cursor after `archived` in the binlog with this index file.
    pub fn new(index: PathBuf, archived: GtidPosition) -> Self {
        Self {
            index,
            archived,
            file_position: Position::START,
            logged: GtidPosition::default(),
            unverified_domains: BTreeSet::new(),
        }
    }

    /// The position that the next batch continues.
    pub fn position(&self) -> &GtidPosition {
        &self.archived
    }

    /// Reads up to `limit`, or to the first heartbeat after `batch_bytes`. Moves only if it returns a batch.
    pub fn read(&mut self, limit: Position, batch_bytes: u64) -> Result<Next, LogError> {
        let mut advanced = self.clone();
        let mut batch = Batch {
            bytes: MAGIC.len() as u64,
            ..Batch::default()
        };
        if let Some(discontinuity) = advanced.fill(&mut batch, limit, batch_bytes)? {
            return Ok(discontinuity);
        }
        if advanced.archived.default_domain_gtid() == self.archived.default_domain_gtid() {
            let reached = advanced.logged.default_domain_gtid() == self.archived.default_domain_gtid();
            return Ok(if reached { Next::Current } else { Next::Behind });
        }
        if !batch.partial && !advanced.unverified_domains.is_empty() {
            return Ok(Next::Missing);
        }
        *self = advanced;
        Ok(Next::Batch(batch))
    }

    /// Returns the reason if this binlog does not continue the archive.
    fn fill(&mut self, batch: &mut Batch, limit: Position, batch_bytes: u64) -> Result<Option<Next>, LogError> {
        let mut files = log_files(&self.index)?;
        files.retain(|file| (self.file_position.file..=limit.file).contains(&number(file)));
        if self.file_position == Position::START && !files.is_empty() {
            let (first, purged) =
                first_file_after(&files, &self.archived.clone().into(), |state| state.split_local().0)?;
            if !purged.is_empty() {
                return Ok(Some(Next::Missing));
            }
            files.drain(..first);
            self.logged = state_before(&files[0])?.into();
        }
        for path in &files {
            let file = number(path);
            if file != self.file_position.file {
                // Each file starts with the state of the log, which reveals a lost file or a lost end of the previous one.
                let listed = GtidPosition::from(state_before(path)?);
                if listed.default_domain_gtid() != self.logged.default_domain_gtid() || !self.logged.covers(&listed) {
                    return Ok(Some(Next::Missing));
                }
                self.file_position = Position { file, offset: 0 };
            }
            let end = (file == limit.file).then_some(limit.offset);
            let discontinuity = self.read_file(path, end, batch, batch_bytes)?;
            if discontinuity.is_some() || batch.partial {
                return Ok(discontinuity);
            }
        }
        Ok(None)
    }

    fn read_file(
        &mut self,
        path: &Path,
        end: Option<u64>,
        batch: &mut Batch,
        batch_bytes: u64,
    ) -> Result<Option<Next>, LogError> {
        let mut reader = TransactionReader::open(path)?;
        reader.skip_to(self.file_position.offset)?;
        let mut ranges: Vec<Range<u64>> = Vec::new();
        while !batch.partial {
            let mut heartbeat = false;
            let read = reader.next_transaction(end.unwrap_or(u64::MAX), |event| {
                heartbeat |= event.table_map().is_some_and(|map| is_heartbeat(&map));
            });
            let transaction = match read {
                Ok(Some(transaction)) => transaction,
                Ok(None) => break,
                // A crash can tear the end of a file. The next file shows whether anything was lost.
                Err(LogError::Damaged { .. }) if end.is_none() => break,
                Err(error) => return Err(error),
            };
            self.file_position.offset = transaction.bytes.end;
            match self.select(transaction.gtid) {
                Ok(true) => {}
                Ok(false) => continue,
                Err(discontinuity) => return Ok(Some(discontinuity)),
            }
            batch.bytes += transaction.bytes.end - transaction.bytes.start;
            batch.partial = heartbeat
                && self.archived.default_domain_gtid() == Some(transaction.gtid)
                && (batch.bytes >= batch_bytes || batch.excerpts.len() >= BATCH_FILES);
            match ranges.last_mut() {
                Some(last) if last.end == transaction.bytes.start => last.end = transaction.bytes.end,
                _ => ranges.push(transaction.bytes),
            }
        }
        if !ranges.is_empty() {
            let file = reader.file().try_clone().map_err(|source| unreadable(path, source))?;
            batch.bytes += reader.format().len() as u64;
            batch.excerpts.push(Excerpt {
                file,
                format: reader.format().to_vec(),
                ranges,
            });
        }
        Ok(None)
    }

    /// Whether the next transaction of the binlog belongs in the archive.
    fn select(&mut self, gtid: Gtid) -> Result<bool, Next> {
        if gtid.domain == LOCAL_DOMAIN {
            return Ok(false);
        }
        let previous = self.logged.advance(gtid);
        let archived = self.archived.get(gtid.domain);
        match (previous == archived, self.archived.includes(gtid)) {
            (true, false) => {
                self.archived.advance(gtid);
                Ok(true)
            }
            (false, true) => {
                if archived == Some(gtid) {
                    self.unverified_domains.remove(&gtid.domain);
                } else {
                    self.unverified_domains.insert(gtid.domain);
                }
                Ok(false)
            }
            _ => {
                let jump = previous.and_then(|previous| EpochGap::between(previous, gtid));
                let jump = jump.filter(|jump| archived.is_some_and(|archived| jump.skips(archived)));
                Err(jump.map_or(Next::Missing, Next::Discarded))
            }
        }
    }
}

fn number(file: &Path) -> u32 {
    Position::new(&file.to_string_lossy(), 0).unwrap_or_default().file
}

/// The version of the server that writes this binlog.
pub fn server_version(index: &Path) -> Option<ServerVersion> {
    TransactionReader::open(log_files(index).ok()?.last()?)
        .ok()?
        .server_version()
}
