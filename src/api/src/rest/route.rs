//! `GET /v1/routes` and `GET /v1/routes/watch`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The route table that routers follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouteView {
    /// The epoch.
    pub epoch: u64,
    /// The log index of the state from which it is derived.
    pub index: u64,
    /// Increases with each change between two log entries.
    pub revision: u64,
    /// The primary, if its epoch is open.
    pub writable: Option<EndpointView>,
    /// The nodes that may serve reads, best first.
    pub readable: Vec<EndpointView>,
}

/// Where a node can be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EndpointView {
    /// The node.
    pub node: String,
    /// `host:port` of its agent's proxy.
    #[serde(rename = "door")]
    pub proxy_address: String,
}
