//! `GET /v1/status`.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{
    BackupStatus, ClusterStatus, InferenceStatus, Overview, RedisStatus, RouterStatus, SeaweedfsStatus, SiteView,
};

/// Selects a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ClusterQuery {
    /// The cluster, as `NAME` or `ENGINE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// The status of every cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StatusView {
    /// The responding supervisor.
    pub answered_by: String,
    /// Whether the answer is the leader's. A follower answers from its own observations.
    pub from_leader: bool,
    /// The overall state. Supervisors older than 0.2.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overview: Option<Overview>,
    /// The hosts, if the token is valid for all clusters. Supervisors older than 0.4.0 omit them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<SiteView>,
    /// The MariaDB clusters.
    pub clusters: Vec<ClusterStatus>,
    /// The Redis Clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub redis: Vec<RedisStatus>,
    /// The SeaweedFS clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seaweedfs: Vec<SeaweedfsStatus>,
    /// The backups, if they are configured and the token is valid for all clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupStatus>,
    /// Inference, if a router serves it and the token is valid for all clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inference: Option<InferenceStatus>,
    /// Routers that serve no MariaDB cluster; at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routers: Vec<RouterStatus>,
}
