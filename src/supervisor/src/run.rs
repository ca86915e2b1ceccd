//! Starting, wiring and stopping a supervisor.

mod claim;
mod disk;
mod raft;
mod renew;

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use quorate_api::BuildInfo;
use quorate_api::clock::Clock;
use quorate_api::files::raise_file_limit;
use quorate_api::tls::{Role, Tls, keep_fresh};
use quorate_kubernetes::Kubernetes;
use quorate_model::ClusterSpec;
use quorate_model::redis::PublishedMaps;
use quorate_raft::Node;
use sha2::{Digest as _, Sha256};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{info, warn};

use crate::builds::Builds;
use crate::certificates::Certificates;
use crate::config::{Config, ConfigError};
use crate::core::{Core, INPUTS_MAX, Input, Views};
use crate::error::Error;
use crate::lanes::Lanes;
use crate::link::{Dialler, Fanout, Gate, Rules, dial, listen};
use crate::machine::Settings;
use crate::pods::{Mirror, Signer};
use crate::redis::{self, Watcher};
use crate::rest::{self, Api, Keys};
use crate::seaweedfs::{self, Keeper};

/// How long everything may take to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a supervisor until `shutdown`.
///
/// # Errors
/// If something that it needs is wrong or taken; the error names it and says what to do.
pub async fn run(config: Config, shutdown: CancellationToken) -> Result<(), Error> {
    run_with_build(config, BuildInfo::new(None), shutdown).await
}

/// As [`run`], reporting `build` in the status.
///
/// # Errors
/// As [`run`].
pub async fn run_with_build(config: Config, build: BuildInfo, shutdown: CancellationToken) -> Result<(), Error> {
    config.check()?;
    raise_file_limit();
    let tls = Tls::load(&config.tls)?;
    check_name(&config, &tls)?;
    let certificates = Certificates::new(tls.clone(), config.renewer().map_err(Error::Renewal)?);
    let keys = Arc::new(Keys::load(config.tokens_file.clone())?);
    let claim = claim::Claim::take(&config)?;
    start_resolver(&config);
    let links = bind("link", config.listen.link)?;
    let apis = bind("api", config.listen.api)?;
    let raft = raft::Raft::start(&config, &tls).await?;
    let stop = shutdown.child_token();
    // The links' thread must end too if this future is dropped.
    let _stopping = stop.clone().drop_guard();
    let tasks = TaskTracker::new();

    let lanes = Lanes::new(settings(&config), Clock.now()).ok_or(ConfigError::NoClusters)?;
    let (core, inputs) = mpsc::channel(INPUTS_MAX);
    let (views, told) = watch::channel(Views::new());
    let builds = Builds::new(build.clone());
    let gate = Gate {
        tls: tls.clone(),
        certificates: certificates.clone(),
        builds: builds.clone(),
        rules: rules(&config, &lanes),
        core: core.clone(),
        routes: Fanout::new(tasks.clone()),
        redis: watch_redis(&config, raft.node(), lanes.redis(), &tasks, &stop),
        ids: AtomicU64::new(0),
    };
    listen(links, gate, &tasks, stop.clone()).map_err(Error::Thread)?;
    dial_peers((&config, &tls), build, &told, &lanes, &tasks, &stop);
    keep_seaweedfs(&config, raft.node(), lanes.seaweedfs(), &tasks, &stop);
    tasks.spawn(keep_fresh(tls.clone(), stop.clone()));
    let node = raft.node().clone();
    let renewal = renew::renew(tls.clone(), certificates.clone(), keys.clone(), node, stop.clone());
    tasks.spawn(renewal);

    tasks.spawn(disk::measure(config.data_dir.clone(), core.clone(), stop.clone()));

    let signer = serve_pods(&config, &lanes, raft.node(), &core, &tasks, &stop)?;
    let known = (keys, certificates, builds);
    let api = Api::new(
        &config,
        known,
        raft.node().clone(),
        core.clone(),
        lanes.directory(),
        signer,
        stop.clone(),
    );
    let core = Core::new(&config, raft.node(), lanes, (core, inputs), views, &tasks);
    info!(id = config.id, link = %config.listen.link, api = %config.listen.api, "supervisor runs");
    let ended = tokio::select! {
        ended = core.run(stop.clone()) => ended,
        served = rest::serve(apis, &tls, api) => served,
    };
    stop.cancel();
    tasks.close();
    raft.stop().await;
    if timeout(STOP_TIMEOUT, tasks.wait()).await.is_err() {
        warn!("some tasks did not end in time");
    }
    drop(claim);
    info!(id = config.id, "supervisor ended");
    ended
}

/// A follower first dials some of these addresses at an election, when DNS may have been lost with the leader's machine.
fn start_resolver(config: &Config) {
    quorate_dns::persist(config.data_dir.join(quorate_dns::CACHE_FILE));
    quorate_dns::prefetch(config.peers.iter().flat_map(|peer| [&peer.raft, &peer.link]));
    quorate_dns::prefetch(config.redis.values().flat_map(|cluster| &cluster.nodes));
    quorate_dns::prefetch(config.seaweedfs.values().flat_map(|store| &store.masters));
}

fn watch_redis(
    config: &Config,
    node: &Node,
    board: &Arc<redis::Board>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> watch::Receiver<PublishedMaps> {
    let (published, maps) = watch::channel(PublishedMaps::new());
    for (name, cluster) in &config.redis {
        let watcher = Watcher {
            name: name.clone(),
            config: cluster.clone(),
            me: config.me(),
            others_needed: config.others_needed(),
            node: node.clone(),
            board: board.clone(),
            published: published.clone(),
        };
        tasks.spawn(watcher.run(stop.clone()));
    }
    maps
}

fn keep_seaweedfs(
    config: &Config,
    node: &Node,
    board: &Arc<seaweedfs::Board>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    for (name, cluster) in &config.seaweedfs {
        let keeper = Keeper {
            name: name.clone(),
            config: cluster.clone(),
            node: node.clone(),
            data_dir: config.data_dir.clone(),
            me: config.me(),
            others_needed: config.others_needed(),
            board: board.clone(),
        };
        tasks.spawn(keeper.run(stop.clone()));
    }
}

fn dial_peers(
    (config, tls): (&Config, &Arc<Tls>),
    build: BuildInfo,
    views: &watch::Receiver<Views>,
    lanes: &Lanes,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) {
    let Some(cluster) = config.specs().map(|spec| spec.cluster).next() else {
        return;
    };
    let dialler = Dialler {
        me: config.me(),
        build,
        cluster,
        tls: tls.clone(),
        views: views.clone(),
        repairs: lanes.redis().opinions(),
        fences: lanes.seaweedfs().opinions(),
    };
    for peer in config.peers.iter().filter(|peer| peer.id != config.id) {
        tasks.spawn(dial(dialler.clone(), peer.id.clone(), peer.link.clone(), stop.clone()));
    }
}

/// Begins to keep Kubernetes up to date, and returns who signs routers' certificates; neither without a `kubernetes` section.
fn serve_pods(
    config: &Config,
    lanes: &Lanes,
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
        let mirror = Mirror {
            kubernetes: kubernetes.clone(),
            config: wanted.clone(),
            node: node.clone(),
            clusters: lanes.directory(),
            core: core.clone(),
        };
        tasks.spawn(stop.clone().run_until_cancelled_owned(Box::pin(mirror.run())));
    }
    let Some(routers) = &wanted.routers else {
        return Ok(None);
    };
    let signer = Signer::new(kubernetes, routers.clone())?;
    tasks.spawn(stop.clone().run_until_cancelled_owned(signer.keep_keys()));
    Ok(Some(signer))
}

fn check_name(config: &Config, tls: &Tls) -> Result<(), Error> {
    let own = tls.own()?;
    let (found, wanted) = (own.holder.to_string(), Role::Supervisor.dns_name(&config.id));
    if found != wanted {
        return Err(Error::Certificate { found, wanted });
    }
    match config.specs().find(|spec| !own.is_for(spec.cluster.as_str())) {
        None => Ok(()),
        Some(spec) => Err(Error::Certificate {
            found: format!("{found} of cluster `{}`", own.clusters.join("`, `")),
            wanted: format!("{wanted} of cluster `{}`", spec.cluster),
        }),
    }
}

fn bind(what: &'static str, addr: SocketAddr) -> Result<TcpListener, Error> {
    let listen = |source| Error::Listen { what, addr, source };
    let listener = TcpListener::bind(addr).map_err(listen)?;
    listener.set_nonblocking(true).map_err(listen)?;
    Ok(listener)
}

fn rules(config: &Config, lanes: &Lanes) -> Rules {
    Rules {
        me: config.me(),
        clusters: lanes.directory(),
        supervisors: config.peers.iter().map(|peer| peer.id.clone()).collect(),
    }
}

/// Of each declared cluster, with the routers that may come.
fn settings(config: &Config) -> Vec<(Settings, Option<BTreeSet<String>>)> {
    let profile = quorate_raft::Profile::from(config.raft_profile);
    let nonce = rand::random();
    let clusters = config.declared().map(|(name, cluster)| {
        let spec = cluster.spec(name);
        let settings = Settings {
            me: config.me(),
            declares: Some(digest(&spec)),
            spec,
            supervisors: config.peers.len(),
            nonce,
            upgrade_patience: Duration::from_secs(config.upgrade_patience_s),
            // Twice the leader's own lease: a delayed heartbeat on a busy machine is forgiven, a lost quorum is not.
            authority: profile.election_max().saturating_mul(2),
        };
        (settings, cluster.routers)
    });
    clusters.collect()
}

/// Tells two declarations apart.
fn digest(spec: &ClusterSpec) -> String {
    let text = serde_json::to_vec(spec).unwrap_or_default();
    let hash = Sha256::digest(text);
    hash.iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}
