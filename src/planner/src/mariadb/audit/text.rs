//! The text of the audit's violations.
//!
//! In these messages, "agreed" means committed to Raft, "the gate" is the boot gate, and "a barrier" is the primary's
//! binlog position, which a remaining ack set member must reach before another leaves.

use std::fmt;

use super::defect::Defect;
use super::invariant::Invariant;

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl fmt::Display for Defect {
    #[expect(clippy::too_many_lines, reason = "a table with one message for each variant")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StaleOrder(node) => write!(f, "the order for {node} is not of the agreed epoch and index"),
            Self::OrderBelowPromise(node, epoch) => write!(f, "{node} has promised more than epoch {epoch}"),
            Self::UnprotectedWithoutCommit(node) => {
                write!(f, "{node} would commit without acknowledgements, which was not agreed")
            }
            Self::PrimaryOrderedToRevoke(node) => write!(f, "{node} is the primary and is ordered to revoke"),
            Self::FreezeWithoutHandover(node) => {
                write!(f, "{node} is ordered to freeze, but no handover from it is under way")
            }
            Self::FollowsUnelectedSource(node, source) => {
                write!(f, "{node} is ordered to follow {source}, which is not elected")
            }
            Self::PromotedWithoutElection(node) => {
                write!(f, "{node} is ordered to take a role that it was not elected for")
            }
            Self::CountsForeignAcks(node) => {
                write!(f, "{node} would count acknowledgements from outside the agreed ack set")
            }
            Self::PromotedAtWrongPosition(node) => write!(f, "{node} would not be asked for the agreed position"),
            Self::ServesUnopenedEpoch(node, epoch) => {
                write!(f, "{node} is ordered to serve, but epoch {epoch} is not open on it")
            }
            Self::AdmitsUnknownRouter(node) => write!(f, "{node} would admit a router that need not confirm epochs"),
            Self::ServesWithEmptyAckSet(node) => write!(f, "{node} would serve with no replica to acknowledge"),
            Self::FollowsWithUnknownPosition(node) => write!(
                f,
                "{node} is ordered to follow without a check of its received position"
            ),
            Self::FollowsWhileDiverged(node) => write!(f, "{node} has diverged and is ordered to follow"),
            Self::FollowsUnfenced(node) => write!(
                f,
                "{node} may still be a primary of a lower epoch and is ordered to follow without the gate"
            ),
            Self::LeaseForUnopenedEpoch(node, epoch) => {
                write!(f, "a lease for {node} of epoch {epoch}, which is not open on it")
            }
            Self::StaleRoutes => f.write_str("the route table is not of the agreed epoch and index"),
            Self::ReaderInMaintenance(node) => write!(f, "{node} would serve reads in maintenance"),
            Self::RoutesToUnopenedEpoch => f.write_str("the route table names a primary of an epoch that is not open"),
            Self::SeveralEpochSteps => f.write_str("more than one step of an epoch in one plan"),
            Self::ElectionOutOfTurn(epoch, current, phase) => {
                write!(f, "an election for epoch {epoch} while {current} is {phase:?}")
            }
            Self::OpeningOutOfTurn(epoch, current, phase) => {
                write!(f, "epoch {epoch} would open while {current} is {phase:?}")
            }
            Self::ChangeOutsideAuthority => f.write_str("the planner proposes a change outside its authority"),
            Self::StepWithoutEvidence(step) => write!(f, "{step:?} without evidence"),
            Self::BeginOutOfTurn(epoch, current, phase) => {
                write!(f, "epoch {epoch} would begin while {current} is {phase:?}")
            }
            Self::BeginWhilePaused => f.write_str("an epoch would begin while paused"),
            Self::CauseInWrongPhase(cause, phase) => write!(f, "`{cause}` in phase {phase:?}"),
            Self::SwitchoverIntoMaintenance(target) => write!(f, "switchover to {target}, which is in maintenance"),
            Self::OpensBeforeReady => f.write_str("open before the epoch row of its primary is acknowledged"),
            Self::OpensBeforeRowIsReplicated => f.write_str("open before any replica holds the epoch row"),
            Self::OpensBeforeReadFence => f.write_str("open while readers of the old primary may be left"),
            Self::AckSetChangeOutOfTurn(epoch, current, phase) => write!(
                f,
                "the ack set of epoch {epoch} would change while {current} is {phase:?}"
            ),
            Self::AckSetChangeWhilePaused => f.write_str("the ack set would change while paused"),
            Self::AckSetEmptied => f.write_str("the last member would leave the ack set"),
            Self::MemberDirectorySwapped(node) => {
                write!(f, "the data directory of {node} would be swapped within the ack set")
            }
            Self::PrimaryJoinsAckSet(node) => write!(f, "the primary {node} would acknowledge itself"),
            Self::ProtectionChangeOutOfTurn => {
                f.write_str("commit protection would change while a replica may acknowledge")
            }
            Self::FirstMemberLacksWrites(node) => write!(
                f,
                "{node} would join the empty ack set without everything that was committed before"
            ),
            Self::LeavesWhileCounted(node) => write!(
                f,
                "{node} would leave the ack set while the primary is ordered to count it"
            ),
            Self::LeavesWithoutPrimaryReport(node) => {
                write!(f, "{node} would leave the ack set without a report from the primary")
            }
            Self::LeavesWhileAcknowledging(node) => {
                write!(f, "{node} would leave the ack set while it may still acknowledge")
            }
            Self::LeavesWithoutPrimaryPosition(node) => write!(f, "{node} would leave the ack set without a barrier"),
            Self::LeavesWithOnlyCopy(node) => write!(
                f,
                "{node} would leave the ack set though it may hold the only copy of an acknowledged write"
            ),
            Self::NeededDirectoryReplaced(node) => write!(
                f,
                "the directory of {node} would be replaced while safety proofs depend on it"
            ),
            Self::RoutersNarrowedEarly(routers) => {
                write!(f, "only {routers} would be waited for while an agent may admit others")
            }
            Self::CandidateInOwnAckSet(candidate) => write!(f, "{candidate} would acknowledge itself"),
            Self::TakeoverWhilePaused(candidate) => write!(f, "{candidate} would take over while paused"),
            Self::CandidateNotRunning(candidate) => write!(f, "{candidate} is elected and is not known to run"),
            Self::CandidateNotRegistered(candidate) => {
                write!(f, "{candidate} is elected with a data directory that is not registered")
            }
            Self::KeptPrimaryDropsAckSet(candidate) => write!(
                f,
                "{candidate} stays primary, but its previous ack set would be dropped"
            ),
            Self::KeptPrimaryRequiresTooLittle(candidate, required) => write!(
                f,
                "{candidate} would be asked for {required}, less than it may have acknowledged"
            ),
            Self::CandidateLacksRequired(candidate) => {
                write!(f, "{candidate} does not hold what is required of the epoch")
            }
            Self::CandidateAheadOfTerm(candidate) => write!(
                f,
                "{candidate} holds more than its term would begin with: that would become errant"
            ),
            Self::CandidateDiverged(candidate) => write!(f, "{candidate} has diverged"),
            Self::ElectionWithoutProof(candidate) => {
                write!(f, "nothing proves that {candidate} holds every acknowledged write")
            }
            Self::BootstrapWithUnknownData(node) => write!(
                f,
                "first epoch, but {node} is not known to be empty or to hold the adopted data"
            ),
            Self::SeedCopyUnsafe(node) => write!(
                f,
                "{node} would be rebuilt before the first epoch, but it is not empty or there is no single seed"
            ),
            Self::RebuildOfUnregisteredDirectory(node) => write!(
                f,
                "the directory of {node} that would be given up is not the registered one"
            ),
            Self::RebuildWhilePaused(node) => write!(f, "the rebuild of {node} would begin while paused"),
            Self::RebuildInMaintenance(node) => write!(f, "the rebuild of {node} would begin in maintenance"),
            Self::RebuildOfPrimaryOrInElection(node) => write!(
                f,
                "{node} would be rebuilt while it is the primary, or during an election"
            ),
            Self::RebuildUnauthorised(node) => {
                write!(f, "the rebuild of {node} needs an operator's request, or has no reason")
            }
            Self::ConcurrentRebuild(node) => write!(f, "{node} would be rebuilt at the same time as another node"),
            Self::RebuildOfHealthyReplica(node) => write!(
                f,
                "{node} replicates without an error, and its directory would be discarded"
            ),
            Self::RebuildCancelledWithoutRequest(node) => write!(
                f,
                "the rebuild of {node} would be cancelled without an operator's request"
            ),
            Self::CopyOntoPrimaryOrSource(node) => {
                write!(f, "{node} is the primary, or its own source, and is ordered to rebuild")
            }
            Self::CopyOntoNeededNode(node) => write!(
                f,
                "{node} may hold the only copy of acknowledged writes and is ordered to rebuild"
            ),
            Self::CopyWithoutCommit(node) => write!(f, "{node} is ordered to rebuild, which was not agreed"),
            Self::CopyOntoOtherDirectory(node) => write!(
                f,
                "{node} has another directory than the one that was given up, and is ordered to rebuild"
            ),
            Self::CopyWhilePausedOrInElection(node) => {
                write!(f, "a copy for {node} would begin while paused, or during an election")
            }
            Self::AutomaticCopyInMaintenance(node) => {
                write!(f, "an automatic copy for {node} would begin in maintenance")
            }
            Self::CopyAcrossVersions(node, source) => write!(
                f,
                "{node} would get a copy of {source}, whose server has another major version"
            ),
            Self::CopyFromDivergedSource(node, source) => {
                write!(f, "{node} would be rebuilt from {source}, which has diverged")
            }
        }
    }
}
