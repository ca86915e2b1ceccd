//! The path that an operator's request takes in every engine.
//!
//! A handler resolves the cluster, validates the reason with [`CommonFields::new`], submits, and responds with the
//! [`Outcome`]. Only the submission differs: MariaDB's state machine has its own requests and log entries, and the
//! other engines share a generic event loop, the runner.

use std::time::Duration;

use quorate_api::rest::{EngineView, ErrorCode};
use quorate_model::cluster::JobId;
use quorate_model::{ClusterId, NodeId, OperationId};

use super::api::Api;
use super::auth::Caller;
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::reply::Outcome;
use crate::mariadb::machine::{Denied, OperatorRequest, Request};
use crate::runner::{Controller, Handle, Operation, Submission};

/// Longest reason that is kept.
const WHY_MAX: usize = 500;

/// The fields that all requests have.
#[derive(Debug)]
pub(super) struct CommonFields {
    pub(super) by: String,
    pub(super) why: String,
    pub(super) dry_run: bool,
    /// The idempotency key. MariaDB ignores it.
    key: Option<OperationId>,
}

/// An operation that is not specific to one engine.
#[derive(Debug)]
pub(super) enum SharedOperation {
    Pause { duration: Option<Duration> },
    Resume,
    Maintenance { node: String, on: bool },
    CancelJob(JobId),
}

impl CommonFields {
    /// Fails if the reason is blank or too long.
    pub(super) fn new<const ROLE: u8>(caller: &Caller<ROLE>, why: String, dry_run: bool) -> Result<Self, ApiError> {
        Ok(Self {
            by: caller.name.clone(),
            why: reason(why)?,
            dry_run,
            key: caller.key.clone().filter(|_| !dry_run),
        })
    }
}

impl<R> From<SharedOperation> for Operation<R> {
    fn from(operation: SharedOperation) -> Self {
        match operation {
            SharedOperation::Pause { duration } => Self::Pause { duration },
            SharedOperation::Resume => Self::Resume,
            SharedOperation::Maintenance { node, on } => Self::Maintenance {
                node,
                on,
                duration: None,
            },
            SharedOperation::CancelJob(id) => Self::CancelJob(id),
        }
    }
}

/// Plans an operation in a cluster of any engine and, unless it is a dry run, commits it.
pub(super) async fn submit(
    api: &Api,
    cluster: &ClusterRef,
    common: CommonFields,
    operation: SharedOperation,
) -> Result<Outcome, ApiError> {
    match cluster.engine {
        EngineView::Mariadb => submit_to_machine(api, &cluster.id, common, operation).await,
        EngineView::Redis => {
            let handle = cluster.find_in(&api.engines.redis)?;
            submit_to_runner(api, handle, common, operation.into()).await
        }
        EngineView::Seaweedfs => {
            let handle = cluster.find_in(&api.engines.seaweedfs)?;
            submit_to_runner(api, handle, common, operation.into()).await
        }
        EngineView::Backup => submit_to_runner(api, api.backups()?, common, operation.into()).await,
    }
}

/// Submits an operation to the runner of a Redis or SeaweedFS cluster, or of the backups.
pub(super) async fn submit_to_runner<C: Controller>(
    api: &Api,
    handle: &Handle<C>,
    common: CommonFields,
    operation: Operation<C::Request>,
) -> Result<Outcome, ApiError> {
    let CommonFields { by, why, dry_run, key } = common;
    let submission = Submission {
        by,
        why,
        key,
        dry_run,
        operation,
    };
    api.outcome(handle.submit(submission)).await.map(Outcome::from)
}

/// Translates an operation into the requests of a MariaDB cluster's machine.
async fn submit_to_machine(
    api: &Api,
    cluster: &ClusterId,
    common: CommonFields,
    operation: SharedOperation,
) -> Result<Outcome, ApiError> {
    let CommonFields { by, why, dry_run, .. } = common;
    match operation {
        SharedOperation::Pause { duration } => {
            check_or_commit(api, cluster, by, Request::Pause { why, duration }, dry_run).await
        }
        SharedOperation::Resume => check_or_commit(api, cluster, by, Request::Resume { why }, dry_run).await,
        SharedOperation::Maintenance { node, on } => {
            let request = |dry_run| {
                let (node, why) = (NodeId::new(&node), why.clone());
                commit(
                    api,
                    cluster,
                    by.clone(),
                    Request::Maintenance { node, on, why, dry_run },
                )
            };
            // The machine returns the plan only for a dry run.
            let planned = request(true).await?;
            if dry_run {
                return Ok(planned);
            }
            let mut committed = request(false).await?;
            committed.accepted.plan = planned.accepted.plan;
            Ok(committed)
        }
        SharedOperation::CancelJob(id) => Err(ApiError::unknown("job", &id.to_string())),
    }
}

/// Passes a request to a MariaDB cluster's machine, which commits it unless the request itself is a dry run.
pub(super) async fn commit(api: &Api, cluster: &ClusterId, by: String, request: Request) -> Result<Outcome, ApiError> {
    api.request_change(cluster.clone(), by, request)
        .await
        .map(Outcome::from)
}

/// As [`commit`], with a dry run for requests that have none of their own.
pub(super) async fn check_or_commit(
    api: &Api,
    cluster: &ClusterId,
    by: String,
    request: Request,
    dry_run: bool,
) -> Result<Outcome, ApiError> {
    if !dry_run {
        return commit(api, cluster, by, request).await;
    }
    api.require_leader()?;
    let checked = api.inspect(cluster.clone(), move |machine, now| {
        if !machine.may_act(now) {
            return Err(Denied::NoQuorum);
        }
        if matches!(request, Request::Resume { .. }) && machine.state().paused.is_none() {
            let why = "the cluster is not paused".to_owned();
            return Err(Denied::Refused { why });
        }
        machine.change_for(now, &OperatorRequest { id: 0, by, request })?;
        Ok(machine.state().epoch)
    });
    Ok(Outcome {
        epoch: checked.await?.map_err(|denied| api.refusal(denied))?,
        ..Outcome::default()
    })
}

/// Validates an operator's reason.
fn reason(why: String) -> Result<String, ApiError> {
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
