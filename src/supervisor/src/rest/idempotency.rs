//! Turns an `Idempotency-Key` header into the key of a log entry.

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use quorate_api::rest::{ErrorCode, IDEMPOTENCY_KEY, token_hash};
use quorate_model::OperationId;

use super::error::ApiError;
use super::extract::BODY_BYTES_MAX;

/// The hash of a request's JSON body, independent of whitespace and field order.
#[derive(Debug, Clone)]
struct BodyHash(String);

/// Middleware that hashes the body of a request with an idempotency key.
pub(super) async fn hash_body(request: Request, next: Next) -> Result<Response, ApiError> {
    if !request.headers().contains_key(IDEMPOTENCY_KEY) {
        return Ok(next.run(request).await);
    }
    let (mut parts, body) = request.into_parts();
    let bytes = to_bytes(body, BODY_BYTES_MAX).await.map_err(|_| {
        let hint = format!("send at most {BODY_BYTES_MAX} bytes");
        ApiError::new(ErrorCode::TooLarge, "the body is too large or incomplete", hint)
    })?;
    // The handler reports invalid JSON.
    let mut json: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
    json.sort_all_objects();
    parts.extensions.insert(BodyHash(token_hash(&json.to_string())));
    Ok(next.run(Request::from_parts(parts, Body::from(bytes))).await)
}

/// `api-KEY~REQUEST`, as two hashes. Different callers never share a KEY, and a known KEY with another REQUEST is
/// refused.
pub(super) fn operation_key(parts: &Parts, caller: &str) -> Result<Option<OperationId>, ApiError> {
    let (Some(header), Some(BodyHash(body))) = (parts.headers.get(IDEMPOTENCY_KEY), parts.extensions.get::<BodyHash>())
    else {
        return Ok(None);
    };
    let key = header.to_str().ok().filter(|key| !key.is_empty()).ok_or_else(|| {
        ApiError::new(
            ErrorCode::Malformed,
            "the Idempotency-Key header is empty or not ASCII",
            "use a random UUID",
        )
    })?;
    let key = token_hash(&format!("{key}\n{caller}"));
    let request = token_hash(&format!("{}\n{body}", parts.uri.path()));
    Ok(Some(OperationId::new(format!("api-{key:.32}~{request:.16}"))))
}
