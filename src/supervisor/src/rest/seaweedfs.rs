//! The REST endpoints for SeaweedFS operations.

use std::sync::Arc;

use axum::extract::State;
use quorate_api::rest::{
    AccessRole, EngineView, ErrorCode, StorageDrainRequest, StoragePolicyRequest, StorageRepairRequest,
    StorageScrubRequest,
};
use quorate_model::seaweedfs::{Goal, Task};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::api::Api;
use super::auth::Operator;
use super::error::ApiError;
use super::extract::Body;
use super::operation::{CommonFields, submit_to_runner};
use super::reply::{OperationAnswer, OperationResponses};
use crate::runner::Operation;
use crate::seaweedfs::{Request, requested_edit};

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(policy))
        .routes(routes!(repair))
        .routes(routes!(scrub))
        .routes(routes!(drain))
}

/// Set or remove a replication policy.
///
/// Needs the role operator; a default policy that allows single copies needs admin. The filers have the policy once the
/// status's `policy_index` has reached the reply's `index`.
#[utoipa::path(post, path = "/v1/storage/policy", operation_id = "storage_policy", tag = "act", security(("bearer" = [])),
    request_body = StoragePolicyRequest, responses(OperationResponses))]
async fn policy(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<StoragePolicyRequest>,
) -> OperationAnswer {
    let edit = requested_edit(&body).map_err(|it| ApiError::new(ErrorCode::Invalid, it.why, it.hint))?;
    if body.default && body.minimum.or(body.copies) == Some(1) {
        caller.require(AccessRole::Admin)?;
    }
    submit(
        &api,
        &caller,
        body.cluster,
        body.why,
        body.dry_run,
        Request::Policy(edit),
    )
    .await
}

/// Start a job that runs all volume repairs without their grace periods.
///
/// Needs the role operator.
#[utoipa::path(post, path = "/v1/storage/repair", operation_id = "storage_repair", tag = "act", security(("bearer" = [])),
    request_body = StorageRepairRequest, responses(OperationResponses))]
async fn repair(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<StorageRepairRequest>,
) -> OperationAnswer {
    let task = Task {
        goal: Goal::Repair,
        scrub_from: body.scrub.then_some(0),
        rate_mib: body.rate_mib,
    };
    submit(
        &api,
        &caller,
        body.cluster,
        body.why,
        body.dry_run,
        Request::Start(task),
    )
    .await
}

/// Start a job that verifies the checksums of all objects.
///
/// Needs the role operator.
#[utoipa::path(post, path = "/v1/storage/scrub", operation_id = "storage_scrub", tag = "act", security(("bearer" = [])),
    request_body = StorageScrubRequest, responses(OperationResponses))]
async fn scrub(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<StorageScrubRequest>,
) -> OperationAnswer {
    let task = Task {
        goal: Goal::Scrub,
        scrub_from: Some(0),
        rate_mib: body.rate_mib,
    };
    submit(
        &api,
        &caller,
        body.cluster,
        body.why,
        body.dry_run,
        Request::Start(task),
    )
    .await
}

/// Start a job that moves all volumes off a volume server, or return a drained server to service.
///
/// Needs the role operator.
#[utoipa::path(post, path = "/v1/storage/drain", operation_id = "storage_drain", tag = "act", security(("bearer" = [])),
    request_body = StorageDrainRequest, responses(OperationResponses))]
async fn drain(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<StorageDrainRequest>,
) -> OperationAnswer {
    let request = if body.undo {
        Request::Undrain(body.server)
    } else {
        Request::Start(Task {
            goal: Goal::Drain(body.server),
            scrub_from: None,
            rate_mib: body.rate_mib,
        })
    };
    submit(&api, &caller, body.cluster, body.why, body.dry_run, request).await
}

async fn submit(
    api: &Api,
    caller: &Operator,
    cluster: Option<String>,
    why: String,
    dry_run: bool,
    request: Request,
) -> OperationAnswer {
    let cluster = api.cluster_of(caller, EngineView::Seaweedfs, cluster.as_deref())?;
    let common = CommonFields::new(caller, why, dry_run)?;
    let handle = cluster.find_in(&api.engines.seaweedfs)?;
    let outcome = submit_to_runner(api, handle, common, Operation::Engine(request)).await?;
    Ok(outcome.operation_reply(api, cluster))
}
