//! Rules for mixed MariaDB major versions during a rolling upgrade: replicas first, the primary last.
//!
//! A newer server can apply an older one's binlog. In the other direction, DDL may silently change meaning: the same
//! `CREATE TABLE` gets another collation. Older nodes are therefore preferred as primary. An older node follows a newer
//! one only if no other replica can acknowledge, and becomes the primary as soon as it has caught up.

use quorate_model::NodeId;
use quorate_model::mariadb::Series;

use super::stream::is_only_acknowledger;
use super::view::View;

/// The major version of a node's server; none until its agent reports it.
pub(crate) fn series(view: &View<'_>, node: &NodeId) -> Option<Series> {
    view.report(node)?.version.map(|version| version.series())
}

/// Why `node` should not replicate from `source`, if its server is older.
pub(crate) fn older(view: &View<'_>, node: &NodeId, source: &NodeId) -> Option<String> {
    let (own, theirs) = series(view, node).zip(series(view, source))?;
    (own < theirs).then(|| {
        format!("{node} runs MariaDB {own} and does not replicate from {source}, which runs {theirs}: upgrade {node}")
    })
}

/// Why `node` must not replicate from the primary now: its server is older, and another replica can acknowledge.
pub(crate) fn outdated(view: &View<'_>, node: &NodeId) -> Option<String> {
    older(view, node, view.state.primary.as_ref()?).filter(|_| !is_only_acknowledger(view, node))
}

/// Why `node` cannot use a copy from `source`: a physical backup works only with the major version that made it.
pub(crate) fn version_mismatch(view: &View<'_>, node: &NodeId, source: &NodeId) -> Option<String> {
    let (own, theirs) = series(view, node).zip(series(view, source))?;
    (own != theirs).then(|| {
        format!("{source} runs MariaDB {theirs} and {node} {own}: a copy needs the same major version, so upgrade the older one")
    })
}

/// Why a switchover to `target` is refused: every other replica has an older major version.
pub(crate) fn too_new(view: &View<'_>, target: &NodeId) -> Option<String> {
    let mut others = view.others().filter(|node| *node != target).peekable();
    others.peek()?;
    let reasons: Option<Vec<String>> = others.map(|node| older(view, node, target)).collect();
    reasons.map(|reasons| reasons.join("; "))
}
