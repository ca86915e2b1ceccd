//! The reasons for the changes and orders of a plan.

use quorate_model::mariadb::{Admission, Evidence, Gtid, GtidSet, Rebuild};
use quorate_model::{Cause, Epoch, Incarnation, NodeId};

use super::ackset::AckSetChange;
use super::evidence::{Election, EpochFact};
use super::node::{Divergence, VersionConflict};
use super::rebuild::{CancelCause, RebuildCause};

/// Why the plan has a change or an order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reason<'a> {
    KeepsBinlog(&'a GtidSet),
    Serves(Epoch),
    RebuildRequired(RebuildCause<'a>),
    ReceivesSeed(&'a NodeId),
    AwaitsFirstPrimary,
    AllNodesSeeded,
    AllNodesEmpty,
    Elected(Election<'a>),
    Suspected(&'a Cause, &'a [Evidence]),
    RecoveredInPause,
    Promotes(Epoch),
    PromotesOnReconnect(Epoch),
    Opens(Gtid, &'a Evidence),
    Freezes,
    IsRevoked(Epoch),
    FencesOldPrimary(Epoch),
    Revokes(Epoch),
    Follows(&'a NodeId, Epoch),
    Outdated(VersionConflict<'a>),
    Diverged(Divergence<'a>),
    RestartsAfterExit(&'a str),
    StartsReadOnly,
    NotFenced(Epoch),
    Registers {
        incarnation: &'a Incarnation,
        server_id: u32,
    },
    TooManyRouters(usize),
    NewRouters(&'a Admission),
    RoutersRemoved(&'a Admission),
    Observed(EpochFact<'a>),
    HandsOver(EpochFact<'a>, &'a NodeId),
    CannotRecover(RebuildCause<'a>),
    RebuildCancelled(CancelCause),
    AwaitsRegistration,
    Rebuilds(&'a NodeId, &'a Rebuild),
    AckSet(AckSetChange<'a>),
}
