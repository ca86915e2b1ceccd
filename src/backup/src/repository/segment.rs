//! Binlog segments. A segment is one file whose name holds its range and checksum, so a listing shows the whole chain.

use std::io::Seek as _;

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use tokio::io::AsyncRead;

use super::codec::{CHUNK_BYTES, INDEX_BYTES_MAX, Section, read_chunk};
use super::file::Destination;
use super::lineage::{escape, unescape};
use super::{Entry, Lineage, StoredFile};
use crate::{Context as _, Error, Progress, Result};

/// The directory with one archive for each cluster.
pub(crate) const BINLOG: &str = "binlog";
/// A larger compressed segment is spooled to a temporary file. Keep this small: after freeing a block, glibc retains up to twice its size
/// in every thread's arena.
const SPOOL_MEMORY_BYTES: usize = CHUNK_BYTES;

/// The transactions and the time that a segment covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentRange {
    /// The transaction before its first.
    pub after: Gtid,
    /// Its last transaction.
    pub last: Gtid,
    /// The start of its time span.
    pub from: UnixMillis,
    /// The end of its time span.
    pub to: UnixMillis,
}

/// A file of the binlog archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// What it covers.
    pub range: SegmentRange,
    /// Its content.
    pub file: StoredFile,
}

impl SegmentRange {
    fn order(&self) -> (u64, u64, UnixMillis) {
        (self.after.seq, self.last.seq, self.to)
    }
}

impl Segment {
    /// The leading sequence number makes names sort in replay order.
    fn stem(range: SegmentRange, file: &StoredFile) -> String {
        let SegmentRange { after, last, from, to } = range;
        format!(
            "{:020}_{after}_{last}_{}_{}_{}_{}",
            after.seq, from.0, to.0, file.bytes, file.sha256
        )
    }

    fn parse(directory: &str, extension: &str, name: &str, stored_bytes: u64) -> Option<Self> {
        let fields: Vec<&str> = name.strip_suffix(extension)?.split('_').collect();
        let [_, after, last, from, to, bytes, sha256] = fields[..] else {
            return None;
        };
        Some(Self {
            range: SegmentRange {
                after: after.parse().ok()?,
                last: last.parse().ok()?,
                from: UnixMillis(from.parse().ok()?),
                to: UnixMillis(to.parse().ok()?),
            },
            file: StoredFile {
                path: [directory, name].join("/"),
                sha256: sha256.to_owned(),
                stored_bytes,
                bytes: bytes.parse().ok()?,
            },
        })
    }
}

impl Lineage {
    /// Stores a segment. `index` has at most 4 MiB, and is invisible to stock tools.
    pub async fn put_segment(
        &self,
        cluster: &str,
        range: SegmentRange,
        index: &[u8],
        mut reader: impl AsyncRead + Unpin + Send,
    ) -> Result<Segment> {
        if index.len() > INDEX_BYTES_MAX {
            return Err(Error::invalid(format!(
                "the index of a binlog segment has {} bytes; the limit is {INDEX_BYTES_MAX}",
                index.len()
            )));
        }
        let (mut spool, progress) = (tempfile::spooled_tempfile(SPOOL_MEMORY_BYTES), Progress::default());
        let mut file = Box::pin(self.encode(index, &mut reader, Destination::Spool(&mut spool), &progress)).await?;
        file.path = format!(
            "{}/{}{}",
            directory(cluster),
            Segment::stem(range, &file),
            self.extension()
        );
        self.confirm_claim().await?;
        let mut writer = self.store().create(&self.path(&file.path)).await?;
        spool.rewind().context("cannot read a temporary file")?;
        while let Some(chunk) = read_chunk(&mut spool).context("cannot read a temporary file")? {
            writer.write(chunk).await?;
        }
        writer.finish().await?;
        Ok(Segment { range, file })
    }

    /// All segments in GTID order. They can overlap after a write that timed out but succeeded.
    pub async fn segments(&self, cluster: &str) -> Result<Vec<Segment>> {
        self.segments_where(cluster, |_| true).await
    }

    /// The `wanted` segments in GTID order.
    pub async fn segments_where(
        &self,
        cluster: &str,
        wanted: impl Fn(&SegmentRange) -> bool + Clone + Send + 'static,
    ) -> Result<Vec<Segment>> {
        let (path, extension) = (directory(cluster), self.extension());
        let parse =
            move |name: &str, bytes| Segment::parse(&path, extension, name, bytes).filter(|it| wanted(&it.range));
        let by_name = parse.clone();
        let (inspect, select) = (
            move |name: &str| by_name(name, 0).is_some(),
            move |it: Entry| parse(&it.name, it.bytes),
        );
        let mut segments = self.files_inspecting(&directory(cluster), inspect, select).await?;
        segments.sort_unstable_by_key(|segment| segment.range.order());
        Ok(segments)
    }

    /// The ranges of all segments in GTID order, which take far less memory than the segments.
    pub async fn segment_ranges(&self, cluster: &str) -> Result<Vec<SegmentRange>> {
        let extension = self.extension();
        let select = move |entry: Entry| Some(Segment::parse("", extension, &entry.name, 0)?.range);
        let mut ranges = self
            .files_inspecting(&directory(cluster), |_: &str| false, select)
            .await?;
        ranges.sort_unstable_by_key(SegmentRange::order);
        Ok(ranges)
    }

    /// The index that was stored with a segment. The whole file is checked.
    pub async fn segment_index(&self, segment: &Segment) -> Result<Vec<u8>> {
        let mut index = Vec::new();
        Box::pin(self.decode(&segment.file, Section::Index, &mut index, &Progress::default())).await?;
        Ok(index)
    }

    /// Deletes a segment.
    pub async fn remove_segment(&self, segment: &Segment) -> Result<()> {
        self.remove(&segment.file.path).await
    }

    /// The clusters that have an archive.
    pub(crate) async fn archived_clusters(&self) -> Result<Vec<String>> {
        Ok(self
            .directories(BINLOG)
            .await?
            .iter()
            .map(|name| unescape(name))
            .collect())
    }

    /// The sequence number below which pruning has deleted the segments. A damaged record must not prevent a restore.
    pub(crate) async fn expired_below(&self, cluster: &str) -> u64 {
        self.record(&format!("expired-{cluster}"))
            .await
            .ok()
            .flatten()
            .unwrap_or_default()
    }

    pub(crate) async fn set_expired_below(&self, cluster: &str, seq: u64) -> Result<()> {
        self.put_record(&format!("expired-{cluster}"), &seq).await
    }
}

fn directory(cluster: &str) -> String {
    format!("{BINLOG}/{}", escape(cluster))
}
