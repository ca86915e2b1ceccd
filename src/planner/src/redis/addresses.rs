//! Nodes that have other addresses than a stopped server remembers, as all pods have after a power cut.

use quorate_model::redis::{NodeLine, Nodes, Sight, Sights, View};

/// What each node of `known`, a server's `nodes.conf`, says of itself, if it answers elsewhere and no longer there.
/// `sights` are those of the addresses in that file and of others, each by itself.
#[must_use]
pub fn relocated<'a>(known: &Nodes, sights: &'a Sights) -> Vec<&'a NodeLine> {
    let found = |line: &NodeLine| {
        let answers = sights.iter().filter_map(|(address, sight)| {
            let Sight::Answers(view) = sight else { return None };
            (view.id == line.id).then_some((address, view.as_ref()))
        });
        let answers: Vec<(&String, &'a View)> = answers.collect();
        let (_, first) = answers.first()?;
        // Of a node and a copy of it, neither is known to be the right one.
        let is_one = answers.iter().all(|(_, view)| view.run == first.run);
        let has_left = answers
            .iter()
            .all(|(address, _)| Some(*address) != line.address.as_ref());
        first.own().filter(|_| is_one && has_left)
    };
    known.values().filter(|line| !line.myself).filter_map(found).collect()
}
