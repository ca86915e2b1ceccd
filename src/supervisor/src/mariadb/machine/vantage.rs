//! Compares the supervisors' connectivity to agents and routers, and describes network faults.
//!
//! Raft elects a leader by the links between supervisors alone, so the leader may be partitioned from the databases.
//! Routers may be partitioned from them too.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Progress, RouterReport, Seen, VoterView};
use quorate_model::{Moment, NodeId, SupervisorId};

use super::Machine;
use crate::runner::{SILENT_AFTER, Voter as _};

/// An agent counts as connected to another supervisor if it reported there within this time.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// The same limit for this supervisor. It is longer, so that an agent that has just died does not make a peer appear
/// better connected.
const HEARD_HERE_WITHIN: Duration = Duration::from_secs(2);
/// A restarted agent has connected to every supervisor within this time.
const CUT_AFTER: Duration = Duration::from_secs(5);
/// Router counts that differ by at most one in this many are treated as equal.
const ROUTERS_MARGIN: usize = 16;

impl Machine {
    /// Describes the proxy ports that routers cannot reach although their nodes run. A node runs if its agent reports,
    /// or a replica receives from it.
    pub(crate) fn unreachable_doors(&self, now: Moment) -> Vec<String> {
        let agents = self.observations().agents.iter();
        let mut running = BTreeSet::new();
        for (node, heard) in agents.filter(|(_, heard)| now.since(heard.at) < SILENT_AFTER) {
            running.insert(node);
            if let Progress::Following { source, .. } = &heard.value.progress
                && heard.value.source_silence.is_some_and(|silence| silence < HEARD_WITHIN)
            {
                running.insert(source);
            }
        }
        let doors = running.into_iter().filter_map(|node| {
            let (who, why) = self.routers_that_say(now, |report| report.unreachable.get(node))?;
            Some(format!("{who} cannot connect to {node} at {why}"))
        });
        doors.collect()
    }

    /// How many agents keep refusing a router. Such a router is usually partitioned from the supervisors, and cannot
    /// report this itself.
    pub(crate) fn refusing_doors(&self, now: Moment) -> usize {
        let agents = self.observations().agents.values();
        let heard = agents.filter(|heard| now.since(heard.at) < SILENT_AFTER);
        heard
            .filter(|heard| heard.value.findings.iter().any(|it| it.code == "router.refused"))
            .count()
    }

    /// Describes the routers that cannot write their state file.
    pub(crate) fn router_disks(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_that_say(now, |report| report.disk_fault.as_ref())?;
        Some(format!("{who} cannot write the state file: {why}"))
    }

    /// Describes the routers whose own login to the servers fails.
    pub(crate) fn router_logins(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_that_say(now, |report| report.login_fault.as_ref())?;
        Some(format!("{who} cannot check clients' logins: {why}"))
    }

    /// Names the routers whose fresh report has a given fault, and returns the first one's message.
    fn routers_that_say<'a>(
        &'a self,
        now: Moment,
        complaint: impl Fn(&'a RouterReport) -> Option<&'a String>,
    ) -> Option<(String, &'a String)> {
        let routers = self.observations().routers.iter();
        let heard = routers.filter(|(_, heard)| now.since(heard.at) <= RouterReport::AGE_MAX);
        let mut complaints = heard.filter_map(|(router, heard)| Some((router, complaint(&heard.value)?)));
        let (router, why) = complaints.next()?;
        let who = match complaints.count() {
            0 => format!("router {router}"),
            more => format!("router {router} and {more} more"),
        };
        Some((who, why))
    }

    /// The pairs of a live supervisor and an agent that reports to another supervisor but not to that one.
    #[must_use]
    pub fn cuts(&self, now: Moment) -> Vec<(&SupervisorId, &NodeId)> {
        let here = self
            .seen
            .agents
            .iter()
            .map(|(node, seen)| (&self.settings.me, node, now.since(seen.at)));
        let present = self
            .seen
            .voters
            .iter()
            .filter(|(_, view)| now.since(view.at) < HEARD_WITHIN);
        let there = present.flat_map(|(voter, view)| {
            let never = view.value.unheard.iter().filter(|(_, waited)| **waited > CUT_AFTER);
            let silences = view.value.silence.iter().chain(never);
            silences.map(move |(node, silence)| (voter, node, *silence))
        });
        let all: Vec<_> = here.chain(there).collect();
        let is_heard = |node| {
            all.iter()
                .any(|(_, other, silence)| *other == node && *silence < HEARD_WITHIN)
        };
        // Peer views lag behind an agent's reconnection.
        let is_new = |node| {
            self.seen
                .links
                .get(node)
                .is_some_and(|link| link.connected && now.since(link.since) < CUT_AFTER)
        };
        let cut = all
            .iter()
            .filter(|(_, node, silence)| *silence > CUT_AFTER && is_heard(*node) && !is_new(*node));
        cut.map(|(voter, node, _)| (*voter, *node)).collect()
    }

    /// Whether this supervisor is a follower and misses an agent that reports to a peer. Its verdict on that node is
    /// then unreliable.
    pub(crate) fn is_cut_from(&self, node: &NodeId, now: Moment) -> bool {
        let is_recent = |silence: Duration| silence < HEARD_WITHIN;
        let hears = |view: &Seen<VoterView>| {
            let silence = view.value.silence.get(node);
            silence.is_some_and(|silence| is_recent(silence.saturating_add(now.since(view.at))))
        };
        !self.leads() && !self.seen.silence(node, now).is_some_and(is_recent) && self.seen.voters.values().any(hears)
    }

    /// How many of this cluster's agents report to this supervisor.
    #[must_use]
    pub fn agents_heard(&self, now: Moment) -> usize {
        self.seen
            .agents
            .values()
            .filter(|seen| now.since(seen.at) < HEARD_HERE_WITHIN)
            .count()
    }

    /// How many report to another supervisor; none if that one is unfit to be the leader.
    #[must_use]
    pub fn agents_heard_by(&self, voter: &SupervisorId, now: Moment) -> Option<usize> {
        let view = self.seen.voters.get(voter)?;
        let heard = view
            .value
            .silence
            .values()
            .filter(|silence| silence.saturating_add(now.since(view.at)) < HEARD_WITHIN);
        (view.value.outdated.is_none() && self.disk_fault(voter).is_none()).then(|| heard.count())
    }

    /// How many routers have reported here within this time.
    pub(super) fn routers_heard(&self, now: Moment, within: Duration) -> usize {
        let heard = self.seen.routers.values();
        heard.filter(|seen| now.since(seen.at) <= within).count()
    }

    /// Compares the number of routers that report here and to `voter`. Only the leader sends route tables, so a router
    /// that cannot reach it stays in its old epoch. Small differences are ignored, because routers come and go.
    #[must_use]
    pub fn compare_routers(&self, voter: &SupervisorId, now: Moment) -> Ordering {
        let view = self.seen.voters.get(voter);
        let present = view.filter(|view| now.since(view.at) < HEARD_WITHIN);
        let Some(there) = present.and_then(|view| view.value.routers) else {
            return Ordering::Equal;
        };
        // The window is longer here, so that routers that have just died do not make the peer appear better connected.
        let here = self.routers_heard(now, RouterReport::AGE_MAX.saturating_add(HEARD_HERE_WITHIN));
        if there > here.saturating_add(here / ROUTERS_MARGIN) {
            Ordering::Less
        } else if here > there.saturating_add(there / ROUTERS_MARGIN) {
            Ordering::Greater
        } else {
            Ordering::Equal
        }
    }
}
