//! `storage serve`: the parent of a SeaweedFS server, which does not let it hold up the others.
//!
//! A volume server that is frozen keeps its connections: whoever writes through it waits for up to two minutes, and the master takes it
//! for healthy for 80 seconds. Once it is killed, they are broken at once and everybody goes elsewhere. It starts again with all its
//! data: a killed process loses nothing that it had given to the kernel. For machines that are lost altogether see [`keep_timeouts`], for other
//! servers that hang [`masters`] and [`members`].

use std::collections::BTreeSet;
use std::future::pending;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use futures_util::future::try_join_all;
use quorate_api::clock::Clock;
use quorate_seaweedfs::{named_folders, named_home, named_masters, named_peers};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::sleep;

use super::store_proxy::StoreProxy;
use super::target::Target;
use super::{fsync, masters, members};
use crate::cli::child::{Blocker, Blocklist, Relay, Stillness, can_borrow, ended, front, keep_timeouts, start, stop};
use crate::output::{Console, Exit};

/// Between looks at the server.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// After a standstill of so long other servers may have taken over the work of this one.
const SUSPENDED_MIN: Duration = Duration::from_secs(5);
/// Between looks at the files of `--restart-for`.
const FILE_EVERY: Duration = Duration::from_secs(2);

/// Which server.
#[derive(Debug, Args)]
pub(super) struct ServeOptions {
    /// A machine that acknowledges nothing for so long is taken for lost, in seconds: connections to it are ended; 0: never
    #[arg(long, value_name = "SECONDS", default_value_t = 2)]
    peer_timeout: u32,
    /// Sync the changed files in a volume server's `-dir` so often, in seconds: a power cut of all copies costs what came after; 0: never
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    fsync_interval: u32,
    /// In a container: take connections at this address for a master with `-ip.bind=localhost`, so that it notices lost machines too
    #[arg(long, value_name = "IP", requires = "ports")]
    front: Option<IpAddr>,
    /// The ports for --front, for example 9333,19333
    #[arg(long, value_name = "PORTS", value_delimiter = ',', requires = "front")]
    ports: Vec<u16>,
    /// Restart the server after this file has changed; for certificates that SeaweedFS reads only at its start; may be repeated
    #[arg(long, value_name = "FILE")]
    restart_for: Vec<PathBuf>,
    /// That restart comes at a random time within so many seconds, so that servers do not restart together
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, requires = "restart_for")]
    restart_within: u32,
    #[command(flatten)]
    target: Target,
    /// The server's own command line, for example `weed volume -dir=/srv/volumes`. The masters that it names are the default of --master
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// Variables that point a filer at its [`StoreProxy`].
    #[arg(skip)]
    store_environment: Vec<(&'static str, String)>,
}

impl ServeOptions {
    /// Whether the command has one of these verbs of `weed`.
    fn runs(&self, verbs: &[&str]) -> bool {
        self.command.iter().any(|word| verbs.contains(&word.as_str()))
    }

    /// The contents of the files of `--restart-for`.
    async fn watched(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        try_join_all(self.restart_for.iter().map(async |file| {
            let content = tokio::fs::read(file).await;
            content.with_context(|| format!("reading `{}` of --restart-for", file.display()))
        }))
        .await
    }

    /// Returns when a restart is due. A file that is missing or empty is none to start with.
    async fn changed(&self, console: Console, loaded: &[Vec<u8>]) {
        let is_new = async || {
            self.watched()
                .await
                .is_ok_and(|now| !now.iter().any(Vec::is_empty) && now != loaded)
        };
        loop {
            sleep(FILE_EVERY).await;
            if is_new().await {
                let seconds = rand::random_range(0..=self.restart_within);
                console.remark(format_args!(
                    "a file of --restart-for has changed: the server restarts in {seconds} s"
                ));
                sleep(Duration::from_secs(seconds.into())).await;
                if is_new().await {
                    return;
                }
            }
        }
    }
}

/// Runs the server until it ends or is told to.
pub(super) async fn serve(console: Console, mut options: ServeOptions) -> anyhow::Result<Exit> {
    if let Some(home) = named_home(&options.command).filter(|_| options.runs(&["master", "volume", "server"])) {
        quorate_dns::persist(PathBuf::from(home).join(quorate_dns::CACHE_FILE));
    }
    let limit = Duration::from_secs(options.peer_timeout.into());
    options
        .target
        .default_to([named_masters(&options.command), named_peers(&options.command)].concat());
    let members = members::Monitor {
        console,
        client: options.target.client(),
        limit,
        is_master: options.runs(&["master", "server"]),
    };
    let mut folders = named_folders(&options.command);
    folders.retain(|_| options.runs(&["volume", "server"]));
    let store = StoreProxy::bind(&options.command).await?;
    options.store_environment = store.iter().flat_map(StoreProxy::environment).collect();
    let (block, blocklist) = watch::channel(BTreeSet::new());
    let fronts = options
        .ports
        .iter()
        .filter_map(|port| Some(front((options.front?, *port).into(), limit, &blocklist)));
    tokio::select! {
        Err(error) = masters::monitor(console, &options.command, limit, Blocker::new(&block)) => Err(error),
        never = Box::pin(members.run(Blocker::new(&block))) => match never {},
        never = fsync::run(console, folders, Duration::from_secs(options.fsync_interval.into())) => match never {},
        Some(never) = async { Some(Box::pin(store?.serve(console, limit)).await) } => match never {},
        Err(error) = try_join_all(fronts) => Err(error).context("listening at --front; the server needs `-ip.bind=localhost`"),
        exit = relayed(console, &options, limit, &blocklist) => exit,
    }
}

/// Runs it behind a relay if its sockets cannot be borrowed.
async fn relayed(
    console: Console,
    options: &ServeOptions,
    limit: Duration,
    blocklist: &Blocklist,
) -> anyhow::Result<Exit> {
    if options.peer_timeout == 0 || can_borrow() {
        return attend(console, options, &[], blocklist).await;
    }
    if [Relay::VARIABLE, "https_proxy"]
        .into_iter()
        .any(|name| std::env::var_os(name).is_some())
    {
        console.remark("a lost machine will hold this server up for a minute: allow the system call pidfd_getfd, or unset HTTPS_PROXY");
        return attend(console, options, &[], blocklist).await;
    }
    let relay = Relay::bind().await?;
    let environment = [(Relay::VARIABLE, relay.url()?)];
    console.remark("the server's sockets cannot be borrowed here, so its calls over gRPC go through this process");
    tokio::select! {
        never = relay.serve(limit, blocklist) => match never {},
        exit = attend(console, options, &environment, blocklist) => exit,
    }
}

async fn attend(
    console: Console,
    options: &ServeOptions,
    environment: &[(&str, String)],
    blocklist: &Blocklist,
) -> anyhow::Result<Exit> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    loop {
        let loaded = options.watched().await?;
        let mut server = start(&options.command, &[environment, &options.store_environment].concat())?;
        let pid = server.id();
        let timeouts = async {
            if let (Some(pid), 1..) = (pid, options.peer_timeout)
                && can_borrow()
            {
                keep_timeouts(pid, Duration::from_secs(options.peer_timeout.into()), blocklist).await;
            }
            pending::<()>().await;
        };
        let status = tokio::select! {
            status = server.wait() => status?,
            _ = terminate.recv() => stop(console, &mut server).await?,
            _ = interrupt.recv() => stop(console, &mut server).await?,
            () = timeouts => continue,
            () = options.changed(console, &loaded) => {
                stop(console, &mut server).await?;
                continue;
            }
            () = resumed(), if options.runs(&["filer", "s3"]) => {
                // First of all: it is a race with the server.
                server.kill().await?;
                console.remark("this process stood still: the server is started again, or it would carry out old requests over newer ones");
                continue;
            }
            () = frozen(pid) => {
                console.remark("the server is frozen: it is killed and started again");
                server.kill().await?;
                continue;
            }
        };
        return ended(status);
    }
}

/// Returns once the server is frozen.
async fn frozen(pid: Option<u32>) {
    let mut stillness = Stillness::of(pid);
    while !stillness.lasts() {
        sleep(LOOK_EVERY).await;
    }
}

/// Returns once this process goes on after a standstill, as in a container that was paused.
async fn resumed() {
    let mut before = Clock.now();
    loop {
        sleep(LOOK_EVERY).await;
        let now = Clock.now();
        if now.since(before) >= SUSPENDED_MIN {
            return;
        }
        before = now;
    }
}
