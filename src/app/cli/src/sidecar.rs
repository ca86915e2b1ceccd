//! `sidecar`: hooks and entrypoints of sidecar containers, whose images may have no shell.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use quorate_deploy::install::membership::Member;
use quorate_deploy::site::quorate_yaml::layout::routers::ADMIN;
use quorate_output::Exit;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::redis_modules::Modules;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// As long as the container's startup probe waits.
const START_MAX: Duration = Duration::from_secs(300);
/// An application that has had no socket for this long is considered stopped.
const QUIET: Duration = Duration::from_secs(3);
/// The time for every node's kube-proxy to remove a pod from its Services.
const ENDPOINTS_LAG: Duration = Duration::from_secs(3);
/// The time for a new router to start, and for the supervisors to list the pods and label it.
const SUCCESSOR_DELAY: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, clap::Subcommand)]
pub(super) enum Hook {
    /// Wait until the router accepts connections
    #[command(name = "await-router")]
    Router,
    /// Wait until no other process in the pod has a TCP socket, at most for the pod's grace period
    #[command(name = "await-application")]
    Application,
    /// Wait until Services send no new connections here
    #[command(name = "await-service")]
    Service,
    /// Wait until the supervisors have moved the Services to the next router on this node
    #[command(name = "await-successor")]
    Successor,
    /// Add this pod of the inference route to the Service `triton`, once it listens
    JoinService(Member),
    /// Take this pod out of that Service, if it is being deleted
    LeaveService(Member),
    /// Run the backup worker's scratch Redis server
    RedisServer {
        #[command(flatten)]
        modules: Modules,
        /// The arguments of redis-server
        #[arg(last = true)]
        arguments: Vec<String>,
    },
}

pub(super) async fn run(hook: Hook) -> anyhow::Result<Exit> {
    match hook {
        Hook::Router => router_listens().await?,
        Hook::JoinService(member) => {
            router_listens().await?;
            Box::pin(member.join()).await?;
        }
        Hook::LeaveService(member) => Box::pin(member.leave()).await?,
        Hook::Application => {
            let (mut seen, mut before) = (Instant::now(), BTreeSet::new());
            while seen.elapsed() < QUIET {
                // A socket must appear in two consecutive polls: one that the router closes between these two reads
                // looks like the application's.
                let foreign = &sockets_of_pod() - &sockets_of_router();
                if !foreign.is_disjoint(&before) {
                    seen = Instant::now();
                }
                before = foreign;
                sleep(POLL_INTERVAL).await;
            }
        }
        Hook::Service => sleep(ENDPOINTS_LAG).await,
        Hook::Successor => sleep(SUCCESSOR_DELAY + ENDPOINTS_LAG).await,
        Hook::RedisServer { modules, arguments } => {
            let error = Command::new("redis-server")
                .args(arguments)
                .args(modules.arguments()?)
                .exec();
            return Err(error).context("starting redis-server");
        }
    }
    Ok(Exit::Ok)
}

async fn router_listens() -> anyhow::Result<()> {
    let listens = async {
        while TcpStream::connect((Ipv4Addr::LOCALHOST, ADMIN)).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    };
    timeout(START_MAX, listens)
        .await
        .context("the router does not start; its log shows why")
}

/// Inodes of the TCP sockets in this network namespace that some process holds (`proc_net(5)`).
fn sockets_of_pod() -> BTreeSet<u64> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|path| fs::read_to_string(path).unwrap_or_default());
    let lines = tables.iter().flat_map(|table| table.lines());
    let inodes = lines.filter_map(|line| line.split_ascii_whitespace().nth(9)?.parse().ok());
    inodes.filter(|inode| *inode != 0).collect()
}

/// Inodes of the sockets of all processes that run this program.
fn sockets_of_router() -> BTreeSet<u64> {
    let program = fs::read_link("/proc/self/exe").ok();
    let entries = |dir: PathBuf| {
        fs::read_dir(dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    entries("/proc".into())
        .filter(|process| fs::read_link(process.join("exe")).ok() == program)
        .flat_map(|process| entries(process.join("fd")))
        .filter_map(|file| {
            fs::read_link(file)
                .ok()?
                .to_str()?
                .strip_prefix("socket:[")?
                .strip_suffix(']')?
                .parse()
                .ok()
        })
        .collect()
}
