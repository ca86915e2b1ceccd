//! The errors that the inference router itself returns, in the form of Triton's.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, StatusCode};
use serde_json::json;

use crate::call::Protocol;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("no Triton server can take this call; see `quorate status`")]
    NoServer,
    #[error("the Triton server of this sequence is lost; start the sequence again")]
    SequenceLost,
    #[error("the Triton server stopped responding, and this call cannot be repeated safely")]
    Ejected,
    #[error(
        "the Triton server closed the connection. The call is not repeated, because it may have crashed the server"
    )]
    Crashed,
    #[error("the model is failing on the Triton server of this stream; open a new one")]
    Failing,
    #[error("a rollout ended this stream; open a new one")]
    Drained,
    #[error("these inputs failed earlier, and Triton's response cache has stored an empty response for them")]
    CachedFailure,
    #[error("too many connections or calls in flight (`limits.max_connections`)")]
    Overloaded,
    #[error("the request's body is incomplete")]
    IncompleteRequest,
}

impl Error {
    /// The HTTP status and the gRPC code. A crash is `INTERNAL`, because clients retry `UNAVAILABLE`.
    const fn codes(self) -> (StatusCode, u16) {
        match self {
            Self::NoServer | Self::SequenceLost | Self::Ejected | Self::Failing | Self::Drained | Self::Overloaded => {
                (StatusCode::SERVICE_UNAVAILABLE, 14)
            }
            Self::Crashed | Self::CachedFailure => (StatusCode::INTERNAL_SERVER_ERROR, 13),
            Self::IncompleteRequest => (StatusCode::BAD_REQUEST, 3),
        }
    }

    pub(crate) fn trailers(self) -> HeaderMap {
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", self.codes().1.into());
        if let Ok(message) = HeaderValue::try_from(format!("Quorate: {self}")) {
            trailers.insert("grpc-message", message);
        }
        trailers
    }

    pub(crate) fn response(self, protocol: Protocol) -> http::Response<String> {
        let mut response = http::Response::new(String::new());
        let content_type = if protocol == Protocol::Grpc {
            *response.headers_mut() = self.trailers();
            "application/grpc"
        } else {
            *response.status_mut() = self.codes().0;
            *response.body_mut() = json!({"error": format!("Quorate: {self}")}).to_string();
            "application/json"
        };
        response
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        response
    }
}
