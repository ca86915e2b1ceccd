//! Classifies the responses of a pod.

use http::header::CONTENT_ENCODING;
use http::{HeaderMap, Response};
use percent_encoding::percent_decode;
use quorate_api::inference::{KnownError, dead_worker};

use crate::body::Payload;
use crate::call::{Protocol, inflate};
use crate::catalog::Policy;
use crate::protobuf::{PREFIX_BYTES, fields};

/// A response without outputs is shorter than this.
const EMPTY_BYTES_MAX: usize = 2048;
/// This much of an error is read.
pub(crate) const ERROR_BYTES_MAX: usize = 1024;
/// In `ModelInferResponse`.
const OUTPUTS_TAG: u32 = 5;
/// Begins an error among the server-sent events of `generate_stream`.
pub(crate) const ERROR_EVENT: &[u8] = br#"data: {"error":"#;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ResponseClass {
    /// A result.
    Served,
    /// The request is invalid for every model and version, or its client has given up.
    Malformed,
    /// This version of the model does not accept the request.
    Rejected,
    /// The pod does not have the model.
    NotFound,
    /// The pod does not have the request's sequence, and has not run it.
    UnknownSequence,
    /// The pod is stopping, and has not run the request.
    Stopping,
    /// The pod's queue is full.
    Unavailable,
    /// The model failed.
    Failed,
    /// The worker process of the model instance with this name has died.
    DeadWorker(String),
    /// A success without outputs, which is how Triton's response cache replays a failure.
    CachedFailure,
}

impl ResponseClass {
    pub(crate) fn of(protocol: Protocol, response: &Response<Payload>, policy: Policy) -> Self {
        let body = response.body();
        let class = if protocol == Protocol::Grpc {
            Self::of_trailers(body.trailers.as_ref().unwrap_or_else(|| response.headers()))
        } else {
            let message = || {
                let encoding = response.headers().get(CONTENT_ENCODING);
                let (text, _) = inflate(encoding, &body.head, ERROR_BYTES_MAX).unwrap_or_default();
                String::from_utf8_lossy(text.get(..ERROR_BYTES_MAX).unwrap_or(&text)).into_owned()
            };
            match response.status().as_u16() {
                200 => Self::Served,
                404 => Self::NotFound,
                503 => Self::of_error(&message(), Self::Unavailable),
                500 => Self::of_error(&message(), Self::Failed),
                400 if policy.has_one_status || body.head.starts_with(ERROR_EVENT) => {
                    Self::of_error(&message(), Self::Failed)
                }
                _ => Self::of_error(&message(), Self::Rejected),
            }
        };
        let may_be_empty = class == Self::Served && policy.is_cached && body.rest.is_none();
        if may_be_empty && has_outputs(protocol, response) == Some(false) {
            return Self::CachedFailure;
        }
        class
    }

    /// By the status of a gRPC call. A stream that has only begun has none.
    pub(crate) fn of_trailers(trailers: &HeaderMap) -> Self {
        let field = |name: &str| trailers.get(name).map(|value| value.as_bytes()).unwrap_or_default();
        let by_code = match field("grpc-status") {
            b"" | b"0" => return Self::Served,
            // Cancelled, and deadline exceeded.
            b"1" | b"4" => return Self::Malformed,
            b"5" => return Self::NotFound,
            b"14" => Self::Unavailable,
            b"2" | b"13" => Self::Failed,
            _ => Self::Rejected,
        };
        Self::of_error(&percent_decode(field("grpc-message")).decode_utf8_lossy(), by_code)
    }

    /// Refines the class that an error has by its code.
    pub(crate) fn of_error(message: &str, by_code: Self) -> Self {
        if let Some(instance) = dead_worker(message).filter(|_| by_code == Self::Failed) {
            return Self::DeadWorker(instance.to_owned());
        }
        match KnownError::of(message) {
            Some(KnownError::Malformed) => Self::Malformed,
            Some(KnownError::UnknownModel) => Self::NotFound,
            Some(KnownError::Overloaded) => Self::Unavailable,
            Some(KnownError::Stopping) => Self::Stopping,
            Some(KnownError::UnknownSequence) => Self::UnknownSequence,
            Some(KnownError::SequenceRequired) => Self::Rejected,
            None => by_code,
        }
    }

    /// Whether the model itself failed the call.
    pub(crate) const fn is_failure(&self) -> bool {
        matches!(self, Self::Failed | Self::DeadWorker(_) | Self::CachedFailure)
    }

    /// Whether it is an error that another pod or version might not return.
    pub(crate) fn is_comparable_error(&self) -> bool {
        self.is_failure() || *self == Self::Rejected
    }

    /// Whether it counts against the availability of the service.
    pub(crate) const fn is_error(&self) -> bool {
        self.is_failure() || matches!(self, Self::Stopping | Self::Unavailable)
    }
}

fn has_outputs(protocol: Protocol, response: &Response<Payload>) -> Option<bool> {
    let (headers, body) = (response.headers(), &response.body().head);
    if body.len() > EMPTY_BYTES_MAX {
        return None;
    }
    if protocol == Protocol::Grpc {
        let encoding = headers.get("grpc-encoding").filter(|_| body.first() != Some(&0));
        let (message, is_whole) = inflate(encoding, body.get(PREFIX_BYTES..)?, EMPTY_BYTES_MAX)?;
        return is_whole.then(|| fields(&message).any(|field| field.tag == OUTPUTS_TAG));
    }
    let (json, _) = inflate(headers.get(CONTENT_ENCODING), body, EMPTY_BYTES_MAX)?;
    // The second test excludes a binary tensor that happens to end like this.
    Some(!json.ends_with(br#""outputs":[]}"#) || serde_json::from_slice::<serde::de::IgnoredAny>(&json).is_err())
}
