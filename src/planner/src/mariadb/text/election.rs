//! The text of the types in `explain::election`.

use std::fmt::{self, Display, Formatter};

use super::ms;
use super::remedy::last_resort;
use crate::mariadb::explain::{FormingWait, MissingProof, NotRecovered, SeedProblem, Unelectable, UnknownPosition};

impl Display for SeedProblem<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflicting { one, other } => write!(
                f,
                "an operator: {one} and {other} hold separately adopted data; keep one, and move the other data \
                 directory away"
            ),
            Self::NoHolder => f.write_str("a running node with the adopted data"),
        }
    }
}

impl Display for FormingWait<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Seed(problem) => problem.fmt(f),
            Self::AllPriorityZero => f.write_str("every declared node has priority 0: none can become primary"),
            Self::SingleNode => f.write_str("only one node is declared: no replica could acknowledge its writes"),
            Self::Silent(node, silence) => write!(f, "{node}, silent for {}", ms(*silence)),
            Self::NeverReported(node) => write!(f, "{node}, which has not reported yet"),
            Self::SeedCopy(node) => write!(f, "{node} to receive the adopted data"),
            Self::ServerStart(node) => write!(f, "the server of {node} to start read-only"),
            Self::UnexpectedData(node, applied) => write!(
                f,
                "an operator: supervisors with empty logs found data on {node} ({applied}); restore their Raft \
                 logs, or empty all nodes and start from the newest data directory with `quorate adopt --datadir`"
            ),
            Self::Registration(node) => write!(f, "the data directory of {node} to be registered"),
        }
    }
}

impl Display for UnknownPosition<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::MemberNeverReported(member) => write!(
                f,
                "{member}, which may hold acknowledged writes and has not reported yet"
            ),
            Self::MemberDirectoryReplaced(member) => write!(
                f,
                "an operator: {member} may have held acknowledged writes, but its data directory was replaced"
            ),
            Self::RevocationStuck {
                member,
                epoch,
                error,
                silence,
            } => write!(
                f,
                "{member}, which must be revoked for epoch {epoch} and is stuck: {error} (last report {} ago)",
                ms(*silence)
            ),
            Self::Restarting { member, epoch, silence } => write!(
                f,
                "{member}, which must be revoked for epoch {epoch} and is starting read-only (last report {} ago)",
                ms(*silence)
            ),
            Self::RevocationUnconfirmed { member, epoch, silence } => write!(
                f,
                "{member}, which must be revoked for epoch {epoch} and has not confirmed yet (last report {} ago)",
                ms(*silence)
            ),
            Self::CannotVouch(member, silence) => write!(
                f,
                "{member}, which cannot confirm its received position (last report {} ago)",
                ms(*silence)
            ),
            Self::Rewound(rewind) => write!(f, "an operator: {rewind}"),
            Self::ServerDown(member, silence) => write!(
                f,
                "{member} is revoked, but its server does not run, so its position is not known (last report {} ago)",
                ms(*silence)
            ),
            Self::NeverReported(node) => write!(f, "{node}, which has not reported yet"),
            Self::DirectoryLost(node) => write!(f, "{node}, which has lost its data directory"),
            Self::NotFinal(node, silence) => {
                write!(f, "{node} to report its position (last report {} ago)", ms(*silence))
            }
        }
    }
}

impl Display for MissingProof<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::PositionOrConsent(node, why) => write!(f, "{why}. {}", last_resort(&[node])),
            Self::Seed(problem) => problem.fmt(f),
            Self::MemberPosition(why) => why.fmt(f),
            Self::AckSetWasEmpty => f.write_str(
                "the old primary: the ack set was empty, so it may be the only node with its acknowledged writes",
            ),
            Self::OldPrimaryReport(old) => write!(f, "or the end of the binlog of {old}, which has not reported"),
            Self::OldPrimaryBinlogEnd(old) => write!(f, "or proof of the end of the binlog of {old}, the old primary"),
            Self::OldPrimaryRewound(rewind) => write!(f, "or the whole binlog of the old primary: {rewind}"),
            Self::Freeze(old) => write!(f, "{old} to freeze its commits"),
            Self::NotPristine(node) => write!(f, "{node} has been written to: the first primary must be empty"),
            Self::DataNotAdopted(node) => write!(f, "an operator: {node} holds data that was not adopted"),
        }
    }
}

impl Display for Unelectable<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent(node, silence) => write!(f, "{node} is silent for {}", ms(*silence)),
            Self::ServerDown(node) => write!(f, "the server of {node} does not run"),
            Self::PriorityZero(node) => write!(f, "{node} has priority 0: it is never promoted"),
            Self::UnregisteredDirectory(node) => write!(f, "the data directory of {node} is not the registered one"),
            Self::NotRevoked(node, epoch) => write!(f, "{node} is not revoked for epoch {epoch} yet"),
            Self::Errant(node, gtid) => write!(f, "{node} holds {gtid}, an errant transaction"),
            Self::ApplierFailed(node, error) => write!(f, "{node} can never apply its relay log: {error}"),
            Self::Empty(node) => write!(f, "{node} is empty"),
            Self::BelowRequired {
                node,
                received,
                required: committed,
            } => {
                write!(f, "{node} has {received}, less than the agreed {committed}")
            }
            Self::NotPristine(node) => write!(f, "{node} has been written to"),
            Self::TruncatedAtRestart {
                node,
                received: has,
                min_position,
            } => {
                write!(
                    f,
                    "{node} has {has} since its restart, and had logged up to {min_position}"
                )
            }
            Self::BelowMinPosition {
                node,
                received: has,
                min_position,
                source,
            } => write!(f, "{node} has {has}, less than {min_position} of {source}"),
            Self::LocalChange(node, local_change) => write!(f, "{node} alone {local_change}"),
        }
    }
}

impl Display for NotRecovered<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ElectionInProgress => f.write_str("an election is in progress"),
            Self::StoppedOnPurpose(primary) => write!(f, "{primary} was stopped on purpose"),
            Self::Silent(primary, silence) => write!(f, "{primary} is silent for {}", ms(*silence)),
            Self::NotRestarted(primary) => write!(f, "the server of {primary} has not restarted read-only"),
            Self::DirectoryReplaced(primary) => write!(f, "{primary} has another data directory"),
            Self::Errant(primary, gtid) => write!(f, "{primary} holds {gtid}, an errant transaction"),
            Self::BelowRequired(primary, required) => write!(f, "{primary} lacks a part of the agreed {required}"),
            Self::Rewound(rewind) => rewind.fmt(f),
            Self::MemberPositionUnknown { member, primary } => write!(
                f,
                "{member} may have received more than {primary} holds, and has not reported its position"
            ),
            Self::MemberAhead { member, primary } => write!(f, "{member} has received more than {primary} holds"),
        }
    }
}
