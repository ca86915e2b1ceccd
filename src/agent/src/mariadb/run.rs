//! Starts a MariaDB agent: validates the configuration, binds the listeners, prepares the server, and runs the state
//! machine.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ProcessInfo;
use quorate_api::clock::Clock;
use quorate_api::files::raise_file_limit;
use quorate_api::link::{FailsafeGrant, FromSupervisor, Peer};
use quorate_api::tls::{Role, Tls, reload_periodically};
use quorate_api::uplink::{Frame, Link};
use quorate_api::workers::WorkerPool;
use quorate_mariadb::Connector;
use quorate_mariadb::act::Source;
use quorate_mariadb::secrets::Secrets;
use quorate_model::mariadb::GtidSet;
use quorate_model::{ClusterId, NodeId};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::error::Error;
use crate::host::durable_store;
use crate::host::health;
use crate::host::peers::Peers;
use crate::host::signals::Signals;
use crate::mariadb::config::Config;
use crate::mariadb::durability::Durability;
use crate::mariadb::feed::{DialContext, FailsafeResponder, LocalServer, Relay, StreamStatus};
use crate::mariadb::machine;
use crate::mariadb::machine::{Event, Machine, RebuildJob, SourceEndpoint};
use crate::mariadb::prepare::{Prepared, prepare_server};
use crate::mariadb::proxy::{
    AdmissionGate, BinlogSearches, Listener, Passwords, Positions, WORKER_THREADS, waiting_limit,
};
use crate::mariadb::rebuild::{Donor, RebuildWorker};
use crate::mariadb::server::{BinlogWatch, ServerContext, StateSnapshot, watch_disk};
use crate::mariadb::shell::EffectExecutor;

/// Capacity of the state machine's event queue.
const EVENTS_MAX: usize = 256;
/// Capacity of the queue of failsafe grants.
const GRANTS_MAX: usize = 4;
/// How long shutdown waits for tasks. Any that remain end with the process.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs an agent until a signal or `shutdown` requests a stop and its server has exited.
///
/// # Errors
///
/// The agent cannot start. Missing files may have been created by then.
pub async fn run(config: Config, shutdown: CancellationToken) -> Result<(), Error> {
    run_as(config, ProcessInfo::default(), shutdown).await
}

/// As [`run`], reporting the build and host of `process` to the supervisors.
///
/// # Errors
/// As [`run`].
pub fn run_as(
    config: Config,
    process: ProcessInfo,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let errors = config.validation_errors();
        if !errors.is_empty() {
            return Err(Error::Config(errors));
        }
        raise_file_limit();
        let tls = load_tls(&config)?;
        let secrets = Secrets::from_dir(&config.secrets_dir).map_err(Error::Secrets)?;
        let listeners = Listeners::bind(&config).await?;
        let mut signals = Signals::listen().map_err(Error::Signals)?;
        let server = tokio::select! {
            server = prepare_server(&config, &secrets) => server?,
            () = signals.stop_requested(&shutdown) => return Ok(()),
        };
        tracing::info!(node = config.node, incarnation = %server.identity.incarnation, "agent starts");
        quorate_dns::persist(config.server.home.join(quorate_dns::CACHE_FILE));

        let (events, inbox) = mpsc::channel(EVENTS_MAX);
        let agent = Agent {
            dial_context: DialContext {
                client: tls.client(),
                tls: tls.clone(),
                cluster: ClusterId::new(config.cluster.as_str()),
                node: NodeId::new(config.node.as_str()),
            },
            tls,
            peers: Arc::default(),
            events,
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            config,
            process,
        };
        let _stop_at_the_end = agent.stop.clone().drop_guard();
        agent.spawn(agent.signals(signals, shutdown));
        agent.spawn(reload_periodically(agent.tls.clone(), agent.stop.clone()));
        agent.spawn(agent.peers.clone().run(agent.stop.clone()));
        let (disk, disk_requests) = mpsc::channel(1);
        watch_disk(agent.config.server.home.clone(), disk_requests, agent.events.clone()).map_err(Error::DiskProbe)?;
        let workers = WorkerPool::start(WORKER_THREADS).map_err(Error::Threads)?;
        let executor = agent.start_tasks(server, secrets, listeners, disk, workers);
        executor.run(inbox).await;
        agent.stop.cancel();
        agent.tasks.close();
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, agent.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!("some tasks did not end in time");
        }
        Ok(())
    })
}

/// The dependencies that the agent's components share.
struct Agent {
    config: Config,
    process: ProcessInfo,
    dial_context: DialContext,
    tls: Arc<Tls>,
    peers: Arc<Peers>,
    events: mpsc::Sender<Event>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl Agent {
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    fn signals(&self, signals: Signals, shutdown: CancellationToken) -> impl Future<Output = ()> + Send + use<> {
        signals.run(self.tls.clone(), self.events.clone(), shutdown, self.stop.clone())
    }

    /// Starts the background tasks and returns the executor that owns the state machine.
    fn start_tasks(
        &self,
        server: Prepared,
        secrets: Secrets,
        listeners: Listeners,
        disk: mpsc::Sender<()>,
        workers: WorkerPool,
    ) -> EffectExecutor {
        let stop = || self.stop.clone();
        let machine = self.machine(&server);
        let (persist, wanted) = watch::channel(None);
        self.spawn(durable_store::run_writer(
            server.store.clone(),
            wanted,
            self.events.clone(),
            stop(),
        ));

        let observe_now = Arc::new(Notify::new());
        let (relay, target) = watch::channel(None);
        let context = self.context(server, secrets, &listeners.relay, observe_now.clone(), target.clone());
        let clients_max = usize::try_from(self.config.door.connections_max).unwrap_or(usize::MAX);
        let gate = AdmissionGate::new(clients_max, context.binlog.clone());
        let rebuild = self.start_rebuild_worker(context.clone());
        let donor = Donor::new(
            context.launch.layout.clone(),
            context.secrets.agent.clone(),
            self.config.rebuild.bandwidth_mib,
        );
        let proxy = Listener {
            gate: gate.clone(),
            tls: self.tls.clone(),
            cluster: self.dial_context.cluster.clone(),
            socket: context.config.layout.socket().to_owned(),
            direct_clients: self.config.door.direct_clients,
            routers: self.config.door.routers.clone(),
            events: self.events.clone(),
            tasks: self.tasks.clone(),
            workers,
            donor: donor.clone(),
            waiting: waiting_limit(),
            passwords: Passwords::new(context.clone()),
            positions: Positions::default(),
            searches: BinlogSearches::new(context.secrets.replication.clone()),
            context: context.clone(),
        };
        self.spawn(proxy.run(listeners.proxy, stop()));
        let stream = StreamStatus::new(self.events.clone(), observe_now);
        let grants = self.feed(listeners.relay, stream.clone(), &context, target);
        let reports = self.start_supervisor_links();
        let (latest_report, report_receiver) = watch::channel(None);
        if let Some(listener) = listeners.health {
            let tls = self.tls.clone();
            self.spawn(health::serve(
                listener,
                report_receiver,
                gate.clone(),
                donor.clone(),
                tls,
                stop(),
            ));
        }
        EffectExecutor {
            machine,
            context,
            gate,
            stream,
            persist,
            relay,
            rebuild,
            donor,
            reports,
            grants,
            latest_report,
            peers: self.peers.clone(),
            disk,
            boot: None,
            local_events: Vec::new(),
        }
    }

    fn machine(&self, server: &Prepared) -> Machine {
        let identity = machine::Identity {
            node: self.dial_context.node.clone(),
            incarnation: server.identity.incarnation.clone(),
            server_id: server.identity.server_id,
        };
        Machine::new(identity, self.config.timing.settings(), server.durable, Clock.now())
    }

    fn start_rebuild_worker(&self, context: Arc<ServerContext>) -> watch::Sender<Option<RebuildJob>> {
        let (rebuild, wanted) = watch::channel(None);
        let worker = RebuildWorker {
            context,
            dial_context: self.dial_context.clone(),
            events: self.events.clone(),
            wanted,
            config: self.config.rebuild,
        };
        self.spawn(worker.run(self.stop.clone()));
        rebuild
    }

    fn context(
        &self,
        server: Prepared,
        secrets: Secrets,
        relay: &TcpListener,
        observe_now: Arc<Notify>,
        primary: watch::Receiver<Option<SourceEndpoint>>,
    ) -> Arc<ServerContext> {
        let configured = self.config.relay.listen;
        let relay = relay.local_addr().unwrap_or(configured);
        Arc::new(ServerContext {
            node: self.dial_context.node.clone(),
            connector: Connector::new(&server.launch.layout, &secrets.agent),
            durability: Durability::new(&server.launch.layout, self.config.door.allow_unlogged_writes),
            launch: server.launch,
            config: server.config,
            source: Source {
                host: relay.ip().to_string(),
                port: relay.port(),
                account: secrets.replication.clone(),
                local: GtidSet::new(),
            },
            secrets,
            events: self.events.clone(),
            tasks: self.tasks.clone(),
            observe_now,
            snapshot: StateSnapshot::new(),
            binlog: Arc::<BinlogWatch>::default(),
            is_lab: self.config.door.listen.ip().is_loopback(),
            dial_context: self.dial_context.clone(),
            primary,
            local_server: LocalServer::new(),
        })
    }

    /// Starts the replica's side of replication: the relay, and the responder to failsafe lease requests.
    fn feed(
        &self,
        listener: TcpListener,
        stream: Arc<StreamStatus>,
        context: &ServerContext,
        target: watch::Receiver<Option<SourceEndpoint>>,
    ) -> GrantSender {
        let (grants, grant_receiver) = mpsc::channel(GRANTS_MAX);
        let feed = Relay {
            dial_context: self.dial_context.clone(),
            target: target.clone(),
            stream,
            relay_logs: context.connector.relay_logs().clone(),
            local_server: context.local_server.clone(),
            tasks: self.tasks.clone(),
        };
        self.spawn(feed.run(listener, self.stop.clone()));
        let failsafe = FailsafeResponder {
            dial_context: self.dial_context.clone(),
            target,
            events: self.events.clone(),
            grants: grant_receiver,
        };
        self.spawn(failsafe.run(self.stop.clone()));
        grants
    }

    fn start_supervisor_links(&self) -> watch::Sender<Option<Frame>> {
        let (reports, frames) = watch::channel(None);
        let node = self.dial_context.node.clone();
        let hello = self
            .process
            .hello(self.dial_context.cluster.clone(), Peer::Agent { node });
        for supervisor in &self.config.supervisors {
            let (dial_context, peers) = (self.dial_context.clone(), self.peers.clone());
            let link = Link {
                address: supervisor.address.clone(),
                hello: hello.clone(),
                restart: self.process.restart.clone(),
                tls: self.tls.clone(),
                reports: frames.clone(),
                translate: Box::new(move |frame| translate(frame, &dial_context, &peers)),
                events: self.events.clone(),
                links_up: Arc::default(),
                renewed: self.tls.changes(),
            };
            self.spawn(link.run(self.stop.clone()));
        }
        reports
    }
}

/// Returns orders and leases as events for the machine, and handles the other frames itself.
fn translate(frame: FromSupervisor, dial_context: &DialContext, peers: &Peers) -> Option<Event> {
    match frame {
        FromSupervisor::Order(order) => return Some(Event::Order(order)),
        FromSupervisor::Lease(grant) => return Some(Event::Lease(grant)),
        FromSupervisor::Certificate(pem) => dial_context.tls.install_renewal(&pem),
        FromSupervisor::ProxyAddresses(mut addresses) => {
            let own = addresses.remove(&dial_context.node).unwrap_or_default();
            peers.link_prober.set_targets(&own, addresses.values().cloned());
            quorate_dns::prefetch(addresses.values());
            peers.addresses.send_replace(addresses);
        }
        _ => {}
    }
    None
}

type GrantSender = mpsc::Sender<FailsafeGrant>;

/// The agent's listening sockets, bound before anything on disk is changed.
struct Listeners {
    proxy: TcpListener,
    relay: TcpListener,
    health: Option<TcpListener>,
}

impl Listeners {
    async fn bind(config: &Config) -> Result<Self, Error> {
        let proxy = listen("door.listen", config.door.listen).await?;
        let relay = listen("relay.listen", config.relay.listen).await?;
        let health = match &config.metrics {
            Some(metrics) => Some(listen("metrics.listen", metrics.listen).await?),
            None => None,
        };
        Ok(Self { proxy, relay, health })
    }
}

fn load_tls(config: &Config) -> Result<Arc<Tls>, Error> {
    let tls = Tls::load(&config.tls).map_err(Error::Tls)?;
    let own = tls.own().map_err(Error::Tls)?;
    let (found, wanted) = (own.holder.to_string(), Role::Agent.dns_name(&config.node));
    if found != wanted {
        return Err(Error::WrongCertificate { found, wanted });
    }
    if !own.is_for(&config.cluster) {
        return Err(Error::WrongCertificate {
            found: format!("{found} of cluster `{}`", own.clusters.join("`, `")),
            wanted: format!("{wanted} of cluster `{}`", config.cluster),
        });
    }
    Ok(tls)
}

async fn listen(field: &'static str, address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address)
        .await
        .map_err(|source| Error::Listen { field, address, source })
}
