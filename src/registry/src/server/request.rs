//! What all API requests share: authentication, the deadline, bounded bodies and the error format.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::Json;
use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use http::header::{AUTHORIZATION, CACHE_CONTROL, WWW_AUTHENTICATE};
use http::{HeaderValue, StatusCode};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::Registry;
use crate::wire::REQUEST_TIMEOUT;
use crate::{Error, ErrorCode, Result};

pub(super) const API_HINT: &str = "see the REST API in docs/models.md";
const REJECTION_BYTES_MAX: usize = 4096;

pub(super) async fn handle(State(registry): State<Arc<Registry>>, request: Request, next: Next) -> Response {
    let mut response = authenticated(&registry, request, next).await.into_response();
    let status = response.status();
    registry.telemetry.request(status);
    match response.extensions_mut().remove::<Error>() {
        Some(error) if status.is_server_error() => registry.telemetry.failure(&error),
        // axum rejects a malformed path or query in plain text.
        None if status.is_client_error() => {
            let text = read(response.into_body(), REJECTION_BYTES_MAX)
                .await
                .unwrap_or_default();
            let message = format!("HTTP {status}. {}", String::from_utf8_lossy(&text));
            response = (status, Json(Error::invalid(message.trim_end(), API_HINT))).into_response();
        }
        _ => {}
    }
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if status == StatusCode::UNAUTHORIZED {
        response
            .headers_mut()
            .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

async fn authenticated(registry: &Registry, mut request: Request, next: Next) -> Result<Response> {
    let header = request
        .headers()
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    let caller = registry.keyring.borrow().authenticate(header)?;
    request.extensions_mut().insert(caller);
    if !registry.ready.load(Ordering::Relaxed) {
        return Err(Error::unavailable(
            "the model registry has not reached its database yet",
        ));
    }
    timeout(REQUEST_TIMEOUT, next.run(request)).await.map_err(|_| {
        Error::unavailable(format!(
            "the model registry did not finish the request within {} s",
            REQUEST_TIMEOUT.as_secs()
        ))
    })
}

pub(super) async fn read(body: Body, limit: usize) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(body.size_hint().lower().min(limit as u64) as usize);
    let mut parts = body.into_data_stream();
    while let Some(part) = parts.next().await {
        let part = part.map_err(|error| {
            Error::invalid(format!("the request body is incomplete: {error}"), "repeat the request")
        })?;
        if bytes.len() + part.len() > limit {
            return Err(Error::invalid(
                format!("the request body exceeds the limit of {limit} bytes"),
                API_HINT,
            ));
        }
        bytes.extend_from_slice(&part);
    }
    Ok(bytes)
}

pub(super) async fn json<T: DeserializeOwned>(body: Body, limit: usize) -> Result<T> {
    serde_json::from_slice(&read(body, limit).await?)
        .map_err(|error| Error::invalid(format!("the request body is invalid: {error}"), API_HINT))
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match self.code {
            ErrorCode::Invalid => StatusCode::BAD_REQUEST,
            ErrorCode::Unauthenticated => StatusCode::UNAUTHORIZED,
            ErrorCode::Forbidden => StatusCode::FORBIDDEN,
            ErrorCode::NotFound => StatusCode::NOT_FOUND,
            ErrorCode::Conflict | ErrorCode::MissingChunks => StatusCode::CONFLICT,
            ErrorCode::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::Corrupt | ErrorCode::Io | ErrorCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let mut response = (status, Json(&self)).into_response();
        response.extensions_mut().insert(self);
        response
    }
}
