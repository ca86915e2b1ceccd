//! Connects to an agent's proxy port: TCP, mutual TLS with exactly the node that the route table names, and an epoch
//! check.
//!
//! A connection is returned only if the agent accepted it under the requested epoch. Its `Access` is `Write` for a
//! connection to the primary and `Read` for a read-only one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_api::link::{self, LinkError, LoginAs, PROTOCOL, ProxyHello, ProxyWelcome, Purpose, RefusalCode};
use quorate_api::tls::{Role, TlsError, server_name};
use quorate_dns::Freshness;
use quorate_model::mariadb::Endpoint;
use quorate_model::{ClusterId, Epoch, RouterId};
use quorate_router_core::config::LiveConfig;
use quorate_router_core::metrics::ProxyFailure;
use quorate_router_core::outcomes::Recorder;
use quorate_router_core::route::{Access, Route, why_refused};
use quorate_router_core::socket;
use rustix::net::{RecvFlags, recv};
use rustls::ClientConfig;
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// A connection to an agent. Boxed, because it is large and is moved through many futures.
pub(crate) type ProxyStream = Box<TlsStream<TcpStream>>;

/// Whether the agent has neither closed the connection nor sent anything unread.
pub(crate) fn is_idle(stream: &ProxyStream) -> bool {
    let (socket, tls) = stream.get_ref();
    let peeked = recv(socket, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT);
    tls.wants_read() && matches!(peeked, Err(rustix::io::Errno::AGAIN))
}

/// The identity with which this router connects to agents, and its records of failed attempts.
pub struct RouterIdentity {
    /// The MariaDB cluster.
    pub cluster: ClusterId,
    /// This router's id.
    pub router: RouterId,
    /// Shared by all connections, so that TLS sessions are resumed.
    pub tls: Arc<ClientConfig>,
    /// The current configuration.
    pub config: LiveConfig,
    /// Records failed connection attempts.
    pub dial_failures: Arc<DialFailures>,
    /// Records refusals by proxies that have newer state than this router's route table.
    pub refusals: Arc<DialFailures>,
    /// Records proxies that respond but are not open for clients.
    pub closed: Arc<DialFailures>,
    /// Records how long clients have waited for a primary that does not answer this router.
    pub outcomes: Arc<Recorder>,
}

/// The purpose of a connection.
enum ConnectionPurpose {
    Login(Access, LoginAs),
    /// A binlog search for the outcome of interrupted writes. An older agent treats it as the router's own login.
    BinlogSearch,
    /// A request about accounts. An older agent treats it as the router's own login.
    Accounts(Access),
    /// Requests for the server's GTID position. An older agent treats them as the router's own login.
    Positions(Access),
}

/// An admitted connection, by the peer at its other end.
#[derive(Debug)]
pub enum Admitted {
    /// The server, which sends its greeting next.
    ToServer(ProxyStream),
    /// The agent, which waits for a binlog search, an account request or a position request.
    ToAgent(ProxyStream),
}

impl Admitted {
    fn into_stream(self) -> ProxyStream {
        match self {
            Self::ToServer(stream) | Self::ToAgent(stream) => stream,
        }
    }
}

/// Why a connection through an agent's proxy failed.
#[derive(Debug, Error)]
pub(crate) enum AgentProxyError {
    #[error("cannot be reached ({0})")]
    Connect(io::Error),
    #[error("cannot be named in a certificate ({0})")]
    Name(TlsError),
    #[error("failed the TLS handshake ({0})")]
    Tls(io::Error),
    #[error("did not answer ({0})")]
    Link(LinkError),
    #[error("refused: {why} ({code:?}, epoch {epoch})")]
    Refused {
        code: RefusalCode,
        epoch: Epoch,
        why: String,
    },
    #[error("answered for epoch {0}")]
    OtherEpoch(Epoch),
    #[error("did not answer within {0:?}")]
    Timeout(Duration),
}

impl AgentProxyError {
    /// Whether this router cannot use the proxy in any epoch. Such failures are reported to the supervisors.
    pub(crate) const fn is_persistent(&self) -> bool {
        match self {
            Self::Refused { code, .. } => code.is_permanent(),
            Self::OtherEpoch(_) => false,
            Self::Connect(_) | Self::Name(_) | Self::Tls(_) | Self::Link(_) | Self::Timeout(_) => true,
        }
    }

    /// The cause for the metrics.
    pub(crate) const fn kind(&self) -> ProxyFailure {
        match self {
            Self::Connect(_) => ProxyFailure::Connect,
            Self::Name(_) | Self::Tls(_) | Self::Link(_) => ProxyFailure::Handshake,
            Self::Refused { .. } | Self::OtherEpoch(_) => ProxyFailure::Refused,
            Self::Timeout(_) => ProxyFailure::Timeout,
        }
    }
}

impl RouterIdentity {
    /// Explains why this router has no primary. The tier may have one that the router has not learned of.
    pub fn why_closed(&self, route: &Route) -> String {
        why_refused(&self.refusals).unwrap_or_else(|| route.why_closed(Clock.now()))
    }

    /// Connects once for the router's own login. The stream's next byte is the server's greeting.
    pub(crate) async fn connect_as_router(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
    ) -> Result<ProxyStream, AgentProxyError> {
        let kind = ConnectionPurpose::Login(access, LoginAs::Router);
        let connecting = self.connect_and_greet(endpoint, epoch, kind, None::<fn()>);
        self.connect_with_timeout(endpoint, connecting)
            .await
            .map(Admitted::into_stream)
    }

    /// Connects once for a search of the open primary's binlog.
    pub(crate) async fn connect_for_binlog_search(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
    ) -> Result<Admitted, AgentProxyError> {
        self.connect_with_timeout(
            endpoint,
            self.connect_and_greet(endpoint, epoch, ConnectionPurpose::BinlogSearch, None::<fn()>),
        )
        .await
    }

    /// Connects once for a request about accounts.
    pub(crate) async fn accounts(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
    ) -> Result<Admitted, AgentProxyError> {
        self.connect_with_timeout(
            endpoint,
            self.connect_and_greet(endpoint, epoch, ConnectionPurpose::Accounts(access), None::<fn()>),
        )
        .await
    }

    /// Connects once for position requests.
    pub(crate) async fn positions(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
    ) -> Result<Admitted, AgentProxyError> {
        self.connect_with_timeout(
            endpoint,
            self.connect_and_greet(endpoint, epoch, ConnectionPurpose::Positions(access), None::<fn()>),
        )
        .await
    }

    /// Like [`RouterIdentity::connect_as_router`], but for an application. `sends_proxy_header` is set if a PROXY header will be sent first. A
    /// writer that arrives before the epoch is open waits at the proxy, and the caller must cancel it when the epoch
    /// ends.
    ///
    /// `on_hello_sent` is called once the costly steps are done and only the proxy's reply is outstanding.
    pub(crate) async fn connect_for_client(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        (access, sends_proxy_header): (Access, bool),
        on_hello_sent: impl FnOnce(),
    ) -> Result<ProxyStream, AgentProxyError> {
        let kind = ConnectionPurpose::Login(access, LoginAs::Application { sends_proxy_header });
        let connecting = self.connect_and_greet(endpoint, epoch, kind, Some(on_hello_sent));
        self.connect_with_timeout(endpoint, connecting)
            .await
            .map(Admitted::into_stream)
    }

    async fn connect_with_timeout(
        &self,
        endpoint: &Endpoint,
        connecting: impl Future<Output = Result<Admitted, AgentProxyError>>,
    ) -> Result<Admitted, AgentProxyError> {
        let dial_timeout = self.config.load().limits.dial_timeout();
        let result = timeout(dial_timeout, connecting)
            .await
            .unwrap_or(Err(AgentProxyError::Timeout(dial_timeout)));
        let failure = result.as_ref().err().filter(|error| error.is_persistent());
        self.dial_failures.record(
            &endpoint.node,
            failure.map(|error| format!("{}: {error}", endpoint.door)),
            Clock.now(),
        );
        let refusal = match &result {
            Err(AgentProxyError::Refused { code, why, .. }) if code.needs_supervisors() => Some(why.clone()),
            _ => None,
        };
        self.refusals.record(&endpoint.node, refusal, Clock.now());
        let is_closed = |error: &&AgentProxyError| {
            matches!(
                error,
                AgentProxyError::Refused {
                    code: RefusalCode::NotOpen,
                    ..
                }
            )
        };
        let closed = result.as_ref().err().filter(is_closed);
        self.closed.record(
            &endpoint.node,
            closed.map(|error| format!("{}: {error}", endpoint.door)),
            Clock.now(),
        );
        result
    }

    async fn connect_and_greet(
        &self,
        endpoint: &Endpoint,
        epoch: Epoch,
        kind: ConnectionPurpose,
        on_hello_sent: Option<impl FnOnce()>,
    ) -> Result<Admitted, AgentProxyError> {
        let name = server_name(Role::Agent, Some(endpoint.node.as_str())).map_err(AgentProxyError::Name)?;
        let stream = quorate_dns::connect(&endpoint.door, Freshness::LastGood)
            .await
            .map_err(AgentProxyError::Connect)?;
        socket::tune_proxy(&stream).map_err(AgentProxyError::Connect)?;
        let handshake = Box::pin(TlsConnector::from(self.tls.clone()).connect(name, stream));
        let mut stream = Box::new(handshake.await.map_err(AgentProxyError::Tls)?);
        let wants_binlog_search = matches!(kind, ConnectionPurpose::BinlogSearch);
        let wants_accounts = matches!(kind, ConnectionPurpose::Accounts(_));
        let wants_positions = matches!(kind, ConnectionPurpose::Positions(_));
        let (access, login) = match kind {
            ConnectionPurpose::Login(access, login) => (access, login),
            ConnectionPurpose::Accounts(access) | ConnectionPurpose::Positions(access) => (access, LoginAs::Router),
            ConnectionPurpose::BinlogSearch => (Access::Write, LoginAs::Router),
        };
        let purpose = Purpose::Client {
            router: self.router.clone(),
            write: access == Access::Write,
            // A reader does not wait, since it can try other nodes.
            may_wait: on_hello_sent.is_some() && access == Access::Write,
            login: Some(login),
            wants_binlog_search,
            wants_accounts,
            wants_positions,
        };
        let hello = ProxyHello {
            protocol: PROTOCOL,
            cluster: self.cluster.clone(),
            epoch,
            purpose,
        };
        link::send(&mut stream, &hello).await.map_err(AgentProxyError::Link)?;
        if let Some(on_hello_sent) = on_hello_sent {
            on_hello_sent();
        }
        match link::receive(&mut stream).await.map_err(AgentProxyError::Link)? {
            ProxyWelcome::Admitted { epoch: agent_epoch } if agent_epoch == epoch => Ok(Admitted::ToServer(stream)),
            ProxyWelcome::BinlogSearch { epoch: agent_epoch }
            | ProxyWelcome::Accounts { epoch: agent_epoch }
            | ProxyWelcome::Positions { epoch: agent_epoch }
                if agent_epoch == epoch =>
            {
                Ok(Admitted::ToAgent(stream))
            }
            ProxyWelcome::Admitted { epoch: agent_epoch }
            | ProxyWelcome::BinlogSearch { epoch: agent_epoch }
            | ProxyWelcome::Accounts { epoch: agent_epoch }
            | ProxyWelcome::Positions { epoch: agent_epoch } => Err(AgentProxyError::OtherEpoch(agent_epoch)),
            ProxyWelcome::Refused { code, epoch, why } => Err(AgentProxyError::Refused {
                code: code.decode(&why),
                epoch,
                why,
            }),
        }
    }
}
