//! Extractors for bodies, paths and queries that reject with the API's error format.

use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::StatusCode;
use quorate_api::rest::ErrorCode;
use serde::de::DeserializeOwned;

use super::error::ApiError;

/// The limit on a request body. The largest legitimate one holds a reason of 500 bytes.
pub(super) const BODY_BYTES_MAX: usize = 64 * 1024;

/// A JSON body.
#[derive(Debug)]
pub(super) struct Body<T>(pub(super) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self, ApiError> {
        // Ignoring `?cluster=` or `?dry_run=` would make a change that the caller did not intend.
        if request.uri().query().is_some_and(|query| !query.is_empty()) {
            return Err(ApiError::new(
                ErrorCode::Malformed,
                "this request takes no query parameters",
                "put them into the JSON body",
            ));
        }
        Ok(Self(axum::Json::from_request(request, state).await?.0))
    }
}

/// Path parameters.
#[derive(Debug, FromRequestParts)]
#[from_request(via(axum::extract::Path), rejection(ApiError))]
pub(super) struct Path<T>(pub(super) T);

/// Query parameters.
#[derive(Debug, FromRequestParts)]
#[from_request(via(axum::extract::Query), rejection(ApiError))]
pub(super) struct Query<T>(pub(super) T);

const SEE_OPENAPI: &str = "see /openapi.json";

impl From<JsonRejection> for ApiError {
    fn from(rejection: JsonRejection) -> Self {
        let text = rejection.body_text();
        match rejection {
            JsonRejection::JsonDataError(_) => Self::new(ErrorCode::Invalid, text, SEE_OPENAPI),
            JsonRejection::JsonSyntaxError(_) => Self::new(ErrorCode::Malformed, text, "send JSON"),
            JsonRejection::MissingJsonContentType(_) => Self::new(
                ErrorCode::UnsupportedMedia,
                text,
                "send `Content-Type: application/json`",
            ),
            other if other.status() == StatusCode::PAYLOAD_TOO_LARGE => Self::new(
                ErrorCode::TooLarge,
                "the body is too large",
                "no request needs more than 64 KiB",
            ),
            _ => Self::new(ErrorCode::Malformed, text, SEE_OPENAPI),
        }
    }
}

impl From<PathRejection> for ApiError {
    fn from(rejection: PathRejection) -> Self {
        Self::new(ErrorCode::Malformed, rejection.body_text(), SEE_OPENAPI)
    }
}

impl From<QueryRejection> for ApiError {
    fn from(rejection: QueryRejection) -> Self {
        Self::new(ErrorCode::Malformed, rejection.body_text(), SEE_OPENAPI)
    }
}
