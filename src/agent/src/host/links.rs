//! The link probe: timed TCP connects to one port on each other host of the cluster.
//!
//! The peer's kernel answers them, so a busy process loses none. The outcome is read from this host's kernel, so a
//! starved agent may overlook a loss, but never invents one. `quorate_planner::links` judges the results.

mod attempts;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_dns::Freshness;
use quorate_model::Moment;
use quorate_model::agent::LinkProbe;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketFlags, SocketType, connect, getpeername, socket_with, sockopt};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::attempts::{Attempts, Outcome};

/// The interval at which attempts are started and checked.
const TICK: Duration = Duration::from_millis(100);
/// An attempt is lost after this long. The kernel retransmits after a second, which would hide the loss.
const LOST_AFTER: Duration = Duration::from_millis(700);
/// Bounds the traffic and the open sockets in a large cluster.
const STARTS_PER_TICK_MAX: usize = 16;
/// The interval between lookups of the peers' names, and the timeout of each.
const RESOLVE_EVERY: Duration = Duration::from_secs(2);

/// The socket addresses of each peer, by the host part of its servers' addresses.
type Resolved = BTreeMap<String, Vec<SocketAddr>>;

/// Probes the links to the other hosts while [`run`](Self::run) is polled.
#[derive(Debug, Default)]
pub(crate) struct LinkProber {
    targets: watch::Sender<Vec<String>>,
    results: watch::Sender<Vec<LinkProbe>>,
}

/// One other host.
#[derive(Debug, Default)]
struct Peer {
    attempts: Attempts,
    pending: Vec<(Moment, OwnedFd)>,
    /// Selects the address. It advances after a loss, because a port whose process hangs has a full backlog in the end.
    turn: usize,
}

impl LinkProber {
    /// Sets the `host:port` addresses to probe. Those on the host of `own`, this server's address, are omitted.
    pub(crate) fn set_targets(&self, own: &str, addresses: impl IntoIterator<Item = String>) {
        let is_remote = |it: &String| LinkProbe::host_of(it) != LinkProbe::host_of(own);
        self.targets
            .send_replace(addresses.into_iter().filter(is_remote).collect());
    }

    /// The recent attempts to each peer.
    pub(crate) fn results(&self) -> Vec<LinkProbe> {
        self.results.borrow().clone()
    }

    pub(crate) async fn run(&self) -> ! {
        let resolved = watch::Sender::default();
        tokio::select! {
            never = self.resolve(&resolved) => never,
            never = self.probe(resolved.subscribe()) => never,
        }
    }

    /// Runs beside the probes, so that a slow lookup neither delays them nor counts as a loss.
    async fn resolve(&self, resolved: &watch::Sender<Resolved>) -> ! {
        loop {
            let targets = self.targets.borrow().clone();
            let found = join_all(targets.iter().map(|it| lookup(it))).await;
            let mut hosts = Resolved::new();
            for (host, addresses) in found.into_iter().flatten() {
                hosts.entry(host.to_owned()).or_default().extend(addresses);
            }
            resolved.send_replace(hosts);
            sleep(RESOLVE_EVERY).await;
        }
    }

    async fn probe(&self, mut resolved: watch::Receiver<Resolved>) -> ! {
        let mut peers = BTreeMap::new();
        loop {
            tick(&mut peers, &resolved.borrow_and_update());
            let results = peers.iter().map(|(host, peer)| peer.attempts.summary(host));
            self.results.send_replace(results.collect());
            if peers.is_empty() {
                let _never_closed = resolved.changed().await;
            } else {
                sleep(TICK).await;
            }
        }
    }
}

impl Peer {
    fn start(&mut self, addresses: &[SocketAddr]) {
        let Some(address) = self.turn.checked_rem(addresses.len()).map(|nth| addresses[nth]) else {
            return;
        };
        let connecting = start_connect(address);
        let started = Clock.now();
        match connecting {
            Ok(socket) => {
                self.attempts.start(started);
                self.pending.push((started, socket));
            }
            Err(error) => {
                self.attempts.start(started);
                self.finish(started, outcome_of(error));
            }
        }
    }

    /// `now` must have been read before the call, so that a delay in between cannot make an attempt look late.
    fn check(&mut self, now: Moment) {
        for (started, socket) in std::mem::take(&mut self.pending) {
            match connect_outcome(&socket) {
                Some(outcome) => self.finish(started, outcome),
                None if now.since(started) >= LOST_AFTER => self.finish(started, Outcome::Lost),
                None => self.pending.push((started, socket)),
            }
        }
        self.attempts.expire(now);
    }

    fn finish(&mut self, started: Moment, outcome: Outcome) {
        self.attempts.finish(started, outcome);
        if outcome != Outcome::Answered {
            self.turn = self.turn.wrapping_add(1);
        }
    }
}

/// Checks the pending attempts, and starts those that are due, the longest overdue first.
fn tick(peers: &mut BTreeMap<String, Peer>, resolved: &Resolved) {
    peers.retain(|host, _| resolved.contains_key(host));
    let now = Clock.now();
    for host in resolved.keys() {
        peers.entry(host.clone()).or_default().check(now);
    }
    // All links are examined closely, to distinguish one bad link from a bad host.
    let is_alert = peers.values().any(|it| it.attempts.is_lossy());
    let mut due = Vec::from_iter(peers.iter_mut().filter(|(_, it)| it.attempts.is_due(is_alert, now)));
    due.sort_by_key(|(_, it)| it.attempts.latest_start());
    for (host, peer) in due.into_iter().take(STARTS_PER_TICK_MAX) {
        peer.start(&resolved[host]);
    }
}

/// The host part of `address` and its socket addresses. A name that was deleted has none, like that of a stopped pod.
async fn lookup(address: &str) -> Option<(&str, Vec<SocketAddr>)> {
    let (host, port) = address.rsplit_once(':')?;
    // Redis writes IPv6 addresses without brackets.
    let found = quorate_dns::resolve_host(host.trim_matches(['[', ']']), port.parse().ok()?, Freshness::CURRENT);
    Some((host, timeout(RESOLVE_EVERY, found).await.ok()?.ok()?))
}

fn start_connect(address: SocketAddr) -> Result<OwnedFd, Errno> {
    let family = if address.is_ipv4() {
        AddressFamily::INET
    } else {
        AddressFamily::INET6
    };
    let socket = socket_with(
        family,
        SocketType::STREAM,
        SocketFlags::NONBLOCK | SocketFlags::CLOEXEC,
        None,
    )?;
    match connect(&socket, &address) {
        Ok(()) | Err(Errno::INPROGRESS) => Ok(socket),
        Err(error) => Err(error),
    }
}

/// None while the connect is in progress.
fn connect_outcome(socket: &OwnedFd) -> Option<Outcome> {
    if getpeername(socket).is_ok() {
        return Some(Outcome::Answered);
    }
    sockopt::socket_error(socket).flatten().err().map(outcome_of)
}

const fn outcome_of(error: Errno) -> Outcome {
    match error {
        Errno::CONNREFUSED | Errno::CONNRESET | Errno::PIPE => Outcome::Answered,
        Errno::HOSTUNREACH | Errno::NETUNREACH | Errno::HOSTDOWN | Errno::TIMEDOUT => Outcome::Lost,
        _ => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    /// A listener with a full backlog, whose kernel drops further connects.
    fn dropping() -> (impl Sized, SocketAddr) {
        let (listener, address) = listener();
        rustix::net::listen(&listener, 0).unwrap();
        let queued = TcpStream::connect(address).unwrap();
        ((listener, queued), address)
    }

    /// The sent and lost counts after one attempt, which is checked only after its timeout, as by a starved agent.
    fn attempt(peer: &mut Peer, addresses: &[SocketAddr]) -> (u8, u8) {
        peer.start(addresses);
        let late = Clock.now().after(LOST_AFTER);
        std::thread::sleep(TICK);
        peer.check(late);
        let summary = peer.attempts.summary("peer");
        (summary.sent, summary.lost)
    }

    #[test]
    fn a_frozen_process_and_a_closed_port_answer_even_a_starved_agent() {
        let (never_accepts, address) = listener();
        assert_eq!(attempt(&mut Peer::default(), &[address]), (1, 0));
        drop(never_accepts);
        assert_eq!(attempt(&mut Peer::default(), &[address]), (1, 0));
    }

    #[test]
    fn a_dropped_connect_is_lost_and_the_next_ones_use_another_port() {
        let ((_full, full), (_working, working)) = (dropping(), listener());
        let mut peer = Peer::default();
        let counts = [(); 3].map(|()| attempt(&mut peer, &[full, working]));
        assert_eq!(counts, [(1, 1), (2, 1), (3, 1)]);
    }

    #[tokio::test]
    async fn only_other_hosts_are_probed() {
        let ((_listener, address), prober) = (listener(), LinkProber::default());
        prober.set_targets("own:1", ["own:2".to_owned(), address.to_string()]);
        assert_eq!(*prober.targets.borrow(), [address.to_string()]);
        let mut results = prober.results.subscribe();
        let answered =
            results.wait_for(|it| matches!(&it[..], [link] if link.peer == "127.0.0.1" && link.sent > link.lost));
        tokio::select! {
            never = prober.run() => never,
            answered = timeout(Duration::from_secs(60), answered) => assert!(answered.is_ok()),
        }
    }
}
