//! The result of a request in any engine, and the two response bodies that are made from it.
//!
//! `ActionReply` has MariaDB's epoch and plans, and its `operation` is the request's key in the events. `OperationReply` has
//! the job that the request started, if any. A route keeps the body that it was released with.

use std::collections::BTreeMap;

use axum::Json;
use axum::http::StatusCode;
use quorate_api::rest::{ActionReply, OperationReply, RebuildPlan, SwitchoverPlan};
use quorate_model::Epoch;
use utoipa::IntoResponses;
use utoipa::openapi::{Content, Ref, RefOr, Response, ResponseBuilder};

use super::api::Api;
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::views::{self, millis};
use crate::mariadb::machine::Done;
use crate::runner::Accepted;

/// Bytes per second for estimating a rebuild before it begins: the agents' default for `bandwidth_mib`.
const COPY_RATE: u64 = 64 * 1024 * 1024;
/// The fixed cost of a rebuild: preparing the copy and starting two servers.
const COPY_MIN_MS: u64 = 10_000;

/// The response of the routes that return an [`ActionReply`].
pub(super) type ActionAnswer = Result<(StatusCode, Json<ActionReply>), ApiError>;
/// The response of the routes that return an [`OperationReply`].
pub(super) type OperationAnswer = Result<(StatusCode, Json<OperationReply>), ApiError>;

/// A committed request, or the plan of a dry run.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The engine's answer: the log index, job and plan, as far as the request has them.
    pub(super) accepted: Accepted,
    /// The epoch afterwards; zero for engines other than MariaDB.
    pub(super) epoch: Epoch,
    pub(super) switchover: Option<SwitchoverPlan>,
    pub(super) rebuild: Option<RebuildPlan>,
}

impl Outcome {
    /// Responds with an [`ActionReply`].
    pub(super) fn action_reply(self, effect: Option<String>) -> (StatusCode, Json<ActionReply>) {
        let reply = ActionReply {
            committed: self.accepted.index.is_some(),
            operation: self.accepted.operation.map(|key| key.to_string()),
            epoch: self.epoch.0,
            index: self.accepted.index,
            plan: self.switchover,
            rebuild: self.rebuild,
            effect,
        };
        (status(reply.committed), Json(reply))
    }

    /// Responds with an [`OperationReply`], which includes the job's current state.
    pub(super) fn operation_reply(self, api: &Api, cluster: ClusterRef) -> (StatusCode, Json<OperationReply>) {
        let accepted = self.accepted;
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
        (status(reply.committed), Json(reply))
    }
}

impl From<Accepted> for Outcome {
    fn from(accepted: Accepted) -> Self {
        Self {
            accepted,
            ..Self::default()
        }
    }
}

impl From<Done> for Outcome {
    fn from(done: Done) -> Self {
        let mut outcome = Self::default();
        match done {
            Done::Committed {
                operation,
                epoch,
                index,
            } => {
                outcome.epoch = epoch;
                outcome.accepted.operation = Some(operation);
                outcome.accepted.index = Some(index);
            }
            Done::Preview(preview) => {
                outcome.epoch = preview.epoch;
                outcome.switchover = Some(SwitchoverPlan {
                    from: preview.from.to_string(),
                    to: preview.to.to_string(),
                    backlog: preview.backlog,
                    freeze_limit_ms: millis(preview.freeze_limit),
                });
            }
            Done::RebuildPreview(preview) => {
                outcome.epoch = preview.epoch;
                outcome.rebuild = Some(RebuildPlan {
                    node: preview.node.to_string(),
                    from: preview.from.to_string(),
                    bytes: preview.bytes,
                    lost: preview.lost,
                    copying_ms: preview
                        .bytes
                        .map(|bytes| COPY_MIN_MS + bytes.saturating_mul(1000) / COPY_RATE),
                });
            }
            Done::Plan(steps) => outcome.accepted.plan = steps,
        }
        outcome
    }
}

const fn status(committed: bool) -> StatusCode {
    if committed {
        StatusCode::ACCEPTED
    } else {
        StatusCode::OK
    }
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
