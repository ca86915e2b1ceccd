//! The router's lifecycle: validate, bind, serve, drain.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::ProcessInfo;
use quorate_api::tls::{Role, Tls};
use quorate_api::workers::WorkerPool;
use quorate_model::mariadb::RouteTable;
use quorate_router_core::handover::{ClaimedSockets, HandoverError, Identity, Offer, Predecessor, Successor, claim};
use quorate_router_core::listener::Port;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::state_file::StateFile;
use quorate_router_inference::InferenceRouter;
use quorate_router_mysql::split::start::ClientFiles;
use quorate_router_redis as redis;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::parts::{Components, DriverInit};
use crate::sockets::{Sockets, raise_file_limit};
use crate::{Config, Error};

/// A router that has bound its addresses but does not serve yet.
#[derive(Debug)]
pub struct Router {
    config: Config,
    tls: Arc<Tls>,
    files: ClientFiles,
    redis: Vec<redis::Files>,
    inference: Option<Arc<InferenceRouter>>,
    file: StateFile,
    table: Option<RouteTable>,
    metrics: Metrics,
    workers: WorkerPool,
    sockets: Sockets,
    /// The predecessor's route table, after a takeover.
    predecessor_table: Option<RouteTable>,
    predecessor: Option<Predecessor>,
    process: ProcessInfo,
}

impl Router {
    /// Validates the configuration and files, and binds the addresses.
    ///
    /// # Errors
    /// If configuration, certificates, state file or addresses are unusable.
    pub async fn bind(config: Config) -> Result<Self, Error> {
        Self::prepare(config, None).await
    }

    /// Like [`Router::bind`], but takes over from a running router with the same state file, if there is one. That
    /// router passes on its listeners and keeps its existing clients. Run the result at once: no process accepts
    /// clients until then.
    ///
    /// # Errors
    /// As for `bind`, or if the running router does not hand over. It then continues as before.
    pub async fn take_over(config: Config) -> Result<Self, Error> {
        config.check()?;
        let path = config.state_file.clone();
        let failed = |source: HandoverError| Error::TakeOver {
            path: path.clone(),
            source: source.into(),
        };
        let identity = Identity::new(config.router.clone(), config.cluster.clone());
        let Some(mut claimed) = claim(&config.state_file, &identity).await.map_err(failed)? else {
            return Self::bind(config).await;
        };
        let mut router = Self::prepare(config, Some(&mut claimed)).await?;
        let (predecessor_table, predecessor) = claimed.complete_takeover().await.map_err(failed)?;
        router.predecessor_table = predecessor_table;
        router.predecessor = Some(predecessor);
        Ok(router)
    }

    async fn prepare(config: Config, claimed: Option<&mut ClaimedSockets>) -> Result<Self, Error> {
        config.check()?;
        let files = ClientFiles::load(&config)?;
        let redis = config
            .redis
            .iter()
            .map(|section| redis::Files::load(&config, section))
            .collect::<Result<_, _>>()?;
        let tls = Tls::load(&config.tls).map_err(Error::Tls)?;
        check_name(&config, &tls)?;
        let metrics = crate::admin::new_metrics()?;
        let inference = config.inference.as_ref().map(InferenceRouter::new).transpose()?;
        metrics.describe(redis::metrics::describe);
        metrics.describe(quorate_router_s3::metrics::describe);
        let (file, table) = StateFile::open(&config.state_file, &config.cluster)?;
        let workers = WorkerPool::start(config.threads).map_err(Error::Threads)?;
        let sockets = Sockets::open(&config, claimed).await?;
        Ok(Self {
            config,
            tls,
            files,
            redis,
            inference,
            file,
            table,
            metrics,
            workers,
            sockets,
            predecessor_table: None,
            predecessor: None,
            process: ProcessInfo::default(),
        })
    }

    /// Sets the build and host that it reports to the supervisors.
    #[must_use]
    pub fn with_process(mut self, process: ProcessInfo) -> Self {
        self.process = process;
        self
    }

    /// Its settings.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// The addresses of `rw` and `ro`, with the actual ports where port 0 was configured.
    ///
    /// # Errors
    /// If MariaDB is not served.
    pub fn addresses(&self) -> std::io::Result<(SocketAddr, SocketAddr)> {
        Ok((
            self.sockets.mysql_address(Port::Rw)?,
            self.sockets.mysql_address(Port::Ro)?,
        ))
    }

    /// The address of the `tunnel` listener, if there is one.
    #[must_use]
    pub fn tunnel_address(&self) -> Option<SocketAddr> {
        self.sockets.mysql_address(Port::Tunnel).ok()
    }

    /// Address of `/healthz`, `/readyz` and `/metrics`, if there is one.
    #[must_use]
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.sockets.admin.as_ref().and_then(|admin| admin.local_addr().ok())
    }

    /// Serves until `shutdown`, then drains connections for `drain_ms` and closes the rest. It also returns when
    /// another process has taken over and the clients have left.
    pub async fn run(self, shutdown: CancellationToken) {
        let (_same, changes) = watch::channel(self.config.clone());
        self.run_with_reload(changes, shutdown).await;
    }

    /// Like [`Router::run`], but applies configuration changes. Settings that need a restart are named in the log.
    pub fn run_with_reload(
        self,
        changes: watch::Receiver<Config>,
        shutdown: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            raise_file_limit();
            let Self {
                config,
                tls,
                files,
                redis,
                inference,
                file,
                table,
                metrics,
                workers,
                sockets,
                predecessor_table,
                predecessor,
                process,
            } = self;
            let (offer, restart) = (open_offer(&config, &sockets), process.restart.clone());
            let (components, routes, tables) = Components::new(&config, &tls, metrics, workers, inference);
            // The core's *driver* is the task that applies the supervisors' route tables.
            components.start_core(DriverInit {
                routes,
                tables,
                file,
                on_disk: table,
                predecessor_table,
                predecessor,
                process,
            });
            if config.mariadb {
                // The *monitor* watches the MariaDB servers of each route table.
                components.start_monitor();
                components.start_mysql(files, sockets.mysql.into_iter());
            }
            components.start_redis(redis, sockets.redis, restart.clone());
            components.start_s3(sockets.s3);
            components.start_inference(sockets.inference);
            components.start_reload(changes, restart);
            if let Some(socket) = sockets.admin {
                components.start_admin(socket, tls.clone());
            }
            components.start_certificates(tls);
            let successor = tokio::select! {
                () = shutdown.cancelled() => None,
                successor = wait_for_takeover(offer) => Some(successor),
            };
            if let Some(successor) = successor {
                components.hand_over(successor, &shutdown).await;
            }
            components.end().await;
        })
    }
}

fn check_name(config: &Config, tls: &Tls) -> Result<(), Error> {
    let own = tls.own().map_err(Error::Tls)?;
    let (found, expected) = (own.holder.to_string(), Role::Router.dns_name(config.router.as_str()));
    let wrong = |found, expected| Error::WrongCertificate {
        path: config.tls.cert.clone(),
        found,
        expected,
    };
    if found != expected {
        return Err(wrong(found, expected));
    }
    if own.is_for(config.cluster.as_str()) {
        return Ok(());
    }
    let clusters = own.clusters.join("`, `");
    Err(wrong(
        format!("{found} of cluster `{clusters}`"),
        format!("{expected} of cluster `{}`", config.cluster),
    ))
}

/// Opens the handover socket. If that fails, the router still serves but cannot be taken over.
fn open_offer(config: &Config, sockets: &Sockets) -> Option<Offer> {
    let identity = Identity::new(config.router.clone(), config.cluster.clone());
    let opened = Offer::open(&config.state_file, identity).and_then(|mut offer| {
        sockets.offer(&mut offer)?;
        Ok(offer)
    });
    opened
        .inspect_err(|error| {
            tracing::warn!(%error, "no other process can take over from this one; a shorter path of `state_file` may help");
        })
        .ok()
}

async fn wait_for_takeover(offer: Option<Offer>) -> Successor {
    match offer {
        Some(offer) => offer.wait_for_takeover().await,
        None => pending().await,
    }
}
