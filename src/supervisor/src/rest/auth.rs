//! Authentication and authorization of API requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use quorate_api::rest::{AccessRole, ErrorCode};
use quorate_model::OperationId;

use super::acceptor::ConnectionInfo;
use super::api::Api;
use super::error::ApiError;
use super::idempotency::operation_key;
use super::keys::ClusterAccess;

/// An authenticated caller with at least the role `ROLE`.
#[derive(Debug, Clone)]
pub(super) struct Caller<const ROLE: u8> {
    /// The token's name.
    pub(super) name: String,
    /// The token's role, which is `ROLE` or higher.
    pub(super) role: AccessRole,
    /// The clusters that the token is limited to; none means all.
    pub(super) clusters: Option<BTreeSet<String>>,
    /// The operation ID derived from the request's idempotency key.
    pub(super) key: Option<OperationId>,
}

impl<const ROLE: u8> ClusterAccess for Caller<ROLE> {
    fn may_see(&self, cluster: &str) -> bool {
        self.clusters.as_ref().is_none_or(|clusters| clusters.contains(cluster))
    }

    fn is_restricted(&self) -> bool {
        self.clusters.is_some()
    }
}

/// May read.
pub(super) type Viewer = Caller<0>;
/// May run operations on clusters.
pub(super) type Operator = Caller<1>;
/// May change the supervisors themselves.
pub(super) type Admin = Caller<2>;

impl<const ROLE: u8> FromRequestParts<Arc<Api>> for Caller<ROLE> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ApiError> {
        let token = bearer(&parts.headers)?;
        let tokens = api.token_store.tokens.load();
        let connection_info = parts.extensions.get::<Arc<ConnectionInfo>>().map(AsRef::as_ref);
        let Some(record) = tokens.find(token) else {
            api.token_store
                .note_refusal(connection_info, parts.uri.path(), "it is not known");
            return Err(unauthenticated("the token is not known"));
        };
        if let Some(connection_info) = connection_info {
            connection_info.pre_auth_permit.mark_authenticated();
        }
        let caller = Self {
            name: record.name.clone(),
            role: record.role,
            clusters: record.clusters.clone(),
            key: operation_key(parts, &record.name)?,
        };
        let needed = [AccessRole::Viewer, AccessRole::Operator, AccessRole::Admin][usize::from(ROLE.min(2))];
        caller.require(needed).inspect_err(|_| {
            let why = format!("`{}` has the role {}", record.name, role_name(record.role));
            api.token_store.note_refusal(connection_info, parts.uri.path(), &why);
        })?;
        Ok(caller)
    }
}

impl<const ROLE: u8> Caller<ROLE> {
    /// Refuses a caller whose role is below `needed`.
    pub(super) fn require(&self, needed: AccessRole) -> Result<(), ApiError> {
        if self.role >= needed {
            return Ok(());
        }
        Err(ApiError::new(
            ErrorCode::Forbidden,
            format!(
                "`{}` has the role {}, this needs {}",
                self.name,
                role_name(self.role),
                role_name(needed)
            ),
            "use a token with that role",
        ))
    }
}

/// The token in the Authorization header.
pub(super) fn bearer(headers: &HeaderMap) -> Result<&str, ApiError> {
    let header = headers.get(AUTHORIZATION);
    let header = header.ok_or_else(|| unauthenticated("a token is needed"))?;
    let token = header.to_str().ok().and_then(|text| text.strip_prefix("Bearer "));
    let token = token.ok_or_else(|| unauthenticated("the Authorization header is not `Bearer TOKEN`"))?;
    Ok(token.trim())
}

fn unauthenticated(message: &str) -> ApiError {
    ApiError::new(
        ErrorCode::Unauthenticated,
        message,
        "send `Authorization: Bearer TOKEN` with a token from the tokens file",
    )
}

const fn role_name(role: AccessRole) -> &'static str {
    match role {
        AccessRole::Viewer => "viewer",
        AccessRole::Operator => "operator",
        AccessRole::Admin => "admin",
    }
}
