//! Makes the S3 routers drain a gateway or filer before a planned stop (docs/decisions/seaweedfs-restarts.md).
//!
//! Both exit immediately on SIGTERM. An interrupted write leaves its object locked for 15 s, and its retry waits for
//! that lock.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::ServerRole;
use quorate_seaweedfs::{Client, DrainNotice, DrainNotices, Error};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::command_line::CommandLine;
use super::gateway::own_filer;
use super::{sockets, timeouts};

/// The time for routers to finish their requests. Routers of earlier releases and direct clients keep their
/// connections, and so use all of it.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Routers poll the notices every second. They need no connection to a filer, so this time replaces their acknowledgement.
const FILER_NOTICE_MIN: Duration = Duration::from_millis(1500);
/// The delay between withdrawing a filer's notice and stopping it. Routers begin to hold writes within 100 ms, and
/// those in flight finish.
const FILER_SETTLE: Duration = Duration::from_millis(500);
/// The interval between checks of the drain's progress.
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The HTTP ports of a process that routers can drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Ports {
    filer: Option<u16>,
    gateway: Option<u16>,
}

impl Ports {
    /// `weed server` is left out: its master or volume server stops too, which no drain hides.
    fn of(command: CommandLine<'_>) -> Option<Self> {
        let http = Vec::from_iter(command.ports().into_iter().map(|(http, _)| http));
        let (filer, gateway) = match (Vec::from_iter(command.roles()).as_slice(), http.as_slice()) {
            ([ServerRole::Filer], &[filer]) => (Some(filer), None),
            ([ServerRole::Gateway], &[gateway]) => (None, Some(gateway)),
            ([ServerRole::Filer, ServerRole::Gateway], &[filer, gateway]) => (Some(filer), Some(gateway)),
            _ => return None,
        };
        Some(Self { filer, gateway })
    }

    /// A server may listen on all addresses, so its `accepted` connections show under which ones it is known.
    fn notices(self, accepted: &BTreeSet<SocketAddr>) -> BTreeSet<DrainNotice> {
        let gateways = accepted.iter().filter(|local| Some(local.port()) == self.gateway);
        let filers = accepted
            .iter()
            .filter_map(|local| Some((local.ip(), self.filer?).into()));
        gateways
            .copied()
            .map(DrainNotice::Gateway)
            .chain(filers.map(DrainNotice::Filer))
            .collect()
    }
}

/// Returns when the server should get SIGTERM: within [`DRAIN_TIMEOUT`] and a few calls to a filer.
pub(super) async fn run(client: &Client, command: CommandLine<'_>, pid: Option<u32>) {
    let (Some(ports), Some(pid)) = (Ports::of(command), pid) else {
        return;
    };
    let drain = Drain { command, ports, pid };
    let notices = match drain.accepted() {
        Ok(accepted) => ports.notices(&accepted),
        Err(error) => {
            warn!(
                "cannot list connections, so the server stops without a drain; load the kernel module tcp_diag, and allow AF_NETLINK: {error}"
            );
            return;
        }
    };
    if !notices.is_empty()
        && let Err(error) = drain.run(client, &notices).await
    {
        warn!(
            "cannot announce the stop to the S3 routers, so writes in flight may wait 15 s for their locks: {}",
            chain(&error)
        );
    }
}

struct Drain<'a> {
    command: CommandLine<'a>,
    ports: Ports,
    pid: u32,
}

impl Drain<'_> {
    async fn run(&self, client: &Client, notices: &BTreeSet<DrainNotice>) -> Result<(), Error> {
        let mut filers = self.command.values("filer");
        if self.ports.filer.is_some() || filers.is_empty() {
            filers = Vec::from_iter(own_filer(self.command));
        }
        let store = client.notices(&filers).await?;
        let now_unix_s = i64::try_from(Clock.unix().0 / 1000).unwrap_or(i64::MAX);
        // One at a time, because the first may create the directory.
        for notice in notices {
            store.publish(*notice, now_unix_s).await?;
        }
        info!(?notices, "waiting for the S3 routers to drain the server");
        if timeout(DRAIN_TIMEOUT, self.drained(&store)).await.is_err() {
            info!("a gateway still has clients after {DRAIN_TIMEOUT:?}: the server stops anyway");
        }
        try_join_all(notices.iter().map(|notice| store.withdraw(*notice))).await?;
        if self.ports.filer.is_some() {
            sleep(FILER_SETTLE).await;
        }
        Ok(())
    }

    async fn drained(&self, store: &DrainNotices) {
        if self.ports.filer.is_some() {
            sleep(FILER_NOTICE_MIN).await;
        }
        while self.is_in_use(store).await {
            sleep(POLL_EVERY).await;
        }
    }

    /// Routers close their connections to a drained gateway. A filer outlasts separate gateways that stop with it, as in a pod.
    async fn is_in_use(&self, store: &DrainNotices) -> bool {
        match self.ports.gateway {
            Some(port) => self
                .accepted()
                .is_ok_and(|all| all.iter().any(|local| local.port() == port)),
            None => store.has_gateway().await.unwrap_or(false),
        }
    }

    /// The local addresses of the connections that the server has accepted.
    fn accepted(&self) -> std::io::Result<BTreeSet<SocketAddr>> {
        let ports = self.command.ports().into_iter().flat_map(<[u16; 2]>::from).collect();
        // Servers on different addresses of one host may have the same ports.
        let own = timeouts::sockets(self.pid);
        sockets::local_addresses(&ports, |inode| own.contains_key(&format!("[{inode}]")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notices(line: &str, accepted: &[&str]) -> Option<Vec<DrainNotice>> {
        let words = Vec::from_iter(line.split(' ').map(str::to_owned));
        let accepted = accepted.iter().map(|it| it.parse().unwrap()).collect();
        Some(Vec::from_iter(Ports::of(CommandLine(&words))?.notices(&accepted)))
    }

    #[test]
    fn notices_name_the_addresses_that_clients_use() {
        let gateway = DrainNotice::Gateway("10.0.0.1:8333".parse().unwrap());
        let filer = DrainNotice::Filer("10.0.0.1:8888".parse().unwrap());
        assert_eq!(notices("weed s3", &["10.0.0.1:8333"]), Some(vec![gateway]));
        assert_eq!(notices("weed s3", &["10.0.0.1:18333"]), Some(vec![]));
        assert_eq!(notices("weed filer", &["10.0.0.1:18888"]), Some(vec![filer]));
        assert_eq!(
            notices("weed filer -s3", &["10.0.0.1:8333"]),
            Some(vec![gateway, filer])
        );
        assert_eq!(notices("weed server -s3", &["10.0.0.1:8333"]), None);
        assert_eq!(notices("weed volume", &["10.0.0.1:8080"]), None);
    }
}
