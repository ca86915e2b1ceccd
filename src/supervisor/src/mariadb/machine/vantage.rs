//! Which supervisor hears most agents and routers. Raft elects by the links between supervisors alone, so a leader may be cut off from the databases.
//! Routers may be cut off from them too.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Progress, RouterReport, Seen, VoterView};
use quorate_model::{Moment, NodeId, SupervisorId};

use super::Machine;
use crate::runner::{SILENT_AFTER, Voter as _};

/// An agent that was heard within this time counts as heard by another supervisor.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// The same here. It is longer, so that an agent which has just died speaks for nobody.
const HEARD_HERE_WITHIN: Duration = Duration::from_secs(2);
/// An agent that was restarted has dialled every supervisor by then.
const CUT_AFTER: Duration = Duration::from_secs(5);
/// Counts of routers that differ by no more than one in so many are alike.
const ROUTERS_MARGIN: usize = 16;

impl Machine {
    /// Doors that routers cannot reach although their nodes run, in words. A node runs if its agent reports, or a replica receives from it.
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

    /// How many doors keep refusing a router. That one is mostly cut off from the supervisors, and cannot tell of it itself.
    pub(crate) fn refusing_doors(&self, now: Moment) -> usize {
        let agents = self.observations().agents.values();
        let heard = agents.filter(|heard| now.since(heard.at) < SILENT_AFTER);
        heard
            .filter(|heard| heard.value.findings.iter().any(|it| it.code == "router.refused"))
            .count()
    }

    /// Routers that cannot write their state file, in words.
    pub(crate) fn router_disks(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_that_say(now, |report| report.disk_fault.as_ref())?;
        Some(format!("{who} cannot write the state file: {why}"))
    }

    /// Routers whose own login at the servers fails, in words.
    pub(crate) fn router_logins(&self, now: Moment) -> Option<String> {
        let (who, why) = self.routers_that_say(now, |report| report.login_fault.as_ref())?;
        Some(format!("{who} cannot check clients' logins: {why}"))
    }

    /// The routers whose present report has a complaint, in words, and the complaint of the first.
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

    /// Each supervisor that is there, with each agent that it misses while another supervisor hears it.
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
        // The views of the others lag behind the return of an agent.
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

    /// Whether this supervisor does not lead, and misses an agent that another one hears: its judgement of that node counts for nothing.
    pub(crate) fn is_cut_from(&self, node: &NodeId, now: Moment) -> bool {
        let is_recent = |silence: Duration| silence < HEARD_WITHIN;
        let hears = |view: &Seen<VoterView>| {
            let silence = view.value.silence.get(node);
            silence.is_some_and(|silence| is_recent(silence.saturating_add(now.since(view.at))))
        };
        !self.leads() && !self.seen.silence(node, now).is_some_and(is_recent) && self.seen.voters.values().any(hears)
    }

    /// How many of this cluster's agents are heard here.
    #[must_use]
    pub fn agents_heard(&self, now: Moment) -> usize {
        self.seen
            .agents
            .values()
            .filter(|seen| now.since(seen.at) < HEARD_HERE_WITHIN)
            .count()
    }

    /// How many of them another supervisor hears; none if it could not lead.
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

    /// How this supervisor is placed for routers, beside another one. Only the leader sends route tables, so a router that does not reach
    /// it stays in its epoch. Among many a few do not count: they come and go.
    #[must_use]
    pub fn compare_routers(&self, voter: &SupervisorId, now: Moment) -> Ordering {
        let view = self.seen.voters.get(voter);
        let present = view.filter(|view| now.since(view.at) < HEARD_WITHIN);
        let Some(there) = present.and_then(|view| view.value.routers) else {
            return Ordering::Equal;
        };
        // For longer here, so that routers which have just died speak for nobody.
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
