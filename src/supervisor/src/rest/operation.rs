//! The handler behind every Redis and SeaweedFS operation: validation, idempotency, submission and reply.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::Json;
use axum::http::StatusCode;
use quorate_api::rest::{EngineView, ErrorCode, OperationReply};
use utoipa::IntoResponses;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};

use super::api::Api;
use super::auth::Caller;
use super::clusters::ClusterRef;
use super::error::ApiError;
use super::{backup, views};
use crate::redis::RedisController;
use crate::runner::{Accepted, Controller, Handle, Operation, Submission};
use crate::seaweedfs::SeaweedfsController;

/// Longest reason that is kept.
const WHY_MAX: usize = 500;

pub(super) type Answer = Result<(StatusCode, Json<OperationReply>), ApiError>;

/// The fields that the bodies of all operations have.
#[derive(Debug, Clone)]
pub(super) struct Envelope {
    pub(super) cluster: Option<String>,
    pub(super) why: String,
    pub(super) dry_run: bool,
}

/// The responses of an operation, for the OpenAPI document.
#[derive(Debug)]
pub(super) struct OperationResponses;

impl IntoResponses for OperationResponses {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let results = [(200, "A dry run, or nothing to do"), (202, "Committed")];
        let results = results.map(|(status, description)| (status, description, "OperationReply"));
        let errors = [400, 401, 403, 404, 408, 409, 413, 415, 421, 422, 429, 502, 503, 504];
        let all = results
            .into_iter()
            .chain(errors.map(|status| (status, "", "ErrorBody")));
        all.map(|(status, description, schema): (u16, &str, &str)| {
            let response = ResponseBuilder::new()
                .description(description)
                .content("application/json", Content::new(Some(Ref::from_schema_name(schema))));
            (status.to_string(), RefOr::T(response.build()))
        })
        .collect()
    }
}

/// Plans a Redis operation and, unless it is a dry run, commits it.
pub(super) async fn submit_redis<const ROLE: u8>(
    api: &Api,
    caller: Caller<ROLE>,
    envelope: Envelope,
    request: <RedisController as Controller>::Request,
) -> Answer {
    let cluster = api.cluster_of(&caller, EngineView::Redis, envelope.cluster.as_deref())?;
    let submission = submission(caller, envelope, Operation::Engine(request))?;
    let accepted = submit(api, &api.engines.redis, &cluster, submission).await?;
    reply(api, cluster, accepted)
}

/// Plans a SeaweedFS operation and, unless it is a dry run, commits it.
pub(super) async fn submit_seaweedfs<const ROLE: u8>(
    api: &Api,
    caller: Caller<ROLE>,
    envelope: Envelope,
    request: <SeaweedfsController as Controller>::Request,
) -> Answer {
    let cluster = api.cluster_of(&caller, EngineView::Seaweedfs, envelope.cluster.as_deref())?;
    let submission = submission(caller, envelope, Operation::Engine(request))?;
    let accepted = submit(api, &api.engines.seaweedfs, &cluster, submission).await?;
    reply(api, cluster, accepted)
}

/// Submits an operation that is the same for Redis, SeaweedFS and backups.
pub(super) async fn submit_shared<const ROLE: u8>(
    api: &Api,
    caller: Caller<ROLE>,
    cluster: &ClusterRef,
    envelope: Envelope,
    operation: Operation<Infallible>,
) -> Result<Accepted, ApiError> {
    if cluster.engine == EngineView::Redis {
        let submission = submission(caller, envelope, for_engine(operation))?;
        submit(api, &api.engines.redis, cluster, submission).await
    } else if cluster.engine == EngineView::Backup {
        let handle = backup::handle(api, &caller)?;
        let submission = submission(caller, envelope, for_engine(operation))?;
        api.outcome(handle.submit(submission)).await
    } else {
        let submission = submission(caller, envelope, for_engine(operation))?;
        submit(api, &api.engines.seaweedfs, cluster, submission).await
    }
}

fn for_engine<R>(operation: Operation<Infallible>) -> Operation<R> {
    match operation {
        Operation::Pause { lasts } => Operation::Pause { lasts },
        Operation::Resume => Operation::Resume,
        Operation::Maintenance { node, on, lasts } => Operation::Maintenance { node, on, lasts },
        Operation::CancelJob(id) => Operation::CancelJob(id),
        Operation::Engine(never) => match never {},
    }
}

pub(super) fn submission<R, const ROLE: u8>(
    caller: Caller<ROLE>,
    envelope: Envelope,
    operation: Operation<R>,
) -> Result<Submission<R>, ApiError> {
    Ok(Submission {
        by: caller.name,
        key: caller.key.filter(|_| !envelope.dry_run),
        why: reason(envelope.why)?,
        dry_run: envelope.dry_run,
        operation,
    })
}

async fn submit<C: Controller>(
    api: &Api,
    handles: &BTreeMap<String, Handle<C>>,
    cluster: &ClusterRef,
    submission: Submission<C::Request>,
) -> Result<Accepted, ApiError> {
    let handle = handles.get(&cluster.name);
    let handle = handle.ok_or_else(|| ApiError::unknown("cluster", &cluster.name))?;
    api.outcome(handle.submit(submission)).await
}

pub(super) fn reply(api: &Api, cluster: ClusterRef, accepted: Accepted) -> Answer {
    let reply = OperationReply {
        job: accepted
            .job
            .and_then(|id| views::jobs(&api.node.state(), &cluster, id..=id).pop()),
        engine: cluster.engine,
        cluster: cluster.name,
        committed: accepted.index.is_some(),
        plan: accepted.plan,
        details: accepted.details,
        index: accepted.index,
    };
    Ok((status(reply.committed), Json(reply)))
}

pub(super) const fn status(committed: bool) -> StatusCode {
    if committed {
        StatusCode::ACCEPTED
    } else {
        StatusCode::OK
    }
}

/// Validates an operator's reason.
pub(super) fn reason(why: String) -> Result<String, ApiError> {
    let problem = if why.trim().is_empty() {
        "`why` is empty".to_owned()
    } else if why.len() > WHY_MAX {
        format!("`why` has {} bytes; the limit is {WHY_MAX}", why.len())
    } else {
        return Ok(why);
    };
    Err(ApiError::new(
        ErrorCode::Invalid,
        problem,
        "give a short reason for the audit event",
    ))
}
