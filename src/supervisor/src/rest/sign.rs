//! `POST /v1/router-certificates`: the one request that pods make, with their service account's token.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use quorate_api::rest::{ErrorBody, ErrorCode, RouterCertificate, RouterCertificateRequest};
use quorate_kubernetes::KubernetesError;
use tokio::time::timeout;

use super::api::Api;
use super::auth::bearer;
use super::error::ApiError;
use super::extract::Body;
use crate::kubernetes::SignError;

/// How long a request waits for a permit to call the Kubernetes API.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Sign the certificate of a router in a pod.
///
/// The bearer token is the pod's projected service account token, with the audience that is set in the supervisors'
/// configuration.
#[utoipa::path(post, path = "/v1/router-certificates", tag = "pods", security(("bearer" = [])), request_body = RouterCertificateRequest, responses(
    (status = 200, body = RouterCertificate), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 422, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(super) async fn router_certificate(
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    Body(body): Body<RouterCertificateRequest>,
) -> Result<Json<RouterCertificate>, ApiError> {
    let token = bearer(&headers)?;
    let signer = api.signer.as_ref().ok_or_else(|| {
        ApiError::new(
            ErrorCode::NotFound,
            "this supervisor signs no certificates",
            "set `kubernetes.routers` in its configuration, or make the router's certificate with `quorate pki issue`",
        )
    })?;
    if body.cluster != api.tier_id && !api.clusters.load().keys().any(|id| id.as_str() == body.cluster) {
        return Err(ApiError::unknown("cluster", &body.cluster));
    }
    let busy = || ApiError::new(ErrorCode::Busy, "too many certificate requests", "try again");
    let permit = timeout(PERMIT_TIMEOUT, api.token_reviews.acquire())
        .await
        .map_err(|_| busy())?;
    let _turn = permit.map_err(|_| ApiError::stopping())?;
    let signed = signer.sign(token, &body.cluster, &body.request).await;
    signed.map(Json).map_err(|error| refusal(&error))
}

fn refusal(error: &SignError) -> ApiError {
    let message = error.to_string();
    match error {
        SignError::Kubernetes(KubernetesError::Token(_)) => ApiError::new(
            ErrorCode::Unauthenticated,
            message,
            "mount a projected service account token with the audience `quorate`",
        ),
        SignError::Kubernetes(error) => {
            tracing::warn!(%error, "a router's token cannot be checked");
            ApiError::new(
                ErrorCode::Unavailable,
                message,
                "check that the Kubernetes API is reachable, then retry",
            )
        }
        SignError::NotAllowed(_) => ApiError::new(ErrorCode::Forbidden, message, "see the supervisors' configuration"),
        SignError::Request(_) => {
            ApiError::new(ErrorCode::Invalid, message, "send a certificate signing request as PEM")
        }
    }
}
