//! `POST`: what operators ask for. Each is committed in Raft with who and why before it is answered.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use quorate_api::rest::{
    ActionReply, ErrorBody, ErrorCode, PauseRequest, ReasonRequest, RebuildPlan, RebuildRequest, SwitchoverPlan,
    SwitchoverRequest, TransferRequest,
};
use quorate_model::{Epoch, NodeId};
use quorate_raft::MemberError;

use super::api::Api;
use super::auth::{Admin, Operator};
use super::error::ApiError;
use super::extract::Body;
use super::keys::Access as _;
use crate::machine::{Done, Request};

/// Longest reason that is kept.
const WHY_MAX: usize = 500;
/// Bytes a second that a rebuild is estimated with before it begins: what agents take unless `bandwidth_mib` says otherwise.
const COPY_RATE: u64 = 64 * 1024 * 1024;
/// What every rebuild takes, however small: the copy is prepared, and two servers start.
const COPY_MIN_MS: u64 = 10_000;

/// Longest pause that ends by itself.
const PAUSE_MAX: Duration = Duration::from_secs(30 * 24 * 3600);

type Answer = Result<(StatusCode, Json<ActionReply>), ApiError>;

/// Hand the primary role over.
///
/// The switchover is begun when this returns; it is done when the epoch in the answer is open.
#[utoipa::path(post, path = "/v1/switchover", tag = "act", security(("bearer" = [])), request_body = SwitchoverRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn switchover(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(asked): Body<SwitchoverRequest>,
) -> Answer {
    let cluster = api.cluster(&caller, asked.cluster.as_deref())?;
    // A supervisor whose disk fills up halfway ends, and the primary is given up by then.
    let group = api.group();
    let at_risk = api.look(cluster.clone(), move |machine, now| {
        let (group, _) = group.seen_by(machine, now);
        group.powerless().filter(|_| group.only_disks)
    });
    if let Some(why) = at_risk.await? {
        let hint = "make room on these disks first; the primary serves meanwhile";
        return Err(ApiError::new(
            ErrorCode::Unfit,
            format!("a switchover could stop halfway: {why}"),
            hint,
        ));
    }
    let request = Request::Switchover {
        to: asked.to.map(NodeId::new),
        why: reason(asked.why)?,
        epoch: asked.epoch.map(Epoch),
        dry_run: asked.dry_run,
    };
    answer(api.ask(cluster, caller.name, request).await?)
}

/// Replace the data directory of a node by a copy of another one's, or call that off.
///
/// It is decided when this returns; the node's `rebuild` in the status shows how far it is. Asking again for the same changes nothing.
#[utoipa::path(post, path = "/v1/rebuild", tag = "act", security(("bearer" = [])), request_body = RebuildRequest, responses(
    (status = 200, body = ActionReply, description = "Dry run"), (status = 202, body = ActionReply),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn rebuild(
    caller: Operator,
    State(api): State<Arc<Api>>,
    Body(asked): Body<RebuildRequest>,
) -> Answer {
    let cluster = api.cluster(&caller, asked.cluster.as_deref())?;
    let (node, why) = (NodeId::new(asked.node), reason(asked.why)?);
    let request = match (
        asked.cancel,
        asked.dry_run || asked.unprotected || asked.accept_loss || asked.from.is_some(),
    ) {
        (true, true) => {
            return Err(ApiError::new(
                ErrorCode::Invalid,
                "`cancel` goes with none of `dry_run`, `from`, `unprotected` and `accept_loss`",
                "leave them out",
            ));
        }
        (true, false) => Request::CancelRebuild { node, why },
        (false, _) => Request::Rebuild {
            node,
            from: asked.from.map(NodeId::new),
            unprotected: asked.unprotected,
            accept_loss: asked.accept_loss,
            why,
            dry_run: asked.dry_run,
        },
    };
    answer(api.ask(cluster, caller.name, request).await?)
}

/// Take no automatic action from now on. Leases and fences go on.
#[utoipa::path(post, path = "/v1/pause", tag = "act", security(("bearer" = [])), request_body = PauseRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn pause(caller: Operator, State(api): State<Arc<Api>>, Body(asked): Body<PauseRequest>) -> Answer {
    let cluster = api.cluster(&caller, asked.cluster.as_deref())?;
    let lasts = asked.for_ms.map(Duration::from_millis);
    if lasts.is_some_and(|lasts| lasts.is_zero() || lasts > PAUSE_MAX) {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            format!("`for_ms` is not between 1 and {}", PAUSE_MAX.as_millis()),
            "leave it out for a pause that only `resume` ends",
        ));
    }
    let why = reason(asked.why)?;
    answer(api.ask(cluster, caller.name, Request::Pause { why, lasts }).await?)
}

/// Act automatically again.
#[utoipa::path(post, path = "/v1/resume", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn resume(caller: Operator, State(api): State<Arc<Api>>, Body(asked): Body<ReasonRequest>) -> Answer {
    let cluster = api.cluster(&caller, asked.cluster.as_deref())?;
    answer(
        api.ask(
            cluster,
            caller.name,
            Request::Resume {
                why: reason(asked.why)?,
            },
        )
        .await?,
    )
}

/// Supervise a cluster no longer, for ever. Its agents must have been stopped; their data stay where they are.
#[utoipa::path(post, path = "/v1/remove", tag = "act", security(("bearer" = [])), request_body = ReasonRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody), (status = 404, body = ErrorBody),
    (status = 409, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn remove(caller: Admin, State(api): State<Arc<Api>>, Body(asked): Body<ReasonRequest>) -> Answer {
    let cluster = api.cluster(&caller, asked.cluster.as_deref())?;
    let why = reason(asked.why)?;
    answer(api.ask(cluster, caller.name, Request::Remove { why }).await?)
}

/// Hand Raft leadership to another supervisor.
#[utoipa::path(post, path = "/v1/raft/transfer", tag = "act", security(("bearer" = [])), request_body = TransferRequest, responses(
    (status = 202, body = ActionReply), (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 413, body = ErrorBody), (status = 415, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn transfer(caller: Admin, State(api): State<Arc<Api>>, Body(asked): Body<TransferRequest>) -> Answer {
    api.must_lead()?;
    let clusters = api.clusters.load_full();
    if !clusters.values().all(|listed| caller.may_see(&listed.name)) {
        return Err(ApiError::new(
            ErrorCode::Forbidden,
            "the token is for some clusters only, and this is about all of them",
            "use a token without `clusters`",
        ));
    }
    // It stands in the audit trail of the first.
    let noted_in = clusters.keys().next().cloned().ok_or_else(ApiError::stopping)?;
    let members = api.node.members();
    let target = members
        .iter()
        .find(|(_, member, votes)| member.name == asked.to && *votes);
    let (id, _, _) = target.ok_or_else(|| ApiError::unknown("voting supervisor", &asked.to))?;
    let what = format!("Raft leadership handed to {}", asked.to);
    let noted = api
        .ask(
            noted_in,
            caller.name,
            Request::Note {
                what,
                why: reason(asked.why)?,
            },
        )
        .await?;
    api.node.transfer_leadership(*id).await.map_err(|error| match error {
        MemberError::Timeout(_) => ApiError::new(ErrorCode::Uncertain, error.to_string(), "look at /v1/raft"),
        _ => ApiError::new(ErrorCode::Refused, error.to_string(), "look at /v1/raft"),
    })?;
    answer(noted)
}

fn reason(why: String) -> Result<String, ApiError> {
    let hint = "`why` stands in the audit trail";
    if why.trim().is_empty() {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            "`why` is empty",
            format!("say why; {hint}"),
        ));
    }
    if why.len() > WHY_MAX {
        return Err(ApiError::new(
            ErrorCode::Invalid,
            format!("`why` is longer than {WHY_MAX} bytes"),
            hint,
        ));
    }
    Ok(why)
}

fn answer(done: Done) -> Answer {
    Ok(match done {
        Done::Committed {
            operation,
            epoch,
            index,
        } => {
            let reply = ActionReply {
                committed: true,
                operation: Some(operation.to_string()),
                epoch: epoch.0,
                index: Some(index),
                plan: None,
                rebuild: None,
            };
            (StatusCode::ACCEPTED, Json(reply))
        }
        Done::Preview(preview) => {
            let plan = SwitchoverPlan {
                from: preview.from.to_string(),
                to: preview.to.to_string(),
                backlog: preview.backlog,
                freeze_limit_ms: u64::try_from(preview.freeze_limit.as_millis()).unwrap_or(u64::MAX),
            };
            let reply = ActionReply {
                committed: false,
                operation: None,
                epoch: preview.epoch.0,
                index: None,
                plan: Some(plan),
                rebuild: None,
            };
            (StatusCode::OK, Json(reply))
        }
        Done::RebuildPreview(preview) => {
            let plan = RebuildPlan {
                node: preview.node.to_string(),
                from: preview.from.to_string(),
                bytes: preview.bytes,
                lost: preview.lost,
                copying_ms: preview
                    .bytes
                    .map(|bytes| COPY_MIN_MS + bytes.saturating_mul(1000) / COPY_RATE),
            };
            let reply = ActionReply {
                committed: false,
                operation: None,
                epoch: preview.epoch.0,
                index: None,
                plan: None,
                rebuild: Some(plan),
            };
            (StatusCode::OK, Json(reply))
        }
    })
}
