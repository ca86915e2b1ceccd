//! Connections to one node, with a client's login.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use quorate_dns::Freshness;
use quorate_redis::Tls;
use quorate_router_core::socket::{tune_link, tune_proxy};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::node::Node;
use super::wire::compose::{Protocol, command};
use super::wire::frame::{Framer, is_error, text};
use super::wire::socket::Socket;
use super::wire::{FrameLength, Malformed};

/// Timeout for the TCP connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Longest wait for a silent master that has not been replaced. Redis itself fails over a little after its node
/// timeout, which is 15 seconds by default.
pub(crate) const MASTER_SILENCE_MAX: Duration = Duration::from_secs(30);
/// A host that has not acknowledged sent data for this long is considered lost.
const UNACKED_MAX: Duration = Duration::from_secs(10);

/// The credentials and protocol version of a client. Clients with the same login share connections.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Login {
    /// `None` means the user `default`.
    pub(crate) user: Option<Bytes>,
    /// `None` means unauthenticated, with the rights of the user `default`.
    pub(crate) password: Option<Zeroizing<Vec<u8>>>,
    pub(crate) protocol: Protocol,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// Why a connection ended or could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectionLoss {
    /// The server rejected the login with this error.
    #[error("{0}")]
    Refused(String),
    /// The connection failed, was closed or broke the protocol.
    #[error("the server is gone: {0}")]
    Gone(String),
    /// Another node has its slots now.
    #[error("another master took over")]
    Replaced,
    /// The master has been silent for too long and has not been replaced.
    #[error("the master does not respond")]
    Silent,
    /// The connection was unused, or the router is stopping.
    #[error("idle")]
    Idle,
}

impl From<io::Error> for ConnectionLoss {
    fn from(error: io::Error) -> Self {
        Self::Gone(error.to_string())
    }
}

impl From<Malformed> for ConnectionLoss {
    fn from(error: Malformed) -> Self {
        Self::Gone(error.to_string())
    }
}

/// A connection to one node. It is either dedicated to one client or owned by the task of a shared connection.
#[derive(Debug)]
pub(crate) struct NodeConnection {
    pub(crate) node: Arc<Node>,
    pub(crate) stream: Socket,
    pub(crate) input: BytesMut,
    pub(crate) framer: Framer,
    /// The number of replies to discard before the next one is returned, such as those to `MULTI` and its queued
    /// commands.
    pub(crate) skip: u32,
    /// The first error among those replies.
    pub(crate) first_error: Option<Bytes>,
}

impl NodeConnection {
    /// Connects and logs in.
    ///
    /// A busy server accepts the connection but answers the login late, so `login_timeout` bounds the whole operation.
    pub(crate) async fn open(
        tls: Option<&Tls>,
        node: &Arc<Node>,
        login: &Login,
        login_timeout: Duration,
    ) -> Result<Self, ConnectionLoss> {
        let timed_out = || ConnectionLoss::Gone(format!("no connection within {CONNECT_TIMEOUT:?}"));
        let opening = async {
            let connected = timeout(CONNECT_TIMEOUT, quorate_dns::connect(&node.address, Freshness::CURRENT)).await;
            let stream = connected.map_err(|_| timed_out())??;
            tune_proxy(&stream)?;
            tune_link(&stream, UNACKED_MAX)?;
            let stream = match tls {
                Some(tls) => Socket::encrypted(tls.connect(&node.address, stream).await?),
                None => Socket::Plain(stream),
            };
            let mut connection = Self {
                node: node.clone(),
                stream,
                input: BytesMut::new(),
                framer: Framer::default(),
                skip: 0,
                first_error: None,
            };
            connection.log_in(login).await?;
            Ok(connection)
        };
        timeout(login_timeout, opening)
            .await
            .unwrap_or(Err(ConnectionLoss::Silent))
    }

    async fn log_in(&mut self, login: &Login) -> Result<(), ConnectionLoss> {
        let user = login.user.as_deref().unwrap_or(b"default");
        let mut words: Vec<&[u8]> = Vec::new();
        match (login.protocol, &login.password) {
            (Protocol::Resp2, None) => return Ok(()),
            (Protocol::Resp2, Some(password)) => {
                words.push(b"AUTH");
                words.extend(login.user.as_deref());
                words.push(password);
            }
            (Protocol::Resp3, password) => {
                words.extend([b"HELLO".as_slice(), b"3"]);
                if let Some(password) = password {
                    words.extend([b"AUTH".as_slice(), user, password]);
                }
            }
        }
        let answer = self.round_trip(&command(&words)).await?;
        if answer.starts_with(b"-") {
            let message = String::from_utf8_lossy(text(&answer).unwrap_or_default()).into_owned();
            return Err(ConnectionLoss::Refused(message));
        }
        Ok(())
    }

    /// Whether the server is known to have closed the connection.
    pub(crate) fn has_ended(&self) -> bool {
        self.stream.has_ended()
    }

    /// Sends a request.
    pub(crate) async fn send(&mut self, request: &[u8]) -> io::Result<()> {
        self.stream.write_all(request).await?;
        self.stream.flush().await
    }

    /// Sends a request and waits for its reply.
    pub(crate) async fn round_trip(&mut self, request: &[u8]) -> Result<Bytes, ConnectionLoss> {
        self.send(request).await?;
        self.reply().await
    }

    /// Reads the next reply or Pub/Sub message. Cancel-safe.
    pub(crate) async fn reply(&mut self) -> Result<Bytes, ConnectionLoss> {
        loop {
            match self.framer.measure(&self.input)? {
                FrameLength::Whole(length) => {
                    let reply = self.input.split_to(length).freeze();
                    match self.skip.checked_sub(1) {
                        None => return Ok(reply),
                        Some(left) => self.skip = left,
                    }
                    if is_error(&reply) {
                        self.first_error.get_or_insert(reply);
                    }
                    continue;
                }
                FrameLength::Missing(more) => self.input.reserve(more),
            }
            if self.stream.read_buf(&mut self.input).await? == 0 {
                return Err(ConnectionLoss::Gone("it closed the connection".to_owned()));
            }
        }
    }
}
