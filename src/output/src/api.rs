//! Maps errors of the REST client to problems and exit codes.

use quorate_api::client::ClientError;
use quorate_api::rest::ErrorCode;

use crate::{Exit, Problem};

/// Converts a failed call into a problem with a remedy and an exit code.
#[expect(clippy::needless_pass_by_value, reason = "made for map_err")]
pub fn problem(error: ClientError) -> anyhow::Error {
    let problem = match &error {
        ClientError::NoSupervisor => Problem::usage(
            "no supervisor is named",
            "give --api URL (or QUORATE_API), or point to a lab with --lab DIR (or QUORATE_LAB)",
        ),
        ClientError::Unreachable { .. } => Problem::new(
            error.to_string(),
            "check that the supervisors run and that --api names them; writes go on without them meanwhile",
        )
        .exiting(Exit::Unreachable),
        // The client has already retried for as long as an election may take.
        ClientError::Refused(body) if body.code == ErrorCode::NotLeader => Problem::new(
            "no supervisor leader has responded for several seconds; nothing was changed",
            "retry; `quorate status` shows which supervisors are down",
        )
        .exiting(Exit::NoQuorum),
        ClientError::Refused(body) if body.code == ErrorCode::NotFound => Problem::new(
            body.message.clone(),
            "the supervisors may be older than this command; `quorate status` shows their versions",
        )
        .exiting(Exit::Refused),
        ClientError::Refused(body) => Problem::new(body.message.clone(), body.hint.clone()).exiting(exit(body.code)),
        ClientError::Uncertain { .. } => Problem::new(error.to_string(), "see `quorate events`"),
        ClientError::Roots(_) => Problem::usage(
            error.to_string(),
            "--ca takes the PEM file of the root that signed the supervisors' certificates",
        ),
        ClientError::Setup(_) | ClientError::InvalidResponse { .. } | ClientError::Stream(_) => {
            Problem::new(error.to_string(), "compare `quorate --version` on both sides")
        }
    };
    problem.into()
}

const fn exit(code: ErrorCode) -> Exit {
    match code {
        ErrorCode::NoQuorum => Exit::NoQuorum,
        ErrorCode::Timeout => Exit::Unreachable,
        ErrorCode::Malformed | ErrorCode::Invalid | ErrorCode::Unauthenticated => Exit::Usage,
        ErrorCode::Internal | ErrorCode::ServerFailed | ErrorCode::Uncertain => Exit::Failure,
        _ => Exit::Refused,
    }
}
