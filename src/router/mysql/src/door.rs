//! Connects to an agent's proxy port: TCP, mutual TLS with exactly the node that the route table names, and an epoch
//! check.
//!
//! A connection is returned only if the agent admitted it under the requested epoch.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::dials::Dials;
use quorate_api::link::{self, DoorHello, DoorWelcome, LinkError, LoginAs, PROTOCOL, Purpose, RefusalCode};
use quorate_api::tls::{Role, TlsError, server_name};
use quorate_dns::Freshness;
use quorate_model::mariadb::Endpoint;
use quorate_model::{ClusterId, Epoch, RouterId};
use quorate_router_core::config::Live;
use quorate_router_core::metrics::ProxyFailure;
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
pub(crate) type DoorStream = Box<TlsStream<TcpStream>>;

/// Whether the agent has neither closed the connection nor sent anything unread.
pub(crate) fn is_silent(stream: &DoorStream) -> bool {
    let (socket, tls) = stream.get_ref();
    let peeked = recv(socket, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT);
    tls.wants_read() && matches!(peeked, Err(rustix::io::Errno::AGAIN))
}

/// The identity with which this router connects to agents, and its records of failed attempts.
pub struct Visitor {
    /// The MariaDB cluster.
    pub cluster: ClusterId,
    /// This router's id.
    pub router: RouterId,
    /// Shared by all connections, so that TLS sessions are resumed.
    pub tls: Arc<ClientConfig>,
    /// The current configuration.
    pub config: Live,
    /// Records failed connection attempts.
    pub dials: Arc<Dials>,
    /// Records refusals by proxies that have newer state than this router's route table.
    pub refusals: Arc<Dials>,
    /// Records proxies that respond but are not open for clients.
    pub closed: Arc<Dials>,
}

/// The purpose of a connection.
enum Errand {
    Login(Access, LoginAs),
    /// A binlog search. An older agent treats it as the router's own login.
    Search,
    /// A request about accounts. An older agent treats it as the router's own login.
    Accounts(Access),
    /// Position requests. An older agent treats them as the router's own login.
    Positions(Access),
}

/// An admitted connection, by the peer at its other end.
#[derive(Debug)]
pub enum Passed {
    /// The server, which sends its greeting next.
    ToServer(DoorStream),
    /// The agent, which waits for a binlog search, an account request or a position request.
    ToAgent(DoorStream),
}

impl Passed {
    fn into_stream(self) -> DoorStream {
        match self {
            Self::ToServer(stream) | Self::ToAgent(stream) => stream,
        }
    }
}

/// Why a connection through an agent's proxy failed.
#[derive(Debug, Error)]
pub(crate) enum DoorError {
    #[error("cannot be reached ({0})")]
    Connect(io::Error),
    #[error("cannot be named in a certificate ({0})")]
    Name(TlsError),
    #[error("failed the TLS handshake ({0})")]
    Tls(io::Error),
    #[error("did not answer ({0})")]
    Talk(LinkError),
    #[error("refused: {why} ({code:?}, epoch {epoch})")]
    Refused {
        code: RefusalCode,
        epoch: Epoch,
        why: String,
    },
    #[error("answered for epoch {0}")]
    OtherEpoch(Epoch),
    #[error("did not answer within {0:?}")]
    TooSlow(Duration),
}

impl DoorError {
    /// Whether this router cannot use the proxy in any epoch. Such failures are reported to the supervisors.
    pub(crate) const fn shuts_out(&self) -> bool {
        match self {
            Self::Refused { code, .. } => code.is_lasting(),
            Self::OtherEpoch(_) => false,
            Self::Connect(_) | Self::Name(_) | Self::Tls(_) | Self::Talk(_) | Self::TooSlow(_) => true,
        }
    }

    /// The cause for the metrics.
    pub(crate) const fn kind(&self) -> ProxyFailure {
        match self {
            Self::Connect(_) => ProxyFailure::Connect,
            Self::Name(_) | Self::Tls(_) | Self::Talk(_) => ProxyFailure::Handshake,
            Self::Refused { .. } | Self::OtherEpoch(_) => ProxyFailure::Refused,
            Self::TooSlow(_) => ProxyFailure::Timeout,
        }
    }
}

impl Visitor {
    /// Explains why this router has no primary. The tier may have one that the router has not learned of.
    pub fn why_closed(&self, route: &Route) -> String {
        why_refused(&self.refusals).unwrap_or_else(|| route.why_closed(Clock.now()))
    }

    /// Connects once for the router's own login. The stream's next byte is the server's greeting.
    pub(crate) async fn knock(&self, door: &Endpoint, epoch: Epoch, access: Access) -> Result<DoorStream, DoorError> {
        let errand = Errand::Login(access, LoginAs::Router);
        let passing = self.pass(door, epoch, errand, None::<fn()>);
        self.within_limit(door, passing).await.map(Passed::into_stream)
    }

    /// Connects once for a search of the open primary's binlog.
    pub(crate) async fn search(&self, door: &Endpoint, epoch: Epoch) -> Result<Passed, DoorError> {
        self.within_limit(door, self.pass(door, epoch, Errand::Search, None::<fn()>))
            .await
    }

    /// Connects once for a request about accounts.
    pub(crate) async fn accounts(&self, door: &Endpoint, epoch: Epoch, access: Access) -> Result<Passed, DoorError> {
        self.within_limit(door, self.pass(door, epoch, Errand::Accounts(access), None::<fn()>))
            .await
    }

    /// Connects once for position requests.
    pub(crate) async fn positions(&self, door: &Endpoint, epoch: Epoch, access: Access) -> Result<Passed, DoorError> {
        self.within_limit(door, self.pass(door, epoch, Errand::Positions(access), None::<fn()>))
            .await
    }

    /// Like [`Visitor::knock`], but for an application. `announced` is set if a PROXY header will be sent first. A
    /// writer that arrives before the epoch is open waits at the proxy, and the caller must cancel it when the epoch
    /// ends.
    ///
    /// `at_door` is called once the costly steps are done and only the proxy's reply is outstanding.
    pub(crate) async fn wait_at(
        &self,
        door: &Endpoint,
        epoch: Epoch,
        (access, announced): (Access, bool),
        at_door: impl FnOnce(),
    ) -> Result<DoorStream, DoorError> {
        let errand = Errand::Login(access, LoginAs::Application { announced });
        let passing = self.pass(door, epoch, errand, Some(at_door));
        self.within_limit(door, passing).await.map(Passed::into_stream)
    }

    async fn within_limit(
        &self,
        door: &Endpoint,
        passing: impl Future<Output = Result<Passed, DoorError>>,
    ) -> Result<Passed, DoorError> {
        let patience = self.config.load().limits.dial_timeout();
        let passed = timeout(patience, passing)
            .await
            .unwrap_or(Err(DoorError::TooSlow(patience)));
        let failure = passed.as_ref().err().filter(|error| error.shuts_out());
        self.dials.note(
            &door.node,
            failure.map(|error| format!("{}: {error}", door.door)),
            Clock.now(),
        );
        let refusal = match &passed {
            Err(DoorError::Refused { code, why, .. }) if code.needs_supervisors() => Some(why.clone()),
            _ => None,
        };
        self.refusals.note(&door.node, refusal, Clock.now());
        let is_closed = |error: &&DoorError| {
            matches!(
                error,
                DoorError::Refused {
                    code: RefusalCode::NotOpen,
                    ..
                }
            )
        };
        let closed = passed.as_ref().err().filter(is_closed);
        self.closed.note(
            &door.node,
            closed.map(|error| format!("{}: {error}", door.door)),
            Clock.now(),
        );
        passed
    }

    async fn pass(
        &self,
        door: &Endpoint,
        epoch: Epoch,
        errand: Errand,
        at_door: Option<impl FnOnce()>,
    ) -> Result<Passed, DoorError> {
        let name = server_name(Role::Agent, Some(door.node.as_str())).map_err(DoorError::Name)?;
        let stream = quorate_dns::connect(&door.door, Freshness::LastGood)
            .await
            .map_err(DoorError::Connect)?;
        socket::tune_proxy(&stream).map_err(DoorError::Connect)?;
        let handshake = Box::pin(TlsConnector::from(self.tls.clone()).connect(name, stream));
        let mut stream = Box::new(handshake.await.map_err(DoorError::Tls)?);
        let searches = matches!(errand, Errand::Search);
        let accounts = matches!(errand, Errand::Accounts(_));
        let positions = matches!(errand, Errand::Positions(_));
        let (access, login) = match errand {
            Errand::Login(access, login) => (access, login),
            Errand::Accounts(access) | Errand::Positions(access) => (access, LoginAs::Router),
            Errand::Search => (Access::Write, LoginAs::Router),
        };
        let purpose = Purpose::Client {
            router: self.router.clone(),
            write: access == Access::Write,
            // A reader does not wait, since it can try other nodes.
            waits: at_door.is_some() && access == Access::Write,
            login: Some(login),
            searches,
            accounts,
            positions,
        };
        let hello = DoorHello {
            protocol: PROTOCOL,
            cluster: self.cluster.clone(),
            epoch,
            purpose,
        };
        link::send(&mut stream, &hello).await.map_err(DoorError::Talk)?;
        if let Some(at_door) = at_door {
            at_door();
        }
        match link::receive(&mut stream).await.map_err(DoorError::Talk)? {
            DoorWelcome::Admitted { epoch: theirs } if theirs == epoch => Ok(Passed::ToServer(stream)),
            DoorWelcome::Searches { epoch: theirs }
            | DoorWelcome::Accounts { epoch: theirs }
            | DoorWelcome::Positions { epoch: theirs }
                if theirs == epoch =>
            {
                Ok(Passed::ToAgent(stream))
            }
            DoorWelcome::Admitted { epoch: theirs }
            | DoorWelcome::Searches { epoch: theirs }
            | DoorWelcome::Accounts { epoch: theirs }
            | DoorWelcome::Positions { epoch: theirs } => Err(DoorError::OtherEpoch(theirs)),
            DoorWelcome::Refused { code, epoch, why } => Err(DoorError::Refused {
                code: code.decode(&why),
                epoch,
                why,
            }),
        }
    }
}
