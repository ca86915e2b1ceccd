//! The text of the types in `explain::evidence`.

use std::fmt::{self, Display, Formatter};

use quorate_model::mariadb::Evidence;

use super::{join, ms};
use crate::mariadb::explain::{AbortCause, Election, EpochFact, Fact, SwitchoverCause};
use crate::mariadb::proof_kind::ProofKind;

impl Display for Fact<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::ServerNotRunning => f.write_str("its server is not running"),
            Self::ServerExited(exit) => write!(f, "its server exited: {exit}"),
            Self::ServerRestarted => f.write_str("its server was restarted"),
            Self::DirectoryReplacedBy(incarnation) => write!(f, "its data directory was replaced by {incarnation}"),
            Self::AgentRestarted => f.write_str("its agent was restarted, and the server with it"),
            Self::RestartedAndRevoked(epoch) => write!(f, "its server was restarted read-only (epoch {epoch})"),
            Self::Replicates(source) => write!(f, "it replicates from {source}"),
            Self::RestartedReadOnly => f.write_str("its server was restarted and is read-only"),
            Self::LinkReset(node, duration) => write!(f, "the link to {node} broke {} ago", ms(*duration)),
            Self::StreamEnded(node) => write!(f, "its stream from {node} ended"),
            Self::LinkDown(node) => write!(f, "its link to {node} is down"),
            Self::NoStream(primary) => write!(f, "no stream from {primary}"),
            Self::NothingReceived(primary, silence) => write!(f, "nothing from {primary} for {}", ms(*silence)),
            Self::CommitsStuckAtLastReport(duration) => {
                write!(f, "at its last report, commits had been stuck for {}", ms(*duration))
            }
            Self::UnreachableForRouters => f.write_str("no router can connect to it"),
            Self::SilentBeyondThreshold {
                node,
                silence,
                threshold,
            } => write!(
                f,
                "nothing from {node} for {} (threshold {})",
                ms(*silence),
                ms(*threshold)
            ),
            Self::NeverReported(node) => write!(f, "no report ever received from {node}"),
            Self::AcknowledgementLost => f.write_str("has received everything, and no acknowledgement arrived"),
            Self::CommitsStuck(duration) => write!(f, "commits stuck for {}", ms(*duration)),
            Self::Silent(silence) => write!(f, "no report for {}", ms(*silence)),
            Self::NoStreamFor(primary, duration) => write!(f, "no stream from {primary} for {}", ms(*duration)),
            Self::DirectoryReplaced => f.write_str("its data directory was replaced"),
            Self::NoStreamFromCandidate {
                candidate,
                address,
                duration,
            } => write!(
                f,
                "no stream from the candidate {candidate} at {address} for {}",
                ms(*duration)
            ),
            Self::SlowToApply(duration, obstacle) => {
                write!(f, "not ready after {}: waits for {obstacle}", ms(*duration))
            }
            Self::ReadyAlternative(received) => write!(f, "holds {received} and is ready"),
            Self::PromotionFailing(duration, error) => write!(f, "not ready after {}: {error}", ms(*duration)),
        }
    }
}

impl Display for EpochFact<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Received(received) => write!(f, "has received {received}"),
            Self::DeclaredLost { by, why } => {
                write!(f, "declared lost by {by}, with the writes that only it had: {why}")
            }
            Self::RevokedAndDiverged(epoch, received) => write!(
                f,
                "revoked for epoch {epoch}, diverged at {received} before it could acknowledge"
            ),
            Self::Revoked(epoch, received) => write!(f, "revoked for epoch {epoch}, received {received}"),
            Self::OldPrimaryDead(epoch, end) => {
                write!(f, "promised epoch {epoch}, server dead, its binlog ends at {end}")
            }
            Self::Frozen(position) => write!(f, "commits frozen at {position}"),
            Self::Pristine => f.write_str("initialised and never written to"),
            Self::HoldsSeed(seed) => write!(f, "holds the adopted data, {seed}"),
            Self::StartedEmpty => f.write_str("running read-only, never written to"),
            Self::StartedWithSeed => f.write_str("running read-only, holds the adopted data"),
            Self::RecoveredInPause(received) => write!(f, "recovered during a pause, with everything up to {received}"),
            Self::ReceivedNoMore(received) => write!(f, "has received no more than {received}"),
            Self::EpochRowAcknowledged(epoch_row) => write!(f, "epoch row {epoch_row} is acknowledged"),
            Self::NoOldPrimary => f.write_str("there was no previous primary"),
            Self::SamePrimary => f.write_str("it remains primary: there is no other old primary"),
            Self::BoundedReadFence => f.write_str("the policy does not wait for readers of the old primary"),
            Self::Fenced(fenced) => write!(f, "fenced for epoch {fenced}"),
            Self::RoutersConfirmed(epoch) => write!(f, "no connection of an epoch below {epoch} is left"),
            Self::LeasesExpired(duration) => write!(
                f,
                "every lease of the old primary has expired: none was granted for {}",
                ms(*duration)
            ),
            Self::PrimaryStopping { primary, target } => write!(f, "{primary} is shutting down; {target} is caught up"),
            Self::OlderReplicaCaughtUp { target, primary } => write!(
                f,
                "{target} has caught up, and its server is older than that of {primary}: it is the primary until \
                 it is upgraded"
            ),
            Self::PrimaryUnreachable(primary, error) => {
                write!(f, "{} ({error})", SwitchoverCause::Unreachable(primary))
            }
            Self::PrimaryLosesPackets(primary) => {
                write!(f, "the host of {primary} loses packets to peers that reach each other")
            }
            Self::SwitchoverAborted { why, epoch, bound } => write!(
                f,
                "switchover aborted ({why}): it remains primary under epoch {epoch} with everything up to {bound}"
            ),
            Self::PrimaryInMaintenance { primary, target } => {
                write!(f, "{primary} is in maintenance; {target} is caught up")
            }
        }
    }
}

impl Display for Election<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self {
            required,
            backlog,
            proof,
            ack_set,
        } = self;
        let (proof, members) = (describe_proof(*proof), join(ack_set, ", "));
        write!(
            f,
            "holds {required}, {backlog} transactions to apply; safe because {proof}; ack set {{{members}}}"
        )
    }
}

impl Display for AbortCause<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuccessorCaughtUp(duration) => write!(f, "no successor caught up within {}", ms(*duration)),
            Self::FreezeFailed(error) => write!(f, "commits could not be frozen: {error}"),
        }
    }
}

impl Display for SwitchoverCause<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::PlannedStop(primary) => write!(f, "planned stop of {primary}"),
            Self::OlderVersion(target) => write!(f, "the server of {target} is older"),
            Self::Unreachable(primary) => write!(f, "no router can connect to {primary}"),
            Self::PacketLoss(primary) => write!(f, "the host of {primary} loses packets"),
            Self::Maintenance(primary) => write!(f, "maintenance of {primary}"),
        }
    }
}

const fn describe_proof(kind: ProofKind) -> &'static str {
    match kind {
        ProofKind::Revoked => {
            "every member of the ack set is revoked and has confirmed its position, and none has received more"
        }
        ProofKind::Dead => "the old primary is down and its whole binlog was received",
        ProofKind::Frozen => "the old primary is frozen, and this node has received all of its writes",
        ProofKind::LossAccepted => "an operator declared the missing nodes lost, and no other node has received more",
        ProofKind::Seeded => "it holds the adopted data, and nothing has been written since",
        ProofKind::Pristine => "nothing has been written yet",
    }
}

/// Lists evidence with its sources.
pub(super) fn list_evidence(evidence: &[Evidence]) -> String {
    let item = |evidence: &Evidence| format!("{}: {}", evidence.source, evidence.fact);
    evidence.iter().map(item).collect::<Vec<_>>().join("; ")
}
