//! Operations on Redis Clusters. Each is planned against the live cluster and then runs as a job.

use std::sync::Arc;

use axum::extract::State;
use quorate_api::rest::{
    AccessRole, EngineView, RedisAddRequest, RedisFixRequest, RedisRebalanceRequest, RedisRemoveRequest,
    RedisReshardRequest, RedisRollbackRequest, RedisSwitchoverRequest,
};
use quorate_model::redis::Policy;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::api::Api;
use super::auth::{Admin, Caller, Operator};
use super::extract::Body;
use super::operation::{CommonFields, submit_to_runner};
use super::reply::{OperationAnswer, OperationResponses};
use crate::redis::operation::{Operation, OperationError, Session, SupervisorContext, prepare};
use crate::redis::{Request, client};
use crate::runner;

pub(super) fn routes() -> OpenApiRouter<Arc<Api>> {
    OpenApiRouter::new()
        .routes(routes!(switchover))
        .routes(routes!(fix))
        .routes(routes!(reshard))
        .routes(routes!(rebalance))
        .routes(routes!(add))
        .routes(routes!(remove))
        .routes(routes!(rollback))
}

/// Promote a Redis master's replica without losing writes.
#[utoipa::path(post, path = "/v1/redis/switchover", operation_id = "redis_switchover", tag = "act", security(("bearer" = [])),
    request_body = RedisSwitchoverRequest, responses(OperationResponses))]
async fn switchover(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<RedisSwitchoverRequest>,
) -> OperationAnswer {
    submit(&api, &caller, Operation::Switchover(body)).await
}

/// Make all possible repairs of a Redis Cluster. `policy: cache` gives up data and needs the admin role.
#[utoipa::path(post, path = "/v1/redis/fix", operation_id = "redis_fix", tag = "act", security(("bearer" = [])),
    request_body = RedisFixRequest, responses(OperationResponses))]
async fn fix(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<RedisFixRequest>) -> OperationAnswer {
    if body.policy == Policy::Cache && !body.dry_run {
        caller.require(AccessRole::Admin)?;
    }
    submit(&api, &caller, Operation::Fix(body)).await
}

/// Migrate slots to one Redis master.
#[utoipa::path(post, path = "/v1/redis/reshard", operation_id = "redis_reshard", tag = "act", security(("bearer" = [])),
    request_body = RedisReshardRequest, responses(OperationResponses))]
async fn reshard(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<RedisReshardRequest>,
) -> OperationAnswer {
    submit(&api, &caller, Operation::Reshard(body)).await
}

/// Give every Redis master its share of the slots.
#[utoipa::path(post, path = "/v1/redis/rebalance", operation_id = "redis_rebalance", tag = "act", security(("bearer" = [])),
    request_body = RedisRebalanceRequest, responses(OperationResponses))]
async fn rebalance(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<RedisRebalanceRequest>,
) -> OperationAnswer {
    submit(&api, &caller, Operation::Rebalance(body)).await
}

/// Add a server to a Redis Cluster. It needs the admin role, because the server receives credentials and data.
#[utoipa::path(post, path = "/v1/redis/add", operation_id = "redis_add", tag = "act", security(("bearer" = [])),
    request_body = RedisAddRequest, responses(OperationResponses))]
async fn add(caller: Admin, State(api): State<Arc<Api>>, Body(body): Body<RedisAddRequest>) -> OperationAnswer {
    submit(&api, &caller, Operation::Add(body)).await
}

/// Remove a node from a Redis Cluster and empty it. It needs the admin role.
#[utoipa::path(post, path = "/v1/redis/remove", operation_id = "redis_remove", tag = "act", security(("bearer" = [])),
    request_body = RedisRemoveRequest, responses(OperationResponses))]
async fn remove(caller: Admin, State(api): State<Arc<Api>>, Body(body): Body<RedisRemoveRequest>) -> OperationAnswer {
    submit(&api, &caller, Operation::Remove(body)).await
}

/// Revert open slot migrations. `offline` needs the admin role.
#[utoipa::path(post, path = "/v1/redis/rollback", operation_id = "redis_rollback", tag = "act", security(("bearer" = [])),
    request_body = RedisRollbackRequest, responses(OperationResponses))]
async fn rollback(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<RedisRollbackRequest>,
) -> OperationAnswer {
    // `offline` continues even if migrated keys read as missing until they are back.
    if body.offline && !body.dry_run {
        caller.require(AccessRole::Admin)?;
    }
    submit(&api, &caller, Operation::Rollback(body)).await
}

async fn submit<const ROLE: u8>(api: &Api, caller: &Caller<ROLE>, operation: Operation) -> OperationAnswer {
    let (Operation::Switchover(RedisSwitchoverRequest { cluster, why, .. })
    | Operation::Fix(RedisFixRequest { cluster, why, .. })
    | Operation::Reshard(RedisReshardRequest { cluster, why, .. })
    | Operation::Rebalance(RedisRebalanceRequest { cluster, why, .. })
    | Operation::Add(RedisAddRequest { cluster, why, .. })
    | Operation::Remove(RedisRemoveRequest { cluster, why, .. })
    | Operation::Rollback(RedisRollbackRequest { cluster, why, .. })) = &operation;
    let cluster = api.cluster_of(caller, EngineView::Redis, cluster.as_deref())?;
    let dry_run = operation.is_dry_run();
    let common = CommonFields::new(caller, why.clone(), dry_run)?;
    api.require_leader()?;
    let handle = cluster.find_in(&api.engines.redis)?;
    let config = cluster.find_in(&api.engines.redis_config)?;
    let snapshot = handle.snapshot();
    let mut seeds = config.nodes.clone();
    // The address of a dead member may belong to another cluster by now.
    seeds.extend(
        snapshot
            .status
            .iter()
            .flat_map(|it| &it.shards)
            .filter(|it| it.serves)
            .filter_map(|it| it.master.clone()),
    );
    let planning = async {
        if !snapshot.is_replicated {
            // The cluster's record is not in Raft yet, so `submit_to_runner` refuses the request.
            return Err(OperationError::no_quorum());
        }
        let client = client(config).await?;
        let mut session = Session::new(&client, &seeds, &());
        session.supervision = Some(SupervisorContext {
            eligibility: snapshot.record.eligibility(),
            ..SupervisorContext::default()
        });
        prepare(&mut session, &operation).await
    };
    let preview = Box::pin(planning).await;
    let request = runner::Operation::Engine(Request { preview, dry_run });
    let outcome = submit_to_runner(api, handle, common, request).await?;
    Ok(outcome.operation_reply(api, cluster))
}
