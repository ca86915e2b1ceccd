//! The report on availability, and the test of notifications.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::future::join_all;
use quorate_api::rest::{AvailabilityQuery, AvailabilityView, DeliveryView, ErrorBody, ErrorCode, NotifyTestReply};

use super::api::Api;
use super::assemble;
use super::auth::{Operator, Viewer};
use super::error::ApiError;
use super::extract::Query;
use super::keys::ClusterAccess;
use crate::availability::{Month, report};
use crate::notify::Message;

/// The availability of SQL, Redis, S3 and inference in one month, with each outage.
///
/// The leader answers; while there is none, every supervisor does.
#[utoipa::path(get, path = "/v1/availability", tag = "read", security(("bearer" = [])), params(AvailabilityQuery), responses(
    (status = 200, body = AvailabilityView),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn availability(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<AvailabilityQuery>,
) -> Result<Json<AvailabilityView>, ApiError> {
    require_all_clusters(&caller)?;
    let now = api.agreed_time();
    let month = query.month.as_deref().map_or_else(|| Month::at(now), Month::parse);
    let month =
        month.ok_or_else(|| ApiError::new(ErrorCode::Invalid, "`month` is not a month", "write it as YYYY-MM"))?;
    api.reject_if_follower()?;
    Ok(Json(report(&api.engines.records.lock().timeline, &month, now)))
}

/// Send a sample notification on each channel, and return what the receivers answered.
///
/// The leader sends it; while there is none, every supervisor does.
#[utoipa::path(post, path = "/v1/notify/test", tag = "act", security(("bearer" = [])), responses(
    (status = 200, body = NotifyTestReply), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(super) async fn notify_test(
    caller: Operator,
    State(api): State<Arc<Api>>,
) -> Result<Json<NotifyTestReply>, ApiError> {
    require_all_clusters(&caller)?;
    api.reject_if_follower()?;
    if api.channels.is_empty() {
        let problem = format!("supervisor {} has no `notify` section", api.me);
        let hint = "add it to the site file, and restart the supervisors; see docs/availability.md";
        return Err(ApiError::new(ErrorCode::Unknown, problem, hint));
    }
    let state = assemble::status(&api, None).await?.summarize().state;
    let message = &Message::sample(&api.tier_id, &api.me, state, api.agreed_time());
    let deliveries = api.channels.iter().map(|channel| async move {
        DeliveryView {
            channel: channel.name().to_owned(),
            error: channel.send(message).await.err().map(|error| error.to_string()),
        }
    });
    Ok(Json(NotifyTestReply {
        sent_by: api.me.clone(),
        deliveries: join_all(deliveries).await,
    }))
}

fn require_all_clusters(caller: &impl ClusterAccess) -> Result<(), ApiError> {
    if caller.is_restricted() {
        let message = "the token is limited to some clusters, but this covers all of them";
        return Err(ApiError::new(
            ErrorCode::Forbidden,
            message,
            "use a token without `clusters`",
        ));
    }
    Ok(())
}
