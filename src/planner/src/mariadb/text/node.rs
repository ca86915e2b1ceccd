//! The text of the types in `explain::node`.

use std::fmt::{self, Display, Formatter};

use quorate_model::Bytes;
use quorate_model::mariadb::{RebuildProgress, RebuildStep};

use super::ms;
use crate::mariadb::explain::{Divergence, NodeNote, Obstacle, Partition, Rewind, Stall, VersionConflict};

impl Display for Stall<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::DiskBlocked(duration) => write!(f, "its disk takes no writes, for {}", ms(*duration)),
            Self::DiskFault(finding, duration) => write!(f, "{}, for {}", finding.problem, ms(*duration)),
            Self::ServerHangs(duration) => write!(f, "its server has not answered for {}", ms(*duration)),
        }
    }
}

impl Display for VersionConflict<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::OlderThanSource {
                node,
                node_series,
                source,
                source_series,
            } => write!(
                f,
                "{node} runs MariaDB {node_series} and does not replicate from {source}, which runs {source_series}: upgrade {node}"
            ),
            Self::CopyNeedsSameSeries {
                source,
                source_series,
                node,
                node_series,
            } => write!(
                f,
                "{source} runs MariaDB {source_series} and {node} {node_series}: a copy needs the same major version, so \
                 upgrade the older one"
            ),
        }
    }
}

impl Display for Rewind<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            position,
            watermark,
        } = self;
        write!(f, "{node} had {watermark} and now has ")?;
        if position.is_empty() {
            f.write_str("no transaction")?;
        } else {
            write!(f, "only {position}")?;
        }
        f.write_str(", as after a restore from an old snapshot")
    }
}

impl Display for Divergence<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Errant(node, gtid) => write!(f, "{node} holds {gtid}, an errant transaction"),
            Self::LocalChange(node, local_change) => write!(f, "{node} alone {local_change}"),
            Self::ApplierFailed(node, error) => write!(
                f,
                "{node} is permanently stuck and needs a rebuild: it cannot apply the primary's changes: {error}"
            ),
        }
    }
}

impl Display for Obstacle<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applying {
                node,
                missing,
                apply_time,
            } => write!(
                f,
                "{node} to apply what it has received ({missing} transactions, busy for {}: expect about as long \
                 again)",
                ms(*apply_time)
            ),
            Self::ApplierLocked { node, missing, lock } => write!(
                f,
                "{node} to apply what it has received ({missing} transactions; {}; a failover ends that within \
                 seconds)",
                lock.problem
            ),
            Self::ApplierDelayed { node, missing } => write!(
                f,
                "{node} to apply what it has received ({missing} transactions; MASTER_DELAY holds them back, and \
                 a failover lifts that)"
            ),
            Self::MissingPrivilege(node, finding) => write!(
                f,
                "{node} to get its privileges back: {}; {}",
                finding.problem, finding.remedy
            ),
            Self::ApplierStopped(node) => write!(
                f,
                "{node}, whose applier was stopped before the end of its relay log, and starts again once there \
                 is no primary"
            ),
            Self::ApplierFailed(node, error) => write!(
                f,
                "{node}, whose applier cannot reach the end of its relay log: {error}"
            ),
        }
    }
}

impl Display for Partition<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { from, to, error } = self;
        write!(f, "{from} cannot connect to {to} at {error}")
    }
}

impl Display for NodeNote<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NeverReported => f.write_str("no report yet"),
            Self::Silent(silence) => write!(f, "no report for {}", ms(*silence)),
            Self::ServerNotRunning => f.write_str("server not running"),
            Self::ServerExited(exit) => exit.fmt(f),
            Self::AgentStopping => f.write_str("its agent was signalled to stop"),
            Self::StartStalled(stall) => write!(f, "its server is not up: {stall}"),
            Self::ServerStarting => f.write_str("server starting"),
            Self::Stalled(stall) => stall.fmt(f),
            Self::DirectoryReplaced => {
                f.write_str("its data directory was replaced: it no longer has the writes that it acknowledged")
            }
            Self::Rewound(rewind) => rewind.fmt(f),
            Self::Diverged(divergence) => divergence.fmt(f),
            Self::Outdated(conflict) => conflict.fmt(f),
            Self::AwaitsPrimary => f.write_str("waits for a primary"),
            Self::PrimaryUnreachable(primary, error) => write!(f, "cannot connect to {primary} at {error}"),
            Self::ReplicationStopped(error) => error.fmt(f),
            Self::OrderFails(why) => f.write_str(why),
            Self::ApplierStopped => f.write_str("applier stopped"),
            Self::PrimaryIdle(duration) => write!(
                f,
                "has applied all that was sent; the primary has committed nothing for {}",
                ms(*duration)
            ),
            Self::Replicating => f.write_str("replicating"),
            Self::LaggingBecause(lag, finding) => write!(f, "{} behind: {}", ms(*lag), finding.problem),
            Self::Lagging(lag) => write!(f, "{} behind", ms(*lag)),
            Self::CopyStalled(progress) => stalled_copy(f, progress),
            Self::Rebuilding(progress) => rebuild_progress(f, progress),
            Self::Serving(epoch) => write!(f, "serving under epoch {epoch}"),
            Self::CommitsWait(finding) => f.write_str(&finding.problem),
            Self::ReadyToOpen => f.write_str("ready to open"),
            Self::Busy(doing) => doing.fmt(f),
            Self::Elected => f.write_str("elected"),
            Self::AwaitsElection => f.write_str("revoked, waiting for the election"),
            Self::ReadOnly => f.write_str("read-only, waiting"),
            Self::Receiving(source) => write!(f, "receives from {source}"),
            Self::Connecting(source) => write!(f, "connecting to {source}"),
            Self::ChangingRole => f.write_str("changing its role"),
            Self::ReportsServing(epoch) => write!(f, "its agent reports that it serves epoch {epoch}"),
            Self::ReportsFollowing(source, epoch) => {
                write!(f, "its agent reports that it follows {source} in epoch {epoch}")
            }
            Self::ReportsPromise(promised) => write!(f, "its agent reports that it has promised epoch {promised}"),
        }
    }
}

fn stalled_copy(f: &mut Formatter<'_>, progress: &RebuildProgress) -> fmt::Result {
    let (step, source, copied) = (progress.step, &progress.source, Bytes(progress.copied));
    write!(f, "{step} from {source}: {copied} so far, but {source} does not answer")
}

fn rebuild_progress(f: &mut Formatter<'_>, progress: &RebuildProgress) -> fmt::Result {
    let (step, source, copied) = (progress.step, &progress.source, Bytes(progress.copied));
    match step {
        RebuildStep::Copying if progress.total > 0 => {
            let (total, rate) = (Bytes(progress.total), Bytes(progress.rate()));
            write!(f, "{step} from {source}: {copied} of {total}, {rate}/s")
        }
        RebuildStep::Copying => write!(f, "{step} from {source}: {copied}"),
        RebuildStep::Waiting => write!(f, "waiting to copy from {source}"),
        RebuildStep::Preparing | RebuildStep::Installing => write!(f, "{step} the copy of {source}"),
    }?;
    if let Some(left) = progress.remaining() {
        write!(f, ", about {} s left", left.as_secs())?;
    }
    match &progress.error {
        Some(error) if step == RebuildStep::Waiting => write!(f, "; {error}"),
        Some(error) => write!(f, "; previous attempt: {error}"),
        None => Ok(()),
    }
}
