//! What the audit can find wrong with a plan: one variant for each check.

use quorate_model::mariadb::{Admission, GtidSet, Phase};
use quorate_model::{Cause, Epoch, NodeId};

/// A change that advances an epoch, named as in [`quorate_model::Change`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochStep {
    /// The epoch begins.
    Begin,
    /// Its primary is elected.
    Elect,
    /// It opens to clients.
    Open,
}

/// What a plan would do wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Defect {
    // Orders, the lease and the route table.
    /// The node's order does not have the committed epoch and index.
    StaleOrder(NodeId),
    /// The node has promised a later epoch than this one, which its order has.
    OrderBelowPromise(NodeId, Epoch),
    /// The node is ordered to commit without acknowledgements, and the state does not allow that.
    UnprotectedWithoutCommit(NodeId),
    /// The primary is ordered to revoke.
    PrimaryOrderedToRevoke(NodeId),
    /// The node is ordered to freeze outside a handover from it.
    FreezeWithoutHandover(NodeId),
    /// The first node is ordered to follow the second, which is not the elected primary.
    FollowsUnelectedSource(NodeId, NodeId),
    /// The node is ordered to become the primary without having been elected.
    PromotedWithoutElection(NodeId),
    /// The node's order has a member that the committed ack set lacks.
    CountsForeignAcks(NodeId),
    /// The node's promotion does not require the committed position.
    PromotedAtWrongPosition(NodeId),
    /// The node is ordered to serve, and this epoch is not open on it.
    ServesUnopenedEpoch(NodeId, Epoch),
    /// The node's order admits a router that the state does not.
    AdmitsUnknownRouter(NodeId),
    /// The node is ordered to serve without a replica that acknowledges.
    ServesWithEmptyAckSet(NodeId),
    /// The node is ordered to follow while its server reports no position.
    FollowsWithUnknownPosition(NodeId),
    /// The node is ordered to follow although it has errant transactions.
    FollowsWhileDiverged(NodeId),
    /// The node is ordered to follow while it may still be an old primary.
    FollowsUnfenced(NodeId),
    /// The node gets a lease for an epoch that is not open on it.
    LeaseForUnopenedEpoch(NodeId, Epoch),
    /// The route table does not have the committed epoch and index.
    StaleRoutes,
    /// The route table sends reads to a node in maintenance.
    ReaderInMaintenance(NodeId),
    /// The route table names a primary whose epoch is not open.
    RoutesToUnopenedEpoch,

    // Changes of the state.
    /// The plan has more than one step of an epoch.
    SeveralEpochSteps,
    /// An election for the first epoch, while the second is current and in this phase.
    ElectionOutOfTurn(Epoch, Epoch, Phase),
    /// The first epoch opens, while the second is current and in this phase.
    OpeningOutOfTurn(Epoch, Epoch, Phase),
    /// The plan has a change that the planner may never propose.
    ChangeOutsideAuthority,
    /// A step of an epoch has no evidence.
    StepWithoutEvidence(EpochStep),
    /// The first epoch begins, while the second is current and in this phase.
    BeginOutOfTurn(Epoch, Epoch, Phase),
    /// An epoch begins during a pause.
    BeginWhilePaused,
    /// An epoch begins for a cause that cannot occur in this phase.
    CauseInWrongPhase(Cause, Phase),
    /// The target of a switchover is in maintenance.
    SwitchoverIntoMaintenance(NodeId),
    /// The epoch opens before its primary reports the epoch row as acknowledged.
    OpensBeforeReady,
    /// The epoch opens before a member of the ack set has the epoch row.
    OpensBeforeRowIsReplicated,
    /// The epoch opens while clients may still read from the old primary.
    OpensBeforeReadFence,
    /// The ack set of the first epoch changes, while the second is current and in this phase.
    AckSetChangeOutOfTurn(Epoch, Epoch, Phase),
    /// The ack set changes during a pause.
    AckSetChangeWhilePaused,
    /// The last member leaves the ack set, and the policy does not allow that.
    AckSetEmptied,
    /// The member stays in the ack set with another data directory.
    MemberDirectorySwapped(NodeId),
    /// The primary joins its own ack set.
    PrimaryJoinsAckSet(NodeId),
    /// The wait of commits for an acknowledgement is switched on or off while a replica may acknowledge.
    ProtectionChangeOutOfTurn,
    /// The node joins an empty ack set without all earlier commits.
    FirstMemberLacksWrites(NodeId),
    /// The member leaves the ack set while the primary's order counts it.
    LeavesWhileCounted(NodeId),
    /// The member leaves the ack set while the primary has not reported.
    LeavesWithoutPrimaryReport(NodeId),
    /// The member leaves the ack set while it may still acknowledge.
    LeavesWhileAcknowledging(NodeId),
    /// The member leaves the ack set while the primary reports no position.
    LeavesWithoutPrimaryPosition(NodeId),
    /// The member leaves the ack set before another has all acknowledged writes.
    LeavesWithOnlyCopy(NodeId),
    /// The node's data directory is replaced while a safety proof depends on it.
    NeededDirectoryReplaced(NodeId),
    /// The admitted routers are narrowed to these before the primary enforces that.
    RoutersNarrowedEarly(Admission),

    // Elections.
    /// The candidate is in its own ack set.
    CandidateInOwnAckSet(NodeId),
    /// During a pause, a node other than the last primary is elected.
    TakeoverWhilePaused(NodeId),
    /// The candidate is not known to run.
    CandidateNotRunning(NodeId),
    /// The candidate's data directory is not the registered one.
    CandidateNotRegistered(NodeId),
    /// The primary of an aborted switchover is elected without its previous ack set.
    KeptPrimaryDropsAckSet(NodeId),
    /// The primary of an aborted switchover is elected at a position below its acknowledged writes.
    KeptPrimaryRequiresTooLittle(NodeId, GtidSet),
    /// The candidate has not received the required position.
    CandidateLacksRequired(NodeId),
    /// The candidate has transactions beyond the start of its term.
    CandidateAheadOfTerm(NodeId),
    /// The candidate has errant transactions.
    CandidateDiverged(NodeId),
    /// No safety proof shows that the candidate has every acknowledged write.
    ElectionWithoutProof(NodeId),

    // The start of a cluster.
    /// The first epoch begins, and the node is not known to be empty or to have the seed.
    BootstrapWithUnknownData(NodeId),
    /// The node is rebuilt before the first epoch, and it has data or there is no single seed.
    SeedCopyUnsafe(NodeId),

    // Rebuilds.
    /// The rebuild discards a directory that is not the node's registered one.
    RebuildOfUnregisteredDirectory(NodeId),
    /// The node's rebuild begins during a pause.
    RebuildWhilePaused(NodeId),
    /// The node's rebuild begins during its maintenance.
    RebuildInMaintenance(NodeId),
    /// The node's rebuild begins while it is the primary, or while no epoch is open.
    RebuildOfPrimaryOrInElection(NodeId),
    /// The node's rebuild begins although rebuilds are manual, or it has no reason.
    RebuildUnauthorised(NodeId),
    /// The node's rebuild begins while another is active.
    ConcurrentRebuild(NodeId),
    /// The node's rebuild begins although it replicates without an error.
    RebuildOfHealthyReplica(NodeId),
    /// The planner cancels a rebuild that only an operator may cancel.
    RebuildCancelledWithoutRequest(NodeId),
    /// The node is ordered to rebuild, and is the primary or its own source.
    CopyOntoPrimaryOrSource(NodeId),
    /// The node is ordered to rebuild, and may have the only copy of acknowledged writes.
    CopyOntoNeededNode(NodeId),
    /// The node is ordered to rebuild without a committed rebuild.
    CopyWithoutCommit(NodeId),
    /// The node is ordered to rebuild, and its directory is not the discarded one.
    CopyOntoOtherDirectory(NodeId),
    /// The node's copy begins during a pause or an election.
    CopyWhilePausedOrInElection(NodeId),
    /// The copy for an automatic rebuild begins during the node's maintenance.
    AutomaticCopyInMaintenance(NodeId),
    /// The first node is rebuilt from the second, which has another major version.
    CopyAcrossVersions(NodeId, NodeId),
    /// The first node is rebuilt from the second, which has errant transactions.
    CopyFromDivergedSource(NodeId, NodeId),
}
