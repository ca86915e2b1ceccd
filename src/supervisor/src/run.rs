//! Starting, wiring and stopping a supervisor.

mod claim;
mod disk;
mod raft;
mod renew;
mod watchdog;

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ProcessInfo;
use quorate_api::clock::Clock;
use quorate_api::files::raise_file_limit;
use quorate_api::tls::{Role, Tls, reload_periodically};
use quorate_kubernetes::Kubernetes;
use quorate_model::mariadb::ClusterSpec;
use quorate_raft::Node;
use sha2::{Digest as _, Sha256};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::certificates::Certificates;
use crate::components::Components;
use crate::config::Config;
use crate::engines::Engines;
use crate::error::Error;
use crate::kubernetes::{KubernetesPublisher, Signer};
use crate::link::{AdmissionRules, Dialler, Fanout, LinkContext, dial, listen};
use crate::mariadb::controllers::{ClusterControllers, Declared};
use crate::mariadb::core::{Core, INPUTS_MAX, Input, Views};
use crate::rest::{self, Api, TokenStore};
use crate::runner::{Environment, Leadership, Settings};
use crate::tier::TierMachine;

/// How long shutdown waits for tasks to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for the threads of a stopped supervisor to release their ports, before it starts again in the same process.
const REJOIN_DELAY: Duration = Duration::from_secs(1);

/// Runs a supervisor until `shutdown`.
///
/// # Errors
/// If its configuration, files or addresses are unusable, or Raft stops. The error names the cause and the remedy.
pub async fn run(config: Config, shutdown: CancellationToken) -> Result<(), Error> {
    run_as(config, ProcessInfo::default(), shutdown).await
}

/// As [`run`], reporting the build and host of `process` in the status.
///
/// # Errors
/// As [`run`].
pub fn run_as(
    config: Config,
    process: ProcessInfo,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        loop {
            match run_once(config.clone(), process.clone(), shutdown.clone()).await {
                // The disk was an old copy. Everything derived from its log is dropped with it.
                Err(Error::RaftStopped) if quorate_raft::is_rejoin_pending(&config.data_dir) => {
                    warn!("restarting the supervisor, which rejoins under a new Raft id");
                }
                ended => return ended,
            }
            if timeout(REJOIN_DELAY, shutdown.cancelled()).await.is_ok() {
                return Ok(());
            }
        }
    })
}

fn run_once(
    config: Config,
    process: ProcessInfo,
    shutdown: CancellationToken,
) -> BoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        config.check()?;
        raise_file_limit();
        let tls = Tls::load(&config.tls)?;
        check_name(&config, &tls)?;
        let certificates = Certificates::new(tls.clone(), config.renewer().map_err(Error::Renewal)?);
        let tokens = Arc::new(TokenStore::load(config.tokens_file.clone())?);
        let data_dir_lock = claim::DataDirLock::take(&config)?;
        start_resolver(&config);
        let (links, apis) = (bind("link", config.listen.link)?, bind("api", config.listen.api)?);
        let raft = raft::Raft::start(&config, &tls).await?;
        let (stop, tasks) = (shutdown.child_token(), TaskTracker::new());
        // The links' thread must end too if this future is dropped.
        let _stopping = stop.clone().drop_guard();

        let (confirmed, leadership) = watch::channel(Leadership::default());
        let (watchdog, loops) = mpsc::channel(watchdog::REGISTRATIONS_MAX);
        let environment = Environment {
            node: raft.node().clone(),
            leadership,
            tasks: tasks.clone(),
            stop: stop.clone(),
            watchdog,
        };
        let controllers = start_clusters(&config, &environment)?;
        let (core, inputs) = mpsc::channel(INPUTS_MAX);
        // What this supervisor observes of each cluster, from the main event loop (`Core`) to its peers.
        let (views, view_receiver) = watch::channel(Views::new());
        let components = Components::new(config.id.clone(), process.clone());
        let link_context = LinkContext {
            tls: tls.clone(),
            certificates: certificates.clone(),
            components: components.clone(),
            rules: rules(&config, &controllers),
            core: core.clone(),
            routes: Fanout::new(tasks.clone()),
            ids: AtomicU64::new(0),
        };
        listen(links, link_context, &tasks, stop.clone()).map_err(Error::Thread)?;
        dial_peers((&config, &tls), process, &view_receiver, &controllers, &tasks, &stop);
        start_upkeep(&config, &environment, &tls, &certificates, &tokens, &core);
        watchdog::start(&environment, &tls, &core, loops).map_err(Error::Thread)?;

        let signer = serve_pods(&config, &controllers, raft.node(), &core, &tasks, &stop)?;
        let shared = (tokens, certificates, components);
        let api = Api::new(
            &config,
            shared,
            environment.node,
            core.clone(),
            &controllers,
            signer,
            stop.clone(),
        );
        let core = Core::new(
            &config,
            raft.node(),
            controllers,
            (core, inputs),
            views,
            confirmed,
            &tasks,
        );
        info!(id = config.id, link = %config.listen.link, api = %config.listen.api, "supervisor runs");
        let ended = tokio::select! {
            ended = core.run(stop.clone()) => ended,
            served = rest::serve(apis, &tls, api) => served,
        };
        shut_down(raft, &tasks, &stop).await;
        drop(data_dir_lock);
        info!(id = config.id, "supervisor ended");
        ended
    })
}

/// Starts what the supervisor does for itself: reloads, renewals and the disk probe.
fn start_upkeep(
    config: &Config,
    environment: &Environment,
    tls: &Arc<Tls>,
    certificates: &Arc<Certificates>,
    tokens: &Arc<TokenStore>,
    core: &mpsc::Sender<Input>,
) {
    let (node, tasks, stop) = (environment.node.clone(), &environment.tasks, &environment.stop);
    tasks.spawn(reload_periodically(tls.clone(), stop.clone()));
    let renewal = renew::renew(tls.clone(), certificates.clone(), tokens.clone(), node, stop.clone());
    tasks.spawn(renewal);
    tasks.spawn(disk::measure(config.data_dir.clone(), core.clone(), stop.clone()));
}

async fn shut_down(raft: raft::Raft, tasks: &TaskTracker, stop: &CancellationToken) {
    stop.cancel();
    tasks.close();
    raft.stop().await;
    if timeout(STOP_TIMEOUT, tasks.wait()).await.is_err() {
        warn!("some tasks did not end in time");
    }
}

/// Resolves and caches addresses in advance. A follower first connects to some of them at an election, when DNS may
/// have been lost with the leader's machine.
fn start_resolver(config: &Config) {
    quorate_dns::persist(config.data_dir.join(quorate_dns::CACHE_FILE));
    quorate_dns::prefetch(config.peers.iter().flat_map(|peer| [&peer.raft, &peer.link]));
    quorate_dns::prefetch(config.redis.values().flat_map(|cluster| &cluster.nodes));
    quorate_dns::prefetch(config.seaweedfs.values().flat_map(|store| &store.masters));
}

fn dial_peers(
    (config, tls): (&Config, &Arc<Tls>),
    process: ProcessInfo,
    views: &watch::Receiver<Views>,
    controllers: &ClusterControllers,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let dialler = Dialler {
        me: config.me(),
        process,
        cluster: config.tier_id().into(),
        tls: tls.clone(),
        views: views.clone(),
        engines: controllers.engines().clone(),
    };
    for peer in config.peers.iter().filter(|peer| peer.id != config.id) {
        tasks.spawn(dial(dialler.clone(), peer.id.clone(), peer.link.clone(), stop.clone()));
    }
}

/// Starts publishing state to Kubernetes, and returns the signer of routers' certificates. Both need a `kubernetes`
/// section.
fn serve_pods(
    config: &Config,
    controllers: &ClusterControllers,
    node: &Node,
    core: &mpsc::Sender<Input>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> Result<Option<Signer>, Error> {
    let Some(wanted) = &config.kubernetes else {
        return Ok(None);
    };
    let kubernetes = Kubernetes::in_cluster()?;
    if wanted.role_labels || wanted.events || wanted.endpoints {
        let publisher = KubernetesPublisher {
            kubernetes: kubernetes.clone(),
            config: wanted.clone(),
            node: node.clone(),
            clusters: controllers.directory(),
            tier: config.tier_id().into(),
            engines: controllers.engines().clone(),
            core: core.clone(),
        };
        tasks.spawn(stop.clone().run_until_cancelled_owned(Box::pin(publisher.run())));
    }
    let Some(routers) = &wanted.routers else {
        return Ok(None);
    };
    let signer = Signer::new(kubernetes, routers.clone())?;
    tasks.spawn(stop.clone().run_until_cancelled_owned(signer.refresh_keys()));
    Ok(Some(signer))
}

fn check_name(config: &Config, tls: &Tls) -> Result<(), Error> {
    let own = tls.own()?;
    let (found, wanted) = (own.holder.to_string(), Role::Supervisor.dns_name(&config.id));
    if found != wanted {
        return Err(Error::Certificate { found, wanted });
    }
    match config.cluster_ids().find(|id| !own.is_for(id)) {
        None => Ok(()),
        Some(id) => Err(Error::Certificate {
            found: format!("{found} of cluster `{}`", own.clusters.join("`, `")),
            wanted: format!("{wanted} of cluster `{id}`"),
        }),
    }
}

fn bind(what: &'static str, addr: SocketAddr) -> Result<TcpListener, Error> {
    let listen = |source| Error::Listen { what, addr, source };
    let listener = TcpListener::bind(addr).map_err(listen)?;
    listener.set_nonblocking(true).map_err(listen)?;
    Ok(listener)
}

fn rules(config: &Config, controllers: &ClusterControllers) -> AdmissionRules {
    AdmissionRules {
        me: config.me(),
        clusters: controllers.directory(),
        tier: config.tier_id().into(),
        engines: controllers.engines().clone(),
        supervisors: config.peers.iter().map(|peer| peer.id.clone()).collect(),
    }
}

/// Creates the state machines of the tier and of the MariaDB clusters, and starts the threads of the other clusters.
fn start_clusters(config: &Config, environment: &Environment) -> Result<ClusterControllers, Error> {
    let profile = quorate_raft::Profile::from(config.raft_profile);
    let settings = Settings {
        me: config.me(),
        supervisors: config.peers.len(),
        nonce: rand::random(),
        // How long a leader may act after a quorum's acknowledgement: twice Raft's own leader lease, which tolerates a
        // delayed heartbeat on a busy machine but not a lost quorum.
        authority: profile.election_max().saturating_mul(2),
    };
    let engines = Engines::start(config, &settings, environment).map_err(Error::Thread)?;
    let mut tier = TierMachine::new(settings, Duration::from_secs(config.upgrade_patience_s), Clock.now());
    tier.declare(engines.declarations.clone());
    let declared = config.declared().map(|(name, cluster)| {
        let spec = cluster.spec(name);
        Declared {
            digest: Some(digest(&spec)),
            spec,
            routers: cluster.routers,
        }
    });
    let controllers = ClusterControllers::new(tier, declared.collect(), Arc::new(engines), Clock.now());
    crate::traces::start(environment, &controllers);
    Ok(controllers)
}

/// A short hash for comparing declarations between supervisors.
fn digest(spec: &ClusterSpec) -> String {
    let text = serde_json::to_vec(spec).unwrap_or_default();
    let hash = Sha256::digest(text);
    hash.iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}
