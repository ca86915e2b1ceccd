//! Which supervisor hears most agents. Raft elects by the links between supervisors alone, so a leader may be cut off from the databases.
//! Routers may be cut off from them too.

use std::time::Duration;

use quorate_model::{Moment, NodeId, RouterReport, SupervisorId};

use super::Machine;
use crate::group::SILENT_AFTER;

/// An agent that was heard within this time counts as heard by another supervisor.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// The same here. It is longer, so that an agent which has just died speaks for nobody.
const HEARD_HERE_WITHIN: Duration = Duration::from_secs(2);
/// An agent that was restarted has dialled every supervisor by then.
const CUT_AFTER: Duration = Duration::from_secs(5);

impl Machine {
    /// Doors that routers cannot reach although their agents report, in words.
    pub(crate) fn unreachable_doors(&self, now: Moment) -> Vec<String> {
        let seen = self.observations();
        let running = seen
            .agents
            .iter()
            .filter(|(_, heard)| now.since(heard.at) < SILENT_AFTER);
        let doors = running.filter_map(|(node, _)| {
            let routers = seen
                .routers
                .iter()
                .filter(|(_, heard)| now.since(heard.at) <= RouterReport::AGE_MAX);
            let mut failing = routers.filter_map(|(router, heard)| Some((router, heard.value.unreachable.get(node)?)));
            let (router, why) = failing.next()?;
            let others = match failing.count() {
                0 => String::new(),
                more => format!(" and {more} more"),
            };
            Some(format!("router {router}{others} cannot connect to {node} at {why}"))
        });
        doors.collect()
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
}
