//! API errors and their HTTP responses.

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate_api::rest::{ErrorBody, ErrorCode};
use quorate_model::mariadb::Phase;

use crate::mariadb::machine::Denied;

/// An error response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ApiError(ErrorBody);

impl ApiError {
    pub(super) fn new(code: ErrorCode, message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self(ErrorBody {
            code,
            message: message.into(),
            hint: hint.into(),
            retry_after_ms: code.retry_after_ms(),
            leader_api: None,
        })
    }

    pub(super) fn unknown(what: &str, name: &str) -> Self {
        Self::new(
            ErrorCode::Unknown,
            format!("there is no {what} `{name}`"),
            "see `quorate status`",
        )
    }

    pub(super) fn not_leader(leader: Option<(String, String)>) -> Self {
        let Some((name, api)) = leader else {
            return Self::new(
                ErrorCode::NoQuorum,
                "this supervisor knows of no leader at the moment",
                "retry; if it persists, check that a majority of the supervisors is running",
            );
        };
        let mut error = Self::new(
            ErrorCode::NotLeader,
            "this supervisor is not the leader",
            format!("ask {name} at {api}"),
        );
        error.0.leader_api = Some(api);
        error
    }

    /// Converts a denied request. `leader` is the current leader's name and base URL.
    pub(super) fn denied(denied: Denied, leader: Option<(String, String)>) -> Self {
        match denied {
            Denied::NotLeader => Self::not_leader(leader),
            Denied::NoQuorum => Self::new(
                ErrorCode::NoQuorum,
                "no quorum of supervisors answers",
                "bring supervisors back, then try again; `quorate status` shows whether writes go on meanwhile",
            ),
            Denied::LeadershipLost => Self::new(
                ErrorCode::Uncertain,
                "leadership ended while the change was in progress",
                "check `quorate events` before you repeat it",
            ),
            Denied::Paused { by, why } => Self::new(
                ErrorCode::Paused,
                format!("automatic action is paused by {by}: {why}"),
                "resume first",
            ),
            Denied::NotOpen { phase } => Self::new(
                ErrorCode::WrongPhase,
                format!("a change of primary is in progress ({})", phase_name(phase)),
                "wait until the epoch is open; `quorate explain` shows what it waits for",
            ),
            Denied::StaleEpoch { current } => Self::new(
                ErrorCode::StaleEpoch,
                format!("the current epoch is {current}, not the one in the request"),
                "check `quorate status` before you retry",
            ),
            Denied::UnknownNode { node } => Self::unknown("node", node.as_str()),
            Denied::Unknown { what, name } => Self::unknown(what, &name),
            Denied::Invalid { why, hint } => Self::new(ErrorCode::Invalid, why, hint),
            // The committed log format cannot store this operation in Raft yet.
            Denied::NotReplicated => Self::new(
                ErrorCode::FormatPending,
                "this operation needs log format 3, which the supervisors do not write yet",
                "upgrade all supervisors and wait for the rollback window (`upgrade_patience_s`) to end",
            ),
            Denied::PreconditionFailed { why, hint } => Self::new(ErrorCode::Unfit, why, hint),
            Denied::ServerFailed { why, hint } => Self::new(ErrorCode::ServerFailed, why, hint),
            Denied::Refused { why } => Self::new(ErrorCode::Refused, why, "see `quorate status`"),
            Denied::NotCommitted { why } => Self::new(ErrorCode::NoQuorum, why, "try again"),
            Denied::Busy => Self::new(ErrorCode::Busy, "too many requests are queued", "try again"),
            Denied::Defect => Self::new(
                ErrorCode::Internal,
                "the audit stopped the planner: a defect of this program",
                "`quorate explain` shows it; please report it",
            ),
        }
    }

    /// Replaces a code that clients older than 0.2.0 cannot parse, on the routes that they use.
    pub(super) fn for_older_clients(mut self) -> Self {
        if self.0.code == ErrorCode::FormatPending {
            self.0.code = ErrorCode::Refused;
        }
        self
    }

    pub(super) fn stopping() -> Self {
        Self::new(
            ErrorCode::NoQuorum,
            "this supervisor is stopping",
            "use another supervisor",
        )
    }

    pub(super) fn timeout() -> Self {
        Self::new(ErrorCode::Timeout, "the request timed out", "try again")
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.0.code.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let retry = self.0.retry_after_ms.map(|millis| millis.div_ceil(1000));
        let mut response = (status, Json(self.0)).into_response();
        let headers = response.headers_mut();
        if let Some(seconds) = retry {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

const fn phase_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Forming => "forming",
        Phase::Revoking => "revoking",
        Phase::Elected => "elected",
        Phase::Open => "open",
    }
}
