//! `/v1/jobs`. The leader answers, so that a job is visible as soon as it has started; without a leader, every supervisor does.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_api::rest::{ClusterQuery, ErrorBody, ErrorCode, JobList, JobView, ReasonRequest};

use super::api::Api;
use super::auth::{Operator, Viewer};
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::extract::{Body, Path, Query};
use super::operation::{CommonFields, SharedOperation, submit};
use super::reply::{OperationAnswer, OperationResponses};
use super::views;

/// Running and recent jobs of one cluster or of all.
#[utoipa::path(get, path = "/v1/jobs", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = JobList), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn jobs(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Result<Json<JobList>, ApiError> {
    api.reject_if_follower()?;
    let (tier, clusters) = (api.node.state(), api.scope(&caller, query.cluster.as_deref())?);
    let mut jobs: Vec<JobView> = clusters.iter().flat_map(|it| views::jobs(&tier, it, ..)).collect();
    jobs.sort_by_key(|job| job.id);
    Ok(Json(JobList { jobs }))
}

/// One job.
#[utoipa::path(get, path = "/v1/jobs/{id}", tag = "read", security(("bearer" = [])),
    params(("id" = u64, Path, description = "The job's id")), responses(
    (status = 200, body = JobView), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn job(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Path(id): Path<u64>,
) -> Result<Json<JobView>, ApiError> {
    api.reject_if_follower()?;
    let mut job = find(&api, &api.select(&caller, None)?, id).await?;
    job.result = views::job_result(&api.node.state(), id).unwrap_or_default();
    Ok(Json(job))
}

/// Stop a job after its current step. Completed steps are not undone.
#[utoipa::path(post, path = "/v1/jobs/{id}/cancel", tag = "act", security(("bearer" = [])),
    params(("id" = u64, Path, description = "The job's id")), request_body = ReasonRequest, responses(OperationResponses))]
pub(super) async fn cancel_job(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Path(id): Path<u64>,
    Body(ReasonRequest { cluster, why, dry_run }): Body<ReasonRequest>,
) -> OperationAnswer {
    api.require_leader()?;
    let job = find(&api, &api.select(&caller, cluster.as_deref())?, id).await?;
    let target = ClusterRef::named(job.engine, &job.cluster);
    let common = CommonFields::new(&caller, why, dry_run)?;
    let mut outcome = submit(&api, &target, common, SharedOperation::CancelJob(id)).await?;
    outcome.accepted.job = Some(id);
    Ok(outcome.operation_reply(&api, target))
}

async fn find(api: &Api, clusters: &[ClusterRef], id: u64) -> Result<JobView, ApiError> {
    let look_up = || {
        clusters
            .iter()
            .find_map(|it| views::jobs(&api.node.state(), it, id..=id).pop())
    };
    if let Some(job) = look_up() {
        return Ok(job);
    }
    // During a change of leader, the job may be committed but not applied here yet.
    api.node
        .read_index()
        .await
        .map_err(|_| ApiError::not_leader(api.leader()))?;
    look_up().ok_or_else(|| {
        ApiError::new(
            ErrorCode::Unknown,
            format!("there is no job {id}"),
            "see `quorate job list`",
        )
    })
}
