//! The text of the types in `explain::forecast`.

use std::fmt::{self, Display, Formatter};

use quorate_model::mariadb::{self as model};

use super::{join, ms};
use crate::mariadb::explain::{Caveat, Forecast, ForecastNote, Isolation, LogBehind, LogEnd, NoSuccessor};

impl Display for ForecastNote<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::TakesOver {
                node,
                received,
                caveats,
            } => write!(f, "{node} holds {received} and would take over{}", join(caveats, "")),
            Self::NoSuccessor(why) => why.fmt(f),
            Self::PausedUntilDeadline(by, then) => write!(f, "paused by {by}: no failover until it ends; then: {then}"),
            Self::PausedUntilResume(by, then) => {
                write!(f, "paused by {by}: no failover until `quorate resume`; then: {then}")
            }
            Self::BestCannotApply(obstacle) => write!(f, "the best node is {obstacle}"),
            Self::FailedWithSameError(node, error) => {
                write!(f, "{node} has failed to open for the same reason: {error}")
            }
            Self::TakesOverAfterRetry(node, why) => write!(f, "{node} would take over after a few seconds: {why}"),
            Self::SuccessorIsolated(why) => write!(f, "no replica could acknowledge the next primary's writes: {why}"),
        }
    }
}

impl Display for Caveat<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::AcknowledgerHangs(hung) => write!(
                f,
                ", after a few seconds: the server of {hung} hangs, and must be restarted to acknowledge"
            ),
            Self::NotReady(obstacle) => write!(f, ", but not at once: that waits for {obstacle}"),
            Self::AcknowledgerStopped(acknowledger, error) => write!(
                f,
                ", but may not open until the old primary is back: only {acknowledger} could acknowledge, and it has \
                 stopped receiving ({error})"
            ),
            Self::InternalTableAltered(finding) => write!(f, ", but {}", finding.problem),
            Self::UnreachableForRouters(error) => write!(f, ", but most routers cannot connect to it at {error}"),
            Self::LocalChange(local_change) => write!(
                f,
                ", as the last resort after half a minute: only this node {local_change}"
            ),
        }
    }
}

impl Display for Isolation<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partitioned(partition) => write!(f, "{partition}; check the firewalls between them"),
            Self::CannotReplicate(acknowledger, error) => write!(f, "{acknowledger} is stuck: {error}"),
        }
    }
}

impl Display for NoSuccessor<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlyLocallyChanged(node) => write!(
                f,
                "only {node} is left, whose data differ: the primary has some seconds to recover"
            ),
            Self::CannotOpen(obstacle) => obstacle.fmt(f),
            Self::NoCandidate => f.write_str("no eligible node holds everything that may have been acknowledged"),
            Self::NoWritableCandidate(node, stall) => write!(
                f,
                "no eligible node holds everything that may have been acknowledged and can take writes ({node}: \
                 {stall})"
            ),
            Self::NoAcknowledger(candidate) => write!(
                f,
                "{candidate} could become primary, but no replica could acknowledge its writes until another \
                 node is back, the old primary or a replica"
            ),
            Self::NoPrimary(epoch) => write!(f, "there is no primary in epoch {epoch}"),
            Self::AckSetEmpty => f.write_str("the ack set is empty: only the primary holds what it acknowledges"),
            Self::MemberSilent(member, silence) => write!(
                f,
                "{member} may hold acknowledged writes and is silent for {}",
                ms(*silence)
            ),
            Self::MemberDirectoryReplaced(member) => write!(
                f,
                "{member} may have held acknowledged writes, but its data directory was replaced"
            ),
            Self::MemberDown(member) => write!(f, "{member} may hold acknowledged writes and its server does not run"),
            Self::MemberHangs(member, stall) => write!(f, "{member} may hold acknowledged writes, and {stall}"),
            Self::MemberCannotVouch(member) => write!(f, "{member} cannot confirm its received position"),
            Self::MemberRewound(rewind) => write!(f, "acknowledged writes could be lost: {rewind}"),
            Self::NoSafetyProof(epoch, missing) => write!(
                f,
                "acknowledged writes could be lost: epoch {epoch} waits for {}",
                join(missing, "; ")
            ),
            Self::ElectedSilent(elected, epoch) => {
                write!(f, "{elected} is elected for epoch {epoch} but does not report")
            }
            Self::NoneCanApply => {
                f.write_str("no reachable node has and can apply all writes that may have been acknowledged")
            }
        }
    }
}

impl Display for LogBehind<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            supervisor,
            end,
            node,
            promised,
        } = self;
        write!(
            f,
            "the log of supervisor {supervisor} {end}, and {node} has reached epoch {promised}"
        )
    }
}

impl Display for LogEnd {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("is empty"),
            Self::InEpoch(epoch) => write!(f, "ends in epoch {epoch}"),
            Self::BeforeOpening(epoch) => write!(f, "ends before epoch {epoch} opens"),
        }
    }
}

impl From<Forecast<'_>> for model::Forecast {
    fn from(forecast: Forecast<'_>) -> Self {
        Self {
            successor: forecast.successor.cloned(),
            backlog: forecast.backlog,
            applying: forecast.applying,
            note: forecast.note.to_string(),
            silence_threshold: forecast.silence_threshold,
        }
    }
}
