//! Finds nodes whose addresses changed while a server was stopped, as those of all pods do after a power cut.

use quorate_model::redis::{NodeLine, NodeTable, Observation, Observations, View};

/// The current line of each node in `known`, a server's `nodes.conf`, that answers at a new address and not at the
/// recorded one. `observations` holds separate polls of the addresses in that file and of other addresses.
#[must_use]
pub fn relocated<'a>(known: &NodeTable, observations: &'a Observations) -> Vec<&'a NodeLine> {
    let found = |line: &NodeLine| {
        let answers = observations.iter().filter_map(|(address, observation)| {
            let Observation::Reachable(view) = observation else {
                return None;
            };
            (view.id == line.id).then_some((address, view.as_ref()))
        });
        let answers: Vec<(&String, &'a View)> = answers.collect();
        let (_, first) = answers.first()?;
        // If two processes report one node ID, there is no way to tell the original from the copy.
        let is_single_process = answers.iter().all(|(_, view)| view.run_id == first.run_id);
        let has_left = answers
            .iter()
            .all(|(address, _)| Some(*address) != line.address.as_ref());
        first.own_line().filter(|_| is_single_process && has_left)
    };
    known.values().filter(|line| !line.myself).filter_map(found).collect()
}
