//! Redis: a cluster that looks like one server, to clients that know nothing of clusters.
//!
//! ```text
//!   session (a client) ─► hub (clients alike, per thread) ─► line (a master, shared) ═══► redis-server
//!                                  ▲ map: who owns which slot
//!                         cluster: looks at the nodes, at once when somebody has doubts
//! ```
//!
//! Start with [`session`], then `hub.rs`. What is promised when a master is lost is in `hub.rs` and `line.rs`: a command that was not sent, or that does the
//! same twice, is sent again; every other one is answered `-UNCERTAIN`; and nothing that a replaced master says is passed on.

mod absent;
mod access;
mod blocking;
mod budget;
mod carrier;
mod cluster;
mod commands;
mod dial;
pub mod durability;
mod entry;
mod expiry;
mod gather;
mod hub;
mod hubs;
mod line;
mod map;
pub mod metrics;
mod miss;
mod pool;
mod refused;
mod replicas;
mod replies;
mod scan;
mod scripts;
mod session;
mod ticket;
mod wire;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_api::clock::Clock;
use quorate_model::redis::PublishedMaps;
use quorate_router_core::client_tls::ClientTls;
use quorate_router_core::config::{LiveRedis, RedisSide};
use quorate_router_core::listener::Slot;
use quorate_router_core::{Config, Error};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use access::{Access, wrong};
use budget::Budget;
use cluster::{Cluster, Watcher};
use entry::admit;
use hub::Around;
use hubs::Hubs;
use metrics::RedisMetrics;
use replicas::Replicas;
use scripts::Scripts;
use session::{Manner, Session};
use wire::compose::error;

/// Serves Redis clients.
#[derive(Debug)]
pub struct Redis {
    hubs: Arc<Hubs>,
    clients: AtomicU64,
    tls: Option<Arc<ClientTls>>,
    stopping: CancellationToken,
    stopped: CancellationToken,
}

/// What connections need, read at the start so that a wrong path is told then.
#[derive(Debug)]
pub struct Files {
    /// Towards the nodes.
    access: Access,
    /// Towards clients.
    clients: Option<Arc<ClientTls>>,
}

impl Files {
    /// Reads them.
    ///
    /// # Errors
    /// If one cannot be used.
    pub fn load(config: &Config, side: &RedisSide) -> Result<Self, Error> {
        let clients = config.client_tls.as_ref().map(ClientTls::load).transpose();
        Ok(Self {
            access: Access::load(side)?,
            clients: clients
                .map_err(|error| wrong("client_tls", error.to_string()))?
                .map(Arc::new),
        })
    }
}

impl Redis {
    /// Begins to look at the cluster.
    pub fn start(
        config: LiveRedis,
        files: Files,
        published: watch::Receiver<PublishedMaps>,
        metrics: Arc<RedisMetrics>,
        tasks: &TaskTracker,
        [stop, stopping, stopped]: [&CancellationToken; 3],
    ) -> Arc<Self> {
        let cluster = Cluster::new(config, files.access, metrics.clone());
        let watcher = Watcher::new(cluster.clone(), published);
        let replicas = Arc::new(Replicas::default());
        tasks.spawn(replicas.clone().watch(cluster.clone(), stop.clone()));
        tasks.spawn(access::reload(cluster.clone(), stop.clone()));
        if let Some(tls) = &files.clients {
            tasks.spawn(tls.clone().keep_fresh(stop.clone()));
        }
        tasks.spawn(watcher.run(stop.clone()));
        let around = Around {
            cluster,
            replicas,
            scripts: Arc::new(Scripts::default()),
            budget: Budget::new(metrics.buffered.clone()),
            metrics,
            clock: Clock,
            stop: stop.clone(),
            tasks: tasks.clone(),
        };
        Arc::new(Self {
            hubs: Arc::new(Hubs::new(around)),
            clients: AtomicU64::new(0),
            tls: files.clients,
            stopping: stopping.clone(),
            stopped: stopped.clone(),
        })
    }

    /// Serves one client until it leaves.
    pub async fn serve(self: Arc<Self>, client: TcpStream, slot: Option<Slot>, manner: Manner) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        let Some(_slot) = slot else {
            let _ = client.try_write(&error("ERR max number of clients reached (`limits.max_connections`)"));
            return;
        };
        // Whoever comes and says nothing is closed as an idle client is: not at all.
        let admitted = self
            .stopping
            .run_until_cancelled(admit(client, self.tls.as_ref()))
            .await;
        let Some(Ok(client)) = admitted else { return };
        let id = self.clients.fetch_add(1, Ordering::Relaxed) + 1;
        let metrics = &self.hubs.around().metrics;
        metrics.clients.increment(1.0);
        let session = Session::new(client, self.hubs.clone(), manner, id);
        session.run(self.stopping.clone(), self.stopped.clone()).await;
        metrics.clients.decrement(1.0);
    }
}

/// What the two listeners promise.
pub const fn manners(side: &RedisSide) -> (Manner, Manner) {
    let store = Manner::Store { wait: side.wait() };
    let cache = Manner::Cache {
        wait: side.cache_wait(),
        keep: side.cache_keep(),
    };
    (store, cache)
}
