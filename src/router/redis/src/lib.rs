//! The Redis router: presents a Redis Cluster as a single server to clients without cluster support.
//!
//! ```text
//!   session (one client) ─► pool (per thread and login) ─► shared connection ═══► redis-server
//!                                  ▲ slot map
//!                         cluster: polls the nodes, immediately on request
//! ```
//!
//! Start with `session`, then `ConnectionPool`. `connection_pool/outcome.rs` and `BackendConnection` implement the
//! guarantees for a lost master: a command that was not sent, or is idempotent, is retried; any other gets `-UNCERTAIN`;
//! and a replaced master's late replies are not forwarded.

mod access;
mod access_reload;
mod backend_connection;
mod blocking;
mod budget;
mod circuit_breaker;
mod cluster;
mod commands;
mod connection_pool;
mod connection_task;
mod dial;
pub mod durability;
mod entry;
mod expiry;
mod gather;
mod lock;
mod map;
pub mod metrics;
mod miss;
mod node;
mod pools;
mod recipient;
mod refused;
mod replicas;
mod replies;
mod scan;
mod scripts;
mod session;
mod ticket;
mod wait_connections;
mod wire;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_api::clock::Clock;
use quorate_model::redis::PublishedMaps;
use quorate_router_core::client_tls::ClientTls;
use quorate_router_core::config::{KeylessScripts, LiveRedisConfig, RedisSide};
use quorate_router_core::listener::ConnectionGuard;
use quorate_router_core::outcomes::Recorder;
use quorate_router_core::{Config, Error};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use access::{NodeCredentials, config_error};
use budget::MemoryBudget;
use cluster::{Cluster, Watcher};
use connection_pool::PoolContext;
use entry::negotiate_tls;
use metrics::RedisMetrics;
use pools::PoolRegistry;
use replicas::Replicas;
use scripts::Scripts;
use session::{ListenerMode, Session};
use wire::compose::error;

/// Serves Redis clients.
#[derive(Debug)]
pub struct Redis {
    pools: Arc<PoolRegistry>,
    clients: AtomicU64,
    tls: Option<Arc<ClientTls>>,
    stopping: CancellationToken,
    stopped: CancellationToken,
}

/// Credentials and certificates. They are loaded at startup, so that a wrong path is reported then.
#[derive(Debug)]
pub struct Files {
    /// For connections to the nodes.
    credentials: NodeCredentials,
    /// For connections from clients.
    clients: Option<Arc<ClientTls>>,
}

impl Files {
    /// Reads the password and TLS files.
    ///
    /// # Errors
    /// If a file is unreadable or invalid.
    pub fn load(config: &Config, redis_config: &RedisSide) -> Result<Self, Error> {
        let clients = config.client_tls.as_ref().map(ClientTls::load).transpose();
        Ok(Self {
            credentials: NodeCredentials::load(redis_config)?,
            clients: clients
                .map_err(|error| config_error("client_tls", error.to_string()))?
                .map(Arc::new),
        })
    }
}

impl Redis {
    /// Starts the background tasks that poll the cluster and reload credentials.
    ///
    /// A shutdown cancels three tokens in order: `stopping` requests the sessions to finish, `stopped` closes them, and
    /// `stop` ends the background tasks.
    pub fn start(
        config: LiveRedisConfig,
        files: Files,
        published: watch::Receiver<PublishedMaps>,
        metrics: Arc<RedisMetrics>,
        outcomes: Arc<Recorder>,
        tasks: &TaskTracker,
        [stop, stopping, stopped]: [&CancellationToken; 3],
    ) -> Arc<Self> {
        let cluster = Cluster::new(config, files.credentials, metrics.clone(), outcomes);
        let watcher = Watcher::new(cluster.clone(), published);
        let replicas = Arc::new(Replicas::default());
        tasks.spawn(replicas.clone().watch(cluster.clone(), stop.clone()));
        tasks.spawn(access_reload::run(cluster.clone(), stop.clone()));
        if let Some(tls) = &files.clients {
            tasks.spawn(tls.clone().reload_periodically(stop.clone()));
        }
        tasks.spawn(watcher.run(stop.clone()));
        let context = PoolContext {
            cluster,
            replicas,
            scripts: Arc::new(Scripts::default()),
            budget: MemoryBudget::new(metrics.buffered.clone()),
            metrics,
            clock: Clock,
            stop: stop.clone(),
            tasks: tasks.clone(),
        };
        Arc::new(Self {
            pools: Arc::new(PoolRegistry::new(context)),
            clients: AtomicU64::new(0),
            tls: files.clients,
            stopping: stopping.clone(),
            stopped: stopped.clone(),
        })
    }

    /// Whether a script without keys has run on one master unchecked, and the setting still allows that.
    pub fn has_unguarded_scripts(&self) -> bool {
        let context = self.pools.context();
        context.scripts.has_run_unguarded() && context.cluster.config.load().keyless_scripts == KeylessScripts::Allow
    }

    /// Serves one client until it leaves.
    pub async fn serve(self: Arc<Self>, client: TcpStream, permit: Option<ConnectionGuard>, mode: ListenerMode) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        let Some(_slot) = permit else {
            let _ = client.try_write(&error("ERR max number of clients reached (`limits.max_connections`)"));
            return;
        };
        // A client that connects and sends nothing has no timeout, like any idle client.
        let negotiated = self
            .stopping
            .run_until_cancelled(negotiate_tls(client, self.tls.as_ref()))
            .await;
        let Some(Ok(client)) = negotiated else { return };
        let id = self.clients.fetch_add(1, Ordering::Relaxed) + 1;
        let metrics = &self.pools.context().metrics;
        metrics.clients.increment(1.0);
        let session = Session::new(client, self.pools.clone(), mode, id);
        session.run(self.stopping.clone(), self.stopped.clone()).await;
        metrics.clients.decrement(1.0);
    }
}

/// The modes of `redis.listen`, where commands wait for a master, and of `redis.cache`, where they return a miss.
pub const fn listener_modes(redis_config: &RedisSide) -> (ListenerMode, ListenerMode) {
    let store = ListenerMode::Store {
        wait: redis_config.wait(),
    };
    let cache = ListenerMode::Cache {
        wait: redis_config.cache_wait(),
        default_ttl: redis_config.cache_default_ttl(),
    };
    (store, cache)
}
