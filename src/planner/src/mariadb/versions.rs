//! Rules for mixed MariaDB major versions during a rolling upgrade: replicas first, the primary last.
//!
//! A newer server can apply an older one's binlog. In the other direction, DDL may silently change meaning: the same
//! `CREATE TABLE` gets another collation. Older nodes are therefore preferred as primary. An older node follows a newer
//! one only if no other replica can acknowledge, and becomes the primary as soon as it has caught up.

use quorate_model::NodeId;
use quorate_model::mariadb::Series;

use super::explain::VersionConflict;
use super::stream::is_only_acknowledger;
use super::view::ClusterView;

/// The major version of a node's server; none until its agent reports it.
pub(crate) fn series(view: &ClusterView<'_>, node: &NodeId) -> Option<Series> {
    view.report(node)?.version.map(|version| version.series())
}

/// Why `node` should not replicate from `source`, if its server is older.
pub(crate) fn older<'a>(view: &ClusterView<'a>, node: &'a NodeId, source: &'a NodeId) -> Option<VersionConflict<'a>> {
    let (node_series, source_series) = series(view, node).zip(series(view, source))?;
    (node_series < source_series).then_some(VersionConflict::OlderThanSource {
        node,
        node_series,
        source,
        source_series,
    })
}

/// Why `node` must not replicate from the primary now: its server is older, and another replica can acknowledge.
pub(crate) fn outdated<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<VersionConflict<'a>> {
    older(view, node, view.state.primary.as_ref()?).filter(|_| !is_only_acknowledger(view, node))
}

/// Why `node` cannot use a copy from `source`: a physical backup works only with the major version that made it.
pub(crate) fn version_mismatch<'a>(
    view: &ClusterView<'a>,
    node: &'a NodeId,
    source: &'a NodeId,
) -> Option<VersionConflict<'a>> {
    let (node_series, source_series) = series(view, node).zip(series(view, source))?;
    (node_series != source_series).then_some(VersionConflict::CopyNeedsSameSeries {
        source,
        source_series,
        node,
        node_series,
    })
}

/// Why a switchover to `target` is refused: every other replica has an older major version.
pub(crate) fn too_new<'a>(view: &ClusterView<'a>, target: &'a NodeId) -> Option<Vec<VersionConflict<'a>>> {
    let mut others = view.non_primaries().filter(|node| *node != target).peekable();
    others.peek()?;
    others.map(|node| older(view, node, target)).collect()
}
