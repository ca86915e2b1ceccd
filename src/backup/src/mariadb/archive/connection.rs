//! The worker's connections to MariaDB agents.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_api::link::{PROTOCOL, ProxyHello, ProxyWelcome, Purpose, receive, send};
use quorate_api::tls::{Role, Tls, server_name};
use quorate_dns::Freshness;
use quorate_mariadb::archive::{Reply, Request};
use quorate_model::mariadb::Endpoint;
use quorate_model::{ClusterId, Epoch, NodeId};
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::{Context as _, Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Detects a lost host while a request is unacknowledged.
const TCP_TIMEOUT_MS: u32 = 10_000;
/// An agent sends data or a keep-alive at least every 5 s.
pub(super) const DATA_TIMEOUT: Duration = Duration::from_secs(30);
/// The agent reads a whole transaction, which can be gigabytes, before it replies.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(600);
/// The largest piece of data.
pub(super) const PIECE_BYTES: usize = 1024 * 1024;

/// A MariaDB cluster as the supervisors last described it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topology {
    /// The id in the agents' configuration.
    pub cluster: ClusterId,
    /// The current epoch.
    pub epoch: Epoch,
    /// `None` during a failover.
    pub primary: Option<Endpoint>,
    /// The healthy replicas, best first.
    pub replicas: Vec<Endpoint>,
    /// The remaining nodes.
    pub others: Vec<Endpoint>,
    /// Whether binlogs are archived.
    pub archive: bool,
}

/// Opens connections to the agents of one cluster.
#[derive(Debug)]
pub(super) struct Dialer {
    pub(super) worker: String,
    pub(super) tls: Arc<Tls>,
    pub(super) topology: watch::Receiver<Topology>,
}

impl Dialer {
    pub(super) fn topology(&self) -> Topology {
        self.topology.borrow().clone()
    }

    pub(super) async fn primary(&self) -> Result<Connection> {
        let primary = self.topology().primary;
        self.connect(&primary.ok_or_else(|| Error::failed("the cluster has no primary. See `quorate status`"))?)
            .await
    }

    pub(super) async fn connect(&self, endpoint: &Endpoint) -> Result<Connection> {
        let Topology { cluster, epoch, .. } = self.topology();
        let purpose = Purpose::Archive {
            worker: self.worker.clone(),
        };
        let hello = ProxyHello {
            protocol: PROTOCOL,
            cluster,
            epoch,
            purpose,
        };
        let greeted = timeout(CONNECT_TIMEOUT, Box::pin(self.greet(endpoint, &hello))).await;
        let stream = greeted
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .with_context(|| format!("cannot connect to MariaDB node {} at {}", endpoint.node, endpoint.door))?;
        Ok(Connection {
            stream,
            node: endpoint.node.clone(),
            epoch,
        })
    }

    /// Runs `work` unless `epoch` ends first. A frozen primary would otherwise hold it until its timeout.
    pub(super) async fn during<T>(&self, epoch: Epoch, work: impl Future<Output = Result<T>>) -> Result<T> {
        let mut topology = self.topology.clone();
        let ended = async { topology.wait_for(|topology| topology.epoch != epoch).await.is_ok() };
        tokio::select! {
            result = work => result,
            true = ended => Err(Error::failed("the primary changed")),
        }
    }

    async fn greet(&self, endpoint: &Endpoint, hello: &ProxyHello) -> io::Result<Box<TlsStream<TcpStream>>> {
        let tcp = quorate_dns::connect(&endpoint.door, Freshness::LastGood).await?;
        tcp.set_nodelay(true)?;
        let _best_effort = set_tcp_user_timeout(&tcp, TCP_TIMEOUT_MS);
        let name = server_name(Role::Agent, Some(endpoint.node.as_str()))?;
        let mut stream = Box::new(TlsConnector::from(self.tls.client()).connect(name, tcp).await?);
        send(&mut stream, hello).await.map_err(io::Error::other)?;
        match receive::<ProxyWelcome>(&mut stream).await {
            Ok(ProxyWelcome::Refused { why, .. }) => Err(io::Error::other(why)),
            Ok(_) => Ok(stream),
            Err(error) if error.is_closed() => Err(io::Error::other(
                "the agent closed the connection. Upgrade it if it is older than the backup worker",
            )),
            Err(error) => Err(io::Error::other(error)),
        }
    }
}

/// A connection to one agent. Drop it after an error.
#[derive(Debug)]
pub(super) struct Connection {
    stream: Box<TlsStream<TcpStream>>,
    node: NodeId,
    pub(super) epoch: Epoch,
}

impl Connection {
    pub(super) async fn request(&mut self, request: &Request) -> Result<Reply> {
        send(&mut self.stream, request).await.with_context(|| self.lost())?;
        self.reply(if matches!(request, Request::Binlog(_) | Request::Confirm(_)) {
            REQUEST_TIMEOUT
        } else {
            DATA_TIMEOUT
        })
        .await
    }

    pub(super) async fn reply(&mut self, limit: Duration) -> Result<Reply> {
        let received = timeout(limit, receive::<Reply>(&mut self.stream)).await;
        match received.with_context(|| self.lost())?.with_context(|| self.lost())? {
            Reply::Failed { why } => Err(Error::failed(format!("MariaDB node {}: {why}", self.node))),
            reply => Ok(reply),
        }
    }

    /// Reads data that a reply announced.
    pub(super) async fn piece(&mut self, bytes: usize) -> Result<Bytes> {
        if bytes > PIECE_BYTES {
            return Err(self.unexpected(&Reply::Data { bytes }));
        }
        let mut piece = vec![0; bytes];
        let read = timeout(DATA_TIMEOUT, self.stream.read_exact(&mut piece)).await;
        read.with_context(|| self.lost())?.with_context(|| self.lost())?;
        Ok(piece.into())
    }

    pub(super) fn unexpected(&self, reply: &Reply) -> Error {
        Error::failed(format!(
            "MariaDB node {} sent an unexpected reply: {reply:?}",
            self.node
        ))
    }

    fn lost(&self) -> String {
        format!("lost the connection to MariaDB node {}", self.node)
    }
}
