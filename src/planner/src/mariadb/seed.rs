//! Starting a cluster from an adopted data directory, the seed.
//!
//! The seed is copied to every empty node before the first epoch, so the first write is already protected.

use std::collections::BTreeMap;

use quorate_model::mariadb::{Gtid, Rebuild, Task};
use quorate_model::{Change, NodeId};

use super::draft::Draft;
use super::explain::{Action, Reason, RebuildCause, RebuildWait, SeedProblem, Wait};
use super::versions::version_mismatch;
use super::view::{ClusterView, server_facts};

/// The seed that a node holds, if it holds nothing else.
pub(crate) fn seed_of(view: &ClusterView<'_>, node: &NodeId) -> Option<Gtid> {
    server_facts(view.report(node)?)?.binlog_state.only_seed()
}

/// The cluster's seed and a node that holds it, or none if the cluster starts empty. The error is the condition to wait
/// for.
pub(crate) fn find<'a>(view: &ClusterView<'a>) -> Result<Option<(Gtid, &'a NodeId)>, SeedProblem<'a>> {
    let nodes = view.spec.nodes.keys();
    let mut seeds: BTreeMap<Gtid, &NodeId> = nodes.filter_map(|node| Some((seed_of(view, node)?, node))).collect();
    match (seeds.pop_first(), seeds.pop_first()) {
        (Some((_, one)), Some((_, other))) => Err(SeedProblem::Conflicting { one, other }),
        (None, _) if view.state.seeded => Err(SeedProblem::NoHolder),
        (seed, _) => Ok(seed),
    }
}

/// Copies `seed` to one empty node at a time, because a source serves only one.
pub(crate) fn distribute(view: &ClusterView<'_>, seed: Gtid, draft: &mut Draft) {
    let nodes = || view.spec.nodes.keys();
    let committed = nodes().find_map(|node| view.state.rebuilds.get_key_value(node));
    if let Some((node, rebuild)) = committed {
        if let Err(waiting) = order(view, node, rebuild, seed, draft) {
            draft.wait_for(Action::SeedCopy(node), Wait::Rebuild(waiting), None);
        }
        return;
    }
    let mut reports = nodes().filter_map(|node| view.fresh_report(node));
    let Some(empty) = reports.find(|report| report.pristine && view.is_registered(report)) else {
        return;
    };
    if view.state.paused.is_some() {
        draft.wait_for(Action::SeedCopies, Wait::Resume, None);
        return;
    }
    let why = RebuildCause::NeedsSeed;
    draft.because(&empty.node, Reason::RebuildRequired(why));
    draft.change(Change::RebuildBegan {
        node: empty.node.clone(),
        incarnation: empty.incarnation.clone(),
        source: None,
        unprotected: false,
        accept_loss: false,
        why: why.into(),
    });
}

fn order<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    rebuild: &Rebuild,
    seed: Gtid,
    draft: &mut Draft,
) -> Result<(), RebuildWait<'a>> {
    if view
        .report(node)
        .is_none_or(|report| report.incarnation != rebuild.incarnation)
    {
        return Err(RebuildWait::RegisteredDirectory);
    }
    let current = view.rebuild_progress(node).map(|copy| &copy.source);
    if current.is_none() && view.state.paused.is_some() {
        return Err(RebuildWait::Resume);
    }
    let holders = view
        .spec
        .nodes
        .iter()
        .filter(|(other, _)| *other != node && seed_of(view, other) == Some(seed));
    let (source, spec) = holders
        .min_by_key(|(other, _)| (Some(*other) != current, view.fresh_report(other).is_none()))
        .ok_or(RebuildWait::SeedHolder)?;
    if let Some(why) = version_mismatch(view, node, source) {
        return Err(RebuildWait::SameVersion(why));
    }
    let task = Task::Rebuild {
        operation: rebuild.operation.clone(),
        source: source.clone(),
        source_door: spec.door.clone(),
    };
    draft.order(node, task, Reason::ReceivesSeed(source));
    Ok(())
}
