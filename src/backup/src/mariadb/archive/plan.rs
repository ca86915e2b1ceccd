//! Turns a restore target into a base backup, an exact GTID and the segments between them.

use std::fmt;
use std::fs::File;
use std::path::Path;

use futures_util::TryStreamExt as _;
use quorate_model::UnixMillis;
use quorate_model::mariadb::{Gtid, GtidSet, HISTORY_DOMAIN};

use super::base::Details;
use super::chain::{Chain, Span};
use super::lookup::Segments;
use super::point::Point;
use super::segment::{Splicer, blocking, downloads};
use super::store::offsets;
use crate::repository::{Kind, Lineage, Manifest, Segment};
use crate::scratch_space::SERVER_BYTES;
use crate::{Context as _, Error, ErrorKind, Progress, Result, rfc3339};

/// The number of windows that an error message lists.
const WINDOWS_SHOWN: usize = 5;

/// The point to restore to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The end of the archive.
    Latest,
    /// The last transaction known to precede this time.
    Time(UnixMillis),
    /// This transaction, inclusive.
    Gtid(Gtid),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("the end of the archive"),
            Self::Time(time) => f.write_str(&rfc3339(*time)),
            Self::Gtid(gtid) => write!(f, "GTID {gtid}"),
        }
    }
}

/// The inputs of a restore.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The newest base backup at or before the target that is not known to be damaged.
    pub base: Manifest,
    /// Why newer base backups are unusable, newest first.
    pub skipped: Vec<Error>,
    /// Its position: the last GTID of each replicated domain.
    pub start: GtidSet,
    /// The resolved target.
    pub target: Point,
    /// The last of the following transactions that may also precede a target time.
    pub unplaced: Option<Gtid>,
    /// The segments to replay. They can overlap, and extend beyond both ends.
    pub segments: Vec<Segment>,
}

/// The content of the file that [`Plan::write_binlog`] wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extract {
    /// Zero if the base backup is at the target.
    pub transactions: u64,
    /// The position after the last one.
    pub position: GtidSet,
}

impl Plan {
    /// The least scratch space that a restore needs.
    pub(crate) fn bytes(&self) -> u64 {
        SERVER_BYTES + self.base.bytes() + self.segments.iter().map(|it| it.file.bytes).sum::<u64>()
    }

    /// Writes exactly the transactions after the base backup and up to the target as one binlog file.
    pub async fn write_binlog(&self, lineage: &Lineage, path: &Path, progress: &Progress) -> Result<Extract> {
        progress.step("downloading binlogs");
        let output = File::create(path).with_context(|| format!("cannot create {}", path.display()))?;
        let mut splicer = Splicer::new(output, self.start.clone().into(), self.target.gtid)?;
        let mut segments = downloads(lineage, self.segments.clone(), path.parent().unwrap_or(path), progress);
        while let Some(scanner) = segments.try_next().await? {
            splicer = blocking(move || splicer.append(scanner).map(|()| splicer)).await?;
        }
        splicer.finish()?;
        Ok(Extract {
            transactions: splicer.transactions,
            position: splicer.position.into(),
        })
    }
}

/// Plans a restore. It fails if the target is outside the restorable windows, and never substitutes an earlier one.
pub async fn plan(
    lineage: &Lineage,
    cluster: &str,
    target: Target,
    spool_dir: &Path,
    progress: &Progress,
) -> Result<Plan> {
    Box::pin(select(lineage, cluster, target, spool_dir, true, progress)).await
}

/// As [`plan`], but does not read the base backup. A restore checks it while unpacking, and plans again if it is damaged.
pub async fn plan_unchecked(
    lineage: &Lineage,
    cluster: &str,
    target: Target,
    spool_dir: &Path,
    progress: &Progress,
) -> Result<Plan> {
    Box::pin(select(lineage, cluster, target, spool_dir, false, progress)).await
}

async fn select(
    lineage: &Lineage,
    cluster: &str,
    target: Target,
    spool_dir: &Path,
    check_base: bool,
    progress: &Progress,
) -> Result<Plan> {
    if matches!(target, Target::Gtid(gtid) if gtid.domain != HISTORY_DOMAIN) {
        return Err(Error::invalid(format!(
            "cannot restore to {target}: the domain must be {HISTORY_DOMAIN}. Use a GTID from `quorate backup find`, or --to-time"
        )));
    }
    let chain = Chain::load(lineage, cluster).await?;
    if chain.bases.is_empty()
        || (target == Target::Latest && chain.spans.last().is_some_and(|span| !span.has_segments()))
    {
        // The chain omits damaged manifests. Without binlogs, an older base backup is no substitute for the newest.
        Box::pin(lineage.latest(Kind::Mariadb, cluster, None)).await?;
    }
    let outside = || outside_windows(&chain, cluster, target);
    let source = Segments {
        lineage,
        cluster,
        offsets: offsets(lineage, cluster).await?,
        spool_dir,
        progress,
    };
    let timed = match target {
        Target::Time(time) => Box::pin(source.at_time(&chain.segments, time)).await?,
        Target::Latest | Target::Gtid(_) => None,
    };
    let (timed, unplaced) = timed.unzip();
    let span = *chain
        .spans
        .iter()
        .rfind(|span| timed.map_or_else(|| holds(span, target), |point| span.contains(point.gtid)))
        .ok_or_else(outside)?;
    let oldest = span.base.ok_or_else(outside)?;
    let through = |seq: u64| chain.segments.partition_point(|segment| segment.last.seq <= seq);
    let segments = &chain.segments[through(span.start.gtid.seq)..through(span.end.gtid.seq)];
    let found = match target {
        Target::Gtid(gtid) => Box::pin(source.at_gtid(segments, gtid)).await?,
        Target::Latest | Target::Time(_) => timed,
    };
    let point = match (target, found) {
        (Target::Gtid(gtid), _) if gtid == oldest.gtid => oldest,
        (Target::Gtid(_), found) => found.ok_or_else(|| {
            Error::missing(format!("MariaDB cluster `{cluster}`: {target} is not in the archive; it is mistyped, or a failover discarded it. See `quorate backup find`"))
        })?,
        (Target::Time(time), Some(found)) if found.gtid.seq < oldest.gtid.seq && oldest.time <= time => oldest,
        (_, found) => found.unwrap_or(span.end),
    };
    let mut usable = chain.bases.clone();
    usable.retain(|(base, _)| span.contains(base.gtid) && base.gtid.seq <= point.gtid.seq);
    let skipped = if check_base {
        Box::pin(skip_damaged(lineage, &mut usable, progress)).await?
    } else {
        Vec::new()
    };
    let (base, manifest) = usable.last().ok_or_else(outside)?;
    let start = manifest.details::<Details>()?.position;
    let needed = Box::pin(source.between(segments, (base.gtid, &start), point.gtid)).await?;
    Ok(Plan {
        base: manifest.clone(),
        skipped,
        start: start.into(),
        target: point,
        unplaced: unplaced.flatten().filter(|last| last.seq > point.gtid.seq),
        segments: needed.ok_or_else(outside)?,
    })
}

/// Removes damaged backups from the end of `bases` and returns their errors. Fails with the first one if no backup is intact.
async fn skip_damaged(
    lineage: &Lineage,
    bases: &mut Vec<(Point, Manifest)>,
    progress: &Progress,
) -> Result<Vec<Error>> {
    let mut skipped = Vec::new();
    if bases.len() == 1 {
        // There is no alternative, and unpacking checks it anyway.
        return Ok(skipped);
    }
    while let Some((_, manifest)) = bases.last() {
        progress.step(format!("checking base backup {}", manifest.id));
        match lineage.check(manifest.file(super::BASE_FILE)?, progress).await {
            Ok(()) => return Ok(skipped),
            Err(error) if matches!(error.kind(), ErrorKind::Damaged | ErrorKind::Missing) => skipped.push(error),
            Err(error) => return Err(error),
        }
        bases.pop();
    }
    skipped.into_iter().next().map_or(Ok(Vec::new()), Err)
}

fn holds(span: &Span, target: Target) -> bool {
    match target {
        Target::Latest => true,
        // Any other time is found in a segment.
        Target::Time(time) => time == span.end.time,
        Target::Gtid(gtid) => span.contains(gtid),
    }
}

fn outside_windows(chain: &Chain, cluster: &str, target: Target) -> Error {
    let windows: Vec<_> = chain
        .windows()
        .iter()
        .rev()
        .take(WINDOWS_SHOWN)
        .map(ToString::to_string)
        .collect();
    if windows.is_empty() {
        return Error::missing(format!(
            "MariaDB cluster `{cluster}` has no base backup. Run `quorate backup create`"
        ));
    }
    let gap = chain
        .gaps()
        .pop()
        .map(|gap| format!(". Note that {gap}"))
        .unwrap_or_default();
    Error::missing(format!(
        "MariaDB cluster `{cluster}`: {target} is outside the restorable window. Choose --to-time or --to-gtid from {}{gap}",
        windows.join(", or from ")
    ))
}
