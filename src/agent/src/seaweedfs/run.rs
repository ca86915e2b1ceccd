//! The main loop of a SeaweedFS agent: runs its monitors and proxies, and starts and restarts the server.

use std::collections::BTreeSet;
use std::future::pending;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::future::{OptionFuture, try_join_all};
use quorate_model::agent::ProcessState;
use quorate_model::seaweedfs::AgentReport;
use quorate_seaweedfs::{Client, data_dir_from_args, directories_from_args};
use tokio::sync::watch;
use tracing::{info, warn};

use super::blocklist::{Blocker, Blocklist};
use super::command_line::CommandLine;
use super::durability::{self, Durability};
use super::relay::{Relay, reverse_proxy};
use super::restarts::{self, WatchedFiles};
use super::store_proxy::StoreProxy;
use super::{
    drain, filer_fence, gateway, kept, leftovers, masters, members, status, subdirectory, timeouts, unmounted,
};
use crate::host::error::ServeError;
use crate::host::node::Node;
use crate::host::options::NodeOptions;
use crate::host::process::{Process, StopSignals};

/// How a server is run.
#[derive(Debug, Clone)]
pub struct Options {
    /// The server's command line.
    pub command: Vec<String>,
    /// Connections to a peer that acknowledges nothing for this long are closed; zero closes none.
    pub peer_timeout: Duration,
    /// The interval between syncs of a volume server's changed files; zero disables them. If unset, every write is
    /// synchronous.
    pub fsync_interval: Option<Duration>,
    /// Addresses at which the agent accepts connections for a server that has the same ports on loopback.
    pub reverse_proxies: Vec<SocketAddr>,
    /// Files whose change restarts the server.
    pub restart_for: Vec<PathBuf>,
    /// The longest random delay of such a restart.
    pub restart_within: Duration,
}

/// Runs a server until it exits or the agent gets SIGTERM or SIGINT, and returns its exit status. `client` is for the masters.
///
/// # Errors
/// If the agent or the server cannot be started.
pub fn serve(
    client: Client,
    mut options: Options,
    node: NodeOptions,
) -> LocalBoxFuture<'static, Result<ExitStatus, ServeError>> {
    Box::pin(async move {
        options.command = subdirectory::resolve(options.command).map_err(ServeError::DataDirectory)?;
        let has_data = CommandLine(&options.command).has_subcommand(&["master", "volume", "server"]);
        let data_dir = data_dir_from_args(&options.command).filter(|_| has_data);
        if let Some(data_dir) = &data_dir {
            quorate_dns::persist(Path::new(data_dir).join(quorate_dns::CACHE_FILE));
        }
        let command = CommandLine(&options.command);
        let probed = BTreeSet::from_iter(command.directories().into_iter().chain(command.index_directories()));
        let probed = Vec::from_iter(
            probed
                .into_iter()
                .filter(|it| has_data && !it.is_empty())
                .map(PathBuf::from),
        );
        let node = Node::open(
            node,
            Path::new(data_dir.as_deref().unwrap_or(".")),
            &probed,
            client.has_tls(),
        )?;
        node.serve(Box::pin(run(client, &options, &node))).await
    })
}

async fn run(client: Client, options: &Options, node: &Node<AgentReport>) -> Result<ExitStatus, ServeError> {
    let (command, peer_timeout) = (CommandLine(&options.command), options.peer_timeout);
    // The *members*: the volume servers and filers that the masters list.
    let listed = watch::Sender::new(BTreeSet::new());
    let gateway = gateway::Monitor {
        client: client.clone(),
        command,
        listed: listed.subscribe(),
    };
    let members = members::Monitor {
        client,
        limit: peer_timeout,
        is_master: command.has_subcommand(&["master", "server"]),
    };
    let mut folders = Vec::from_iter(directories_from_args(&options.command).into_iter().map(PathBuf::from));
    folders.retain(|_| command.has_subcommand(&["volume", "server"]));
    let index_folders = Vec::from_iter(command.index_directories().into_iter().map(PathBuf::from));
    let durability = Durability::prepare(&folders, options.fsync_interval, node);
    let mut data_folders = Vec::from_iter(command.values("dir").into_iter().map(PathBuf::from));
    data_folders.retain(|it| folders.contains(it));
    let links = kept::Links::prepare(&data_folders, &index_folders);
    let store = StoreProxy::bind(&options.command).await.map_err(ServeError::Proxy)?;
    let mut environment: Vec<_> = store.iter().flat_map(StoreProxy::environment).collect();
    let defaults = command
        .defaults()
        .into_iter()
        .chain(super::growth::defaults(&options.command))
        .filter(|(name, _)| std::env::var_os(name).is_none());
    environment.extend(defaults.map(|(name, value)| (name, value.to_owned())));
    let relay = relay(peer_timeout).await?;
    if let Some(relay) = &relay {
        environment.push((Relay::VARIABLE, relay.url().map_err(ServeError::Proxy)?));
    }
    let (block, blocklist) = watch::channel(BTreeSet::new());
    let reverse_proxies = options
        .reverse_proxies
        .iter()
        .map(|address| reverse_proxy(*address, peer_timeout, &blocklist));
    let shares_store = store.is_some();
    tokio::select! {
        never = Box::pin(unmounted::run(&gateway.client, node, &folders, &index_folders)), if !folders.is_empty() => never,
        never = Box::pin(kept::run(&gateway.client, node, &links)), if !folders.is_empty() => never,
        never = Box::pin(leftovers::run(&gateway.client, node)), if shares_store => never,
        Err(error) = masters::monitor(&options.command, peer_timeout, Blocker::new(&block)) => Err(ServeError::Masters(Box::new(error))),
        never = Box::pin(members.run(&listed, Blocker::new(&block))) => never,
        never = durability.run(node) => never,
        never = status::measure(node, &options.command) => never,
        never = Box::pin(status::track_peers(node, &options.command, &listed)) => never,
        Some(never) = OptionFuture::from(store.map(|store| Box::pin(store.serve(peer_timeout)))) => never,
        Some(never) = OptionFuture::from(relay.as_ref().map(|relay| relay.serve(peer_timeout, &blocklist))) => never,
        Err(error) = try_join_all(reverse_proxies) => Err(ServeError::MasterProxy(error)),
        status = supervise(options, node, &environment, &blocklist, &gateway) => {
            if status.as_ref().is_ok_and(ExitStatus::success) {
                durability::stopped(&folders);
            }
            status
        }
    }
}

/// Opens a relay if the server's sockets cannot be duplicated with `pidfd_getfd`.
async fn relay(peer_timeout: Duration) -> Result<Option<Relay>, ServeError> {
    if peer_timeout.is_zero() || timeouts::can_duplicate_sockets() {
        return Ok(None);
    }
    if [Relay::VARIABLE, "https_proxy"]
        .into_iter()
        .any(|name| std::env::var_os(name).is_some())
    {
        warn!(
            "--peer-timeout has no effect, so a lost machine stalls this server for a minute. Allow pidfd_getfd, or unset HTTPS_PROXY"
        );
        return Ok(None);
    }
    info!("pidfd_getfd is not allowed here, so the agent proxies the server's gRPC connections");
    Relay::bind().await.map(Some).map_err(ServeError::Proxy)
}

async fn supervise(
    options: &Options,
    node: &Node<AgentReport>,
    environment: &[(&str, String)],
    blocklist: &Blocklist,
    gateway: &gateway::Monitor<'_>,
) -> Result<ExitStatus, ServeError> {
    let (command, mut signals) = (CommandLine(&options.command), StopSignals::listen()?);
    let drain_and_stop = async |server: &mut Process| {
        node.set_state(ProcessState::Stopping);
        let drained = Box::pin(drain::run(&gateway.client, command, server.pid()));
        tokio::select! {
            status = server.wait() => status,
            () = drained => server.stop().await,
        }
    };
    let status = loop {
        let files = WatchedFiles::read(&options.restart_for).await?;
        let mut server = Process::start(&options.command, environment)?;
        node.started();
        let pid = server.pid();
        let timeouts = async {
            if let Some(pid) = pid.filter(|_| !options.peer_timeout.is_zero() && timeouts::can_duplicate_sockets()) {
                timeouts::enforce(pid, options.peer_timeout, blocklist).await;
            }
            pending::<!>().await;
        };
        tokio::select! {
            status = server.wait() => break status,
            () = signals.received() => break drain_and_stop(&mut server).await,
            never = timeouts => never,
            never = status::probe(node, command, pid) => never,
            () = files.changed(node, options.restart_within) => {
                drain_and_stop(&mut server).await?;
            }
            () = restarts::wait_until_resumed(node), if command.has_subcommand(&["filer", "s3"]) => {
                // Kill before logging: the resumed server may already be applying old requests.
                server.kill().await?;
                warn!("the agent was suspended: the server is restarted, so that it applies no old request over a newer one");
            }
            lost = restarts::wait_until_gateway_stuck(node, gateway, pid) => {
                warn!(?lost, "the S3 gateway is stuck on a lost filer: the server is restarted, so that it uses its own filer");
                node.set_state(ProcessState::Stopping);
                server.stop().await?;
            }
            () = filer_fence::wait_until_fenced(node, gateway) => {
                let status = drain_and_stop(&mut server).await?;
                tokio::select! {
                    () = filer_fence::wait_until_unfenced(node, gateway) => {}
                    () = signals.received() => break Ok(status),
                }
            }
            () = restarts::wait_until_frozen(node, pid) => {
                warn!("the server is frozen: it is killed and restarted");
                server.kill().await?;
            }
        }
    };
    node.set_state(ProcessState::Exited);
    status
}
