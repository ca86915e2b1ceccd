//! Starting a cluster from an adopted data directory, the seed.
//!
//! The seed is copied to every empty node before the first epoch, so the first write is already protected.

use std::collections::BTreeMap;

use quorate_model::mariadb::{Gtid, Rebuild, Task};
use quorate_model::{Change, NodeId};

use super::draft::Draft;
use super::versions::version_mismatch;
use super::view::{View, facts};

/// The seed that a node holds, if it holds nothing else.
pub(crate) fn held_by(view: &View<'_>, node: &NodeId) -> Option<Gtid> {
    facts(view.report(node)?)?.binlog_state.only_seed()
}

/// The cluster's seed and a node that holds it, or none if the cluster starts empty. The error is the condition to wait
/// for.
pub(crate) fn find<'a>(view: &View<'a>) -> Result<Option<(Gtid, &'a NodeId)>, String> {
    let nodes = view.spec.nodes.keys();
    let mut seeds: BTreeMap<Gtid, &NodeId> = nodes.filter_map(|node| Some((held_by(view, node)?, node))).collect();
    match (seeds.pop_first(), seeds.pop_first()) {
        (Some((_, one)), Some((_, other))) => Err(format!(
            "an operator: {one} and {other} hold separately adopted data; keep one, and move the other data directory away"
        )),
        (None, _) if view.state.seeded => Err("a running node with the adopted data".to_owned()),
        (seed, _) => Ok(seed),
    }
}

/// Copies `seed` to one empty node at a time, because a source serves only one.
pub(crate) fn distribute(view: &View<'_>, seed: Gtid, draft: &mut Draft) {
    let nodes = || view.spec.nodes.keys();
    let agreed = nodes().find_map(|node| view.state.rebuilds.get_key_value(node));
    if let Some((node, rebuild)) = agreed {
        if let Err(waiting) = order(view, node, rebuild, seed, draft) {
            draft.hold(format!("copy of the adopted data to {node}"), waiting, None);
        }
        return;
    }
    let mut reports = nodes().filter_map(|node| view.fresh(node));
    let Some(empty) = reports.find(|report| report.pristine && view.known_directory(report)) else {
        return;
    };
    if view.state.paused.is_some() {
        draft.hold("copies of the adopted data", "resume: the cluster is paused", None);
        return;
    }
    let why = "it is empty, and the cluster starts from adopted data".to_owned();
    draft.because(&empty.node, why.clone());
    draft.change(Change::RebuildBegan {
        node: empty.node.clone(),
        incarnation: empty.incarnation.clone(),
        source: None,
        unprotected: false,
        accept_loss: false,
        why,
    });
}

fn order(view: &View<'_>, node: &NodeId, rebuild: &Rebuild, seed: Gtid, draft: &mut Draft) -> Result<(), String> {
    if view
        .report(node)
        .is_none_or(|report| report.incarnation != rebuild.incarnation)
    {
        return Err("a report from its registered data directory".to_owned());
    }
    let current = view.copying(node).map(|copy| &copy.source);
    if current.is_none() && view.state.paused.is_some() {
        return Err("resume: the cluster is paused".to_owned());
    }
    let holders = view
        .spec
        .nodes
        .iter()
        .filter(|(other, _)| *other != node && held_by(view, other) == Some(seed));
    let (source, spec) = holders
        .min_by_key(|(other, _)| (Some(*other) != current, view.fresh(other).is_none()))
        .ok_or("a running node with the adopted data")?;
    if let Some(why) = version_mismatch(view, node, source) {
        return Err(why);
    }
    let task = Task::Rebuild {
        operation: rebuild.operation.clone(),
        source: source.clone(),
        source_door: spec.door.clone(),
    };
    draft.order(node, task, format!("receives the adopted data from {source}"));
    Ok(())
}
