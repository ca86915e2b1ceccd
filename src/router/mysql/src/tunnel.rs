//! Relays a client's connection unparsed: holds it until there is a server, connects through that agent's proxy, and
//! closes it when the epoch ends.
//!
//! ```text
//!   accepted ──► held ──► dialling ──► relaying ──► ended
//!                  ▲          │            │  client or server closes, epoch ends, router stops
//!                  └──────────┘ proxy refuses, epoch ends, route table changes
//! ```
//! Attempts are retried only before relaying begins, when none of the client's MySQL bytes have been read.

use std::future::pending;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_router_core::balance::{Balance, NodeConnectionGuard};
use quorate_router_core::client_tls::ClientTls;
use quorate_router_core::config::{LiveConfig, ProxyProtocol, ReadPrimary};
use quorate_router_core::connections::{Connections, EpochGuard};
use quorate_router_core::hold::{HoldGuard, HoldQueue};
use quorate_router_core::listener::{ConnectionGuard, Port};
use quorate_router_core::metrics::{Metrics, Refused};
use quorate_router_core::route::{Access, Route, seconds};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::agent_proxy::{ProxyStream, RouterIdentity};
use crate::auth::accounts::Accounts;
use crate::auth::pattern::ClientHost;
use crate::auth::proxy_protocol::{TrustedProxies, proxy_header};
use crate::auth::tunnel_tls::{self, TlsUpgrade};
use crate::refusal::{Code, packet};
use crate::relay::{Closed, relay};

/// First and longest pause between rounds of attempts. A new table ends the pause.
const RETRY_MS: (u64, u64) = (1, 50);
/// Maximum concurrent dials per listener, so that a thousand held clients do not slow each other down when released.
const DIALS_MAX: usize = 32;
/// How long a closing client may take to close its side, so that it reads everything instead of a reset.
const LINGER: Duration = Duration::from_secs(1);
/// How many bytes a closing client may still send before its connection is reset.
const LINGER_BYTES: usize = 256 * 1024;

/// Serves the clients of one listener.
pub struct Tunnel {
    /// The listener that it serves.
    pub port: Port,
    /// Whether its clients may write.
    pub access: Access,
    /// Connects to the agents.
    pub identity: Arc<RouterIdentity>,
    /// The current route.
    pub routes: watch::Receiver<Route>,
    /// The open connections, by epoch.
    pub connections: Arc<Connections>,
    /// Spreads readers over the replicas.
    pub balance: Arc<Balance>,
    /// The clients that wait for a primary.
    pub hold: Arc<HoldQueue>,
    /// The router's metrics.
    pub metrics: Arc<Metrics>,
    /// The source of time.
    pub clock: Clock,
    /// Limits concurrent connection attempts.
    pub dials: Semaphore,
    /// Cancelled when the router stops admitting connections.
    pub stopping: CancellationToken,
    /// Cancelled when all connections must close.
    pub stopped: CancellationToken,
    /// The current configuration.
    pub config: LiveConfig,
    /// The networks that send a PROXY header. Empty for `tunnel`.
    pub proxies: TrustedProxies,
    /// Offered to clients, and terminated here.
    pub tls: Option<Arc<ClientTls>>,
    /// Provides the password hashes with which clients verify a self-signed certificate; none without `service`.
    pub accounts: Option<Accounts>,
}

/// An admitted server connection, with the guards that count it.
struct ServerConnection {
    server: ProxyStream,
    _balance_guard: NodeConnectionGuard,
    epoch_guard: EpochGuard,
}

/// Why a client is refused.
struct Refusal {
    code: Code,
    limit: Refused,
    text: String,
}

/// The limit on one listener's concurrent dials.
pub fn dials() -> Semaphore {
    Semaphore::new(DIALS_MAX)
}

impl Tunnel {
    /// Serves one client until its connection is closed.
    pub async fn serve(self: Arc<Self>, mut client: TcpStream, connection_guard: Option<ConnectionGuard>) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        let unknown = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        let address = client.peer_addr().unwrap_or(unknown);
        let local = client.local_addr().unwrap_or(unknown);
        let handshake_timeout = self.config.load().limits.handshake();
        let origin = match &connection_guard {
            None => Some(address),
            Some(_) => {
                self.proxies
                    .client_address(&mut client, address, handshake_timeout)
                    .await
            }
        };
        let Some(origin) = origin else {
            return;
        };
        let connection = match &connection_guard {
            None => Err(self.max_connections_refusal()),
            Some(_) => tokio::select! {
                connection = self.admit() => connection,
                () = disconnected(&client) => return,
            },
        };
        match connection {
            Ok(connection) => {
                let proxy_header = self.proxy_header(origin, local);
                self.forward(&mut client, connection, &proxy_header, origin).await;
            }
            Err(refusal) => {
                self.metrics.refused(refusal.limit);
                let text = format!("quorate router {}: {}", self.identity.router, refusal.text);
                // Errors are ignored, since the client may have left.
                let _ = client.write_all(&packet(refusal.code, &text)).await;
            }
        }
        drop(linger(client).await);
        drop(connection_guard);
    }

    /// Holds the client until a server connection is admitted, within `hold_max` and `hold_wait_ms`.
    async fn admit(&self) -> Result<ServerConnection, Refusal> {
        let Some(hold_guard) = self.hold.enter() else {
            return Err(Refusal {
                code: Code::TooManyConnections,
                limit: Refused::HoldFull,
                text: format!(
                    "{}; {} connections wait already (`hold_max`)",
                    self.identity.why_closed(&self.routes.borrow()),
                    self.hold.max()
                ),
            });
        };
        let mut last_failure = None;
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => Err(Refusal {
                code: Code::NoServer,
                limit: Refused::Stopping,
                text: "this router is being stopped; connect again".to_owned(),
            }),
            connection = self.connect(&mut last_failure) => {
                self.metrics.hold_seconds.record(hold_guard.waited().as_secs_f64());
                self.metrics.opened(self.port);
                Ok(connection)
            }
            () = hold_guard.expired() => Err(self.hold_timeout_refusal(&hold_guard, last_failure)),
        }
    }

    /// Tries the table's endpoints in rounds until a proxy admits the connection. `last_failure` receives the last failure,
    /// for the error message.
    async fn connect(&self, last_failure: &mut Option<String>) -> ServerConnection {
        let mut routes = self.routes.clone();
        let mut pause_ms = RETRY_MS.0;
        loop {
            let route = routes.borrow_and_update().clone();
            if let Some(connection) = self.round(&route, &mut routes, last_failure).await {
                return connection;
            }
            let has_no_target = match self.access {
                Access::Write => route.primary_or_elected().is_none(),
                Access::Read => route.writable().is_none() && route.readable().is_empty(),
            };
            tokio::select! {
                changed = routes.changed() => {
                    if changed.is_err() {
                        // The router is shutting down, which `admit` reports to the client.
                        pending::<()>().await;
                    }
                    pause_ms = RETRY_MS.0;
                }
                () = tokio::time::sleep(Duration::from_millis(pause_ms)), if !has_no_target => {
                    pause_ms = (pause_ms * 2).min(RETRY_MS.1);
                }
            }
        }
    }

    /// Tries each target of one table once. Ends early when the table changed.
    async fn round(
        &self,
        route: &Route,
        routes: &mut watch::Receiver<Route>,
        last_failure: &mut Option<String>,
    ) -> Option<ServerConnection> {
        let epoch = route.epoch();
        let excluded_primary = route.writable().filter(|_| self.excludes_primary(route));
        for target in self.balance.targets(route, self.access, self.clock.now()) {
            if excluded_primary.is_some_and(|primary| primary.node == target.node) {
                continue;
            }
            let _dial = self.dials.acquire().await.ok()?;
            let epoch_guard = self.connections.enter_for_node(epoch, &target.node)?;
            let balance_guard = self.balance.count_connection(&target.node);
            let failure = tokio::select! {
                biased;
                () = epoch_guard.ended() => return None,
                admitted = self.identity.connect_for_client(&target, epoch, (self.access, self.sends_proxy_header()), || ()) => match admitted {
                    Ok(server) => return Some(ServerConnection { server, _balance_guard: balance_guard, epoch_guard }),
                    Err(failure) => failure,
                },
            };
            drop(balance_guard);
            self.balance.record_failure(&target.node, self.clock.now());
            self.metrics.proxy_failed(failure.kind());
            tracing::debug!(node = %target.node, %epoch, %failure, "cannot connect through the agent");
            *last_failure = Some(format!("agent {} of {} {failure}", target.door, target.node));
            if routes.has_changed().unwrap_or(true) {
                return None;
            }
        }
        None
    }

    /// Relays until either side closes, the epoch ends or the router stops. The server connection is dropped first and
    /// then its guard, so that an ended epoch drains without waiting for the client.
    async fn forward(
        &self,
        client: &mut TcpStream,
        connection: ServerConnection,
        proxy_header: &[u8],
        from: SocketAddr,
    ) {
        let ServerConnection {
            mut server,
            _balance_guard,
            epoch_guard,
        } = connection;
        let mut encrypted: Option<Box<TlsStream<&mut TcpStream>>> = None;
        let forwarding = async {
            if !proxy_header.is_empty() {
                server.write_all(proxy_header).await?;
                server.flush().await?;
            }
            let (bytes_to_server, bytes_to_client) = (&self.metrics.bytes_up, &self.metrics.bytes_down);
            if let Some(tls) = &self.tls
                && let Some(hello) =
                    Box::pin(tunnel_tls::offer(client, &mut server, bytes_to_server, bytes_to_client)).await?
            {
                let upgrade = TlsUpgrade {
                    tls,
                    accounts: self.accounts.as_ref(),
                    origin: if proxy_header.is_empty() {
                        ClientHost::socket()
                    } else {
                        ClientHost::address(from.ip())
                    },
                    hello,
                };
                let limit = self.config.load().limits.handshake();
                let stream = timeout(limit, Box::pin(upgrade.log_in(client, &mut server))).await??;
                return relay(encrypted.insert(stream), &mut server, bytes_to_server, bytes_to_client).await;
            }
            relay(client, &mut server, bytes_to_server, bytes_to_client).await
        };
        let closed = tokio::select! {
            biased;
            () = epoch_guard.ended() => None,
            () = self.stopped.cancelled() => None,
            closed = forwarding => closed.ok(),
        };
        if closed == Some(Closed::Client) {
            // A clean shutdown shows the proxy that the connection did not break. A failure is harmless.
            let shutdown = async { server.shutdown().await.is_ok() };
            tokio::select! {
                () = epoch_guard.ended() => {}
                _ = timeout(LINGER, shutdown) => {}
            }
        }
        drop(server);
        drop(epoch_guard);
        if let Some(mut stream) = encrypted {
            // Without close_notify, clients report a TLS error instead of a lost connection.
            let _ = timeout(LINGER, stream.shutdown()).await;
        }
    }

    /// The PROXY header for the server; empty if none is sent.
    fn proxy_header(&self, from: SocketAddr, to: SocketAddr) -> Vec<u8> {
        if self.sends_proxy_header() {
            return proxy_header(self.config.load().server.proxy_protocol, from, to);
        }
        Vec::new()
    }

    /// Whether a PROXY header is sent. The `tunnel` port adds nothing to the client's bytes.
    fn sends_proxy_header(&self) -> bool {
        self.port != Port::Tunnel && self.config.load().server.proxy_protocol != ProxyProtocol::None
    }

    /// Whether `reads.primary` keeps readers off the primary.
    fn excludes_primary(&self, route: &Route) -> bool {
        let never = self.config.load().reads.primary == ReadPrimary::Never;
        self.access == Access::Read && never && !route.readable().is_empty()
    }

    fn hold_timeout_refusal(&self, hold_guard: &HoldGuard, last_failure: Option<String>) -> Refusal {
        let route = self.routes.borrow();
        let why = match (route.writable(), last_failure) {
            (_, last_failure) if self.excludes_primary(&route) => format!(
                "no replica accepts connections ({}), and `reads.primary` is `never`",
                last_failure.unwrap_or_else(|| "none was reached".to_owned())
            ),
            (Some(primary), Some(last_failure)) => {
                format!(
                    "{} is the primary of epoch {}, but {last_failure}",
                    primary.node,
                    route.epoch()
                )
            }
            (Some(primary), None) => format!(
                "{} is the primary of epoch {}, but is unreachable",
                primary.node,
                route.epoch()
            ),
            (None, _) => self.identity.why_closed(&route),
        };
        Refusal {
            code: Code::NoServer,
            limit: Refused::HoldExpired,
            text: format!(
                "{why}; gave up after {}; see `quorate status`",
                seconds(hold_guard.waited())
            ),
        }
    }

    fn max_connections_refusal(&self) -> Refusal {
        Refusal {
            code: Code::TooManyConnections,
            limit: Refused::Full,
            text: format!(
                "{} connections are open already (`max_connections`)",
                self.config.load().limits.max_connections
            ),
        }
    }
}

/// Resolves when the client closes its side before it is greeted. If it sends data first, the data stays unread and the
/// client is no longer watched.
async fn disconnected(client: &TcpStream) {
    match client.peek(&mut [0]).await {
        Ok(0) | Err(_) => {}
        Ok(_) => pending().await,
    }
}

/// Closes a client's connection with FIN instead of RST. Closing a socket with unread bytes would reset it, and the
/// client could lose data that it has not read yet.
pub(crate) async fn linger(mut client: TcpStream) -> TcpStream {
    let draining = async {
        client.shutdown().await?;
        let mut discard_buffer = [0; 1024];
        let mut discarded = 0_usize;
        loop {
            match client.read(&mut discard_buffer).await? {
                0 => return Ok::<_, std::io::Error>(()),
                read => discarded = discarded.saturating_add(read),
            }
            if discarded > LINGER_BYTES {
                return Ok(());
            }
        }
    };
    // The socket is closed next, whatever the result.
    let _ = timeout(LINGER, draining).await;
    client
}
