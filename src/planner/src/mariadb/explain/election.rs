//! Why an epoch cannot begin, or a node cannot be elected.

use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet, ReplicationError};
use quorate_model::{Epoch, NodeId};

use super::node::Rewind;

/// Why the cluster's adopted data cannot be identified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SeedProblem<'a> {
    Conflicting { one: &'a NodeId, other: &'a NodeId },
    NoHolder,
}

/// A condition for the first epoch that is not met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FormingWait<'a> {
    Seed(SeedProblem<'a>),
    AllPriorityZero,
    SingleNode,
    Silent(&'a NodeId, Duration),
    NeverReported(&'a NodeId),
    SeedCopy(&'a NodeId),
    ServerStart(&'a NodeId),
    UnexpectedData(&'a NodeId, &'a GtidSet),
    Registration(&'a NodeId),
}

/// Why a node's final position, its received GTIDs after it was revoked, is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnknownPosition<'a> {
    MemberNeverReported(&'a NodeId),
    MemberDirectoryReplaced(&'a NodeId),
    RevocationStuck {
        member: &'a NodeId,
        epoch: Epoch,
        error: &'a str,
        silence: Duration,
    },
    Restarting {
        member: &'a NodeId,
        epoch: Epoch,
        silence: Duration,
    },
    RevocationUnconfirmed {
        member: &'a NodeId,
        epoch: Epoch,
        silence: Duration,
    },
    CannotVouch(&'a NodeId, Duration),
    Rewound(Rewind<'a>),
    ServerDown(&'a NodeId, Duration),
    NeverReported(&'a NodeId),
    DirectoryLost(&'a NodeId),
    NotFinal(&'a NodeId, Duration),
}

/// A condition that is still missing for a proof that a candidate has every acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingProof<'a> {
    /// The node's final position, or an operator's consent to losing the writes that only it had.
    PositionOrConsent(&'a NodeId, UnknownPosition<'a>),
    Seed(SeedProblem<'a>),
    MemberPosition(UnknownPosition<'a>),
    AckSetWasEmpty,
    OldPrimaryReport(&'a NodeId),
    OldPrimaryBinlogEnd(&'a NodeId),
    OldPrimaryRewound(Rewind<'a>),
    Freeze(&'a NodeId),
    NotPristine(&'a NodeId),
    DataNotAdopted(&'a NodeId),
}

/// Why a node may not be elected. `min_position` is what it must have received to have every acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unelectable<'a> {
    Silent(&'a NodeId, Duration),
    ServerDown(&'a NodeId),
    PriorityZero(&'a NodeId),
    UnregisteredDirectory(&'a NodeId),
    NotRevoked(&'a NodeId, Epoch),
    Errant(&'a NodeId, Gtid),
    ApplierFailed(&'a NodeId, &'a ReplicationError),
    Empty(&'a NodeId),
    BelowRequired {
        node: &'a NodeId,
        received: &'a GtidSet,
        required: &'a GtidSet,
    },
    NotPristine(&'a NodeId),
    TruncatedAtRestart {
        node: &'a NodeId,
        received: &'a GtidSet,
        min_position: &'a GtidSet,
    },
    BelowMinPosition {
        node: &'a NodeId,
        received: &'a GtidSet,
        min_position: &'a GtidSet,
        source: &'a NodeId,
    },
    LocalChange(&'a NodeId, &'a str),
}

/// Why a primary that crashed during a pause may not reopen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NotRecovered<'a> {
    ElectionInProgress,
    StoppedOnPurpose(&'a NodeId),
    Silent(&'a NodeId, Duration),
    NotRestarted(&'a NodeId),
    DirectoryReplaced(&'a NodeId),
    Errant(&'a NodeId, Gtid),
    BelowRequired(&'a NodeId, &'a GtidSet),
    Rewound(Rewind<'a>),
    MemberPositionUnknown { member: &'a NodeId, primary: &'a NodeId },
    MemberAhead { member: &'a NodeId, primary: &'a NodeId },
}
