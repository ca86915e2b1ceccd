//! An ack set that is empty, by agreement: commits go on without a second copy until a replica can acknowledge again.

use quorate_model::mariadb::Evidence;
use quorate_model::{Change, NodeId};

use super::join::{joins, propose};
use crate::mariadb::draft::Draft;
use crate::mariadb::view::{View, facts};

/// From an empty ack set back to one that protects: commits wait again, then a replica has received everything, then it joins. In another
/// order what was committed without protection would be missing on a replica whose word is proof.
pub(super) fn restore(view: &View<'_>, primary: &NodeId, draft: &mut Draft) {
    let mut ready = None;
    for report in view.others().filter_map(|node| view.fresh(node)) {
        match joins(view, primary, report) {
            Ok(why) => ready = ready.or(Some((report, why))),
            Err(waiting) => draft.hold(format!("{} in the ack set", report.node), waiting, None),
        }
    }
    let Some((replica, why)) = ready else {
        if !view.state.unprotected && view.degrades() {
            protect(
                view,
                primary,
                false,
                "no replica can acknowledge any more".to_owned(),
                draft,
            );
        }
        return;
    };
    let node = &replica.node;
    if view.state.unprotected {
        protect(view, node, true, format!("can acknowledge soon: {why}"), draft);
        return;
    }
    let waits = view
        .fresh(primary)
        .filter(|report| report.order_index >= view.state.protected_from)
        .and_then(facts)
        .filter(|facts| facts.semi_sync_armed);
    match waits {
        Some(end) if facts(replica).is_some_and(|theirs| theirs.received.covers(&end.binlog_pos)) => {
            let why = format!("joins the ack set: it has received everything up to {}", end.binlog_pos);
            propose(
                view,
                [(node.clone(), replica.incarnation.clone())].into(),
                node,
                why,
                draft,
            );
        }
        Some(end) => draft.hold(
            format!("{node} in the ack set"),
            format!("it to receive everything up to {}", end.binlog_pos),
            None,
        ),
        None => draft.hold(
            format!("{node} in the ack set"),
            format!("{primary} to wait for acknowledgements again"),
            None,
        ),
    }
}

fn protect(view: &View<'_>, about: &NodeId, on: bool, why: String, draft: &mut Draft) {
    draft.because(about, why.clone());
    draft.change(Change::Protection {
        epoch: view.epoch(),
        on,
        evidence: vec![Evidence::new(about, why)],
    });
}
