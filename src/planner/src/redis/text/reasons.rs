//! The reasons for and against promoting a replica, starting or killing a server, and executing a step.

use std::fmt::{self, Display, Formatter};

use crate::redis::audit::Violation;
use crate::redis::gate::{SafeToKill, SafeToStart, UnsafeToStart};
use crate::redis::ineligibility::{Ineligibility, NoCandidate};
use crate::redis::offsets::OffsetGap;

impl Display for NoCandidate {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoReachableReplica => f.write_str("it has no reachable replica"),
            Self::AllIneligible(replicas) => {
                let each: Vec<String> = replicas.iter().map(|(id, why)| format!("{id} {why}")).collect();
                f.write_str(&each.join("; "))
            }
            Self::IncomparableOffsets => {
                f.write_str("its replicas have different replication IDs, so their offsets cannot be compared")
            }
            Self::BehindReplicaInMaintenance { best, ahead } => {
                write!(f, "{best} lacks writes that {ahead} has, which is in maintenance mode")
            }
            Self::MayBeBehindUnresponsiveReplica {
                best,
                bytes,
                unresponsive,
            } => write!(
                f,
                "{best} lacks {bytes} bytes, and {unresponsive}, which may have them, is unreachable"
            ),
        }
    }
}

/// Follows the replica's name.
impl Display for Ineligibility {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::InMaintenance => f.write_str("is in maintenance mode"),
            Self::Syncing => f.write_str("has not finished its initial full sync"),
            Self::EmptyAtOffsetZero => {
                f.write_str("has no replication offset: it was never in sync, or nothing was ever written")
            }
            Self::ForeignData => f.write_str("has the data of another shard"),
            Self::UnawareOfSlots => f.write_str("does not know that it serves any slots"),
            Self::Barred => f.write_str("is barred from elections because it may lack writes"),
            Self::BelowRequiredOffset => f.write_str("lacks writes or migrated keys that only its master has"),
            Self::ForgotOffset => f.write_str("has an unknown replication offset"),
            Self::Lagging { ms } => write!(f, "lacks the last {} s: it was lagging", ms.div_ceil(1000)),
            Self::RecordedAsLagging => f.write_str("is recorded as lagging and was not seen to catch up"),
            Self::MayLackMigratedKeys { bytes } => write!(
                f,
                "lacks {bytes} bytes, which may be keys that were migrating to its master"
            ),
            Self::WipedByAnotherServer => f.write_str("now replicates from another master, and is empty"),
            Self::NotSyncedSinceStart { keys } => {
                write!(f, "has {keys} keys, but was not in sync since it was started")
            }
            Self::LinkDown { ms } => write!(
                f,
                "lacks the last {} s: its replication link was down for that long",
                ms.div_ceil(1000)
            ),
        }
    }
}

impl SafeToStart {
    /// The reason in words, for the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AloneWithData => "no other node is reachable, and it has its data",
            Self::OwnsNoSlots => "it serves no slots now",
            Self::HasDataAndNoCandidate => "it has its data, and no replica can be promoted",
            Self::ShardIsEmpty => "no node has any data",
        }
    }
}

impl Display for UnsafeToStart {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::AloneWithoutData => f.write_str("no node that might have its data is reachable"),
            Self::ReplicasMayHaveData(why) => write!(f, "its replicas cannot be promoted: {why}"),
        }
    }
}

impl SafeToKill {
    /// The reason in words, for the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Replaced => "a replica was promoted in its place",
            Self::ShardIsEmpty => "it is empty, and so are its replicas",
        }
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AutomationDisabled => "automatic repairs are switched off",
            Self::Maintenance => "the node is in maintenance mode",
            Self::MasterAlive => "the master still answers",
            Self::NoCopy => "the node is not a synchronized replica of that master",
            Self::Stale => "the replica may be more than 3 s behind",
            Self::NotBest => "another replica has more data",
            Self::UnapprovedLoss => "the loss of data is not committed under `policy: cache`",
            Self::OnlyCopy => "the node may have the only copy of its data",
        })
    }
}

impl Display for OffsetGap {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (
            bytes,
            Self {
                observed_offset,
                inherited_offset,
            },
        ) = (self.bytes(), self);
        write!(
            f,
            "offset gap: {bytes} bytes (its offset is {inherited_offset}, the former master was last seen at {observed_offset})"
        )
    }
}
