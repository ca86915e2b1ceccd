//! Nodes with different major versions of MariaDB, as while a tier is upgraded: replicas first, the primary last.
//!
//! A newer server understands what an older one logs. The other way round, a definition may mean something else: the same
//! `CREATE TABLE` gets another collation, and nobody notices. So the older ones lead as long as one of them can, and an older one
//! follows a newer one only if otherwise nobody could acknowledge; then the role goes to it as soon as it has caught up.

use quorate_model::NodeId;
use quorate_model::mariadb::Series;

use super::stream::needed;
use super::view::View;

/// The major version of a node's server; none while its agent does not tell it.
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

/// Why `node` does not replicate from the primary now, if its server is older and somebody else can acknowledge.
pub(crate) fn outdated(view: &View<'_>, node: &NodeId) -> Option<String> {
    older(view, node, view.state.primary.as_ref()?).filter(|_| !needed(view, node))
}

/// Why no server could use a copy of the data of `source` on `node`: a backup fits the major version that it was made with.
pub(crate) fn unlike(view: &View<'_>, node: &NodeId, source: &NodeId) -> Option<String> {
    let (own, theirs) = series(view, node).zip(series(view, source))?;
    (own != theirs).then(|| {
        format!("{source} runs MariaDB {theirs} and {node} {own}: a copy needs the same major version, so upgrade the older one")
    })
}

/// Why a planned handover to `target` would leave replicas behind that are older than it.
pub(crate) fn too_new(view: &View<'_>, target: &NodeId) -> Option<String> {
    let mut others = view.others().filter(|node| *node != target).peekable();
    others.peek()?;
    let whys: Option<Vec<String>> = others.map(|node| older(view, node, target)).collect();
    whys.map(|whys| whys.join("; "))
}
