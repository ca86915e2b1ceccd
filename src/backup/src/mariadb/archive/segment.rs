//! Reads and splices segments. They are spooled to anonymous files, because one transaction can be larger than memory.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use futures_util::stream::{self, BoxStream, StreamExt as _};
use quorate_mariadb::archive::GtidPosition;
use quorate_mariadb::parse::LogError;
use quorate_mariadb::parse::event::MAGIC;
use quorate_mariadb::parse::transactions::{Transaction, TransactionReader};
use quorate_model::UnixMillis;
use quorate_model::mariadb::{Gtid, HISTORY_DOMAIN};

use super::events::Summary;
use super::offsets::Offsets;
use crate::repository::{Lineage, Segment, SegmentRange};
use crate::{Context as _, Error, Progress, Result};

/// Concurrent downloads. Most segments are small, so latency dominates.
const PREFETCH: usize = 4;
const COPY_BYTES: u64 = 256 * 1024;

/// An empty file that disappears when it is closed, and an async handle with the same file offset.
pub(super) fn spool(directory: &Path) -> Result<(File, tokio::fs::File)> {
    let create = || -> io::Result<_> {
        std::fs::create_dir_all(directory)?;
        let file = tempfile::tempfile_in(directory)?;
        Ok((file.try_clone()?, tokio::fs::File::from_std(file)))
    };
    create().with_context(|| format!("cannot create a temporary file in {}", directory.display()))
}

pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .context("cannot process a binlog segment")?
}

/// Finds the files of some of a chain's ranges, in order. A week's file names would take 50 MiB, so the chain does not keep them.
pub(super) async fn locate_all(lineage: &Lineage, cluster: &str, ranges: &[SegmentRange]) -> Result<Vec<Segment>> {
    let wanted = ranges.to_vec();
    let is_wanted = move |range: &SegmentRange| {
        wanted
            .binary_search_by_key(&range.last.seq, |it| it.last.seq)
            .is_ok_and(|at| wanted[at] == *range)
    };
    let mut segments = Box::pin(lineage.segments_where(cluster, is_wanted)).await?;
    segments.dedup_by_key(|segment| segment.range);
    if segments.len() != ranges.len() {
        return Err(Error::missing(format!(
            "binlog segments of MariaDB cluster `{cluster}` were deleted while in use. Try again"
        )));
    }
    Ok(segments)
}

pub(super) async fn locate(lineage: &Lineage, cluster: &str, range: SegmentRange) -> Result<Segment> {
    Ok(locate_all(lineage, cluster, &[range]).await?.remove(0))
}

/// Downloads a segment and verifies its checksum.
pub(super) async fn download(
    lineage: &Lineage,
    segment: &Segment,
    directory: &Path,
    progress: &Progress,
) -> Result<Scanner> {
    progress.check()?;
    let (file, writer) = spool(directory)?;
    Box::pin(lineage.read(&segment.file, writer, progress)).await?;
    let mut scanner = Scanner::new(file, &segment.file.path, segment.range.after, segment.range.from)?;
    scanner.expected_last = Some(segment.range.last);
    Ok(scanner)
}

/// Downloads segments ahead of their use, and yields them in order.
pub(super) fn downloads(
    lineage: &Lineage,
    segments: Vec<Segment>,
    directory: &Path,
    progress: &Progress,
) -> BoxStream<'static, Result<Scanner>> {
    progress.total(segments.iter().map(|segment| segment.file.bytes).sum());
    let shared: (Lineage, PathBuf, Progress) = (lineage.clone(), directory.to_owned(), progress.clone());
    let started = stream::iter(segments).map(move |segment| {
        let (lineage, directory, progress) = shared.clone();
        async move { download(&lineage, &segment, &directory, &progress).await }
    });
    started.buffered(PREFETCH).boxed()
}

/// A transaction of a segment.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) transaction: Transaction,
    /// The last transaction of the history domain before it.
    pub(super) previous: Gtid,
    pub(super) heartbeat: Option<UnixMillis>,
    pub(super) summary: Summary,
}

/// Reads a segment's transactions.
#[derive(Debug)]
pub(super) struct Scanner {
    pub(super) reader: TransactionReader,
    /// The last transaction of the history domain so far.
    pub(super) last: Gtid,
    /// The last heartbeat so far.
    pub(super) clock: UnixMillis,
    /// Applied to the heartbeats.
    pub(super) offsets: Offsets,
    /// Whether summaries include destructive changes.
    pub(super) with_removals: bool,
    name: String,
    end: u64,
    expected_last: Option<Gtid>,
}

impl Scanner {
    pub(super) fn new(file: File, name: &str, after: Gtid, from: UnixMillis) -> Result<Self> {
        Ok(Self {
            reader: TransactionReader::new(file, Path::new(name)).map_err(|error| unreadable(name, &error))?,
            last: after,
            clock: from,
            offsets: Offsets::default(),
            with_removals: false,
            name: name.to_owned(),
            end: 0,
            expected_last: None,
        })
    }

    pub(super) fn read(&mut self) -> Result<Option<Entry>> {
        let mut summary = Summary::new(self.with_removals);
        let read = self.reader.next_transaction(u64::MAX, |event| summary.add(event));
        let Some(transaction) = read.map_err(|error| unreadable(&self.name, &error))? else {
            let length = self
                .reader
                .file()
                .metadata()
                .context("cannot read a temporary file")?
                .len();
            if length != self.end || self.expected_last.is_some_and(|last| last != self.last) {
                return Err(damaged(
                    &self.name,
                    &format!("it ends unexpectedly after {}", self.last),
                ));
            }
            return Ok(None);
        };
        let previous = self.last;
        let mut heartbeat = None;
        if transaction.gtid.domain == HISTORY_DOMAIN {
            self.last = transaction.gtid;
            let beat = summary.heartbeat(transaction.seconds);
            heartbeat = beat.map(|beat| self.offsets.correct(self.last.seq, beat));
        }
        self.clock = heartbeat.unwrap_or(self.clock);
        self.end = transaction.bytes.end;
        Ok(Some(Entry {
            transaction,
            previous,
            heartbeat,
            summary,
        }))
    }
}

fn unreadable(name: &str, error: &LogError) -> Error {
    match error {
        LogError::Damaged { offset, detail, .. } => damaged(name, &format!("{detail} at offset {offset}")),
        LogError::NotALog { .. } => damaged(name, "it is not a binlog"),
        LogError::Read { .. } | LogError::Write { .. } => Error::caused("binlog archive", error),
    }
}

fn damaged(name: &str, problem: &str) -> Error {
    Error::damaged(format!(
        "binlog segment {name} is unusable: {problem}. Run `quorate backup verify`, and take a new backup"
    ))
}

/// Writes the transactions between two positions into one binlog file.
#[derive(Debug)]
pub(super) struct Splicer {
    output: BufWriter<File>,
    format: Vec<u8>,
    target: Gtid,
    pub(super) position: GtidPosition,
    pub(super) transactions: u64,
}

impl Splicer {
    pub(super) fn new(output: File, position: GtidPosition, target: Gtid) -> Result<Self> {
        let mut output = BufWriter::new(output);
        output.write_all(&MAGIC).context("cannot write the binlog")?;
        Ok(Self {
            output,
            format: Vec::new(),
            target,
            position,
            transactions: 0,
        })
    }

    /// Adds the part of a segment that is new and not beyond the target.
    pub(super) fn append(&mut self, mut scanner: Scanner) -> Result<()> {
        while self.position.default_domain_gtid() != Some(self.target)
            && let Some(Entry {
                transaction, previous, ..
            }) = scanner.read()?
        {
            let gtid = transaction.gtid;
            if self.position.includes(gtid) {
                continue;
            }
            let reached = self.position.advance(gtid);
            if gtid.domain == HISTORY_DOMAIN && reached != Some(previous) {
                return Err(damaged(
                    &scanner.name,
                    &format!("it continues {previous}, which is not where the earlier data ends"),
                ));
            }
            self.copy(&scanner.reader, transaction.bytes)
                .context("cannot write the binlog")?;
            self.transactions += 1;
        }
        Ok(())
    }

    /// Fails unless exactly the target was reached.
    pub(super) fn finish(&mut self) -> Result<()> {
        if self.position.default_domain_gtid() != Some(self.target) {
            return Err(Error::damaged(format!(
                "the binlog archive does not reach {}. Run `quorate backup verify`",
                self.target
            )));
        }
        self.output.flush().context("cannot write the binlog")
    }

    fn copy(&mut self, reader: &TransactionReader, mut bytes: Range<u64>) -> io::Result<()> {
        if self.format != reader.format() {
            self.format = reader.format().to_vec();
            self.output.write_all(&self.format)?;
        }
        while !bytes.is_empty() {
            let mut buffer = vec![0; (bytes.end - bytes.start).min(COPY_BYTES) as usize];
            reader.file().read_exact_at(&mut buffer, bytes.start)?;
            self.output.write_all(&buffer)?;
            bytes.start += buffer.len() as u64;
        }
        Ok(())
    }
}
