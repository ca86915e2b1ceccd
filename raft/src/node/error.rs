//! The errors of a Raft node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::config::ConfigError;
use crate::identity::IdentityError;
use crate::log::LogError;
use crate::machine::SnapshotError;
use crate::types::{Member, RaftId};

/// The node could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings are wrong.
    #[error("the Raft settings are wrong")]
    Config(#[from] ConfigError),
    /// The data folder cannot be used.
    #[error("cannot use the data folder {}; check its owner and mode", path.display())]
    Folder {
        /// The folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The identity cannot be used.
    #[error("the identity of this disk cannot be used")]
    // The identity is a file with this disk's cluster and Raft id.
    Identity(#[from] IdentityError),
    /// The log cannot be used.
    #[error("the Raft log cannot be used")]
    Log(#[from] LogError),
    /// The snapshot cannot be used.
    #[error("the Raft snapshot cannot be used")]
    Snapshot(#[from] SnapshotError),
    /// The data directory has a log but no identity file.
    #[error(
        "{} has a log but no identity; put `identity.json` back, or move the folder aside and start with an empty \
         one: this supervisor rejoins under a new id",
        path.display()
    )]
    LogWithoutIdentity {
        /// The folder.
        path: PathBuf,
    },
    /// The log was purged beyond the end of the snapshot, so entries are missing.
    #[error(
        "the log in {} begins after entry {purged}, the snapshot ends at {snapshot_index:?}; put the snapshot back, or move \
         the folder aside and start with an empty one: this supervisor rejoins under a new id",
        path.display()
    )]
    Gap {
        /// The folder.
        path: PathBuf,
        /// Last purged entry.
        purged: u64,
        /// Last entry in the snapshot.
        snapshot_index: Option<u64>,
    },
    /// The address is taken.
    #[error("cannot listen on {addr}; choose another address or stop what uses it")]
    Listen {
        /// The address.
        addr: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// openraft refused to start.
    #[error("Raft does not start: {0}")]
    Raft(String),
}

/// A command was not committed, or it is not known whether it was.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Nothing was proposed: another supervisor leads.
    #[error("{}", match leader {
        Some((id, member)) => format!("ask the leader: {member}, id {id}"),
        None => "there is no leader at the moment; try again".to_owned(),
    })]
    NotLeader {
        /// The current leader, if known.
        leader: Option<(RaftId, Member)>,
    },
    /// Nothing was proposed: this supervisor is not in a group yet.
    #[error("this supervisor has not joined its group yet; try again")]
    NotReady,
    /// Nothing was proposed: too large.
    #[error(
        "the command has {bytes} bytes, at most {} are allowed",
        crate::config::COMMAND_BYTES_MAX
    )]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// Nothing was proposed: it does not encode.
    #[error("the command does not encode: {0}")]
    Encode(String),
    /// The command may or may not be committed, now or later. Retry with the same idempotency key.
    #[error("the outcome is unknown ({why}); repeat with the same key")]
    Unknown {
        /// The cause.
        why: String,
    },
    /// Raft has stopped on this node; restart it.
    #[error("Raft has stopped on this supervisor ({0}); see its log, then restart it")]
    Stopped(String),
}

/// A linearizable read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node does not lead, or could not prove it.
    #[error("this supervisor could not prove that it leads: {0}")]
    NotLeader(String),
    /// Not in a group yet.
    #[error("this supervisor has not joined its group yet; try again")]
    NotReady,
    /// No quorum answered in time.
    #[error("no quorum answered within {0:?}")]
    Timeout(Duration),
}

/// A change of leadership or membership failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MemberError {
    /// Another supervisor leads.
    #[error("{}", match leader {
        Some((id, member)) => format!("ask the leader: {member}, id {id}"),
        None => "there is no leader at the moment; try again".to_owned(),
    })]
    NotLeader {
        /// The current leader, if known.
        leader: Option<(RaftId, Member)>,
    },
    /// Not in a group yet.
    #[error("this supervisor has not joined its group yet; try again")]
    NotReady,
    /// No such id.
    #[error("id {0} is not a member; see the member list")]
    UnknownId(RaftId),
    /// No other voter can take over leadership.
    #[error("no other voter has the whole log; try again once one has caught up")]
    NoSuccessor,
    /// The change would leave no voter, or another change is under way.
    #[error("the change was refused: {0}")]
    Refused(String),
    /// The change was begun and may still complete.
    #[error("not done within {0:?}; it may still complete: check the member list before you repeat it")]
    Timeout(Duration),
    /// Raft has stopped on this node.
    #[error("Raft has stopped on this supervisor ({0}); see its log, then restart it")]
    Stopped(String),
}
