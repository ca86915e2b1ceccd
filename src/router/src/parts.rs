//! The composition root: creates the router's components and starts their tasks.

mod engines;

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use quorate_api::ProcessInfo;
use quorate_api::clock::Clock;
use quorate_api::rest::EngineView;
use quorate_api::restart::Restart;
use quorate_api::s3::ListingFault;
use quorate_api::tls::Tls;
use quorate_api::workers::WorkerPool;
use quorate_model::Epoch;
use quorate_model::mariadb::{RouteTable, RouterReport};
use quorate_model::redis::PublishedMaps;
use quorate_router_core::balance::Balance;
use quorate_router_core::config::{LiveConfig, LiveRedisConfig};
use quorate_router_core::connection_limit::ConnectionLimit;
use quorate_router_core::connections::Connections;
use quorate_router_core::driver::{Driver, Inputs, Writer};
use quorate_router_core::handover::{Predecessor, Successor, follow_successor, publish_min_epoch};
use quorate_router_core::hold::HoldQueue;
use quorate_router_core::links::Links;
use quorate_router_core::listener::{Listener, Port};
use quorate_router_core::machine::EpochMachine;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::outcomes::Outcomes;
use quorate_router_core::route::{Route, RoutePublisher};
use quorate_router_core::state_file::StateFile;
use quorate_router_mysql::agent_proxy::RouterIdentity;
use quorate_router_mysql::auth::accounts::Accounts;
use quorate_router_mysql::auth::proxy_protocol::TrustedProxies;
use quorate_router_mysql::fleet::monitor::Monitor;
use quorate_router_mysql::fleet::positions::Fleet;
use quorate_router_mysql::fleet::processlist::SESSION_IDS;
use quorate_router_mysql::fleet::registry::Registry;
use quorate_router_mysql::reach::probe_alternatives;
use quorate_router_mysql::split::ReadWriteListener;
use quorate_router_mysql::split::start::{ClientFiles, Dependencies, start};
use quorate_router_mysql::stranded::watch_proxies;
use quorate_router_mysql::tunnel::{Tunnel, dials};
use rand::RngExt as _;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::admin::Admin;
use crate::{Config, certificates, reload};

/// The capacity of the driver's table queue. Supervisors send few tables, and the links wait when it is full.
const TABLES_MAX: usize = 16;

/// The state that the router's tasks share.
pub(crate) struct Components {
    clock: Clock,
    metrics: Arc<Metrics>,
    connections: Arc<Connections>,
    hold: Arc<HoldQueue>,
    route: watch::Receiver<Route>,
    /// The router's certificate, which may be replaced or renewed.
    identity: Arc<Tls>,
    /// All tasks except client sessions. They run until `stop`.
    tasks: TaskTracker,
    stop: CancellationToken,
    /// The links and the state file's writer, which only one process may run at a time. They run until `stop` or a
    /// takeover.
    exclusive_tasks: TaskTracker,
    exclusive_stop: CancellationToken,
    /// Cancelling it ends the listeners.
    accepting: CancellationToken,
    /// The task that forwards tables to the predecessor while it has clients. The predecessor may have one of its own.
    predecessor_tasks: TaskTracker,
    /// The epoch below which neither this process nor a predecessor has a connection left.
    drained_epoch: OnceLock<watch::Receiver<Epoch>>,
    /// Passes tables to the driver.
    tables: mpsc::Sender<RouteTable>,
    redis_maps: watch::Sender<PublishedMaps>,
    /// The client sessions. `stopping` requests them to finish, and `stopped` closes them.
    clients: TaskTracker,
    stopping: CancellationToken,
    stopped: CancellationToken,
    /// The worker threads that serve clients. Everything else runs on the runtime that started the router.
    workers: Arc<WorkerPool>,
    /// Shared by all connections to agents, so that TLS sessions are resumed.
    router_identity: Arc<RouterIdentity>,
    fleet: Arc<Fleet>,
    /// The MySQL client sessions.
    registry: Arc<Registry>,
    config: LiveConfig,
    /// One for each entry of `redis`.
    redis: Vec<LiveRedisConfig>,
    inference: Option<Arc<quorate_router_inference::InferenceRouter>>,
    /// Set if the router authenticates clients itself.
    accounts: OnceLock<Accounts>,
    /// Why the servers' accounts cannot be read.
    login_fault: watch::Sender<Option<String>>,
    listing_faults: watch::Sender<Option<ListingFault>>,
    outcomes: Arc<Outcomes>,
}

/// The initial state of the driver.
pub(crate) struct DriverInit {
    pub(crate) routes: RoutePublisher,
    pub(crate) tables: mpsc::Receiver<RouteTable>,
    pub(crate) file: StateFile,
    /// The table stored by an earlier run.
    pub(crate) on_disk: Option<RouteTable>,
    /// The table received from the predecessor.
    pub(crate) predecessor_table: Option<RouteTable>,
    pub(crate) predecessor: Option<Predecessor>,
    pub(crate) process: ProcessInfo,
}

impl Components {
    /// Creates the shared state, the publisher of route snapshots and the driver's table queue. No task is started.
    pub(crate) fn new(
        config: &Config,
        tls: &Arc<Tls>,
        metrics: Metrics,
        workers: WorkerPool,
        inference: Option<Arc<quorate_router_inference::InferenceRouter>>,
    ) -> (Self, RoutePublisher, mpsc::Receiver<RouteTable>) {
        let (stop, stopping) = (CancellationToken::new(), CancellationToken::new());
        let (tables, for_driver) = mpsc::channel(TABLES_MAX);
        let routes = RoutePublisher::new(Clock.now());
        let live: LiveConfig = Arc::new(ArcSwap::from_pointee(config.clone()));
        let outcomes = Arc::new(Outcomes::default());
        let components = Self {
            clock: Clock,
            metrics: Arc::new(metrics),
            connections: Connections::new(),
            hold: Arc::new(HoldQueue::new(live.clone())),
            route: routes.subscribe(),
            router_identity: Arc::new(RouterIdentity {
                cluster: config.cluster.clone(),
                router: config.router.clone(),
                tls: tls.client(),
                config: live.clone(),
                dial_failures: Arc::default(),
                refusals: Arc::default(),
                closed: Arc::default(),
                outcomes: outcomes.recorder(EngineView::Mariadb, &[]),
            }),
            identity: tls.clone(),
            accounts: OnceLock::new(),
            login_fault: watch::Sender::default(),
            listing_faults: watch::Sender::default(),
            outcomes,
            tasks: TaskTracker::new(),
            exclusive_tasks: TaskTracker::new(),
            exclusive_stop: stop.child_token(),
            stop,
            accepting: stopping.child_token(),
            predecessor_tasks: TaskTracker::new(),
            drained_epoch: OnceLock::new(),
            tables,
            redis_maps: watch::Sender::default(),
            clients: TaskTracker::new(),
            stopping,
            stopped: CancellationToken::new(),
            workers: Arc::new(workers),
            fleet: Fleet::new(),
            registry: Registry::new(rand::rng().random_range(SESSION_IDS)),
            config: live,
            inference,
            redis: config
                .redis_entries()
                .map(|section| Arc::new(ArcSwap::from_pointee(section)))
                .collect(),
        };
        (components, routes, for_driver)
    }

    /// Starts the driver with the tables that are already known, then the state file's writer and the links.
    pub(crate) fn start_core(&self, start: DriverInit) {
        let config = self.config.load();
        let (reports, latest_report) = watch::channel(None);
        let (to_disk, for_disk) = watch::channel(None);
        let (written, on_disk) = watch::channel(Epoch::ZERO);
        let (fault, disk_fault) = watch::channel(None);
        // Filled by `probe_alternatives`, which tests whether this router reaches nodes other than the primary.
        let alternatives = watch::Sender::default();
        let mut driver = Driver {
            machine: EpochMachine::new(config.router.clone(), config.cluster.clone()),
            clock: self.clock,
            connections: self.connections.clone(),
            hold: self.hold.clone(),
            routes: start.routes,
            metrics: self.metrics.clone(),
            reports,
            to_disk,
            disk_fault,
            login_fault: self.login_fault.subscribe(),
            reachable_alternatives: alternatives.subscribe(),
        };
        if let Some(table) = start.on_disk {
            tracing::info!(epoch = %table.epoch, "following the table on disk until a supervisor sends a newer one");
            driver.restore(table);
        }
        if let Some(table) = start.predecessor_table {
            tracing::info!(epoch = %table.epoch, "following the table of the router that was taken over");
            driver.follow(table);
        }
        let drained_epoch = self
            .drained_epoch
            .get_or_init(|| self.drained(start.predecessor))
            .clone();
        let inputs = Inputs {
            tables: start.tables,
            drained: drained_epoch,
            on_disk,
        };
        self.tasks.spawn(driver.run(inputs, self.stop.clone()));
        let writer = Writer {
            file: start.file,
            tables: for_disk,
            on_disk: written,
            fault,
            metrics: self.metrics.clone(),
        };
        self.exclusive_tasks.spawn(writer.run(self.exclusive_stop.clone()));
        self.start_links(latest_report, start.process);
        if !config.mariadb {
            return;
        }
        let probing = probe_alternatives(self.router_identity.clone(), self.route.clone(), alternatives);
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(probing));
        // Probes the agents' proxies for a later epoch, in case this router lost the supervisors during a failover.
        let watching = watch_proxies(self.router_identity.clone(), self.route.clone());
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(watching));
    }

    fn start_links(&self, reports: watch::Receiver<Option<RouterReport>>, process: ProcessInfo) {
        let links = Links {
            config: self.config.clone(),
            tables: self.tables.clone(),
            redis_maps: self.redis_maps.clone(),
            in_maintenance: (self.inference.as_ref())
                .map_or_else(Default::default, |route| route.in_maintenance.clone()),
            reports,
            inference: self
                .inference
                .as_ref()
                .map_or_else(|| watch::channel(Vec::new()).1, |route| route.reports()),
            listing_faults: self.listing_faults.subscribe(),
            outcomes: self.outcomes.clone(),
            dial_failures: self.router_identity.dial_failures.clone(),
            metrics: self.metrics.clone(),
            identity: self.identity.clone(),
            process,
            connected: self.fleet.supervisors.clone(),
        };
        self.exclusive_tasks.spawn(links.run(self.exclusive_stop.clone()));
    }

    /// The epoch below which neither this process nor its predecessor has a connection left.
    fn drained(&self, predecessor: Option<Predecessor>) -> watch::Receiver<Epoch> {
        let ours = self.connections.drained();
        let Some(predecessor) = predecessor else {
            return ours;
        };
        let (min_sender, min_drained) = watch::channel(Epoch::ZERO);
        let publishing_min = publish_min_epoch(ours, predecessor.drained(), min_sender);
        let forwarding_tables = predecessor.forward_tables(self.route.clone());
        self.tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(publishing_min));
        self.predecessor_tasks
            .spawn(self.stop.clone().run_until_cancelled_owned(forwarding_tables));
        min_drained
    }

    /// Health, readiness and metrics.
    pub(crate) fn start_admin(&self, socket: TcpListener, tls: Arc<Tls>) {
        let admin = Admin {
            serves_mariadb: self.config.load().mariadb,
            dial_failures: self.router_identity.dial_failures.clone(),
            refusals: self.router_identity.refusals.clone(),
            closed: self.router_identity.closed.clone(),
            accounts: self.accounts.get().cloned(),
            tls,
            inference: self.inference.clone(),
            routes: self.route.clone(),
            metrics: self.metrics.clone(),
            clock: self.clock,
        };
        self.tasks.spawn(admin.run(socket, self.exclusive_stop.clone()));
    }

    /// Starts reloading replaced certificates.
    pub(crate) fn start_certificates(&self, tls: Arc<Tls>) {
        self.tasks.spawn(certificates::reload_certificates(
            tls,
            self.metrics.clone(),
            self.stop.clone(),
        ));
    }

    /// Starts applying configuration changes.
    pub(crate) fn start_reload(&self, changes: watch::Receiver<Config>, restart: Restart) {
        self.tasks.spawn(reload::apply_changes(
            self.config.clone(),
            self.redis.clone(),
            changes,
            restart,
            self.stop.clone(),
        ));
    }

    /// Watches the servers of every table.
    pub(crate) fn start_monitor(&self) {
        let monitor = Monitor {
            fleet: self.fleet.clone(),
            connections: self.connections.clone(),
            router_identity: self.router_identity.clone(),
            registry: self.registry.clone(),
            config: self.config.clone(),
            metrics: self.metrics.clone(),
            clock: self.clock,
        };
        self.tasks.spawn(monitor.run(self.route.clone(), self.stop.clone()));
    }

    /// The listeners for applications.
    pub(crate) fn start_mysql(&self, files: ClientFiles, sockets: impl Iterator<Item = (Port, TcpListener)>) {
        let tls = files.tunnel_tls.clone();
        if let Some(tls) = &tls {
            self.tasks.spawn(tls.clone().reload_periodically(self.stop.clone()));
        }
        let splitter = self.start_split(files);
        let connection_limit = Arc::new(ConnectionLimit::default());
        // `Balance` counts the open connections and recent failures of each node.
        let balance = Arc::new(Balance::default());
        for (port, socket) in sockets {
            let listener = self.listener(port.name(), socket, &connection_limit);
            let (clients, accepting) = (self.clients.clone(), self.accepting.clone());
            if let (Port::Rw, Some(splitter)) = (port, &splitter) {
                let splitter = splitter.clone();
                let serve = move |client, connection_permit| splitter.clone().serve(client, connection_permit);
                self.tasks.spawn(listener.run(clients, accepting, serve));
                continue;
            }
            let tunnel = Arc::new(Tunnel {
                port,
                access: port.access(),
                identity: self.router_identity.clone(),
                routes: self.route.clone(),
                connections: self.connections.clone(),
                balance: balance.clone(),
                hold: self.hold.clone(),
                metrics: self.metrics.clone(),
                clock: self.clock,
                dials: dials(),
                tls: tls.clone(),
                accounts: self.accounts.get().cloned(),
                stopping: self.stopping.clone(),
                stopped: self.stopped.clone(),
                config: self.config.clone(),
                proxies: match port {
                    Port::Rw | Port::Ro => TrustedProxies::of(&self.config.load()),
                    Port::Tunnel => TrustedProxies::default(),
                },
            });
            let serve = move |client, connection_permit| tunnel.clone().serve(client, connection_permit);
            self.tasks.spawn(listener.run(clients, accepting, serve));
        }
    }

    fn listener(&self, name: &'static str, socket: TcpListener, connection_limit: &Arc<ConnectionLimit>) -> Listener {
        Listener {
            name,
            socket,
            limit: connection_limit.clone(),
            config: self.config.clone(),
            workers: self.workers.clone(),
        }
    }

    /// Hands over to the successor, then waits until the remaining clients have left, `limits.hand_over_ms` has passed,
    /// or `shutdown`. Connected clients are not disturbed.
    pub(crate) async fn hand_over(&self, mut successor: Successor, shutdown: &CancellationToken) {
        self.accepting.cancel();
        self.exclusive_stop.cancel();
        self.exclusive_tasks.close();
        self.exclusive_tasks.wait().await;
        let table = self.route.borrow().table().map(|table| RouteTable::clone(table));
        match successor.hand_over(table).await {
            Ok(()) => {
                let drained_epoch = self.drained_epoch.get().cloned();
                let drained_epoch = drained_epoch.unwrap_or_else(|| self.connections.drained());
                let following = follow_successor(successor, self.tables.clone(), drained_epoch);
                self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(following));
            }
            Err(error) => tracing::error!(%error, "the process that was taking over is gone; start one"),
        }
        self.clients.close();
        self.predecessor_tasks.close();
        let limit = self.config.load().limits.hand_over();
        tracing::info!(
            clients = self.clients.len(),
            patience = ?limit,
            "another process took over; clients may go on here"
        );
        // Also wait for the predecessor, which receives new route tables only through this process.
        let all_gone = async {
            self.clients.wait().await;
            self.predecessor_tasks.wait().await;
        };
        tokio::select! {
            () = all_gone => {}
            () = tokio::time::sleep(limit) => {}
            () = shutdown.cancelled() => {}
        }
    }

    /// Starts read/write splitting for `rw`. Without a service account the router cannot log in for its clients, and
    /// `rw` is relayed unparsed like `tunnel`.
    fn start_split(&self, files: ClientFiles) -> Option<Arc<ReadWriteListener>> {
        let config = self.config.load_full();
        let Some(service) = &config.service else {
            tracing::warn!("`service` is not set: `listen.rw` goes to the primary, connection by connection");
            return None;
        };
        let dependencies = Dependencies {
            router_identity: &self.router_identity,
            routes: &self.route,
            connections: &self.connections,
            hold_queue: &self.hold,
            metrics: &self.metrics,
            fleet: &self.fleet,
            registry: &self.registry,
            config: &self.config,
            clock: self.clock,
            tasks: &self.tasks,
            stop: &self.stop,
            stopping: &self.stopping,
            stopped: &self.stopped,
        };
        let splitter = start(&config, service, files, &dependencies);
        let accounts = self.accounts.get_or_init(|| splitter.handshake.accounts.clone());
        let reporting = accounts.clone().report_fault(self.login_fault.clone());
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(reporting));
        Some(splitter)
    }

    /// Drains the clients, then closes the rest. The router keeps reporting to the supervisors until its last client is
    /// gone.
    pub(crate) async fn end(self) {
        self.stopping.cancel();
        self.clients.close();
        let drain = self.config.load().limits.drain();
        if tokio::time::timeout(drain, self.clients.wait()).await.is_err() {
            tracing::info!(
                connections = self.connections.count(),
                "drain timeout reached; closing the remaining connections"
            );
        }
        self.stopped.cancel();
        self.clients.wait().await;
        self.stop.cancel();
        self.exclusive_tasks.close();
        self.exclusive_tasks.wait().await;
        self.predecessor_tasks.close();
        self.predecessor_tasks.wait().await;
        self.tasks.close();
        self.tasks.wait().await;
        if let Some(workers) = Arc::into_inner(self.workers) {
            workers.end().await;
        }
    }
}
