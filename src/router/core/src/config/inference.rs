//! The `inference` section of the router's configuration, which is parsed into `InferenceSide`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The KServe v2 protocol of a set of Triton servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct InferenceSide {
    /// The servers. Calls for a model are balanced over all that serve it.
    pub servers: Vec<InferenceServer>,
    /// The listener for HTTP.
    pub http: SocketAddr,
    /// The listener for gRPC.
    pub grpc: SocketAddr,
    /// A listener that leads to the metrics port of one server; none unless set.
    pub metrics: Option<SocketAddr>,
    /// How long a call waits while no server can take it. During a rollout's drain it waits up to 20 minutes.
    pub wait_ms: u64,
    /// Memory for the requests and responses in flight. A call that does not fit, or exceeds a quarter of this, is not retried.
    pub buffer_mib: usize,
}

/// One Triton server, or one for each address of a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct InferenceServer {
    /// A host name or an IP address.
    pub host: String,
    /// Triton's HTTP port.
    pub http: u16,
    /// Triton's gRPC port.
    pub grpc: u16,
    /// Triton's metrics port.
    pub metrics: u16,
    /// The port of its syncer, or null.
    pub syncer: Option<u16>,
}

impl Default for InferenceSide {
    fn default() -> Self {
        Self {
            servers: Vec::new(),
            http: (Ipv4Addr::LOCALHOST, 8400).into(),
            grpc: (Ipv4Addr::LOCALHOST, 8401).into(),
            metrics: None,
            wait_ms: 30_000,
            buffer_mib: 64,
        }
    }
}

impl Default for InferenceServer {
    fn default() -> Self {
        Self {
            host: String::new(),
            http: 8000,
            grpc: 8001,
            metrics: 8002,
            syncer: Some(8003),
        }
    }
}

impl InferenceSide {
    /// Each listener, with its setting.
    pub const fn listeners(&self) -> [(&'static str, Option<SocketAddr>); 3] {
        [
            ("inference.http", Some(self.http)),
            ("inference.grpc", Some(self.grpc)),
            ("inference.metrics", self.metrics),
        ]
    }

    /// The first invalid field, and its problem.
    pub fn invalid_field(&self) -> Option<(String, String)> {
        let (field, problem) = if self.servers.is_empty() {
            (
                "servers".to_owned(),
                "is empty; list the servers as `- host: NAME`".to_owned(),
            )
        } else if !(1..=65_536).contains(&self.buffer_mib) {
            (
                "buffer_mib".to_owned(),
                format!("is {}; it must be 1 to 65536", self.buffer_mib),
            )
        } else if self.wait_ms > 3_600_000 {
            (
                "wait_ms".to_owned(),
                format!("is {}; the limit is 3600000", self.wait_ms),
            )
        } else {
            let mut servers = self.servers.iter().enumerate();
            servers.find_map(|(index, server)| Some((format!("servers[{index}]"), server.invalid_field()?)))?
        };
        Some((format!("inference.{field}"), problem))
    }
}

impl InferenceServer {
    fn invalid_field(&self) -> Option<String> {
        let is_name = self
            .host
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        if self.host.is_empty() || !(is_name || self.host.parse::<IpAddr>().is_ok()) {
            return Some(format!(
                "has the host {:?}; use a name or address, and put ports in `http` and `grpc`",
                self.host
            ));
        }
        let has_zero = [self.http, self.grpc, self.metrics].contains(&0) || self.syncer == Some(0);
        (has_zero || self.http == self.grpc)
            .then(|| "needs ports above 0, and different ones for `http` and `grpc`".to_owned())
    }
}
