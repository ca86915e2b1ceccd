//! The wire protocol: paths, headers, error codes, and the message bodies that openraft does not define.

use std::fmt;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};

use crate::types::{LogId, Member, RaftId};

/// Version of this protocol. Peers of another version are refused.
pub(crate) const PROTOCOL: &str = "1";
/// Header with [`PROTOCOL`].
pub(crate) const HEADER_PROTOCOL: &str = "x-quorate-protocol";
/// Header with the cluster id.
pub(crate) const HEADER_CLUSTER: &str = "x-quorate-cluster";
/// Header with the Raft id of the intended recipient.
pub(crate) const HEADER_TARGET: &str = "x-quorate-target";

/// Paths of the calls.
pub(crate) mod path {
    pub(crate) const APPEND: &str = "/raft/v1/append";
    pub(crate) const VOTE: &str = "/raft/v1/vote";
    pub(crate) const PRE_VOTE: &str = "/raft/v1/pre-vote";
    pub(crate) const TRANSFER: &str = "/raft/v1/transfer";
    pub(crate) const SNAPSHOT: &str = "/raft/v1/snapshot";
    pub(crate) const STATUS: &str = "/raft/v1/status";
    pub(crate) const FORM: &str = "/raft/v1/form";
    pub(crate) const JOIN: &str = "/raft/v1/join";
    pub(crate) const ADMIT: &str = "/raft/v1/admit";
}

/// Why a peer refused a call. The set is closed; peers switch on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// 426: the peer speaks another protocol version.
    WrongProtocol,
    /// 409: the peer belongs to another cluster.
    WrongCluster,
    /// 421: another node answers at this address.
    WrongNode,
    /// 400: the body or a header does not decode, or the snapshot's hash does not match.
    BadRequest,
    /// 413: the body is larger than allowed.
    TooLarge,
    /// 503: the peer has no log yet, or membership is being changed; try again.
    NotReady,
    /// 421: only the leader handles this request; the `leader` field identifies it.
    NotLeader,
    /// 409: the peer's list of supervisors differs.
    PeersDiffer,
    /// 409: the name is held by a supervisor that is alive.
    NameInUse,
    /// 403: no supervisor of that name is configured.
    UnknownName,
    /// 500: Raft has stopped on the peer; its log has the cause.
    Stopped,
}

/// The body of an error response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireError {
    /// The kind of error.
    pub code: ErrorCode,
    /// A human-readable description.
    pub message: String,
    /// For [`ErrorCode::NotLeader`], the current leader, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Member>,
}

impl WireError {
    pub(crate) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            leader: None,
        }
    }

    pub(crate) fn stopped(error: impl fmt::Display) -> Self {
        Self::new(ErrorCode::Stopped, error.to_string())
    }

    fn status(&self) -> StatusCode {
        match self.code {
            ErrorCode::WrongProtocol => StatusCode::UPGRADE_REQUIRED,
            ErrorCode::WrongCluster | ErrorCode::PeersDiffer | ErrorCode::NameInUse => StatusCode::CONFLICT,
            ErrorCode::WrongNode | ErrorCode::NotLeader => StatusCode::MISDIRECTED_REQUEST,
            ErrorCode::BadRequest => StatusCode::BAD_REQUEST,
            ErrorCode::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            ErrorCode::NotReady => StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::UnknownName => StatusCode::FORBIDDEN,
            ErrorCode::Stopped => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for WireError {}

impl IntoResponse for WireError {
    fn into_response(self) -> Response {
        (self.status(), Json(self)).into_response()
    }
}

/// A supervisor's progress in forming or joining the Raft group, as reported to its peers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "phase")]
pub(crate) enum Phase {
    /// It has no identity yet.
    Empty,
    /// It has an identity but its log is empty.
    #[serde(rename = "named")]
    IdAssigned { cluster_id: String, node_id: RaftId },
    /// It holds a log.
    Running {
        cluster_id: String,
        node_id: RaftId,
        /// The members that it knows of.
        members: Vec<(RaftId, Member)>,
        /// Its current leader.
        leader: Option<Member>,
    },
}

/// The response to a status request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatusResponse {
    pub(crate) name: String,
    pub(crate) peers_digest: String,
    /// From the leader: the last committed entry that each member has acknowledged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) acknowledged: Vec<(RaftId, LogId)>,
    #[serde(flatten)]
    pub(crate) phase: Phase,
}

/// Sent by the initial voter with the lowest name to assign another voter its identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormRequest {
    pub(crate) cluster_id: String,
    pub(crate) node_id: RaftId,
    pub(crate) peers_digest: String,
}

/// Sent by a supervisor with an empty disk to request an id from the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinRequest {
    pub(crate) member: Member,
}

/// The response to a join request: the new identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinResponse {
    pub(crate) cluster_id: String,
    pub(crate) node_id: RaftId,
}

/// Sent by a supervisor with a new id, so that the leader makes it a voter in place of its previous id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AdmitRequest {
    pub(crate) node_id: RaftId,
    pub(crate) member: Member,
}
