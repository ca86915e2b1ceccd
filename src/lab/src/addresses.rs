//! The addresses of a lab's processes.

use serde::{Deserialize, Serialize};

/// The role of a SeaweedFS process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WeedRole {
    /// Tracks volumes and assigns writes.
    Master,
    /// Stores the data.
    Volume,
    /// Maps object names to data.
    Filer,
    /// Provides the S3 API.
    Gateway,
}

impl WeedRole {
    /// The `weed` subcommand for this role.
    pub(crate) const fn verb(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Volume => "volume",
            Self::Filer => "filer",
            Self::Gateway => "s3",
        }
    }

    /// The first letter of this role's process ids.
    pub(super) const fn letter(self) -> char {
        match self {
            Self::Master => 'k',
            Self::Volume => 'v',
            Self::Filer => 'f',
            Self::Gateway => 'g',
        }
    }
}

/// A supervisor's addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SupervisorPorts {
    /// Its id.
    pub(crate) id: String,
    /// The Raft listener, for the other supervisors.
    pub(crate) raft: String,
    /// For agents and routers.
    pub(crate) link: String,
    /// The REST API.
    pub(crate) api: String,
}

/// One of the lab's clusters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LabCluster {
    /// Its name.
    pub(crate) name: String,
    /// Its id, unique to this lab.
    pub(crate) id: String,
}

/// A node's addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodePorts {
    /// Its id.
    pub(crate) id: String,
    /// Its cluster.
    pub(crate) cluster: LabCluster,
    /// The agent's proxy port.
    pub(crate) door: String,
    /// The agent's relay, through which its server replicates from the primary.
    pub(crate) relay: String,
    /// For probes and Prometheus.
    pub(crate) metrics: String,
}

/// A router's addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RouterPorts {
    /// Its id.
    pub(crate) id: String,
    /// The cluster that it follows.
    pub(crate) cluster: LabCluster,
    /// For writes.
    pub(crate) rw: String,
    /// For reads.
    pub(crate) ro: String,
    /// For unparsed connections to the primary.
    pub(crate) tunnel: String,
    /// For probes and Prometheus.
    pub(crate) admin: String,
    /// For clients of Redis and S3.
    pub(crate) listeners: Vec<Listener>,
    /// The inference route's HTTP and gRPC addresses, in a lab with Triton.
    pub(crate) inference: Option<(String, String)>,
}

impl RouterPorts {
    /// The listener of this kind for `cluster`, or for the first cluster that has one.
    pub(crate) fn listener(&self, kind: ListenerKind, cluster: Option<&str>) -> Option<&str> {
        let mut of_kind = self.listeners.iter().filter(|it| it.kind == kind);
        Some(
            &of_kind
                .find(|it| cluster.is_none_or(|name| it.cluster == name))?
                .address,
        )
    }
}

/// Where a router serves one Redis or SeaweedFS cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Listener {
    pub(crate) cluster: String,
    pub(crate) kind: ListenerKind,
    pub(crate) address: String,
}

/// The protocol and guarantees of a [`Listener`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ListenerKind {
    Redis,
    Cache,
    Replicated,
    S3,
}

impl ListenerKind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Redis => "redis",
            Self::Cache => "cache",
            Self::Replicated => "replicated",
            Self::S3 => "s3",
        }
    }
}

/// A SeaweedFS process's ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WeedPorts {
    /// Its id.
    pub(crate) id: String,
    /// Its role.
    pub(crate) role: WeedRole,
    /// The HTTP port.
    pub(crate) port: u16,
    /// For gRPC.
    pub(crate) grpc: u16,
    /// The name of its cluster.
    pub(crate) cluster: String,
    /// The address of its agent's probes and metrics.
    pub(crate) metrics: String,
}

impl WeedPorts {
    /// The HTTP address.
    pub(crate) fn address(&self) -> String {
        loopback(self.port)
    }

    /// The address with both ports, in SeaweedFS's `host:port.grpcport` form.
    pub(crate) fn address_with_grpc(&self) -> String {
        format!("{}.{}", self.address(), self.grpc)
    }
}

/// A Redis server's ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RedisPorts {
    /// Its id.
    pub(crate) id: String,
    /// For clients.
    pub(crate) port: u16,
    /// The cluster bus port.
    pub(crate) bus: u16,
    /// The name of its cluster.
    pub(crate) cluster: String,
    /// The address of its agent's probes and metrics.
    pub(crate) metrics: String,
}

impl RedisPorts {
    /// For clients.
    pub(crate) fn address(&self) -> String {
        loopback(self.port)
    }
}

/// The ports of a Triton server and its syncer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TritonPorts {
    pub(crate) id: String,
    pub(crate) syncer_id: String,
    pub(crate) http: u16,
    pub(crate) grpc: u16,
    pub(crate) metrics: u16,
    /// The syncer's probes.
    pub(crate) syncer: u16,
}

/// Every address of a lab is on this machine.
pub(super) fn loopback(port: u16) -> String {
    format!("127.0.0.1:{port}")
}
