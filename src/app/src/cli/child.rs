//! A server that is run as a child: it ends with its parent, and tells how it ended.

mod idle;
mod relay;
mod timeouts;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::lab::process::is_stopped;
use crate::output::{Console, Exit, Problem};

pub(super) use idle::idle_peers;
pub(super) use relay::{Relay, accept, front};
pub(super) use timeouts::{can_borrow, keep as keep_timeouts, set_timeout};

/// Shorter stops are harmless: no client has given up.
const FROZEN_MIN: Duration = Duration::from_millis(500);
/// For the end of a server that was told to stop.
const END_MAX: Duration = Duration::from_secs(30);

/// The first process of a container: with it, the kernel ends all others.
const INIT: u32 = 1;

/// Peers that hang while their kernel answers. No time-out ends a connection to them, so the parent does.
pub(super) type Blocklist = watch::Receiver<BTreeSet<SocketAddr>>;

/// The entries of a [`Blocklist`] that one monitor keeps.
#[derive(Debug)]
pub(super) struct Blocker {
    list: watch::Sender<BTreeSet<SocketAddr>>,
    own: BTreeSet<SocketAddr>,
}

impl Blocker {
    pub(super) fn new(list: &watch::Sender<BTreeSet<SocketAddr>>) -> Self {
        Self {
            list: list.clone(),
            own: BTreeSet::new(),
        }
    }

    /// Replaces them.
    pub(super) fn set(&mut self, peers: BTreeSet<SocketAddr>) {
        if peers != self.own {
            self.list.send_modify(|list| *list = &(&*list - &self.own) | &peers);
            self.own = peers;
        }
    }
}

/// Starts a server. It ends with this process, however that ends.
pub(super) fn start(command: &[String], environment: &[(&str, String)]) -> anyhow::Result<Child> {
    let (program, arguments) = command.split_first().context("no server is named")?;
    let mut child = if std::process::id() == INIT {
        // Images of servers often lack `setpriv`, and here it is not needed.
        Command::new(program)
    } else {
        let mut bound = Command::new("setpriv");
        bound.args(["--pdeathsig", "KILL"]).arg(program);
        bound
    };
    child.args(arguments).envs(environment.iter().cloned());
    let started = child.stdin(Stdio::null()).kill_on_drop(true).spawn();
    started.with_context(|| format!("starting `{}`", command.join(" ")))
}

/// Lets it end in good order, or kills it when that takes too long.
pub(super) async fn stop(console: Console, server: &mut Child) -> anyhow::Result<ExitStatus> {
    let pid = server
        .id()
        .and_then(|pid| i32::try_from(pid).ok())
        .and_then(Pid::from_raw);
    if let Some(pid) = pid {
        // It may have ended by itself; either way it is waited for.
        let _ = kill_process(pid, Signal::TERM);
    }
    if let Ok(status) = timeout(END_MAX, server.wait()).await {
        return Ok(status?);
    }
    console.remark(format_args!("the server did not end within {END_MAX:?} and is killed"));
    server.kill().await?;
    Ok(server.wait().await?)
}

/// Tells a frozen server from a busy one: that one runs.
#[derive(Debug)]
pub(super) struct Stillness {
    pid: Option<u32>,
    since: Option<Moment>,
}

impl Stillness {
    pub(super) const fn of(pid: Option<u32>) -> Self {
        Self { pid, since: None }
    }

    /// Whether it has been stopped for so long that its clients suffer.
    pub(super) fn lasts(&mut self) -> bool {
        let now = Clock.now();
        if !self.pid.is_some_and(is_stopped) {
            self.since = None;
            return false;
        }
        now.since(*self.since.get_or_insert(now)) >= FROZEN_MIN
    }
}

/// What the parent says in its turn.
pub(super) fn ended(status: ExitStatus) -> anyhow::Result<Exit> {
    if status.success() {
        return Ok(Exit::Ok);
    }
    Err(Problem::new(format!("the server ended ({status})"), "see its own log").into())
}
