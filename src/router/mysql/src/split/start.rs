//! Constructs the read/write listener and starts its background tasks.

use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};

use quorate_api::clock::Clock;
use quorate_router_core::Error;
use quorate_router_core::client_tls::ClientTls;
use quorate_router_core::config::{Config, LiveConfig, ServiceAccount};
use quorate_router_core::connections::Connections;
use quorate_router_core::hold::HoldQueue;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::Route;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::primary::OpenPrimary;
use crate::agent_proxy::RouterIdentity;
use crate::auth::accounts::{AccountSource, Accounts, accounts};
use crate::auth::agents::Agents;
use crate::auth::context::HandshakeContext;
use crate::auth::credentials::Credentials;
use crate::auth::lockout::Lockout;
use crate::auth::proxy_protocol::TrustedProxies;
use crate::auth::service::ServiceLogin;
use crate::backend::connector::Connector;
use crate::backend::pooled::Reservations;
use crate::fleet::pool::Pool;
use crate::fleet::positions::Fleet;
use crate::fleet::privileges::Grants;
use crate::fleet::registry::Registry;
use crate::fleet::replays::Replays;
use crate::recover::primary::Limits;
use crate::recover::resolve::Resolver;
use crate::session::ReadWriteListener;
use crate::stats::costs::DurationEstimates;
use crate::stats::digests::{DIGESTS_MAX_DEFAULT, Digests};
use crate::stats::slow::SlowStatements;
use crate::wire::capabilities::Capabilities;

/// utf8mb4_general_ci.
const COLLATION: u8 = 45;
/// The most binlog bytes read for one batch of interrupted statements: several seconds of a primary's writes.
const SCAN_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The parts of the router that the read/write listener depends on.
pub struct Dependencies<'a> {
    /// Connects to the agents.
    pub router_identity: &'a Arc<RouterIdentity>,
    /// The current route.
    pub routes: &'a watch::Receiver<Route>,
    /// The open connections, by epoch.
    pub connections: &'a Arc<Connections>,
    /// The clients that wait for a primary.
    pub hold_queue: &'a Arc<HoldQueue>,
    /// The router's metrics.
    pub metrics: &'a Arc<Metrics>,
    /// The servers and their positions.
    pub fleet: &'a Arc<Fleet>,
    /// The client sessions.
    pub registry: &'a Arc<Registry>,
    /// The current configuration.
    pub config: &'a LiveConfig,
    /// The source of time.
    pub clock: Clock,
    /// The tracker for all tasks except client sessions.
    pub tasks: &'a TaskTracker,
    /// Ends the background tasks.
    pub stop: &'a CancellationToken,
    /// The router has begun to drain.
    pub stopping: &'a CancellationToken,
    /// The drain is over, and all sessions end.
    pub stopped: &'a CancellationToken,
}

/// The TLS and credential files for client connections, loaded at startup so that a wrong path is reported early.
#[derive(Debug)]
pub struct ClientFiles {
    tls: Option<Arc<ClientTls>>,
    /// For tunnels. They accept plain text, so they request no client certificate either.
    pub tunnel_tls: Option<Arc<ClientTls>>,
    credentials: Option<Credentials>,
}

impl ClientFiles {
    /// Loads the files that the configuration names.
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn load(config: &Config) -> Result<Self, Error> {
        let config_error = |field: &str, problem: &dyn std::error::Error| Error::Config {
            field: field.to_owned(),
            problem: problem.to_string(),
        };
        let (tls, tunnel_tls) = match config.client_tls.clone() {
            Some(mut files) => {
                let tls = ClientTls::load(&files).map_err(|error| config_error("client_tls", &error))?;
                files.ca = None;
                let tunnel = ClientTls::load(&files).map_err(|error| config_error("client_tls", &error))?;
                (Some(Arc::new(tls)), Some(Arc::new(tunnel)))
            }
            None if config.self_signed_tls => {
                let tls = Arc::new(ClientTls::self_signed().map_err(|error| config_error("self_signed_tls", &*error))?);
                (Some(tls.clone()), Some(tls))
            }
            None => (None, None),
        };
        let credentials = config.credentials_file.as_deref().map(Credentials::open).transpose();
        Ok(Self {
            tls,
            tunnel_tls,
            credentials: credentials.map_err(|error| config_error("credentials_file", &error))?,
        })
    }
}

/// Creates the read/write listener and starts its background tasks.
pub fn start(
    config: &Config,
    service: &ServiceAccount,
    files: ClientFiles,
    deps: &Dependencies<'_>,
) -> Arc<ReadWriteListener> {
    let account = ServiceLogin {
        user: service.user.clone(),
        password_file: service.password_file.clone(),
    };
    let (accounts, refresher) = accounts();
    let source = AccountSource {
        agents: Agents {
            identity: deps.router_identity.clone(),
            routes: deps.routes.clone(),
        },
        account: account.clone(),
        refresh_interval: service.refresh(),
    };
    deps.tasks.spawn(refresher.run(source, deps.stop.clone()));
    // The resolver looks up interrupted writes in the primary's binlog.
    let resolver = Resolver::start(
        OpenPrimary {
            router_identity: deps.router_identity.clone(),
            fleet: deps.fleet.clone(),
            account,
        },
        Limits {
            timeout: config.limits.hold_wait(),
            scan_bytes_max: SCAN_BYTES_MAX,
        },
        deps.tasks,
        deps.stop.clone(),
    );
    let pool = Pool::new(
        deps.config.clone(),
        deps.connections.epoch_floor(),
        deps.metrics.clone(),
        deps.clock,
    );
    deps.tasks.spawn(pool.clone().keep(deps.stop.clone()));
    Arc::new(ReadWriteListener {
        connector: Connector {
            router_identity: deps.router_identity.clone(),
            connections: deps.connections.clone(),
            pool,
            config: deps.config.clone(),
            metrics: deps.metrics.clone(),
            grants: Grants::default(),
            reservations: Reservations::default(),
            nodes: Mutex::default(),
        },
        routes: deps.routes.clone(),
        hold_queue: deps.hold_queue.clone(),
        replays: Replays::default(),
        metrics: deps.metrics.clone(),
        clock: deps.clock,
        fleet: deps.fleet.clone(),
        registry: deps.registry.clone(),
        resolver,
        digests: Digests::new(config.threads, DIGESTS_MAX_DEFAULT),
        duration_estimates: DurationEstimates::new(),
        slow_statements: SlowStatements::default(),
        handshake: handshake_context(config, accounts, files, deps),
        proxies: TrustedProxies::of(config),
        round_robin: AtomicUsize::new(0),
        draining: deps.stopping.clone(),
        stopped: deps.stopped.clone(),
    })
}

/// Builds the client authenticator.
fn handshake_context(
    config: &Config,
    accounts: Accounts,
    files: ClientFiles,
    deps: &Dependencies<'_>,
) -> HandshakeContext {
    let offered = Capabilities::offered(Capabilities::from_parts(u32::MAX, u32::MAX), false, config.local_infile);
    if let Some(tls) = &files.tls {
        deps.tasks.spawn(tls.clone().reload_periodically(deps.stop.clone()));
    }
    HandshakeContext {
        accounts,
        credentials: files.credentials,
        lockout: Some(Lockout::new(deps.router_identity.clone(), deps.routes.clone())),
        tls: files.tls,
        offered_capabilities: offered.bits(),
        collation: COLLATION,
        config: deps.config.clone(),
    }
}
