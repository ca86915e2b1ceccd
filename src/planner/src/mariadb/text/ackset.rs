//! The text of the types in `explain::ackset`.

use std::fmt::{self, Display, Formatter};

use super::ms;
use crate::mariadb::explain::{AckSetChange, JoinWait, JoiningReplica, RemovalCause};

impl Display for RemovalCause<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ToBeRebuilt => f.write_str("it is to be rebuilt"),
            Self::AllDirectoriesReplaced => {
                f.write_str("its data directory was replaced, and so was every other member's")
            }
            Self::NeverReported(silence) => write!(f, "no report for {}", ms(*silence)),
            Self::Silent(silence) => write!(f, "silent for {}", ms(*silence)),
            Self::DirectoryReplaced => f.write_str("its data directory was replaced"),
            Self::Undeclared => f.write_str("it is no longer declared"),
            Self::LocalChange(local_change) => write!(f, "only this node {local_change}"),
            Self::Outdated(conflict) => conflict.fmt(f),
            Self::Stuck(stall) => stall.fmt(f),
            Self::CannotVouch => f.write_str("its received position is not reliable"),
            Self::ServerDown => f.write_str("its server is down"),
            Self::ServerDownFor(duration) => write!(f, "server down for {}", ms(*duration)),
            Self::NothingReceived(duration) => write!(f, "nothing received for {}", ms(*duration)),
        }
    }
}

impl Display for JoinWait<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::RebuildEnd => f.write_str("the end of its rebuild"),
            Self::WritableDisk(stall) => write!(f, "a writable disk ({stall})"),
            Self::ServerResponse(stall) => write!(f, "a response from its server ({stall})"),
            Self::Registration(node) => write!(f, "the registration of the data directory of {node}"),
            Self::Stream(primary) => write!(f, "its stream from {primary}"),
            Self::SteadyStream(primary) => write!(f, "its stream from {primary} to be steady"),
            Self::Vouching => f.write_str("its confirmation that it has lost nothing"),
            Self::NoErrantTransactions => f.write_str("a history without errant transactions"),
            Self::RebuildOfLocalChange(local_change) => write!(f, "its rebuild: only this node {local_change}"),
            Self::Upgrade(conflict) => write!(f, "its upgrade: {conflict}"),
            Self::CatchUp(missing) => write!(f, "it to catch up: {missing} transactions are missing"),
        }
    }
}

impl Display for AckSetChange<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpensUnprotected(cause) => write!(
                f,
                "{cause}: no replica can acknowledge the epoch row, and commits continue without protection"
            ),
            Self::Joins(joiner) => write!(f, "joins the ack set: {joiner}"),
            Self::ContinuesUnprotected(cause) => write!(
                f,
                "{cause}: no replica can acknowledge, and commits continue without protection"
            ),
            Self::LeavesReplaced(cause) => write!(f, "leaves the ack set: {cause}"),
            Self::Leaves {
                cause,
                caught_up_member,
                binlog_end,
            } => write!(
                f,
                "leaves the ack set ({cause}): it can no longer acknowledge, and {caught_up_member} has received \
                 everything up to {binlog_end}"
            ),
            Self::ProtectionEnds => f.write_str("no replica can acknowledge any more"),
            Self::ProtectionResumes(joiner) => write!(f, "can acknowledge soon: {joiner}"),
            Self::JoinsAsFirstMember(binlog_end) => {
                write!(f, "joins the ack set: it has received everything up to {binlog_end}")
            }
        }
    }
}

impl Display for JoiningReplica<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { primary, missing } = self;
        write!(f, "follows {primary}, {missing} transactions behind")
    }
}
