//! Finds packet loss and broken links between hosts in the agents' [link probes](LinkProbe).
//!
//! A link is judged only while both of its hosts are present, because a host that is down loses every packet too. A host
//! is present while it reports, or while another reaches it without loss: a supervisor at one end of a broken link gets no
//! reports from the other end. The faulty links form a graph, and the shape of each connected component identifies the
//! culprit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::{HostProbe, LinkProbe};

/// Older reports and answers do not show that a host is present.
const FRESH_FOR: Duration = Duration::from_secs(3);
/// After an absent host returns, its peers' probes still count the attempts from its absence for this long.
const SETTLED_AFTER: Duration = LinkProbe::WINDOW.saturating_add(Duration::from_secs(2));
/// This many answers without a loss show that a host is up.
const ANSWERS_MIN: u8 = 2;
/// Both hosts must be present this long after the loss was first seen.
const CONFIRMED_AFTER: Duration = Duration::from_secs(2);
/// A fault ends after this long without loss.
const CLEARED_AFTER: Duration = Duration::from_secs(3);
/// A link is lossy from this many lost attempts, in both directions together...
const MIN_LOST: u32 = 3;
/// ...if they are at least this share of its attempts.
const MIN_LOST_PERCENT: u32 = 8;

/// A confirmed network fault. Hosts are named as in [`LinkProbe::peer`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkFault {
    /// This host loses packets to several peers, which reach each other.
    Host(String),
    /// The link between two hosts that are otherwise fine loses packets, in one direction or both. Sorted.
    Pair(String, String),
    /// Several links between these hosts lose packets, and no single host explains it. Moving work does not help.
    Widespread(Vec<String>),
}

/// Confirms link faults over successive observations.
#[derive(Debug, Clone, Default)]
pub struct LinkDetector {
    hosts: BTreeMap<String, Presence>,
    lossy: BTreeMap<Link, Loss>,
}

/// Two hosts, sorted.
type Link = [String; 2];

/// The first and the latest evidence of a host's uninterrupted presence.
#[derive(Debug, Clone, Copy)]
struct Presence {
    since: Moment,
    latest: Moment,
}

/// When a link was first and last seen to be lossy.
#[derive(Debug, Clone, Copy)]
struct Loss {
    since: Moment,
    latest: Moment,
    is_confirmed: bool,
}

impl LinkFault {
    /// Whether the fault names this host. The peers of a faulty [`Host`](Self::Host) are not named.
    #[must_use]
    pub fn affects(&self, host: &str) -> bool {
        match self {
            Self::Host(faulty) => faulty == host,
            Self::Pair(a, b) => a == host || b == host,
            Self::Widespread(hosts) => hosts.iter().any(|it| it == host),
        }
    }

    /// Whether traffic between these two hosts suffers from the fault. Traffic within one host never does.
    #[must_use]
    pub fn separates(&self, a: &str, b: &str) -> bool {
        a != b
            && match self {
                Self::Host(_) => self.affects(a) || self.affects(b),
                Self::Pair(..) | Self::Widespread(_) => self.affects(a) && self.affects(b),
            }
    }
}

impl LinkDetector {
    /// Takes each agent's latest report: the host part of its server's address, its probe, and when it arrived.
    ///
    /// Several agents may share a host. Call it at least once a second.
    pub fn observe(&mut self, reports: &[(&str, &HostProbe, Moment)], now: Moment) {
        let is_usable = |probe: &HostProbe, at| !probe.links.is_empty() && now.since(at) <= FRESH_FOR;
        let mut reports = reports.to_vec();
        reports.retain(|&(_, probe, at)| is_usable(probe, at));
        self.track_hosts(&reports, now);
        for link in lossy_links(&reports) {
            let first = Loss {
                since: now,
                latest: now,
                is_confirmed: false,
            };
            self.lossy.entry(link).or_insert(first).latest = now;
        }
        self.clear(now);
        self.confirm();
    }

    /// The confirmed faults, sorted. A host appears in at most one.
    #[must_use]
    pub fn faults(&self) -> Vec<LinkFault> {
        let confirmed = self.lossy.iter().filter(|(_, loss)| loss.is_confirmed);
        let mut rest: Vec<&Link> = confirmed.map(|(link, _)| link).collect();
        let mut faults = Vec::new();
        while let Some(first) = rest.pop() {
            let mut component = vec![first];
            let mut visited = 0;
            while let Some(&link) = component.get(visited) {
                component.extend(rest.extract_if(.., |it| share_host(it, link)));
                visited += 1;
            }
            faults.push(classify(&component));
        }
        faults.sort();
        faults
    }

    fn track_hosts(&mut self, reports: &[(&str, &HostProbe, Moment)], now: Moment) {
        let answered = reports.iter().flat_map(|&(_, probe, at)| {
            let clean = probe.links.iter().filter(|it| it.lost == 0 && it.sent >= ANSWERS_MIN);
            clean.map(move |it| (it.peer.as_str(), at))
        });
        for (host, at) in reports.iter().map(|&(host, _, at)| (host, at)).chain(answered) {
            let returned = Presence { since: at, latest: at };
            let presence = self.hosts.entry(host.to_owned()).or_insert(returned);
            if at.since(presence.latest) > FRESH_FOR {
                *presence = returned;
            }
            presence.latest = presence.latest.max(at);
        }
        self.hosts.retain(|_, it| now.since(it.latest) <= FRESH_FOR);
    }

    /// Forgets the links of absent hosts, and those that have recovered.
    ///
    /// The links of one host recover moments apart. Each waits for the others, or the last would pass for a `Pair`.
    fn clear(&mut self, now: Moment) {
        let is_recovering =
            |loss: &Loss| loss.is_confirmed && loss.latest < now && now.since(loss.latest) < CLEARED_AFTER;
        let recovering = self.links_where(|_, loss| is_recovering(loss));
        self.lossy.retain(|link, loss| {
            let is_held = loss.is_confirmed
                && now.since(loss.latest) < CLEARED_AFTER + LinkProbe::WINDOW
                && recovering.iter().any(|it| share_host(it, link));
            (loss.latest == now || is_held) && link.iter().all(|host| self.hosts.contains_key(host))
        });
    }

    /// Confirms the links that have been lossy for long enough.
    ///
    /// The links of one host turn lossy moments apart. They are confirmed together, or the first would pass for a `Pair`.
    fn confirm(&mut self) {
        let due = self
            .links_where(|link, loss| !loss.is_confirmed && self.both_present(link, loss.since.after(CONFIRMED_AFTER)));
        let confirmed = self
            .links_where(|link, loss| due.iter().any(|it| share_host(it, link)) && self.both_present(link, loss.since));
        for (link, loss) in &mut self.lossy {
            loss.is_confirmed |= confirmed.contains(link);
        }
    }

    /// Whether both hosts have settled, and were present at or after `from`.
    fn both_present(&self, link: &Link, from: Moment) -> bool {
        let reports = |it: &Presence| it.latest >= from && it.latest.since(it.since) >= SETTLED_AFTER;
        link.iter().all(|host| self.hosts.get(host).is_some_and(reports))
    }

    fn links_where(&self, condition: impl Fn(&Link, &Loss) -> bool) -> BTreeSet<Link> {
        let links = self.lossy.iter().filter(|(link, loss)| condition(link, loss));
        links.map(|(link, _)| link.clone()).collect()
    }
}

fn lossy_links(reports: &[(&str, &HostProbe, Moment)]) -> Vec<Link> {
    let mut totals = BTreeMap::<[&str; 2], (u32, u32)>::new();
    for &(host, probe, _) in reports {
        for link in probe.links.iter().filter(|it| it.peer != host) {
            let peer = link.peer.as_str();
            let (sent, lost) = totals.entry([host.min(peer), host.max(peer)]).or_default();
            *sent += u32::from(link.sent);
            *lost += u32::from(link.lost);
        }
    }
    totals.retain(|_, &mut (sent, lost)| lost >= MIN_LOST && lost * 100 >= sent * MIN_LOST_PERCENT);
    totals.into_keys().map(|link| link.map(str::to_owned)).collect()
}

fn share_host(a: &Link, b: &Link) -> bool {
    a.iter().any(|host| b.contains(host))
}

/// The fault that explains a connected set of lossy links.
fn classify(links: &[&Link]) -> LinkFault {
    if let [[a, b]] = links {
        return LinkFault::Pair(a.clone(), b.clone());
    }
    let hosts: BTreeSet<&String> = links.iter().copied().flatten().collect();
    match hosts.iter().find(|host| links.iter().all(|link| link.contains(host))) {
        Some(&host) => LinkFault::Host(host.clone()),
        None => LinkFault::Widespread(hosts.into_iter().cloned().collect()),
    }
}

#[cfg(test)]
#[path = "links_test.rs"]
mod tests;
