//! The operations that every engine has: pause, resume, maintenance mode and removal.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use quorate_api::rest::{
    ActionReply, EngineView, ErrorBody, ErrorCode, MaintenanceRequest, PauseRequest, ReasonRequest,
};
use quorate_model::cluster::EngineKind;

use super::api::Api;
use super::auth::{Admin, Operator};
use super::cluster_ref::ClusterRef;
use super::clusters::only;
use super::error::ApiError;
use super::extract::Body;
use super::keys::ClusterAccess as _;
use super::operation::{CommonFields, SharedOperation, check_or_commit, submit};
use super::reply::{ActionAnswer, OperationAnswer, OperationResponses, Outcome};
use super::views::EngineClusters;
use crate::mariadb::machine::Request;
use crate::tier::TierRequest;

/// The longest duration of a timed pause.
const PAUSE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// Pause automatic actions in a cluster of any engine, including those of its agents. Leases and fences stay in force.
#[utoipa::path(post, path = "/v1/pause", tag = "act", security(("bearer" = [])), request_body = PauseRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn pause(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<PauseRequest>,
) -> ActionAnswer {
    let target = api.any_cluster(&caller, body.cluster.as_deref())?;
    let duration = body.for_ms.map(Duration::from_millis);
    if duration.is_some_and(|duration| duration.is_zero() || duration > PAUSE_MAX) {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            format!("`for_ms` is not between 1 and {}", PAUSE_MAX.as_millis()),
            "omit it for a pause that only `resume` ends",
        ));
    }
    let common = CommonFields::new(&caller, body.why, body.dry_run)?;
    let outcome = submit(&api, &target, common, SharedOperation::Pause { duration }).await;
    let effect = match target.engine {
        EngineView::Mariadb => "while paused, a failed primary is not replaced and no node is rebuilt",
        EngineView::Redis => "while paused, Quorate does not fail over or repair; Redis's own elections continue",
        EngineView::Seaweedfs => "while paused, repairs and jobs wait, and frozen servers are not restarted",
        EngineView::Backup => "while paused, no scheduled job starts; running jobs and binlog archiving continue",
    };
    respond(outcome, &target, effect)
}

/// Resume automatic actions.
#[utoipa::path(post, path = "/v1/resume", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn resume(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<ReasonRequest>,
) -> ActionAnswer {
    let target = api.any_cluster(&caller, body.cluster.as_deref())?;
    let common = CommonFields::new(&caller, body.why, body.dry_run)?;
    let outcome = submit(&api, &target, common, SharedOperation::Resume).await;
    let effect = if target.engine == EngineView::Backup {
        "jobs that are due start at once"
    } else {
        "failovers and repairs that are due start at once"
    };
    respond(outcome, &target, effect)
}

/// Stop supervising a cluster. Its data is kept.
///
/// First stop the agents of a MariaDB cluster, or delete a Redis or SeaweedFS cluster from the supervisors' configuration.
#[utoipa::path(post, path = "/v1/remove", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn remove(
    caller: Admin,
    State(api): State<Arc<Api>>,
    Body(body): Body<ReasonRequest>,
) -> ActionAnswer {
    let wanted = body.cluster.as_deref();
    let target = api.any_cluster(&caller, wanted).or_else(|unknown| {
        let recorded = wanted.and_then(|wanted| recorded(&api, wanted));
        recorded.filter(|it| caller.may_see(&it.name)).ok_or(unknown)
    })?;
    let CommonFields { by, why, dry_run, .. } = CommonFields::new(&caller, body.why, body.dry_run)?;
    let engine = match target.engine {
        EngineView::Redis => EngineKind::Redis,
        EngineView::Seaweedfs => EngineKind::Seaweedfs,
        EngineView::Backup => {
            let hint = "to stop backups, delete `backup` from the supervisors' configuration and stop the worker";
            return Err(ApiError::new(
                ErrorCode::Invalid,
                "the backup schedule is not a cluster",
                hint,
            ));
        }
        EngineView::Mariadb => {
            let outcome = check_or_commit(&api, &target.id, by, Request::Remove { why }, dry_run).await;
            let effect =
                "its data is kept and its id cannot be reused; also delete it from the supervisors' configuration";
            return respond(outcome, &target, effect);
        }
    };
    let name = target.name.clone();
    let outcome = if dry_run {
        api.require_leader()?;
        let checked = api.inspect_all(move |controllers, _| controllers.tier().check_removal(engine, &name));
        checked.await?.map_err(|denied| api.refusal(denied))?;
        Ok(Outcome::default())
    } else {
        let done = api.request_tier_change(by, TierRequest::Remove { engine, name, why });
        done.await.map(Outcome::from)
    };
    respond(
        outcome,
        &target,
        "its data is kept; the supervisors delete its policies, jobs and events",
    )
}

/// Start or end maintenance mode for one node of any engine.
///
/// A MariaDB primary or Redis master hands over after this returns; the status shows when it has.
#[utoipa::path(post, path = "/v1/maintenance", tag = "act", security(("bearer" = [])), request_body = MaintenanceRequest,
    responses(OperationResponses))]
pub(super) async fn maintenance(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<MaintenanceRequest>,
) -> OperationAnswer {
    let MaintenanceRequest {
        cluster,
        node,
        on,
        why,
        dry_run,
    } = body;
    let common = CommonFields::new(&caller, why, dry_run)?;
    let mut candidates = api.select(&caller, cluster.as_deref())?;
    api.require_leader()?;
    candidates.retain(|it| it.engine != EngineView::Backup || cluster.is_some());
    if candidates.len() > 1 {
        candidates.retain(|it| has_node(&api, it, &node));
    }
    let target = only(&candidates, &format!("node `{node}`"))?;
    let outcome = submit(&api, &target, common, SharedOperation::Maintenance { node, on }).await?;
    Ok(outcome.operation_reply(&api, target))
}

fn has_node(api: &Api, cluster: &ClusterRef, node: &str) -> bool {
    if cluster.is_mariadb() {
        let directory = api.clusters.load();
        return directory.get(&cluster.id).is_some_and(|it| it.nodes.contains(node));
    }
    EngineClusters::read(&api.engines, &api.components, std::slice::from_ref(cluster)).has_node(node)
}

/// A Redis or SeaweedFS cluster that is in the replicated state, although this supervisor's configuration may lack it.
fn recorded(api: &Api, wanted: &str) -> Option<ClusterRef> {
    let tier = api.node.state();
    let redis = tier.redis_records.keys().chain(tier.redis.keys());
    let seaweedfs = tier.seaweedfs_records.keys();
    (redis.map(|id| ClusterRef::named(EngineView::Redis, id.as_str())))
        .chain(seaweedfs.map(|id| ClusterRef::named(EngineView::Seaweedfs, id.as_str())))
        .find(|it| it.engine.selects(&it.name, wanted))
}

/// Responds to a pause, resume or removal. Clients of every release use these routes.
fn respond(outcome: Result<Outcome, ApiError>, cluster: &ClusterRef, effect: &str) -> ActionAnswer {
    let effect = if cluster.engine == EngineView::Backup {
        format!("backups: {effect}")
    } else {
        format!("{} cluster `{}`: {effect}", cluster.engine, cluster.name)
    };
    Ok(outcome.map_err(ApiError::for_older_clients)?.action_reply(Some(effect)))
}
