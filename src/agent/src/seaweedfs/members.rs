//! Makes a hung volume server or filer look dead to this agent's server: connections to it are closed, and a master
//! drops it (docs/decisions/seaweedfs-hangs.md).
//!
//! To probe a server, the agent connects to its gRPC port and closes its own half; a running server reacts, a hung one
//! does not.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::chain;
use quorate_model::seaweedfs::Member;
use quorate_planner::seaweedfs::FailureDetector;
use quorate_seaweedfs::{Client, probe_for_hang};
use tokio::sync::watch;
use tokio::time::sleep;

use super::blocklist::Blocker;
use super::sockets::idle_peers;

/// The interval between requests for the member list. It grows with the number of members, because every agent polls
/// and the reply lists all volumes.
const LIST_EVERY: Duration = Duration::from_secs(5);
const LIST_EVERY_PER_MEMBER: Duration = Duration::from_millis(500);
/// The number of consecutive failed requests after which a warning is logged. An election causes fewer.
const FAILURES_BEFORE_WARNING: u32 = 12;
/// A running volume server sends a heartbeat every five seconds, so its connection is never idle for this long.
const IDLE_MIN: Duration = Duration::from_secs(7);

/// Watches the members for one server.
#[derive(Debug)]
pub(super) struct Monitor {
    pub(super) client: Client,
    /// The timeout of each probe, and the interval between probes.
    pub(super) limit: Duration,
    pub(super) is_master: bool,
}

impl Monitor {
    /// Maintains `listed` and this monitor's part of the blocklist. Does nothing without masters, or if the limit is
    /// zero.
    pub(super) async fn run(self, listed: &watch::Sender<BTreeSet<Member>>, blocker: Blocker) -> ! {
        if self.client.masters() == 0 || self.limit.is_zero() {
            pending::<!>().await;
        }
        tokio::select! {
            never = self.list(listed) => never,
            never = self.probe(listed, blocker) => never,
        }
    }

    async fn list(&self, listed: &watch::Sender<BTreeSet<Member>>) -> ! {
        let mut failures = 0_u32;
        loop {
            let members = self.client.members().await;
            failures = if members.is_ok() { 0 } else { failures.saturating_add(1) };
            match members {
                Ok(members) => drop(listed.send_replace(members)),
                Err(error) if failures == FAILURES_BEFORE_WARNING => tracing::warn!(
                    "cannot list the servers at the masters, so an unresponsive one may stall this one; with a security.toml, pass --cacert, \
                     --cert, --key and --tls-name: {}",
                    chain(&error)
                ),
                Err(_) => {}
            }
            let count = u32::try_from(listed.borrow().len()).unwrap_or(u32::MAX);
            sleep(LIST_EVERY.max(LIST_EVERY_PER_MEMBER * count)).await;
        }
    }

    async fn probe(&self, listed: &watch::Sender<BTreeSet<Member>>, mut blocker: Blocker) -> ! {
        let (mut detector, mut previously_hung) = (FailureDetector::default(), BTreeMap::<Member, SocketAddr>::new());
        loop {
            let (tick, targets) = (sleep(self.limit), detector.targets(&listed.borrow()));
            let probe = async |member| {
                Some((
                    member,
                    probe_for_hang(member, self.limit, previously_hung.get(member).copied()).await?,
                ))
            };
            let mut silent: BTreeMap<_, _> = join_all(targets.iter().map(probe))
                .await
                .into_iter()
                .flatten()
                .collect();
            let hung = detector.record_probes(&targets, |member| silent.contains_key(member));
            for member in hung.symmetric_difference(&previously_hung.into_keys().collect()) {
                let message = if hung.contains(member) {
                    "is unresponsive: closing the server's connections to it"
                } else {
                    "is no longer blocked"
                };
                tracing::warn!("{} {message}", member.address);
            }
            silent.retain(|member, _| hung.contains(member));
            let to_drop = silent.iter().filter(|(member, _)| listed.borrow().contains(member));
            let heartbeat_connections = self.heartbeat_connections(&to_drop.map(|(_, [grpc, _])| grpc.ip()).collect());
            previously_hung = silent
                .iter()
                .map(|(member, [grpc, _])| ((*member).clone(), *grpc))
                .collect();
            blocker.set(silent.into_values().flatten().chain(heartbeat_connections).collect());
            tick.await;
        }
    }

    /// The connections that keep hung members on these hosts registered with a master. They cannot be distinguished
    /// from other idle connections of the same host, whose owners reconnect.
    fn heartbeat_connections(&self, hosts: &BTreeSet<IpAddr>) -> Vec<SocketAddr> {
        if !self.is_master || hosts.is_empty() {
            return Vec::new();
        }
        let mut idle = idle_peers(&self.client.master_ports(), IDLE_MIN).unwrap_or_else(|error| {
            tracing::warn!(
                "cannot list connections, so the master keeps an unresponsive server for 80 s; load the kernel module tcp_diag, and allow AF_NETLINK: {error}"
            );
            Vec::new()
        });
        idle.retain(|peer| hosts.contains(&peer.ip().to_canonical()));
        idle
    }
}
