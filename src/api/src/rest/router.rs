//! `POST /v1/router-certificates`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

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
