//! A node's progress in forming or joining its group.

use std::collections::BTreeMap;
use std::error::Error;

use crate::causes::chain;
use crate::types::RaftId;

/// A node's progress in forming or joining its group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Formation {
    /// No attempt has been made yet.
    Starting,
    /// The disk is empty; the group forms or is joined once these peers agree.
    Waiting {
        /// The reason for waiting, by peer name.
        waiting_for: BTreeMap<String, String>,
    },
    /// The group exists. This node is requesting a new id, or has one and is catching up.
    Joining {
        /// The new id, once it has one.
        id: Option<RaftId>,
        /// The current step or the last error.
        detail: String,
    },
    /// This node is a member of its group.
    Member,
    /// The group has removed this id. To join again, move the data directory away and start with an empty one.
    Removed {
        /// The removed id.
        id: RaftId,
    },
    /// The disk is an old copy, and has lost entries that this id acknowledged. The node waits until the group can admit
    /// it under a new id.
    Rewound {
        /// The id of the old copy.
        id: RaftId,
        /// The reason for waiting.
        detail: String,
    },
    /// The node was rewound, and has stopped Raft. Start it again: it sets its files aside and joins under a new id.
    RejoinPending,
    /// Formation failed and needs an operator.
    Refused {
        /// The problem and its remedy.
        why: String,
    },
}

impl Formation {
    pub(super) fn refused(error: &dyn Error) -> Self {
        Self::Refused { why: chain(error) }
    }
}
