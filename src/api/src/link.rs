//! Frames between the roles: a big-endian `u32` length and that many bytes of JSON.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::cluster::Engine;
use quorate_model::mariadb::{AgentReport, LeaseGrant, Order, RouteTable, RouterReport, VoterView};
use quorate_model::{ClusterId, Epoch, NodeId, RepairVote, RouterId, SupervisorId, backup, redis, seaweedfs};
use serde::{Deserialize, Serialize};

use crate::BuildInfo;

mod frame;

pub use frame::{FRAME_MAX, LinkError, encode, receive, receive_known, send, send_frame};

/// The version of the frames below. A peer with another version is refused with a specific code.
pub const PROTOCOL: u32 = 1;

/// First frame of a link, from the dialling side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The deployment that the peer belongs to.
    pub cluster: ClusterId,
    /// The dialling peer. It must match the name in its certificate.
    pub peer: Peer,
    /// The peer's build. Releases before 0.2.0 neither send nor read this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<BuildInfo>,
    /// The peer's [`HostName`](crate::HostName), if it knows it. Earlier releases neither send nor read this. It is plain text
    /// here, so that an invalid name does not prevent the link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// A random number that is the same on all links of one process. It distinguishes a reconnection from a second process with the
    /// same id. Earlier releases neither send nor read this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nonce: Option<u64>,
}

/// The identity of a peer that dials a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "role")]
pub enum Peer {
    /// An agent.
    Agent {
        /// Its node.
        node: NodeId,
    },
    /// A router.
    Router {
        /// Its id.
        router: RouterId,
    },
    /// Another supervisor.
    Supervisor {
        /// Its id.
        supervisor: SupervisorId,
    },
    /// The backup worker.
    Backup {
        /// The name in its certificate.
        worker: String,
    },
    /// The agent of a Redis server.
    RedisAgent {
        /// The cluster's name in the supervisors' configuration; optional if there is only one.
        cluster: Option<String>,
        /// The name in its certificate.
        node: String,
    },
    /// The agent of a SeaweedFS server.
    SeaweedfsAgent {
        /// The cluster's name in the supervisors' configuration; optional if there is only one.
        cluster: Option<String>,
        /// A name that is unique in the cluster. Servers may share a certificate, so it is not compared with that.
        node: String,
    },
}

/// Answer to [`Hello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "welcome")]
pub enum Welcome {
    /// The link is accepted.
    Accepted {
        /// The accepting supervisor.
        supervisor: SupervisorId,
    },
    /// The connection is closed after this frame.
    Refused {
        /// The machine-readable reason.
        code: RefusalCode,
        /// The reason and the remedy, for the operator.
        why: String,
    },
}

/// Why a peer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalCode {
    /// Another protocol version.
    Protocol,
    /// Another cluster.
    ForeignCluster,
    /// The certificate names another peer.
    WrongName,
    /// The peer is not declared in the configuration.
    UnknownPeer,
    /// The peer's epoch is lower than the promised one.
    StaleEpoch,
    /// An epoch that is not open here (yet).
    NotOpen,
    /// The peer is not among the routers or replicas that the supervisors allow to connect to this agent.
    NotAdmitted,
    /// A limit is reached.
    Busy,
    /// The replica hangs or cannot write to its disk. Older routers cannot decode this, so it is sent by [`Self::encode`].
    Stalled,
}

/// Frames towards a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToSupervisor {
    /// From an agent.
    Agent(Box<AgentReport>),
    /// From a router.
    Router(RouterReport),
    /// From another supervisor: its health and its connectivity to the agents of a MariaDB cluster.
    Voter(VoterView),
    /// From another supervisor: the repair steps that it proposes for a Redis Cluster.
    Redis(RepairVote<redis::Step>),
    /// From another supervisor: the fencing that it proposes for SeaweedFS.
    Seaweedfs(RepairVote<seaweedfs::FenceProposal>),
    /// From another supervisor: its own health, without any cluster's nodes.
    Tier(VoterView),
    /// From another supervisor, about its configuration.
    Declarations(Declarations),
    /// From a Redis agent.
    RedisAgent(Box<redis::AgentReport>),
    /// From a SeaweedFS agent.
    SeaweedfsAgent(Box<seaweedfs::AgentReport>),
    /// From the backup worker.
    Backup(Box<backup::Report>),
    /// From a router, about the Triton servers.
    Inference(crate::inference::Report),
    /// From a router, about its S3 listeners.
    S3(crate::s3::Report),
    /// From a router, about the requests of its Redis and S3 clients.
    Clients(crate::clients::Report),
    /// From another supervisor: its records of availability and notifications.
    Records(crate::records::Records),
    /// From any peer: whether it needs a restart.
    Restart(crate::restart::Report),
}

/// The Redis and SeaweedFS clusters in one supervisor's configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declarations {
    /// The supervisor.
    pub voter: SupervisorId,
    /// Redis clusters by name.
    pub redis: BTreeMap<String, <redis::Redis as Engine>::Spec>,
    /// SeaweedFS clusters by name.
    pub seaweedfs: BTreeMap<String, <seaweedfs::Seaweedfs as Engine>::Spec>,
    /// The backup schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<backup::Spec>,
}

/// Frames from a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromSupervisor {
    /// To an agent.
    Order(Order),
    /// To an agent.
    Lease(LeaseGrant),
    /// To a router.
    Routes(RouteTable),
    /// To an agent or a router: the renewal of its certificate, as PEM.
    Certificate(String),
    /// To an agent: the `host:port` of every node's proxy, so that it can report the ones that it cannot reach.
    #[serde(rename = "doors")]
    ProxyAddresses(BTreeMap<NodeId, String>),
    /// To a router: the committed slot maps of the Redis Clusters.
    Redis(redis::PublishedMaps),
    /// To a Redis agent.
    RedisOrder(Box<redis::AgentOrder>),
    /// To a SeaweedFS agent.
    SeaweedfsOrder(Box<seaweedfs::AgentOrder>),
    /// To the backup worker.
    BackupOrder(Box<backup::Order>),
    /// To the backup worker, once a second: the time on which most hosts agree.
    Time(quorate_model::UnixMillis),
    /// To a router: the hosts in maintenance mode that have a Triton server. A new connection starts with none.
    Maintenance(BTreeSet<String>),
}

impl RefusalCode {
    /// The code and message of a refusal as they are sent.
    #[must_use]
    pub fn encode(self, why: String) -> (Self, String) {
        match self {
            Self::Stalled => (Self::Busy, quorate_model::legacy::REPLICA_STALLED.to_owned()),
            code => (code, why),
        }
    }

    /// The code of a received refusal; the inverse of [`Self::encode`].
    #[must_use]
    pub fn decode(self, why: &str) -> Self {
        match self {
            Self::Busy if why == quorate_model::legacy::REPLICA_STALLED => Self::Stalled,
            code => code,
        }
    }

    /// Whether a router is refused for lack of contact with the supervisors: it has missed an epoch, or they do not know it.
    #[must_use]
    pub const fn needs_supervisors(self) -> bool {
        matches!(self, Self::StaleEpoch | Self::NotAdmitted)
    }

    /// Whether the refusal persists until an operator changes a configuration, a certificate or a version.
    #[must_use]
    pub const fn is_permanent(self) -> bool {
        matches!(
            self,
            Self::Protocol | Self::ForeignCluster | Self::WrongName | Self::UnknownPeer
        )
    }
}

/// The first frame of a connection to an agent's proxy port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyHello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The deployment that the peer belongs to.
    pub cluster: ClusterId,
    /// The epoch that the peer believes to be current.
    pub epoch: Epoch,
    /// The purpose of the connection.
    pub purpose: Purpose,
}

/// The purpose of a connection to an agent's proxy port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "purpose")]
pub enum Purpose {
    /// An application's MySQL connection.
    Client {
        /// The router that carries it.
        router: RouterId,
        /// Whether it needs the primary.
        write: bool,
        /// Whether the agent may hold the connection for a while if it is not open yet. The router closes it itself
        /// when its epoch ends.
        #[serde(default)]
        #[serde(rename = "waits")]
        may_wait: bool,
        /// The kind of login that follows. Older routers omit this.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        login: Option<LoginAs>,
        /// Requests a binlog search. Agents that support it answer [`ProxyWelcome::BinlogSearch`]; older ones treat the
        /// connection as a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[serde(rename = "searches")]
        wants_binlog_search: bool,
        /// Requests account information. Agents that support it answer [`ProxyWelcome::Accounts`]; older ones treat the
        /// connection as a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[serde(rename = "accounts")]
        wants_accounts: bool,
        /// Sends [`PositionRequest`]s. Agents that support them answer [`ProxyWelcome::Positions`]; for the others it is a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        #[serde(rename = "positions")]
        wants_positions: bool,
    },
    /// A replica's IO thread.
    Replicate {
        /// The replica.
        node: NodeId,
    },
    /// Another agent requests a copy of the server's data, regardless of the server's role and epoch.
    Backup {
        /// The node that is rebuilt.
        node: NodeId,
    },
    /// The backup worker reads base backups and binlogs. Agents without backup support close the connection.
    Archive {
        /// The name in its certificate.
        worker: String,
    },
    /// A restarted replica requests the rows of the MEMORY tables.
    MemoryTables {
        /// The replica.
        node: NodeId,
    },
    /// A primary requests a failsafe lease: [`FailsafeRequest`] and [`FailsafeGrant`] frames follow.
    Failsafe {
        /// The primary.
        node: NodeId,
    },
}

/// The kind of client that logs in to the server over a router's connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoginAs {
    /// The router itself, for its own queries.
    Router,
    /// An application.
    Application {
        /// Whether the router first sends a PROXY header with the client's address.
        #[serde(rename = "announced")]
        sends_proxy_header: bool,
    },
}

/// Answer to [`ProxyHello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "welcome")]
pub enum ProxyWelcome {
    /// Raw bytes (or failsafe frames) follow.
    Admitted {
        /// The agent's epoch.
        epoch: Epoch,
    },
    /// The peer sends an [`AccountRequest`](crate::login::AccountRequest).
    Accounts {
        /// The agent's epoch.
        epoch: Epoch,
    },
    /// The peer sends [`PositionRequest`]s, and gets a [`PositionReply`] to each.
    Positions {
        /// The agent's epoch.
        epoch: Epoch,
    },
    /// The peer sends a [`Search`](crate::binlog::Search), and receives the redacted binlog.
    #[serde(rename = "searches")]
    BinlogSearch {
        /// The agent's epoch.
        epoch: Epoch,
    },
    /// The connection is closed after this frame.
    Refused {
        /// The machine-readable reason.
        code: RefusalCode,
        /// The agent's epoch.
        epoch: Epoch,
        /// The reason, for the operator.
        why: String,
    },
}

/// A router's request for a server's position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PositionRequest {
    /// The end of a primary's binlog, returned once its clients can see everything up to there.
    Committed,
    /// The last transaction that a replica has received.
    Received,
}

/// Answer to [`PositionRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PositionReply {
    /// The GTID sequence number; none if the server did not answer.
    pub sequence: Option<u64>,
}

/// A primary's request that an ack set member confirm no revocation for a limited time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailsafeRequest {
    /// The primary's epoch.
    pub epoch: Epoch,
    /// The request's number. The primary counts the lease from the time it sent this request.
    pub seq: u64,
    /// Releases the granted lease instead, because the primary is fenced.
    pub release: bool,
}

/// The member's reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailsafeGrant {
    /// The primary's epoch.
    pub epoch: Epoch,
    /// The number of the request that it answers.
    pub seq: u64,
    /// The lease duration in milliseconds. 0 is a refusal.
    pub ttl_ms: u64,
}
