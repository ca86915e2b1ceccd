//! Frames between the roles: a big-endian `u32` length and that many bytes of JSON.

use std::collections::BTreeMap;

use quorate_model::cluster::Engine;
use quorate_model::mariadb::{AgentReport, LeaseGrant, Order, RouteTable, RouterReport, VoterView};
use quorate_model::{ClusterId, Epoch, NodeId, Opinion, RouterId, SupervisorId, backup, redis, seaweedfs};
use serde::{Deserialize, Serialize};

use crate::BuildInfo;

mod frame;

pub use frame::{FRAME_MAX, LinkError, encode, receive, receive_known, send, send_frame};

/// Version of the frames below. A peer with another version is refused by name.
pub const PROTOCOL: u32 = 1;

/// First frame of a link, from the dialling side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The deployment that the peer belongs to.
    pub cluster: ClusterId,
    /// Who dials; must equal the name in its certificate.
    pub peer: Peer,
    /// What it runs. Releases before 0.2.0 neither send nor read this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<BuildInfo>,
}

/// Who dials a supervisor.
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
    /// Go on.
    Accepted {
        /// Who answered.
        supervisor: SupervisorId,
    },
    /// The connection is closed after this frame.
    Refused {
        /// Why, for programs.
        code: RefusalCode,
        /// Why and what to do, for people.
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
    /// The certificate names somebody else.
    WrongName,
    /// Not declared.
    UnknownPeer,
    /// An epoch lower than promised.
    StaleEpoch,
    /// An epoch that is not open here (yet).
    NotOpen,
    /// Not in the set that is admitted.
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
    /// From another supervisor.
    Voter(VoterView),
    /// From another supervisor, about a Redis Cluster.
    Redis(Opinion<redis::Step>),
    /// From another supervisor, about SeaweedFS.
    Seaweedfs(Opinion<seaweedfs::Fence>),
    /// From another supervisor, about itself. The view names no nodes.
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
    /// To an agent: `host:port` of every node's door, so that it can tell which of them it cannot reach.
    Doors(BTreeMap<NodeId, String>),
    /// To a router: the committed maps of the Redis Clusters.
    Redis(redis::PublishedMaps),
    /// To a Redis agent.
    RedisOrder(Box<redis::AgentOrder>),
    /// To a SeaweedFS agent.
    SeaweedfsOrder(Box<seaweedfs::AgentOrder>),
    /// To the backup worker.
    BackupOrder(Box<backup::Order>),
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

    /// Whether the peer is refused until somebody changes a configuration, a certificate or a version.
    #[must_use]
    pub const fn is_lasting(self) -> bool {
        matches!(
            self,
            Self::Protocol | Self::ForeignCluster | Self::WrongName | Self::UnknownPeer
        )
    }
}

/// First frame of a connection to a door.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoorHello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The deployment that the peer belongs to.
    pub cluster: ClusterId,
    /// The epoch under which the peer comes.
    pub epoch: Epoch,
    /// What for.
    pub purpose: Purpose,
}

/// What a connection to a door is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "purpose")]
pub enum Purpose {
    /// An application's MySQL connection.
    Client {
        /// The router that carries it.
        router: RouterId,
        /// Whether it needs the primary.
        write: bool,
        /// Wants to wait for a while if the door is not open yet, and leaves by itself once its epoch has ended.
        #[serde(default)]
        waits: bool,
        /// Who logs in over it. Routers of before do not say.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        login: Option<LoginAs>,
        /// Wants to look for its own statements in the binlog. Agents that know of it answer [`DoorWelcome::Searches`]; for the
        /// others it is a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        searches: bool,
        /// Wants to ask about accounts. Agents that know of it answer [`DoorWelcome::Accounts`]; for the others it is a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        accounts: bool,
        /// Sends [`PositionRequest`]s. Agents that support them answer [`DoorWelcome::Positions`]; for the others it is a login.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        positions: bool,
    },
    /// A replica's receiving thread.
    Replicate {
        /// The replica.
        node: NodeId,
    },
    /// Another agent wants a copy of the server's data, whatever role and epoch the server has.
    Backup {
        /// The node that is rebuilt.
        node: NodeId,
    },
    /// The backup worker reads base backups and binlogs. Agents without backup support close the connection.
    Archive {
        /// The name in its certificate.
        worker: String,
    },
    /// A replica that has started wants the rows of the tables that only live in memory.
    MemoryTables {
        /// The replica.
        node: NodeId,
    },
    /// A primary asks for a failsafe lease: [`FailsafeAsk`] and [`FailsafeGrant`] frames follow.
    Failsafe {
        /// The primary.
        node: NodeId,
    },
}

/// Who logs in at the server over a router's connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoginAs {
    /// The router itself, for what it must know.
    Router,
    /// An application.
    Application {
        /// The router says first, in a PROXY header, from where it comes.
        announced: bool,
    },
}

/// Answer to [`DoorHello`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "welcome")]
pub enum DoorWelcome {
    /// Raw bytes (or failsafe frames) follow.
    Admitted {
        /// The door's epoch.
        epoch: Epoch,
    },
    /// The peer sends a [`Question`](crate::login::Question).
    Accounts {
        /// The door's epoch.
        epoch: Epoch,
    },
    /// The peer sends [`PositionRequest`]s, and gets a [`PositionReply`] to each.
    Positions {
        /// The door's epoch.
        epoch: Epoch,
    },
    /// The peer sends a [`Search`](crate::binlog::Search), and what it may see of the binlog follows.
    Searches {
        /// The door's epoch.
        epoch: Epoch,
    },
    /// The connection is closed after this frame.
    Refused {
        /// Why, for programs.
        code: RefusalCode,
        /// The door's epoch.
        epoch: Epoch,
        /// Why, for people.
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

/// A primary asks one ack-set member to confirm no revocation for a while.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailsafeAsk {
    /// The primary's epoch.
    pub epoch: Epoch,
    /// Number of the question; the primary counts the lease from when it sent it.
    pub seq: u64,
    /// Give back what was granted instead (the primary is fenced).
    pub release: bool,
}

/// The member's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailsafeGrant {
    /// The primary's epoch.
    pub epoch: Epoch,
    /// The question that it answers.
    pub seq: u64,
    /// For how long, in milliseconds; 0 is a refusal.
    pub ttl_ms: u64,
}
