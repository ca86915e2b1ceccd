//! Backup and restore jobs. They need a token that is valid for all clusters, because the repository has the data of all.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_api::rest::{
    AccessRole, BackupFindRequest, BackupListRequest, BackupPruneRequest, BackupRequest, BackupStatus,
    BackupVerifyRequest, EngineView, ErrorBody, ErrorCode, RestoreRequest, RestoreScope,
};
use quorate_model::backup::{NAME, Task};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::api::Api;
use super::auth::{Operator, Viewer};
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::extract::Body;
use super::keys::ClusterAccess;
use super::operation::{CommonFields, submit_to_runner};
use super::reply::{OperationAnswer, OperationResponses};
use crate::backup::BackupController;
use crate::runner::{Handle, Operation};

mod tasks;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(status))
        .routes(routes!(create))
        .routes(routes!(list))
        .routes(routes!(verify))
        .routes(routes!(drill))
        .routes(routes!(prune))
        .routes(routes!(find))
        .routes(routes!(restore))
}

/// The restorable windows, the archive lag and the last drill.
#[utoipa::path(get, path = "/v1/backup", operation_id = "backup_status", tag = "read", security(("bearer" = [])), responses(
    (status = 200, body = BackupStatus), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody)))]
async fn status(caller: Viewer, State(api): State<Arc<Api>>) -> Result<Json<BackupStatus>, ApiError> {
    api.reject_if_follower()?;
    let mut status = handle(&api, &caller)?.snapshot().status.clone().unwrap_or_default();
    api.components.annotate_backup(&mut status);
    Ok(Json(status))
}

/// Start a job that takes a backup.
#[utoipa::path(post, path = "/v1/backup/create", operation_id = "backup_create", tag = "act", security(("bearer" = [])),
    request_body = BackupRequest, responses(OperationResponses))]
async fn create(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<BackupRequest>) -> OperationAnswer {
    start(
        &api,
        caller,
        Task::Create { cluster: body.cluster },
        body.why,
        body.dry_run,
    )
    .await
}

/// Start a job that lists the backups in its `result`.
#[utoipa::path(post, path = "/v1/backup/list", operation_id = "backup_list", tag = "act", security(("bearer" = [])),
    request_body = BackupListRequest, responses(OperationResponses))]
async fn list(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<BackupListRequest>) -> OperationAnswer {
    start(&api, caller, Task::List, body.why, body.dry_run).await
}

/// Start a job that verifies the repository's checksums and binlog chain.
#[utoipa::path(post, path = "/v1/backup/verify", operation_id = "backup_verify", tag = "act", security(("bearer" = [])),
    request_body = BackupVerifyRequest, responses(OperationResponses))]
async fn verify(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<BackupVerifyRequest>,
) -> OperationAnswer {
    start(&api, caller, Task::Verify, body.why, body.dry_run).await
}

/// Start a job that restores into a scratch server and checks it.
#[utoipa::path(post, path = "/v1/backup/drill", operation_id = "backup_drill", tag = "act", security(("bearer" = [])),
    request_body = BackupRequest, responses(OperationResponses))]
async fn drill(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<BackupRequest>) -> OperationAnswer {
    start(
        &api,
        caller,
        Task::Drill { cluster: body.cluster },
        body.why,
        body.dry_run,
    )
    .await
}

/// Start a job that deletes expired backups.
#[utoipa::path(post, path = "/v1/backup/prune", operation_id = "backup_prune", tag = "act", security(("bearer" = [])),
    request_body = BackupPruneRequest, responses(OperationResponses))]
async fn prune(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<BackupPruneRequest>) -> OperationAnswer {
    start(&api, caller, Task::Prune { dry_run: body.dry_run }, body.why, false).await
}

/// Start a job that lists DROP, TRUNCATE and large deletes in its `result`.
#[utoipa::path(post, path = "/v1/backup/find", operation_id = "backup_find", tag = "act", security(("bearer" = [])),
    request_body = BackupFindRequest, responses(OperationResponses))]
async fn find(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<BackupFindRequest>) -> OperationAnswer {
    let task = tasks::find(&body)?;
    start(&api, caller, task, body.why, body.dry_run).await
}

/// Start a job that restores into the running tier.
///
/// Needs the role operator. `overwrite` needs admin, and so do the scopes `redis` and `new_tier`, which restore Redis users.
#[utoipa::path(post, path = "/v1/restore", operation_id = "backup_restore", tag = "act", security(("bearer" = [])),
    request_body = RestoreRequest, responses(OperationResponses))]
async fn restore(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<RestoreRequest>) -> OperationAnswer {
    let task = tasks::restore(&body)?;
    if !body.dry_run && (body.overwrite || matches!(body.scope, RestoreScope::Redis | RestoreScope::NewTier)) {
        caller.require(AccessRole::Admin)?;
    }
    start(&api, caller, task, body.why, false).await
}

async fn start(api: &Api, caller: Operator, task: Task, why: String, dry_run: bool) -> OperationAnswer {
    api.require_leader()?;
    let handle = handle(api, &caller)?;
    let common = CommonFields::new(&caller, why, dry_run)?;
    let outcome = submit_to_runner(api, handle, common, Operation::Engine(task)).await?;
    Ok(outcome.operation_reply(api, ClusterRef::named(EngineView::Backup, NAME)))
}

fn handle<'a>(api: &'a Api, caller: &impl ClusterAccess) -> Result<&'a Handle<BackupController>, ApiError> {
    if caller.is_restricted() {
        let message = "the token is limited to some clusters, but backups cover all of them";
        return Err(ApiError::new(
            ErrorCode::Forbidden,
            message,
            "use a token without `clusters`",
        ));
    }
    api.backups()
}
