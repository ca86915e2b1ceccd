//! Compares the supervisors' connectivity to agents and routers, and describes network faults.
//!
//! Raft elects a leader by the links between supervisors alone, so the leader may be partitioned from the databases.
//! Routers may be partitioned from them too. Each supervisor sends its peers a view, which lists the time since each
//! agent last reported to it (`silence`).

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Progress, RouterReport, Timestamped, VoterView};
use quorate_model::{FindingCode, Moment, NodeId, RouterId, SupervisorId};

use super::Machine;
use crate::runner::{SILENT_AFTER, Voter as _};

/// An agent counts as connected to another supervisor if it reported there within this time.
const CONNECTED_WITHIN: Duration = Duration::from_secs(1);
/// The same limit for this supervisor. It is longer, so that an agent that has just died does not make a peer appear
/// better connected.
const CONNECTED_HERE_WITHIN: Duration = Duration::from_secs(2);
/// A restarted agent has connected to every supervisor within this time.
const PARTITIONED_AFTER: Duration = Duration::from_secs(5);
/// A router has just reported if it did within this time.
const ROUTER_RECENT_WITHIN: Duration = Duration::from_millis(1500);
/// A router is missed after this time, which exceeds its longest interval. By then no peer counts a dead one as recent.
const ROUTER_MISSED_AFTER: Duration = Duration::from_millis(3500);
/// Router counts that differ by at most one in this many are treated as equal.
const ROUTERS_MARGIN: usize = 16;

impl Machine {
    /// Describes the proxy ports that routers cannot reach although their nodes run. A node runs if its agent reports,
    /// or a replica receives from it.
    pub(crate) fn unreachable_proxies(&self, now: Moment) -> Vec<String> {
        let agents = self.observations().agents.iter();
        let mut running = BTreeSet::new();
        for (node, received) in agents.filter(|(_, received)| now.since(received.at) < SILENT_AFTER) {
            running.insert(node);
            if let Progress::Following { source, .. } = &received.value.progress
                && received
                    .value
                    .source_silence
                    .is_some_and(|silence| silence < CONNECTED_WITHIN)
            {
                running.insert(source);
            }
        }
        let proxies = running.into_iter().filter_map(|node| {
            let (who, why) = self.routers_reporting(now, |report| report.unreachable.get(node))?;
            Some(format!("{who} cannot connect to {node} at {why}"))
        });
        proxies.collect()
    }

    /// How many agents keep refusing a router. Such a router is usually partitioned from the supervisors, and cannot
    /// report this itself.
    pub(crate) fn refusing_proxies(&self, now: Moment) -> usize {
        let agents = self.observations().agents.values();
        let received = agents.filter(|received| now.since(received.at) < SILENT_AFTER);
        received
            .filter(|received| {
                received
                    .value
                    .findings
                    .iter()
                    .any(|it| it.code == FindingCode::RouterRefused)
            })
            .count()
    }

    /// Describes the routers that cannot write their state file.
    pub(crate) fn router_disk_faults(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_reporting(now, |report| report.disk_fault.as_ref())?;
        Some(format!("{who} cannot write the state file: {why}"))
    }

    /// Describes the routers whose own login to the servers fails.
    pub(crate) fn router_login_faults(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_reporting(now, |report| report.login_fault.as_ref())?;
        Some(format!("{who} cannot check clients' logins: {why}"))
    }

    /// Names the routers whose fresh report has a given fault, and returns the first one's message.
    fn routers_reporting<'a>(
        &'a self,
        now: Moment,
        fault: impl Fn(&'a RouterReport) -> Option<&'a String>,
    ) -> Option<(String, &'a String)> {
        let routers = self.observations().routers.iter();
        let received = routers.filter(|(_, received)| now.since(received.at) <= RouterReport::AGE_MAX);
        let mut faults = received.filter_map(|(router, received)| Some((router, fault(&received.value)?)));
        let (router, why) = faults.next()?;
        let who = match faults.count() {
            0 => format!("router {router}"),
            more => format!("router {router} and {more} more"),
        };
        Some((who, why))
    }

    /// The pairs of a live supervisor and an agent that reports to another supervisor but not to that one.
    #[must_use]
    pub fn partitions(&self, now: Moment) -> Vec<(&SupervisorId, &NodeId)> {
        let local = self
            .observed
            .agents
            .iter()
            .map(|(node, entry)| (&self.settings.me, node, now.since(entry.at)));
        let fresh_views = self
            .observed
            .voters
            .iter()
            .filter(|(_, view)| now.since(view.at) < CONNECTED_WITHIN);
        let at_peer = fresh_views.flat_map(|(voter, view)| {
            let never_reported = view
                .value
                .never_reported
                .iter()
                .filter(|(_, waited)| **waited > PARTITIONED_AFTER);
            let silences = view.value.silence.iter().chain(never_reported);
            silences.map(move |(node, silence)| (voter, node, *silence))
        });
        let all: Vec<_> = local.chain(at_peer).collect();
        let is_connected = |node| {
            all.iter()
                .any(|(_, other, silence)| *other == node && *silence < CONNECTED_WITHIN)
        };
        // Peer views lag behind an agent's reconnection.
        let is_new = |node| {
            self.observed
                .links
                .get(node)
                .is_some_and(|link| link.connected && now.since(link.since) < PARTITIONED_AFTER)
        };
        let partitioned = all
            .iter()
            .filter(|(_, node, silence)| *silence > PARTITIONED_AFTER && is_connected(*node) && !is_new(*node));
        partitioned.map(|(voter, node, _)| (*voter, *node)).collect()
    }

    /// Whether this supervisor is a follower and misses an agent that reports to a peer. Its assessment of that node is
    /// then unreliable.
    pub(crate) fn is_partitioned_from(&self, node: &NodeId, now: Moment) -> bool {
        let is_recent = |silence: Duration| silence < CONNECTED_WITHIN;
        let is_connected_to_peer = |view: &Timestamped<VoterView>| {
            let silence = view.value.silence.get(node);
            silence.is_some_and(|silence| is_recent(silence.saturating_add(now.since(view.at))))
        };
        !self.is_leader()
            && !self.observed.silence(node, now).is_some_and(is_recent)
            && self.observed.voters.values().any(is_connected_to_peer)
    }

    /// How many of this cluster's agents report to this supervisor.
    #[must_use]
    pub fn connected_agents(&self, now: Moment) -> usize {
        self.observed
            .agents
            .values()
            .filter(|entry| now.since(entry.at) < CONNECTED_HERE_WITHIN)
            .count()
    }

    /// How many report to another supervisor; none if that one is unfit to be the leader.
    #[must_use]
    pub fn connected_agents_of(&self, voter: &SupervisorId, now: Moment) -> Option<usize> {
        let view = self.observed.voters.get(voter)?;
        let received = view
            .value
            .silence
            .values()
            .filter(|silence| silence.saturating_add(now.since(view.at)) < CONNECTED_WITHIN);
        (view.value.undecodable_from.is_none() && self.disk_fault(voter).is_none()).then(|| received.count())
    }

    /// How many routers have reported here within this time.
    pub(super) fn connected_routers(&self, now: Moment, within: Duration) -> usize {
        let received = self.observed.routers.values();
        received.filter(|entry| now.since(entry.at) <= within).count()
    }

    /// How many routers have just reported here.
    pub(super) fn recent_routers(&self, now: Moment) -> usize {
        self.connected_routers(now, ROUTER_RECENT_WITHIN)
    }

    /// The routers that have stopped reporting here, but not to a peer. This supervisor does not know what their clients
    /// get. Peers send only a count, so the routers that fell silent last are taken.
    pub(crate) fn missed_routers(&self, now: Moment) -> Vec<&RouterId> {
        let views = self.observed.voters.values();
        let fresh_views = views.filter(|view| now.since(view.at) < CONNECTED_WITHIN);
        let at_peer = fresh_views.map(|view| view.value.recent_routers).max().unwrap_or(0);
        let missed = at_peer.saturating_sub(self.connected_routers(now, ROUTER_MISSED_AFTER));
        let routers = self.observed.routers.iter();
        let mut silent = Vec::from_iter(routers.filter(|(_, entry)| now.since(entry.at) > ROUTER_MISSED_AFTER));
        silent.sort_by_key(|(_, entry)| now.since(entry.at));
        silent.into_iter().take(missed).map(|(router, _)| router).collect()
    }

    /// Compares the number of routers that report here and to `voter`. Only the leader sends route tables, so a router
    /// that cannot reach it stays in its old epoch. Small differences are ignored, because routers come and go.
    #[must_use]
    pub fn compare_routers(&self, voter: &SupervisorId, now: Moment) -> Ordering {
        let view = self.observed.voters.get(voter);
        let fresh_views = view.filter(|view| now.since(view.at) < CONNECTED_WITHIN);
        let Some(at_peer) = fresh_views.and_then(|view| view.value.routers) else {
            return Ordering::Equal;
        };
        // The window is longer here, so that routers that have just died do not make the peer appear better connected.
        let local = self.connected_routers(now, RouterReport::AGE_MAX.saturating_add(CONNECTED_HERE_WITHIN));
        if at_peer > local.saturating_add(local / ROUTERS_MARGIN) {
            Ordering::Less
        } else if local > at_peer.saturating_add(at_peer / ROUTERS_MARGIN) {
            Ordering::Greater
        } else {
            Ordering::Equal
        }
    }
}
