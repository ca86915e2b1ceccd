//! Frames between the roles: a big-endian `u32` length and that many bytes of JSON.

use std::any::type_name;
use std::collections::BTreeMap;
use std::io;
use std::sync::LazyLock;
use std::time::Duration;

use quorate_model::redis::Opinion;
use quorate_model::{
    AgentReport, ClusterId, Epoch, LeaseGrant, NodeId, Order, RouteTable, RouterId, RouterReport, SupervisorId,
    VoterView,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::clock::Clock;
use crate::log_limit::LogLimit;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Version of the frames below. A peer with another version is refused by name.
pub const PROTOCOL: u32 = 1;

/// Longest frame in bytes. The largest honest frame (a report with every finding) is below 64 KiB.
pub const FRAME_MAX: usize = 1024 * 1024;

/// How often it is logged that frames are not understood.
const NOT_UNDERSTOOD_EVERY: Duration = Duration::from_secs(60);

/// First frame of a link, from the dialling side.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL`].
    pub protocol: u32,
    /// The deployment that the peer belongs to.
    pub cluster: ClusterId,
    /// Who dials; must equal the name in its certificate.
    pub peer: Peer,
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
    Redis(Opinion),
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
}

impl RefusalCode {
    /// Whether a router is refused for lack of contact with the supervisors: it has missed an epoch, or they do not know it.
    #[must_use]
    pub const fn needs_supervisors(self) -> bool {
        matches!(self, Self::StaleEpoch | Self::NotAdmitted)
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

/// Why a frame could not be sent or received.
#[derive(Debug, Error)]
pub enum LinkError {
    /// The connection broke or ended.
    #[error("the link broke")]
    Io(#[source] io::Error),
    /// The peer announced or we built a frame over the limit.
    #[error("frame of {len} bytes is over the limit of {FRAME_MAX}")]
    TooLong {
        /// Its length.
        len: usize,
    },
    /// The frame is not what the protocol expects here.
    #[error("frame is not understood; peers of different versions? {0}")]
    Malformed(String),
}

impl LinkError {
    /// Whether the peer closed the connection in order or by a reset, rather than something else failing.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Io(error) if matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        ))
    }
}

/// A frame ready to be written, so that one encoding can go to several peers.
///
/// # Errors
/// [`LinkError::TooLong`] if it exceeds [`FRAME_MAX`].
pub fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, LinkError> {
    let mut frame = vec![0; 4];
    serde_json::to_writer(&mut frame, message).map_err(|error| LinkError::Malformed(error.to_string()))?;
    let len = frame.len().saturating_sub(4);
    match u32::try_from(len) {
        Ok(prefix) if len <= FRAME_MAX => {
            frame[..4].copy_from_slice(&prefix.to_be_bytes());
            Ok(frame)
        }
        _ => Err(LinkError::TooLong { len }),
    }
}

/// Sends one frame. Not cancel-safe: a dropped send leaves half a frame, so the link must then be dropped too.
///
/// # Errors
/// If the link breaks or the frame is too long.
pub async fn send<T: Serialize>(to: &mut (impl AsyncWrite + Unpin), message: &T) -> Result<(), LinkError> {
    send_frame(to, &encode(message)?).await
}

/// Sends what [`encode`] has made; otherwise as [`send`].
///
/// # Errors
/// If the link breaks.
pub async fn send_frame(to: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> Result<(), LinkError> {
    to.write_all(frame).await.map_err(LinkError::Io)?;
    to.flush().await.map_err(LinkError::Io)
}

/// Receives one frame. Not cancel-safe: give each direction a task of its own, or drop the link with the future.
///
/// # Errors
/// If the link breaks, the frame is too long, or it is not a `T`.
pub async fn receive<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> Result<T, LinkError> {
    let len = from.read_u32().await.map_err(LinkError::Io)?;
    let len = usize::try_from(len).unwrap_or(usize::MAX);
    if len > FRAME_MAX {
        return Err(LinkError::TooLong { len });
    }
    let mut frame = vec![0; len];
    from.read_exact(&mut frame).await.map_err(LinkError::Io)?;
    serde_json::from_slice(&frame).map_err(|error| LinkError::Malformed(error.to_string()))
}

/// As [`receive`], on a link that stands: a frame that is not understood is passed over. A peer of a newer version may say more than this
/// one knows, and the rest of what it says must not be lost with the link. What has to be understood raises [`PROTOCOL`].
///
/// # Errors
/// If the link breaks or a frame is too long.
pub async fn receive_known<T: DeserializeOwned>(from: &mut (impl AsyncRead + Unpin)) -> Result<T, LinkError> {
    static SAID: LazyLock<LogLimit<&str>> = LazyLock::new(|| LogLimit::new(NOT_UNDERSTOOD_EVERY));
    loop {
        match receive(from).await {
            Err(LinkError::Malformed(why)) => {
                if let Some(before) = SAID.due(type_name::<T>(), Clock.now()) {
                    tracing::warn!(%why, before, "a frame is passed over: its sender is of another version");
                }
            }
            known => return known,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn frames_round_trip_and_limits_hold() {
        let (mut a, mut b) = tokio::io::duplex(64);
        let hello = Hello {
            protocol: PROTOCOL,
            cluster: "c".into(),
            peer: Peer::Agent { node: "m1".into() },
        };
        let sent = hello.clone();
        let sender = async { send(&mut a, &sent).await.unwrap() };
        let ((), got) = tokio::join!(sender, receive::<Hello>(&mut b));
        assert_eq!(got.unwrap(), hello);

        a.write_u32(u32::MAX).await.unwrap();
        assert!(matches!(receive::<Hello>(&mut b).await, Err(LinkError::TooLong { .. })));
        a.write_all(&[0, 0, 0, 2, b'{', b'}']).await.unwrap();
        assert!(matches!(receive::<Hello>(&mut b).await, Err(LinkError::Malformed(_))));
        drop(a);
        assert!(receive::<Hello>(&mut b).await.unwrap_err().is_closed());
        assert!(matches!(encode(&"x".repeat(FRAME_MAX)), Err(LinkError::TooLong { .. })));
    }
    /// A router that did not know a new kind of frame ended its link and dialled for ever.
    #[tokio::test]
    async fn a_frame_of_a_newer_version_does_not_end_the_link() {
        let (mut a, mut b) = tokio::io::duplex(1024);
        let grant = FailsafeGrant {
            epoch: Epoch(3),
            seq: 1,
            ttl_ms: 0,
        };
        send(&mut a, &serde_json::json!({"dance": {"steps": 7}})).await.unwrap();
        send(&mut a, &grant).await.unwrap();
        assert_eq!(receive_known::<FailsafeGrant>(&mut b).await.unwrap(), grant);
        drop(a);
        assert!(receive_known::<FailsafeGrant>(&mut b).await.unwrap_err().is_closed());
    }
}
