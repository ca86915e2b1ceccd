//! Accepts connections on the agent's proxy port, authenticates them, and dispatches them by purpose.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::link::{LinkError, PROTOCOL, ProxyHello, ProxyWelcome, Purpose, RefusalCode, receive, send};
use quorate_api::preauth_limit::{PreAuthLimiter, PreAuthLimits, PreAuthPermit};
use quorate_api::tls::{PeerName, Role, Tls, peer_name};
use quorate_api::workers::WorkerPool;
use quorate_model::{ClusterId, Epoch, NodeId, RouterId};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::gate::{AdmissionGate, ConnectionKind, ConnectionPermit, Refusal};
use super::login_policy::LoginPolicy;
use super::passwords::Passwords;
use super::positions::Positions;
use super::searches::BinlogSearches;
use super::{archive, failsafe, replica};
use crate::mariadb::feed::tune_socket;
use crate::mariadb::machine::Event;
use crate::mariadb::memory_tables::send_rows;
use crate::mariadb::rebuild::Donor;
use crate::mariadb::server::ServerContext;

/// Timeout for the TLS handshake and the hello message.
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection that sends nothing for this long is a direct MySQL client, because in that protocol the server speaks
/// first.
const DIRECT_CLIENT_AFTER: Duration = Duration::from_millis(250);
/// How long a replica's connection waits for a primary that is still being promoted. Shorter than the replica's dial
/// timeout.
const REPLICA_ADMISSION_TIMEOUT: Duration = Duration::from_millis(1000);
/// How long a router's connection may wait for the proxy to open. Routers connect as soon as a primary is elected, so
/// that their handshakes are done when it opens. A refusal would make them all reconnect just when the CPU is busiest.
/// This is longer than a normal promotion and shorter than the routers' timeout.
const CLIENT_ADMISSION_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum number of waiting router connections, enough for eight routers. Further ones are refused and retry.
const CLIENTS_WAITING_MAX: usize = 512;
/// Limits on unauthenticated connections. One address may have [`CLIENTS_WAITING_MAX`], because routers can share an
/// address and all reconnect after a failover. A half-open connection is closed after [`HELLO_TIMEOUT`], or when its
/// slot is needed.
const PRE_AUTH_LIMITS: PreAuthLimits = PreAuthLimits {
    total: 1024,
    per_address: 512,
};
/// Capacity of the queue of failsafe lease requests to one agent.
const FAILSAFE_QUEUE_MAX: usize = 4;
/// Timeout of an accounts request; longer than the router's timeout.
const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after `accept` fails, for example because of too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The listener of the agent's proxy port.
pub(crate) struct Listener {
    pub(crate) gate: Arc<AdmissionGate>,
    pub(crate) tls: Arc<Tls>,
    pub(crate) cluster: ClusterId,
    pub(crate) socket: PathBuf,
    pub(crate) direct_clients: bool,
    /// The routers that may connect, if the configuration restricts them.
    pub(crate) routers: Option<BTreeSet<String>>,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) tasks: TaskTracker,
    /// The threads that relay admitted clients.
    pub(crate) workers: WorkerPool,
    /// Sends copies of the server's data, for rebuilds and base backups.
    pub(crate) donor: Arc<Donor>,
    /// Limits the router connections that wait for the proxy to open; see [`waiting_limit`].
    pub(crate) waiting: Semaphore,
    /// Serves routers' binlog searches for statements whose replies were lost.
    pub(crate) searches: BinlogSearches,
    pub(crate) passwords: Passwords,
    pub(crate) positions: Positions,
    pub(crate) context: Arc<ServerContext>,
}

/// Creates the semaphore that limits waiting router connections.
pub(crate) fn waiting_limit() -> Semaphore {
    Semaphore::new(CLIENTS_WAITING_MAX)
}

impl Listener {
    pub(crate) async fn run(self, listener: TcpListener, stop: CancellationToken) {
        let acceptor = TlsAcceptor::from(self.tls.server_mutual());
        let pre_auth = PreAuthLimiter::new(PRE_AUTH_LIMITS);
        let shared = Arc::new(self);
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((stream, from)) = accepted else {
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            let Some(pre_auth_slot) = pre_auth.admit(from.ip()) else {
                tracing::debug!(%from, "too many unauthenticated connections");
                continue;
            };
            tune_socket(&stream);
            let (proxy, acceptor, stop) = (shared.clone(), acceptor.clone(), stop.clone());
            shared.tasks.spawn(async move {
                let connection = async {
                    if let Err(error) = proxy.receive(stream, &acceptor, pre_auth_slot).await {
                        tracing::debug!(%from, %error, "a connection to the proxy port ended");
                    }
                };
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = connection => {}
                }
            });
        }
    }

    async fn receive(&self, stream: TcpStream, acceptor: &TlsAcceptor, pre_auth_slot: PreAuthPermit) -> io::Result<()> {
        if self.direct_clients {
            let mut first = [0];
            if timeout(DIRECT_CLIENT_AFTER, stream.peek(&mut first)).await.is_err() {
                drop(pre_auth_slot);
                return self.serve_direct_client(stream).await;
            }
        }
        let handshake = tokio::select! {
            handshake = timeout(HELLO_TIMEOUT, read_hello(stream, acceptor)) => handshake,
            () = pre_auth_slot.evicted() => return Err(io::Error::other("silent while others wait")),
        };
        let (tls, peer, hello) = handshake.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        pre_auth_slot.mark_authenticated();
        let certificates = tls.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        tokio::select! {
            served = self.serve(tls, &peer, hello) => served,
            () = self.tls.revoked(&certificates) => {
                tracing::warn!(%peer, "a connection ended: its certificate was revoked");
                Ok(())
            }
        }
    }

    async fn serve_direct_client(&self, stream: TcpStream) -> io::Result<()> {
        let kind = ConnectionKind::Client {
            router: None,
            write: true,
            epoch: self.gate.epoch(),
        };
        // A direct client does not speak the link protocol, so it is disconnected without a refusal message.
        let Ok(permit) = self.gate.admit(kind, None) else {
            return Ok(());
        };
        let server = UnixStream::connect(&self.socket).await?;
        self.relay_on_worker(stream, server, permit, LoginPolicy::DIRECT).await
    }

    async fn serve(&self, mut tls: TlsStream<TcpStream>, peer: &PeerName, hello: ProxyHello) -> io::Result<()> {
        if let Err((code, why)) = self.identify(peer, &hello) {
            return refuse(&mut tls, code, self.gate.epoch(), why).await;
        }
        let epoch = hello.epoch;
        match hello.purpose {
            Purpose::Client {
                router,
                write,
                may_wait,
                login,
                wants_binlog_search,
                wants_accounts,
                wants_positions,
            } => {
                if wants_accounts {
                    return self.accounts(tls, router, write, epoch).await;
                }
                if wants_binlog_search {
                    return self.search(tls, router, epoch).await;
                }
                let router = Some(router);
                let kind = ConnectionKind::Client { router, write, epoch };
                if wants_positions {
                    return self.positions(tls, kind).await;
                }
                let waiting_permit = self.waiting.try_acquire().ok().filter(|_| may_wait);
                let max_wait = waiting_permit
                    .as_ref()
                    .map_or(Duration::ZERO, |_| CLIENT_ADMISSION_TIMEOUT);
                let admitted = self.admit_and_connect(&mut tls, kind, max_wait).await?;
                drop(waiting_permit);
                let Some((permit, server)) = admitted else {
                    return Ok(());
                };
                self.relay_on_worker(tls, server, permit, LoginPolicy::of(login.as_ref()))
                    .await
            }
            Purpose::Replicate { node } => {
                let kind = ConnectionKind::Replica { node, epoch };
                let Some((permit, server)) = self
                    .admit_and_connect(&mut tls, kind, REPLICA_ADMISSION_TIMEOUT)
                    .await?
                else {
                    return Ok(());
                };
                replica::relay(tls, server, permit, &self.context.durability.reply_barrier).await
            }
            Purpose::Failsafe { node } => self.failsafe(tls, node, epoch).await,
            Purpose::Backup { node } => self.backup(tls, &node).await,
            // The backup worker, which copies data and binlogs.
            Purpose::Archive { .. } => {
                welcome(&mut tls, self.gate.epoch()).await?;
                Box::pin(archive::serve(&self.gate, &self.donor, &self.context, tls, epoch)).await
            }
            Purpose::MemoryTables { node } => self.memory_tables(tls, node, epoch).await,
        }
    }

    /// Serves a binlog search. It is admitted like a writing client, because only the open primary's binlog is
    /// authoritative.
    async fn search(&self, mut tls: TlsStream<TcpStream>, router: RouterId, epoch: Epoch) -> io::Result<()> {
        let kind = ConnectionKind::Client {
            router: Some(router.clone()),
            write: true,
            epoch,
        };
        match self.gate.admit(kind, None) {
            Ok(permit) => {
                let welcome = ProxyWelcome::BinlogSearch { epoch: permit.epoch };
                send(&mut tls, &welcome).await.map_err(to_io_error)?;
                self.searches.serve(tls, &self.context, &permit, router).await
            }
            Err(Refusal { code, epoch, why }) => refuse(&mut tls, code, epoch, why).await,
        }
    }

    /// Serves a router's request to list accounts or check a password. It is admitted like a client connection.
    async fn accounts(
        &self,
        mut tls: TlsStream<TcpStream>,
        router: RouterId,
        write: bool,
        epoch: Epoch,
    ) -> io::Result<()> {
        let kind = ConnectionKind::Client {
            router: Some(router.clone()),
            write,
            epoch,
        };
        let permit = match self.gate.admit(kind, None) {
            Ok(permit) => permit,
            Err(Refusal { code, epoch, why }) => return refuse(&mut tls, code, epoch, why).await,
        };
        send(&mut tls, &ProxyWelcome::Accounts { epoch: permit.epoch })
            .await
            .map_err(to_io_error)?;
        tokio::select! {
            served = timeout(ACCOUNTS_TIMEOUT, Box::pin(self.passwords.serve(tls, router))) => served?.map_err(to_io_error),
            () = permit.cancel.cancelled() => Ok(()),
        }
    }

    /// Serves a router's requests for the committed or received GTID position. They are admitted like a client
    /// connection.
    async fn positions(&self, mut tls: TlsStream<TcpStream>, kind: ConnectionKind) -> io::Result<()> {
        let permit = match self.gate.admit(kind, None) {
            Ok(permit) => permit,
            Err(Refusal { code, epoch, why }) => return refuse(&mut tls, code, epoch, why).await,
        };
        let welcome = ProxyWelcome::Positions { epoch: permit.epoch };
        send(&mut tls, &welcome).await.map_err(to_io_error)?;
        tokio::select! {
            served = Box::pin(self.positions.serve(tls, &self.context.connector)) => served.map_err(to_io_error),
            () = permit.cancel.cancelled() => Ok(()),
        }
    }

    fn identify(&self, peer: &PeerName, hello: &ProxyHello) -> Result<(), (RefusalCode, String)> {
        if hello.protocol != PROTOCOL {
            let why = format!("protocol {} is not {PROTOCOL}; upgrade the older side", hello.protocol);
            return Err((RefusalCode::Protocol, why));
        }
        if hello.cluster != self.cluster {
            let why = format!("cluster `{}` is not `{}`", hello.cluster, self.cluster);
            return Err((RefusalCode::ForeignCluster, why));
        }
        let (role, name) = match &hello.purpose {
            Purpose::Client { router, .. } => (Role::Router, router.as_str()),
            Purpose::Archive { worker } => (Role::Backup, worker.as_str()),
            Purpose::Replicate { node }
            | Purpose::Failsafe { node }
            | Purpose::Backup { node }
            | Purpose::MemoryTables { node } => (Role::Agent, node.as_str()),
        };
        if peer.role != role || peer.name != name {
            let why = format!(
                "the certificate is `{peer}`, the greeting names `{}`",
                role.dns_name(name)
            );
            return Err((RefusalCode::WrongName, why));
        }
        let declared = self.routers.as_ref().is_none_or(|routers| routers.contains(name));
        if role == Role::Router && !declared {
            let why = format!("{peer} is not declared; add it to `door.routers` of the agents");
            return Err((RefusalCode::UnknownPeer, why));
        }
        Ok(())
    }

    /// Waits up to `max_wait` for admission and connects to the server. On failure, sends a refusal and returns `None`.
    async fn admit_and_connect(
        &self,
        tls: &mut TlsStream<TcpStream>,
        kind: ConnectionKind,
        max_wait: Duration,
    ) -> io::Result<Option<(ConnectionPermit, UnixStream)>> {
        let admitted = self.gate.admit_within(kind, None, max_wait).await;
        let permit = match admitted {
            Ok(permit) => permit,
            Err(Refusal { code, epoch, why }) => {
                refuse(tls, code, epoch, why).await?;
                return Ok(None);
            }
        };
        match UnixStream::connect(&self.socket).await {
            Ok(server) => {
                welcome(tls, permit.epoch).await?;
                Ok(Some((permit, server)))
            }
            Err(error) => {
                let why = format!("the server's socket refuses ({error})");
                refuse(tls, RefusalCode::NotOpen, permit.epoch, why).await?;
                Ok(None)
            }
        }
    }

    /// Serves a copy for a rebuild. The epoch is not checked, because the supervisors chose this node as the source.
    async fn backup(&self, mut tls: TlsStream<TcpStream>, node: &NodeId) -> io::Result<()> {
        let epoch = self.gate.epoch();
        let Some(donor_permit) = self.donor.permit_for_rebuild().await else {
            let why = "this node is already the source of another rebuild".to_owned();
            return refuse(&mut tls, RefusalCode::Busy, epoch, why).await;
        };
        welcome(&mut tls, epoch).await?;
        self.donor
            .serve(tls, node, || self.gate.is_primary(), donor_permit)
            .await
    }

    async fn memory_tables(&self, mut tls: TlsStream<TcpStream>, node: NodeId, epoch: Epoch) -> io::Result<()> {
        let permit = match self.gate.admit(ConnectionKind::Agent { node, epoch }, None) {
            Ok(permit) => permit,
            Err(Refusal { code, epoch, why }) => return refuse(&mut tls, code, epoch, why).await,
        };
        welcome(&mut tls, permit.epoch).await?;
        tokio::select! {
            sent = send_rows(&self.context.connector, &self.context.config.layout, tls) => sent.map_err(to_io_error),
            () = permit.cancel.cancelled() => Ok(()),
        }
    }

    async fn failsafe(&self, mut tls: TlsStream<TcpStream>, node: NodeId, epoch: Epoch) -> io::Result<()> {
        let (requests, request_receiver) = mpsc::channel(FAILSAFE_QUEUE_MAX);
        let kind = ConnectionKind::Agent {
            node: node.clone(),
            epoch,
        };
        match self
            .gate
            .admit_within(kind, Some(requests), REPLICA_ADMISSION_TIMEOUT)
            .await
        {
            Ok(permit) => {
                welcome(&mut tls, permit.epoch).await?;
                failsafe::request_leases(tls, &permit, node, request_receiver, &self.events).await
            }
            Err(Refusal { code, epoch, why }) => refuse(&mut tls, code, epoch, why).await,
        }
    }
}

/// Completes the TLS handshake, and returns the peer's name and its hello message.
async fn read_hello(
    stream: TcpStream,
    acceptor: &TlsAcceptor,
) -> io::Result<(TlsStream<TcpStream>, PeerName, ProxyHello)> {
    let mut tls = acceptor.accept(stream).await?;
    let peer = peer_name(tls.get_ref().1.peer_certificates().unwrap_or_default())?;
    let hello = receive(&mut tls).await.map_err(to_io_error)?;
    Ok((tls, peer, hello))
}

async fn welcome(tls: &mut TlsStream<TcpStream>, epoch: Epoch) -> io::Result<()> {
    send(tls, &ProxyWelcome::Admitted { epoch }).await.map_err(to_io_error)
}

async fn refuse(tls: &mut TlsStream<TcpStream>, code: RefusalCode, epoch: Epoch, why: String) -> io::Result<()> {
    tracing::debug!(?code, why, "connection refused on the proxy port");
    let (code, why) = code.encode(why);
    let refusal = ProxyWelcome::Refused { code, epoch, why };
    send(tls, &refusal).await.map_err(to_io_error)?;
    tokio::io::AsyncWriteExt::shutdown(tls).await
}

fn to_io_error(error: LinkError) -> io::Error {
    match error {
        LinkError::Io(error) => error,
        other @ (LinkError::TooLong { .. } | LinkError::Malformed(_)) => io::Error::other(other),
    }
}
