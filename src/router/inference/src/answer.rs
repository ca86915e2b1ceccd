//! Classifies the responses of a pod.

use http::Response;
use http::header::CONTENT_ENCODING;
use percent_encoding::percent_decode;
use quorate_api::inference::dead_worker;

use crate::body::Payload;
use crate::call::{Protocol, inflate};
use crate::protobuf::{PREFIX_BYTES, fields};

/// A response without outputs is shorter than this.
const EMPTY_BYTES_MAX: usize = 2048;
/// In `ModelInferResponse`.
const OUTPUTS_TAG: u32 = 5;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ResponseClass {
    /// A result, or an error of the client.
    Served,
    /// The pod does not have the model.
    NotFound,
    /// The pod is stopping, or its queue is full.
    Unavailable,
    /// The model failed.
    Failed,
    /// The worker process of the model instance with this name has died.
    DeadWorker(String),
    /// A success without outputs, which is how Triton's response cache replays a failure.
    CachedFailure,
}

impl ResponseClass {
    pub(crate) fn of(protocol: Protocol, response: &Response<Payload>, is_cached: bool) -> Self {
        let body = response.body();
        let failure = |message: &str| dead_worker(message).map_or(Self::Failed, |it| Self::DeadWorker(it.to_owned()));
        let is_empty = || is_cached && has_outputs(protocol, response) == Some(false);
        if protocol != Protocol::Grpc {
            return match response.status().as_u16() {
                200 if is_empty() => Self::CachedFailure,
                404 => Self::NotFound,
                503 => Self::Unavailable,
                500 => failure(&String::from_utf8_lossy(&body.head)),
                _ => Self::Served,
            };
        }
        let trailers = body.trailers.as_ref().unwrap_or_else(|| response.headers());
        let field = |name: &str| trailers.get(name).map(|value| value.as_bytes()).unwrap_or_default();
        match field("grpc-status") {
            b"0" if is_empty() => Self::CachedFailure,
            b"5" => Self::NotFound,
            b"14" => Self::Unavailable,
            b"2" | b"13" => failure(&percent_decode(field("grpc-message")).decode_utf8_lossy()),
            _ => Self::Served,
        }
    }

    /// Whether it counts against the availability of the service.
    pub(crate) const fn is_error(&self) -> bool {
        !matches!(self, Self::Served | Self::NotFound)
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
