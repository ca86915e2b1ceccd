//! `POST /v1/router-certificates`, and the routers in `GET /v1/status`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::BuildInfo;

/// The certificate request of a router in a pod. The bearer token is that of the pod's service account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RouterCertificateRequest {
    /// The cluster's id, as in the router's configuration.
    pub cluster: String,
    /// The certificate signing request (PEM). Only its key is used.
    pub request: String,
}

/// A router's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouterCertificate {
    /// The router's id, made from the pod's namespace and name.
    pub router: String,
    /// The certificate (PEM).
    pub certificate: String,
}

/// One router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouterStatus {
    /// Its id.
    pub id: String,
    /// The machine that it runs on, or last ran on; absent if the responding supervisor does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// It has no connections from epochs below this one; none if it has not reported to the responding supervisor.
    pub confirmed: Option<u64>,
    /// Client connections open.
    pub connections: Option<u64>,
    /// Client connections waiting for a primary.
    #[serde(rename = "held")]
    pub waiting_connections: Option<u64>,
    /// Milliseconds since its last report to the responding supervisor.
    pub silent_ms: Option<u64>,
    /// Its build; none if it is older than 0.2.0, or not connected to the responding supervisor.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}
