//! MariaDB switchover and rebuild, the transfer of Raft leadership, and the removal of a supervisor. Each is committed
//! in Raft with its author and reason before the reply.

use std::sync::Arc;

use axum::extract::State;
use quorate_api::rest::{
    ActionReply, AdoptEventRequest, ErrorBody, ErrorCode, RebuildRequest, RemoveSupervisorRequest, SwitchoverRequest,
    TransferRequest,
};
use quorate_model::{Epoch, NodeId};
use quorate_raft::{MemberError, RemovalError};

use super::api::Api;
use super::auth::{Admin, Operator};
use super::error::ApiError;
use super::extract::Body;
use super::operation::{CommonFields, commit};
use super::reply::{ActionAnswer, Outcome};
use crate::mariadb::machine::Request;
use crate::tier::TierRequest;

/// The longest description of an adoption step.
const STEP_CHARS_MAX: usize = 500;

/// Switch over to another primary.
///
/// The switchover has begun when this returns. It is complete when the epoch in the reply is open.
#[utoipa::path(post, path = "/v1/switchover", tag = "act", security(("bearer" = [])), request_body = SwitchoverRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn switchover(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<SwitchoverRequest>,
) -> ActionAnswer {
    let cluster = api.cluster(&caller, body.cluster.as_deref())?;
    // Refuse if full disks threaten the quorum: a supervisor could stop halfway, after the old primary has been
    // deposed.
    let group = api.group();
    let at_risk = api.inspect(cluster.clone(), move |machine, now| {
        let (group, _) = group.with_reachability(machine, now);
        group.no_quorum_reason().filter(|_| group.only_disks_in_doubt)
    });
    if let Some(why) = at_risk.await? {
        let hint = "make room on these disks first; the primary serves meanwhile";
        return Err(ApiError::new(
            ErrorCode::Unfit,
            format!("a switchover could stop halfway: {why}"),
            hint,
        ));
    }
    let CommonFields { by, why, dry_run, .. } = CommonFields::new(&caller, body.why, body.dry_run)?;
    let request = Request::Switchover {
        to: body.to.map(NodeId::new),
        why,
        epoch: body.epoch.map(Epoch),
        dry_run,
    };
    Ok(commit(&api, &cluster, by, request).await?.action_reply(None))
}

/// Replace a node's data directory with a copy of another node's, or cancel such a rebuild.
///
/// The rebuild is committed when this returns; the node's `rebuild` in the status shows its progress. Repeating the
/// request changes nothing.
#[utoipa::path(post, path = "/v1/rebuild", tag = "act", security(("bearer" = [])), request_body = RebuildRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn rebuild(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(body): Body<RebuildRequest>,
) -> ActionAnswer {
    let cluster = api.cluster(&caller, body.cluster.as_deref())?;
    let CommonFields { by, why, dry_run, .. } = CommonFields::new(&caller, body.why, body.dry_run)?;
    let node = NodeId::new(body.node);
    let request = match (
        body.cancel,
        dry_run || body.unprotected || body.accept_loss || body.from.is_some(),
    ) {
        (true, true) => {
            return Err(ApiError::new(
                ErrorCode::Invalid,
                "`cancel` cannot be combined with `dry_run`, `from`, `unprotected` or `accept_loss`",
                "leave them out",
            ));
        }
        (true, false) => Request::CancelRebuild { node, why },
        (false, _) => Request::Rebuild {
            node,
            from: body.from.map(NodeId::new),
            unprotected: body.unprotected,
            accept_loss: body.accept_loss,
            why,
            dry_run,
        },
    };
    Ok(commit(&api, &cluster, by, request).await?.action_reply(None))
}

/// Record a step of `quorate adopt --from` as an audit event.
#[utoipa::path(post, path = "/v1/adopt/events", tag = "act", security(("bearer" = [])), request_body = AdoptEventRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody),
    (status = 422, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(super) async fn adopt_event(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(event): Body<AdoptEventRequest>,
) -> ActionAnswer {
    let cluster = api.cluster(&caller, event.cluster.as_deref())?;
    let step = event.what.trim();
    if !(1..=STEP_CHARS_MAX).contains(&step.chars().count()) || step.contains(char::is_control) {
        let message = format!("`what` must be one line of 1 to {STEP_CHARS_MAX} characters");
        return Err(ApiError::new(ErrorCode::Invalid, message, "describe the step briefly"));
    }
    let CommonFields { by, why, .. } = CommonFields::new(&caller, event.why, false)?;
    let request = Request::Note {
        what: format!("adopt: {step}"),
        why,
    };
    Ok(commit(&api, &cluster, by, request).await?.action_reply(None))
}

/// Hand Raft leadership to another supervisor.
#[utoipa::path(post, path = "/v1/raft/transfer", tag = "act", security(("bearer" = [])), request_body = TransferRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn transfer(
    caller: Admin,
    State(api): State<Arc<Api>>,
    Body(body): Body<TransferRequest>,
) -> ActionAnswer {
    api.require_leader()?;
    require_all_clusters(&api, &caller)?;
    let members = api.node.members();
    let target = members
        .iter()
        .find(|(_, member, votes)| member.name == body.to && *votes);
    let (id, _, _) = target.ok_or_else(|| ApiError::unknown("voting supervisor", &body.to))?;
    let what = format!("Raft leadership handed to {}", body.to);
    let CommonFields { by, why, .. } = CommonFields::new(&caller, body.why, false)?;
    let noted = api.request_tier_change(by, TierRequest::Note { what, why }).await?;
    api.node
        .transfer_leadership(*id)
        .await
        .map_err(|it| member_error(&it))?;
    Ok(Outcome::from(noted).action_reply(None))
}

/// Remove a supervisor that is no longer configured from the Raft group.
///
/// It must have been silent for ten seconds, all reachable supervisors must have the same `peers`, and the other voters
/// must be a working majority.
#[utoipa::path(post, path = "/v1/raft/remove", tag = "act", security(("bearer" = [])), request_body = RemoveSupervisorRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn remove_supervisor(
    caller: Admin,
    State(api): State<Arc<Api>>,
    Body(body): Body<RemoveSupervisorRequest>,
) -> ActionAnswer {
    api.require_leader()?;
    require_all_clusters(&api, &caller)?;
    let CommonFields { by, why, dry_run, .. } = CommonFields::new(&caller, body.why, body.dry_run)?;
    let ids = api.node.check_removal(&body.name).await.map_err(|error| match error {
        RemovalError::Unknown(name) => ApiError::unknown("supervisor", &name),
        _ => ApiError::new(ErrorCode::Refused, error.to_string(), "see `quorate status`"),
    })?;
    if dry_run {
        return Ok(Outcome::default().action_reply(None));
    }
    let what = format!("removal of supervisor {} from the Raft group", body.name);
    let noted = api.request_tier_change(by, TierRequest::Note { what, why }).await?;
    for id in ids {
        api.node.remove_member(id).await.map_err(|it| member_error(&it))?;
    }
    Ok(Outcome::from(noted).action_reply(None))
}

fn require_all_clusters(api: &Api, caller: &Admin) -> Result<(), ApiError> {
    let clusters = api.clusters.load().len() + api.engines.redis.len() + api.engines.seaweedfs.len();
    if api.visible(caller).len() < clusters {
        return Err(ApiError::new(
            ErrorCode::Forbidden,
            "the token is limited to some clusters, but this request affects all of them",
            "use a token without `clusters`",
        ));
    }
    Ok(())
}

fn member_error(error: &MemberError) -> ApiError {
    let code = match error {
        MemberError::Timeout(_) => ErrorCode::Uncertain,
        _ => ErrorCode::Refused,
    };
    ApiError::new(code, error.to_string(), "check /v1/raft")
}
