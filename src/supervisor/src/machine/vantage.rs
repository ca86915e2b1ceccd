//! Which supervisor hears most agents. Raft elects by the links between supervisors alone, so a leader may be cut off from the databases.

use std::time::Duration;

use quorate_model::{Moment, SupervisorId};

use super::Machine;

/// An agent that was heard within this time counts as heard by another supervisor.
const HEARD_WITHIN: Duration = Duration::from_secs(1);
/// The same here. It is longer, so that an agent which has just died speaks for nobody.
const HEARD_HERE_WITHIN: Duration = Duration::from_secs(2);

impl Machine {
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
