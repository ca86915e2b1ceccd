//! The operations that every engine has: pause, resume, maintenance mode and removal.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use quorate_api::rest::{
    ActionReply, EngineView, ErrorBody, ErrorCode, MaintenanceRequest, PauseRequest, ReasonRequest,
};
use quorate_model::cluster::EngineKind;
use quorate_model::{ClusterId, NodeId};

use super::act::{Answer, action_reply};
use super::api::Api;
use super::auth::{Admin, Operator};
use super::clusters::{ClusterRef, only};
use super::error::ApiError;
use super::extract::Body;
use super::keys::Access as _;
use super::operation::{self, Envelope, OperationResponses, reason, submit_shared};
use super::views::EngineClusters;
use crate::mariadb::machine::{Denied, Done, OperatorRequest, Request};
use crate::runner::{Accepted, Operation};
use crate::tier::TierRequest;

/// The longest duration of a timed pause.
const PAUSE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

/// Pause automatic actions in a cluster of any engine, including those of its agents. Leases and fences stay in force.
#[utoipa::path(post, path = "/v1/pause", tag = "act", security(("bearer" = [])), request_body = PauseRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn pause(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<PauseRequest>) -> Answer {
    let PauseRequest {
        cluster,
        why,
        for_ms,
        dry_run,
    } = body;
    let target = api.any_cluster(&caller, cluster.as_deref())?;
    let duration = for_ms.map(Duration::from_millis);
    if duration.is_some_and(|duration| duration.is_zero() || duration > PAUSE_MAX) {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            format!("`for_ms` is not between 1 and {}", PAUSE_MAX.as_millis()),
            "omit it for a pause that only `resume` ends",
        ));
    }
    let why = reason(why)?;
    let reply = if target.is_mariadb() {
        request_mariadb(&api, &target.id, caller.name, Request::Pause { why, duration }, dry_run).await?
    } else {
        let envelope = Envelope { cluster, why, dry_run };
        from_runner(submit_shared(&api, caller, &target, envelope, Operation::Pause { lasts: duration }).await)?
    };
    let effect = match target.engine {
        EngineView::Mariadb => "while paused, a failed primary is not replaced and no node is rebuilt",
        EngineView::Redis => "while paused, Quorate does not fail over or repair; Redis's own elections continue",
        EngineView::Seaweedfs => "while paused, repairs and jobs wait, and frozen servers are not restarted",
        EngineView::Backup => "while paused, no scheduled job starts; running jobs and binlog archiving continue",
    };
    respond(reply, &target, effect)
}

/// Resume automatic actions.
#[utoipa::path(post, path = "/v1/resume", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn resume(caller: Operator, State(api): State<Arc<Api>>, Body(body): Body<ReasonRequest>) -> Answer {
    let ReasonRequest { cluster, why, dry_run } = body;
    let target = api.any_cluster(&caller, cluster.as_deref())?;
    let why = reason(why)?;
    let reply = if target.is_mariadb() {
        request_mariadb(&api, &target.id, caller.name, Request::Resume { why }, dry_run).await?
    } else {
        let envelope = Envelope { cluster, why, dry_run };
        from_runner(submit_shared(&api, caller, &target, envelope, Operation::Resume).await)?
    };
    let effect = if target.engine == EngineView::Backup {
        "jobs that are due start at once"
    } else {
        "failovers and repairs that are due start at once"
    };
    respond(reply, &target, effect)
}

/// Stop supervising a cluster. Its data is kept.
///
/// First stop the agents of a MariaDB cluster, or delete a Redis or SeaweedFS cluster from the supervisors' configuration.
#[utoipa::path(post, path = "/v1/remove", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply), (status = 400, body = ErrorBody),
    (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody), (status = 409, body = ErrorBody),
    (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn remove(caller: Admin, State(api): State<Arc<Api>>, Body(body): Body<ReasonRequest>) -> Answer {
    let wanted = body.cluster.as_deref();
    let target = api.any_cluster(&caller, wanted).or_else(|unknown| {
        let recorded = wanted.and_then(|wanted| recorded(&api, wanted));
        recorded.filter(|it| caller.may_see(&it.name)).ok_or(unknown)
    })?;
    let (why, name) = (reason(body.why)?, target.name.clone());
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
            let reply = request_mariadb(&api, &target.id, caller.name, Request::Remove { why }, body.dry_run).await?;
            let effect =
                "its data is kept and its id cannot be reused; also delete it from the supervisors' configuration";
            return respond(reply, &target, effect);
        }
    };
    let reply = if body.dry_run {
        api.must_lead()?;
        let checked = api.inspect_all(move |controllers, _| controllers.tier().check_removal(engine, &name));
        checked
            .await?
            .map_err(|denied| ApiError::denied(denied, api.leader()))?;
        ActionReply::default()
    } else {
        let done = api.request_tier_change(caller.name, TierRequest::Remove { engine, name, why });
        action_reply(done.await.map_err(ApiError::for_older_clients)?)
    };
    respond(
        reply,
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
) -> operation::Answer {
    let MaintenanceRequest {
        cluster,
        node,
        on,
        why,
        dry_run,
    } = body;
    let why = reason(why)?;
    let mut candidates = api.select(&caller, cluster.as_deref())?;
    api.must_lead()?;
    candidates.retain(|it| it.engine != EngineView::Backup || cluster.is_some());
    if candidates.len() > 1 {
        candidates.retain(|it| has_node(&api, it, &node));
    }
    let target = only(&candidates, &format!("node `{node}`"))?;
    if !target.is_mariadb() {
        let request = Operation::Maintenance { node, on, lasts: None };
        let accepted = submit_shared(&api, caller, &target, Envelope { cluster, why, dry_run }, request).await?;
        return operation::reply(&api, target, accepted);
    }
    let submit = |dry_run| {
        let (node, why) = (NodeId::new(&node), why.clone());
        api.request_change(
            target.id.clone(),
            caller.name.clone(),
            Request::Maintenance { node, on, why, dry_run },
        )
    };
    let mut accepted = Accepted::default();
    if let Done::Plan(plan) = submit(true).await? {
        accepted.plan = plan;
    }
    if !dry_run {
        accepted.index = action_reply(submit(false).await?).index;
    }
    operation::reply(&api, target, accepted)
}

fn has_node(api: &Api, cluster: &ClusterRef, node: &str) -> bool {
    if cluster.is_mariadb() {
        let directory = api.clusters.load();
        return directory.get(&cluster.id).is_some_and(|it| it.nodes.contains(node));
    }
    EngineClusters::read(&api.engines, std::slice::from_ref(cluster)).has_node(node)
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

async fn request_mariadb(
    api: &Api,
    cluster: &ClusterId,
    by: String,
    request: Request,
    dry_run: bool,
) -> Result<ActionReply, ApiError> {
    if !dry_run {
        return api.request_change(cluster.clone(), by, request).await.map(action_reply);
    }
    api.must_lead()?;
    let checked = api.inspect(cluster.clone(), move |machine, now| {
        if !machine.may_act(now) {
            return Err(Denied::NoQuorum);
        }
        if matches!(request, Request::Resume { .. }) && machine.state().paused.is_none() {
            let why = "the cluster is not paused".to_owned();
            return Err(Denied::Refused { why });
        }
        machine.change_for(now, &OperatorRequest { id: 0, by, request })?;
        Ok(machine.state().epoch.0)
    });
    Ok(ActionReply {
        epoch: checked
            .await?
            .map_err(|denied| ApiError::denied(denied, api.leader()))?,
        ..ActionReply::default()
    })
}

fn from_runner(result: Result<Accepted, ApiError>) -> Result<ActionReply, ApiError> {
    let accepted = result.map_err(ApiError::for_older_clients)?;
    Ok(ActionReply {
        committed: accepted.index.is_some(),
        operation: accepted.operation.map(|key| key.to_string()),
        index: accepted.index,
        ..ActionReply::default()
    })
}

fn respond(mut reply: ActionReply, cluster: &ClusterRef, effect: &str) -> Answer {
    reply.effect = Some(if cluster.engine == EngineView::Backup {
        format!("backups: {effect}")
    } else {
        format!("{} cluster `{}`: {effect}", cluster.engine, cluster.name)
    });
    Ok((operation::status(reply.committed), Json(reply)))
}
